"""Chooses the call or request that a failure's `where` points to, or none.

The call that completes a violation is often innocent: a refusal is right if a release left the key behind, and so is a
grant if the holder's lease was cut short. So the culprit is that of the mistake or the observation that explains the
violation. Where the evidence fits several calls equally, or a server's fault, no line is named.
"""

from __future__ import annotations

from itertools import filterfalse

from checker import operations
from checker.claims import lost_lock, release_answers
from checker.history import Operation
from cluster.wire.log import Record
from fencepost.diagnosis import mistakes, observations
from fencepost.diagnosis.blame import ROUNDING_NS, Blame, end_of, start_of
from fencepost.diagnosis.observations.observation import Culprit
from fencepost.request_effects import NEW_LEASE
from nemesis.faults.clients import client_name


def find(blame: Blame) -> Culprit | None:
    if not blame.cited:  # a process crashed, and its log says where
        return None
    if (grant := blame.spent_wait) is not None:
        lease = next((request for request in blame.requests(grant) if NEW_LEASE.search(request.label)), None)
        return Culprit(grant, lease, "whose lease began before the wait")
    mistake = mistakes.recognize(blame)
    if mistake is not None and mistake.name == mistakes.UNWRITTEN:
        return Culprit(blame.unwritten_grant)
    if mistake is None and (observed := observations.observe(blame).culprit) is not None:
        return observed
    if mistake is not None and mistake.name == mistakes.FAILING_OPEN and blame.swallowed_error is not None:
        return Culprit(blame.call, blame.swallowed_error)  # no fault of a server excuses that
    if blame.server_faults or (mistake is not None and mistake.name == mistakes.NO_HEARTBEAT):
        return None
    return _of_check(blame, mistake) if _misled(blame) else _of_violation(blame, mistake)


def _of_check(blame: Blame, mistake: mistakes.Mistake | None) -> Culprit | None:
    """Return the call that misled its client. It should have coped with the fault, wherever that was injected."""
    last = blame.cited[-1]
    # A check without a request only repeats what the renewals have found.
    relayed = not blame.lock_requests(last) and blame.sent_by(last, end_of(blame.cited[0]), end_of(last))
    return None if relayed and mistake is None else Culprit(last)


def _of_violation(blame: Blame, mistake: mistakes.Mistake | None) -> Culprit | None:
    if (request := blame.request) is not None and request.time <= end_of(blame.cited[-1]):
        exposed_it = request is blame.targeted and not blame.is_outdated(request) and not _had_no_effect(blame, request)
        if mistake is not None or exposed_it:
            return Culprit(blame.call, request)
    if (renewal := blame.late_renewal) is not None:
        return Culprit(renewal, why="which succeeded after the lock had changed hands")
    if blame.overlap is not None:
        return _of_mistake(blame) if mistake is not None else _of_overlap(blame, *blame.overlap)
    if blame.finding.claim == release_answers.CLAIM and not blame.faults:
        return _of_wrong_answer(blame)
    return None


def _had_no_effect(blame: Blame, request: Record) -> bool:
    """Return whether a request that a fault delayed cannot have admitted a second holder.

    The reply to a holder's own request can mislead it, even if that request changed nothing.
    """
    holders = {client_name(blame.client(grant)) for grant in blame.overlap or ()}
    if not holders or request.client in holders:
        return False
    call = blame.sender(request)
    later = (other for other in (blame.writes(call) if call else ()) if other.index > request.index)
    return all(map(blame.changed_nothing, (request, *later)))


def _of_wrong_answer(blame: Blame) -> Culprit | None:
    """Return the answer if it followed its grant directly. Later, it may be true: the lock may have been lost."""
    first, last = blame.cited[0], blame.cited[-1]
    undisturbed = not any(first.index < call.index < last.index for call in blame.history.operations)
    return Culprit(last) if undisturbed and end_of(last) - end_of(first) < ROUNDING_NS else None


def _misled(blame: Blame) -> bool:
    """Return whether a former holder was told that it held the lock, and no other client's request is to blame."""
    asked = blame.finding.claim == lost_lock.CLAIM and blame.cited[-1].f in (operations.LOST, "renew")
    return asked and blame.foreign_release is None and blame.foreign_write is None


def _of_mistake(blame: Blame) -> Culprit | None:
    """Return the grant of the client that a fault reached; without such a fault, the second grant."""
    targets = {target for fault in blame.faults for target in fault.targets}
    reached = [grant for grant in blame.grants if client_name(blame.client(grant)) in targets]
    return Culprit((reached or blame.grants)[-1])


def _of_overlap(blame: Blame, holder: Operation, rival: Operation) -> Culprit | None:
    if blame.interventions or blame.shape == "race":
        return None
    if any(_overrides(blame, rival, refusal) for refusal in blame.refusals):
        return Culprit(rival)
    if blame.faults or blame.details.beside:  # any of several holders may have lost its permit
        return None
    if blame.late_call is not None:  # the server may have gone on with an earlier expiry
        return None
    if not blame.refusals:  # if it took long, the lock may have expired meanwhile
        return Culprit(rival) if end_of(rival) - end_of(holder) < ROUNDING_NS else None
    harmless = bool(blame.wire) and all(map(blame.is_harmless, blame.lock_requests(blame.refusals[-1])))
    if len(blame.refusals) == 1 and not harmless:
        return None  # the refused acquire may have freed the lock
    if sent := blame.sent_by(holder, end_of(holder), end_of(rival)):
        if (write := next(filterfalse(blame.changed_nothing, reversed(sent)), None)) is None:
            return None
        return Culprit(blame.sender(write), write, "the holder's last write before it lost the lock")
    if blame.details.endless or _follows_late_release(blame, holder):
        return None
    return Culprit(holder, why="whose lease ended early")


def _follows_late_release(blame: Blame, grant: Operation) -> bool:
    """Return whether the previous holder released after its lease. The server's timer for that may still have run."""
    earlier = [call for call in blame.history.by_key[grant.key] if call.outcome == "ok" and call.end < grant.end]
    changes = [call for call in earlier if call.f in ("acquire", "renew", "release")][-2:]
    if len(changes) < 2 or changes[1].f != "release" or changes[0].lease_ns is None:
        return False
    return start_of(changes[0]) + changes[0].lease_ns < start_of(changes[1])


def _overrides(blame: Blame, grant: Operation, refusal: Operation) -> bool:
    """Return whether an acquire got the reply that ended a refused one, and then took the lock in another way."""
    own, refused = ([(one.label, blame.reply(one)) for one in blame.requests(call)] for call in (grant, refusal))
    return bool(refused) and own[-2:-1] == refused[-1:] and own[-1][0] not in dict(refused)
