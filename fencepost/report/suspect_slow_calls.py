"""Finds a late or slow client call that may have caused a violation. The checker's finding seldom cites that call.

The call is described only by what the history shows. `fencepost.report.request_diagram` shows the requests that it
sent.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from checker.error_reasons import Reason
from fencepost.report.call_pairing import Call, Ending
from fencepost.report.hold_intervals import Grant
from fencepost.report.phrases import asked_and_answered, format_seconds

#: A client that waits this long for a reply may have retried its command.
DELAYED_NS = 1_000_000_000


class Cause(NamedTuple):
    """A call that may have caused a violation.

    `what` and `more` are the headline and the continuation of the step that describes the call in the report.
    """

    call: Call
    time: int
    what: str
    more: str


def of_two_holders(first: Grant, second: Grant, calls: Sequence[Call], grants: Iterable[Grant]) -> Cause | None:
    """Find another client's release that may have freed the grant `first`, so that `second` was granted too.

    A late release is preferred to a slow one that may have been retried. Among several, the last successful one is
    preferred to the last one of unknown outcome.
    """
    by_token = {grant.token: grant for grant in grants if grant.key == first.key}
    late, held_up = [], []
    for call in calls:
        invoke = call.invoke
        if invoke.f != "release" or invoke.key != first.key or call.ending is Ending.FAIL:
            continue
        token = call.asked("grant") if call.asked("token") is None else call.asked("token")
        if call.client == first.client or token == first.token or invoke.time >= second.start:
            continue
        if _is_late(call, None if token is None else by_token.get(token), first):
            late.append(call)
        elif not first.fenced and _is_delayed(call) and invoke.time + _took(call) > first.invoked:
            held_up.append(call)  # a retried release that carries a token cannot free another grant
    release = max(late or held_up, key=lambda call: (call.ending is Ending.OK, call.invoke.time), default=None)
    if release is None:
        return None
    what, holder = f"Client {release.client} releases {first.key}", f"client {first.client}'s"
    if not late:
        more = f", which takes {format_seconds(_took(release))}."
        return Cause(release, release.invoke.time, what, more)
    answer = "the release succeeds" if release.ending is Ending.OK else "the outcome is unknown"
    more = f", and {answer}. The lock is {holder} by now."
    return Cause(release, max(release.invoke.time, first.start), f"{what} too late", more)


def of_a_lock_without_holder(refused: Call, calls: Sequence[Call]) -> Cause | None:
    """Find a call that may have left the key locked with no holder, which would explain the `refused` acquire.

    The suspects are the acquires that ended after the key's last grant. Return the first of them that was delayed and
    then failed or gave up.
    """
    earlier = [
        call
        for call in calls
        if (call.invoke.f, call.invoke.key) == ("acquire", refused.invoke.key)
        and call.invoke.index < refused.invoke.index
    ]
    granted = max((call.invoke.time + _took(call) for call in earlier if call.ending is Ending.OK), default=0)
    for call in earlier:
        end = call.completion
        if end and end.time > granted and (end.type == "fail" or call.reason is Reason.GAVE_UP) and _is_delayed(call):
            more = ". The call was delayed."
            return Cause(call, call.invoke.time, f"Client {call.client} {asked_and_answered(call)}", more)
    return None


def _took(call: Call) -> int:
    return 0 if call.completion is None else call.completion.time - call.invoke.time


def _is_delayed(call: Call) -> bool:
    """Return whether the call took at least `DELAYED_NS` longer than its requested wait."""
    return _took(call) - (call.asked("wait_ms") or 0) * 1_000_000 >= DELAYED_NS


def _is_late(release: Call, own: Grant | None, first: Grant) -> bool:
    if release.invoke.time >= first.start:
        return own is None or own.in_force_until <= first.start
    # The release that preceded `first` may also complete after it, but that one was sent within its lease.
    under_way = release.completion is not None and release.completion.time > first.start
    return under_way and own is not None and own.lease is not None and own.invoked + own.lease <= first.start
