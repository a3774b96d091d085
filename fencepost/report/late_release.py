"""The commonest reason for two holders: somebody whose turn is over gives the lock back, and frees the next one's."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from fencepost.report.calls import Call, Ending
from fencepost.report.lanes import Grant


def between(first: Grant, second: Grant, calls: Sequence[Call], grants: Iterable[Grant]) -> Call | None:
    """The release that may have freed the lock of `first` for `second`: the last that worked, else the last that may
    have. A history shows that it came in between, not what the service did with it."""
    by_token = {grant.token: grant for grant in grants if grant.key == first.key}
    found = []
    for call in calls:
        invoke = call.invoke
        if invoke.f == "release" and invoke.key == first.key and call.ending is not Ending.FAIL:
            token = call.asked("grant") if call.asked("token") is None else call.asked("token")
            own = None if token is None else by_token.get(token)
            by_another = invoke.process != first.process and token != first.token
            if by_another and invoke.time < second.start and _is_late(call, own, first):
                found.append(call)
    return max(found, key=lambda call: (call.ending is Ending.OK, call.invoke.time), default=None)


def _is_late(release: Call, own: Grant | None, first: Grant) -> bool:
    if release.invoke.time >= first.start:
        return own is None or own.in_force_until <= first.start
    # The release that made way for `first` may be answered after it, too; but that one came within its lease.
    under_way = release.completion is not None and release.completion.time > first.start
    return under_way and own is not None and own.lease is not None and own.invoked + own.lease <= first.start
