"""Chooses the call or request that a failure's `where` points to, or none.

The call that completes a violation is often innocent: a refusal is right if a release left the key behind, and so is a
grant if the holder's lease was cut short. So the rules look for the call that gave a wrong answer, and for what the
last holder did to the lock. Where the evidence fits several calls equally, no line is named.
"""

from __future__ import annotations

from typing import NamedTuple

from checker import operations
from checker.claims import acquire_timeouts, availability, lost_lock
from checker.claims.catalog import EXCLUSION
from checker.error_reasons import HELD, KILLED, Reason
from checker.history import Operation
from cluster.wire.log import Record
from fencepost.locktest.cases.baseline_requests import HANDSHAKE, INCIDENTAL
from fencepost.locktest.cases.requirements import is_answered
from fencepost.report.blame import Blame, end_of, start_of
from nemesis.faults.clients import client_name

#: Replies that say that a request changed nothing.
_NO_EFFECT = ("0", "nil", "false")


class Culprit(NamedTuple):
    """A call, a request, or both. `why` completes a sentence about the call. `waited` blames the time it took."""

    call: Operation | None
    request: Record | None = None
    why: str = ""
    waited: bool = False


def find(blame: Blame) -> Culprit | None:
    if (recovery := _recovery(blame)) is not None:
        return recovery
    if blame.finding.data.get("kind") == "exception" and blame.cited:
        return Culprit(blame.cited[-1])
    if blame.cited and (blame.finding.claim == acquire_timeouts.CLAIM or _misled(blame)):
        # That call should have coped with the fault, wherever it was injected.
        last = blame.cited[-1]
        return Culprit(last, waited=last.f != operations.LOST and last.reason is not Reason.RAISED)
    if blame.request is not None and not (blame.cited and end_of(blame.cited[-1]) < blame.request.time):
        return Culprit(blame.call, blame.request)
    if blame.short_lease is not None:
        return Culprit(blame.short_lease, why="whose lease ended early")
    if (renewal := blame.late_renewal) is not None:
        return Culprit(renewal, why="which succeeded after the lock had changed hands")
    if blame.finding.claim in EXCLUSION and len(blame.grants) > 1 and not blame.stale_token:
        return _of_overlap(blame)
    if blame.finding.claim == availability.CLAIM and blame.cited:
        return _of_stuck_lock(blame)
    return Culprit(blame.cited[-1]) if blame.cited else None


def _misled(blame: Blame) -> bool:
    """Return whether a former holder was told that it held the lock, and no other client's request is to blame."""
    asked = blame.finding.claim == lost_lock.CLAIM and blame.cited[-1].f == operations.LOST
    return asked and blame.foreign_release is None and blame.foreign_write is None


def _recovery(blame: Blame) -> Culprit | None:
    """Return the other request with which an acquire decided that it held the lock, after one had failed."""
    failed, call = blame.request, blame.call
    if failed is None or call is None or call not in blame.grants[-1:] or not blame.failed(failed, call):
        return None
    last = blame.last_request(call)
    if last is None or last.label == failed.label or last.label in HANDSHAKE or last.index < failed.index:
        return None
    return Culprit(call, last, f"after {failed.label} had failed; the acquire then succeeded")


def _of_overlap(blame: Blame) -> Culprit | None:
    first, second = blame.grants[-2:]
    if blame.shape == "race":
        return Culprit(second)
    faults = [one for one in blame.timeline.faults if one.took_effect and one.start < second.end]
    if any(client_name(blame.client(second)) in one.targets for one in faults):
        return Culprit(second)
    between = [one for one in blame.history.operations if end_of(first) < start_of(one) < end_of(second)]
    refusals = [one for one in between if one.key == first.key and operations.refused(one)]
    # The lock still excluded others at the last refusal, so only what the holder did afterwards can have ended it.
    since = max(map(start_of, refusals), default=0)
    own = [one for one in between if blame.client(one) == blame.client(first) and one.f in ("release", "renew")]
    if own and start_of(own[-1]) > since and (refusals or own[-1].f == "release"):
        return Culprit(own[-1], why="the holder's last call before the second grant")
    if (not refusals and not faults) or any(_overrides(blame, second, one) for one in refusals):
        return Culprit(second)
    name = client_name(blame.client(first))
    if any(name not in one.targets for one in faults):
        return None  # a server lost the lock
    sent = [one for one in blame.wire if (one.kind, one.client) == ("request", name) and one.label not in INCIDENTAL]
    in_calls = {request.index for call in between for request in blame.requests(call) if request.client == name}
    if renewals := [one for one in sent if end_of(first) < one.time < end_of(second) and one.index not in in_calls]:
        return Culprit(None, renewals[-1], "the holder's last request before it lost the lock")
    renewed = [one for one in own if one.f == "renew"]
    return None if faults else Culprit((first, *renewed)[-1], why="whose lease ended early")


def _overrides(blame: Blame, grant: Operation, refusal: Operation) -> bool:
    """Return whether an acquire got the reply that ended a refused one, and then took the lock in another way."""
    own, refused = ([(one.label, blame.reply(one)) for one in blame.requests(call)] for call in (grant, refusal))
    return bool(refused) and own[-2:-1] == refused[-1:] and own[-1][0] not in dict(refused)


def _of_stuck_lock(blame: Blame) -> Culprit | None:
    asked = blame.cited[-1]
    if asked.reason is Reason.RAISED:
        return Culprit(asked)
    if (cancelled := _last_cancelled(blame, asked)) is not None:
        return Culprit(cancelled, why="which left the lock held")
    if (holder := blame.last_holder) is None:
        return Culprit(asked) if asked.outcome == "ok" else None
    if (release := blame.last_release) is None or release.error == KILLED:
        return _of_unreleased(blame, holder, asked, end_of(release or holder) + (holder.lease_ns or 0))
    replies = [blame.reply(one) for one in blame.requests(release)]
    if release.outcome != "ok":
        return Culprit(release, why="which left the lock held")
    if blame.wire and all(one in _NO_EFFECT for one in replies):
        return Culprit(release, why="which reported success and changed nothing")
    if asked.error != HELD and start_of(asked) < end_of(release):
        return Culprit(asked, why="also after the release", waited=True)
    calls = (one for one in blame.history.by_key[asked.key] if start_of(holder) < start_of(one) < start_of(release))
    unfinished = [one for one in calls if (one.f, one.outcome) == ("acquire", "info")]
    return Culprit(unfinished[0], why="which ended without a grant") if len(unfinished) == 1 else None


def _of_unreleased(blame: Blame, holder: Operation, asked: Operation, expiry: int) -> Culprit | None:
    """Tell a grant that did not end from a waiter that did not notice. If it never asked again, the next client did."""
    requests = blame.requests(asked)
    if requests and requests[-1].time < expiry:
        later = (one for one in blame.history.by_key[asked.key] if start_of(one) > expiry)
        if (answer := next(filter(is_answered, later), None)) is None or answer.f != "acquire":
            return None
        if answer.outcome == "ok":
            return Culprit(asked, why="also after the holder's grant had ended", waited=True)
    return Culprit(holder, why="whose grant did not end") if holder.outcome != "fail" else None


def _last_cancelled(blame: Blame, asked: Operation) -> Operation | None:
    """Return the first cancelled call since the last acquire that succeeded before `asked`."""
    earlier = [one for one in blame.history.by_key[asked.key] if one.index < asked.index]
    since = max((one.index for one in earlier if (one.f, one.outcome) == ("acquire", "ok")), default=-1)
    return next(
        (one for one in earlier if one.index > since and "cancel_ms" in one.value and one.outcome != "ok"), None
    )
