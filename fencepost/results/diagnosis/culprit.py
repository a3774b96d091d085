"""Chooses the call or request at fault, or none. An entry's `Where` and its marks both come from it.

The call that completes a violation is often innocent: a refusal is right if a release left the key behind, and so is a
grant if the holder's lease was cut short. So the culprit is that of the mistake or the observation that explains the
violation. Without one, a request is blamed only if its reply shows that it changed the lock.
That a fault hit a request is no evidence against it.
"""

from __future__ import annotations

from checker import operations
from checker.claims.catalog import OF_SEVERAL
from fencepost.results.diagnosis import mistakes, observations, removals
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.observations.observation import Culprit
from fencepost.results.request_effects import NEW_LEASE, deletes


def find(blame: Blame) -> Culprit | None:
    if not blame.cited:  # a process crashed, and its log says where
        return None
    if (removed := removal(blame)) is not None:
        return Culprit(removed.call, removed.request)
    if (grant := blame.spent_wait) is not None:
        lease = next((request for request in blame.requests(grant) if NEW_LEASE.search(request.label)), None)
        return Culprit(grant, lease, "whose lease began before the wait" if lease else "")
    if (mistake := mistakes.recognize(blame)) is None:
        return observations.observe(blame).culprit or _freeing_acquire(blame)
    if mistake.name == mistakes.UNWRITTEN:
        return Culprit(blame.unwritten_grant)
    if mistake.name == mistakes.FAILING_OPEN and blame.swallowed_error is not None:
        return Culprit(blame.call, blame.swallowed_error)  # no fault of a server excuses that
    return None if blame.server_faults else _of_mistake(blame, mistake)


def removal(blame: Blame) -> removals.Removal | None:
    """Return the recorded removal of a holder's lock file, if that is the culprit."""
    if not blame.on_files:
        return None
    if (mistake := mistakes.recognize(blame)) is None:
        return removals.harmful(blame, went_stale=bool(observations.observe(blame).hint))
    return removals.harmful(blame, went_stale=mistake.name in mistakes.OF_STALE_LOCKS)


def _of_mistake(blame: Blame, mistake: mistakes.Mistake) -> Culprit | None:
    last, call, request = blame.cited[-1], blame.call, blame.request
    if last.f == operations.LOST and not (blame.foreign_release or blame.foreign_write):
        return Culprit(last)  # it should have coped with the fault, wherever that was injected
    if mistake.name in mistakes.OF_DESIGN or not mistake.is_proven:
        return None
    if request is None:
        return None if blame.late_renewal is None else Culprit(blame.late_renewal)
    # These mistakes are in how the request was sent or its result was used, whatever it did to the lock.
    if mistake.name in (mistakes.FAILING_OPEN, mistakes.BLIND_RETRY) or request is blame.stray_unlock:
        return Culprit(call, request)
    if mistake.name == mistakes.EARLY_TOKEN and not blame.changed_nothing(request):
        return Culprit(call, request)
    # The fault may have hit a check, and then a write after the other client's grant did the harm.
    race = mistakes.interleaving(blame)
    first = max(request.index, race[-1].index if race else 0)
    writes = (write for write in (blame.writes(call) if call else [request]) if write.index >= first)
    acts = [write for write in writes if not blame.changed_nothing(write) and blame.reply(write) != "QUEUED"]
    # A reply such as 200 shows no change, so it counts only if no other request can have made one.
    return next((Culprit(call, act) for act in acts if blame.changed_lock(act) or len(acts) == 1), None)


def _freeing_acquire(blame: Blame) -> Culprit | None:
    """Return an acquire that was refused, had stored nothing, and then freed a lock while the first holder had it."""
    if blame.overlap is None or blame.server_faults or blame.on_files or blame.finding.claim in OF_SEVERAL:
        return None
    holder, rival = blame.overlap
    calls = blame.history.by_key[holder.key]
    releasing = {request.label for call in calls if call.f == "release" for request in blame.writes(call)}
    releasing -= {request.label for request in blame.writes(holder)}
    for call in (call for call in calls if call.f == "acquire" and call is not holder):
        own = [request for request in blame.writes(call) if blame.sender(request) is call]
        first = next((request for request in own if not blame.is_harmless(request)), None)
        if first is None or first is own[0] or not (deletes(first) or first.label in releasing):
            continue
        if blame.changed_lock(first) and blame.held_until < (blame.arrival(first) or 0) < blame.decided(rival):
            return Culprit(call, first, "which succeeded while another acquire held the lock")
    return None
