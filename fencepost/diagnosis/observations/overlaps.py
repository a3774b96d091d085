"""Observations about two holders on healthy servers: either the first lost the lock, or the second never got it."""

from __future__ import annotations

from checker.error_reasons import Reason
from checker.history import Operation
from checker.operations import refused, thread_of, wait_end
from checker.timeline import NANOSECONDS
from cluster.libraries.call_options import FORK
from fencepost.diagnosis.blame import Blame, end_of, start_of
from fencepost.diagnosis.observations.calls import HEED_RENEWAL, crossed_replies
from fencepost.diagnosis.observations.observation import Culprit, Observation, ending, seconds
from fencepost.request_effects import frees_kernel_lock, may_write

#: Events that are at most this far apart count as simultaneous. A traced client is slow.
_MOMENT_NS = NANOSECONDS // 2
OWN_LOCKS_ONLY = "release a lock only in the process that acquired it, and only while that process still holds it"
_NEW_OWNER = "use a new owner for each acquire, so that a release frees only its own"
_GUARD_THREADS = "threads can share the kernel's lock on a file; take a threading.Lock first, and release it last"
_HEED_REFUSAL = "raise, or keep waiting, when the server refuses the lock"


def observe(blame: Blame) -> Observation | None:
    if (grant := blame.short_lease) is not None and not blame.interventions:
        return Observation(
            f"the lease of {blame.named(grant)} ended in its last second, although no call had changed it",
            "the lease or its start may be rounded down to whole seconds",
            Culprit(grant, why="whose lease ended early"),
        )
    if blame.overlap is None:
        return None
    holder, rival = blame.overlap
    found = crossed_replies(blame, rival)
    return found or next(filter(None, (rule(blame, holder, rival) for rule in _RULES)), None)


def _recovery(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    """Describe the other request with which an acquire decided that it held the lock, after one had failed."""
    failed = blame.targeted
    requests = blame.lock_requests(rival)
    if failed is None or failed not in requests or not blame.failed(failed, rival):
        return None
    last = requests[-1]
    usual = {request.label for request in blame.lock_requests(holder)}
    if last.label in (failed.label, *usual) or last.file:
        return None
    return Observation(
        f"after {failed.label} had failed, {blame.named(rival)} sent {last.label} and reported success",
        "after an error, the lock is yours only if it stores your owner",
        Culprit(rival, last, f"after {failed.label} had failed; the acquire then succeeded"),
    )


def _clean_up(blame: Blame, holder: Operation, _rival: Operation) -> Observation | None:
    if (write := blame.late_clean_up) is None or (call := blame.sender(write)) is None:
        return None
    return Observation(
        f"after an error, {blame.named(call)} sent {write.label}, which arrived while client {blame.client(holder)}"
        " held the lock",
        "after an error, change the lock only if it stores your owner; compare and write in one step",
        Culprit(call, write),
    )


def _granted_locally(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    silent = [grant for grant in (holder, rival) if not blame.requests(grant)]
    # Not every file operation is seen, and a nested acquire needs no request.
    if len(silent) != 1 or blame.on_files or blame.shape == "one client":
        return None
    (grant,) = silent
    calls = (call for call in blame.history.by_key[grant.key] if call.index < grant.index)
    own = [call for call in calls if blame.client(call) == blame.client(grant)]
    if not own or own[-1].f != "release" or not blame.requests(own[-1]):
        return None
    seen = f"{blame.named(grant)} succeeded without sending a request, although its previous call was a release"
    return Observation(seen, culprit=Culprit(grant, why="which sent no request"))


def _ignored_refusal(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    requests = blame.lock_requests(rival)
    if not requests or not blame.was_refused(last := requests[-1]):
        return None
    # Some locks go on after a refusal in every acquire.
    granting = [request for request in blame.lock_requests(holder) if request.label == last.label]
    if not granting or blame.declined(granting[-1]):
        return None
    seen = f"{blame.named(rival)} reported success, although its last request, {last.label}, got {blame.answer(last)}"
    # After a fault, the client may have read another reply than this one.
    hint = "" if blame.faults else _HEED_REFUSAL
    return Observation(seen, hint, Culprit(rival))


def _unwritten(blame: Blame, _holder: Operation, _rival: Operation) -> Observation | None:
    if (grant := blame.unwritten_grant) is None:
        return None
    last = blame.lock_requests(grant)[-1]
    seen = f"{blame.named(grant)} succeeded without any successful write; its last request, {last.label}, got"
    hint = _HEED_REFUSAL if blame.was_refused(last) and not blame.faults else ""
    return Observation(f"{seen} {blame.answer(last)}", hint, Culprit(grant))


def _ignored_refusal_of_renewal(blame: Blame, _holder: Operation, _rival: Operation) -> Observation | None:
    if (renewal := blame.late_renewal) is None or (write := blame.ignored_refusal(renewal)) is None:
        return None
    return Observation(
        f"{blame.named(renewal)} reported success, although {write.label} got {blame.answer(write)}",
        HEED_RENEWAL,
        Culprit(renewal),
    )


def _own_late_release(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    late = blame.targeted
    if late is None or (release := blame.sender(late)) is None or blame.is_harmless(late):
        return None
    if release.f != "release" or blame.client(release) != blame.client(holder) or release.index > holder.index:
        return None
    if not blame.held_until <= (blame.arrival(late) or 0) <= end_of(rival):
        return None
    return Observation(
        f"{late.label} of client {blame.client(holder)}'s earlier release arrived after it had acquired the lock again",
        _GUARD_THREADS if frees_kernel_lock(late) else _NEW_OWNER,
        Culprit(release, late),
    )


def _release_by_other_thread(blame: Blame, holder: Operation, _rival: Operation) -> Observation | None:
    if len(blame.interventions) != 1:
        return None
    (call,) = blame.interventions
    if (call.f, call.key, blame.client(call)) != ("release", holder.key, blame.client(holder)):
        return None
    if thread_of(call) == thread_of(holder) or all(map(blame.is_harmless, blame.lock_requests(call))):
        return None
    return Observation(
        f"the overlapping grant followed a release by another thread or child of client {blame.client(holder)}",
        "keep the owner with each acquire, and not in an object or a session that several holders share",
        Culprit(call, why="after which another client got the lock"),
    )


def _renewals_stopped(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    failed = blame.targeted
    sent = blame.sent_by(holder, end_of(holder), blame.decided(rival))
    if failed is None or failed not in sent or blame.sender(failed) or not blame.failed(failed, rival):
        return None
    # The same round may still close its file or roll its transaction back.
    if any(may_write(later) or later.time - failed.time > _MOMENT_NS for later in sent[sent.index(failed) + 1 :]):
        return None
    if (silence_ns := blame.decided(rival) - sent[-1].time) < _MOMENT_NS:
        return None
    return Observation(
        f"after {failed.label} failed in the background, the holder sent no request for {seconds(silence_ns)}",
        "a background renewal must survive a failed request, or tell the holder of the loss",
        Culprit(None, failed),
    )


def _one_client(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    if blame.shape != "one client" or blame.interventions or thread_of(holder) == thread_of(rival):
        return None
    forked = thread_of(holder)[0] != thread_of(rival)[0]
    who = "a process and its forked child" if forked else "two threads or tasks"
    seen = f"the holders are {who} of client {blame.client(holder)}"
    if blame.wire and not blame.lock_requests(rival):
        seen += "; the second acquire sent no request"
    # A later grant may follow an expiry, and a simultaneous one a race.
    if not 0 < start_of(rival) - end_of(holder) <= end_of(rival) - end_of(holder) < 2 * _MOMENT_NS:
        return Observation(seen)
    return Observation(seen, f"{who} must not share an owner, a session or a count of nested acquires", Culprit(rival))


def _race(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    if blame.shape != "race" or blame.targeted or abs(end_of(rival) - end_of(holder)) > _MOMENT_NS:
        return None
    seen = f"the acquires of clients {blame.client(holder)} and {blame.client(rival)} ran at the same time"
    start = min(start_of(holder), start_of(rival))
    calls = blame.history.by_key[rival.key]
    if any(call.f == "release" and start < call.last_time and start_of(call) < end_of(rival) for call in calls):
        return Observation(f"{seen} as a release")  # which may be the one at fault
    hint = "seeing that the lock is free and taking it must be one atomic step"
    if blame.on_files or len(blame.lock_requests(rival)) == 1:  # it may have been one, on another file or key
        hint = ""
    return Observation(f"{seen}, and both succeeded", hint, Culprit(rival))


def _woken_by_waiter(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    """Describe a waiter that was granted the lock at the moment when one ahead of it left."""
    for ahead in blame.history.by_key[rival.key]:
        if ahead.f != "acquire" or not (refused(ahead) or ahead.reason in (Reason.STAGED, Reason.CANCELLED)):
            continue
        queued = end_of(holder) < start_of(ahead) < start_of(rival) < end_of(ahead) - _MOMENT_NS
        if queued and abs(end_of(rival) - end_of(ahead)) < _MOMENT_NS:
            seen = f"{blame.named(rival)} succeeded when client {blame.client(ahead)}, ahead of it, stopped waiting"
            deciding = [request.label for request in blame.lock_requests(holder)[-1:]]
            since = blame.sent_by(rival, end_of(ahead) - _MOMENT_NS, end_of(rival))
            if not deciding or any(request.label in deciding or not blame.is_read(request) for request in since):
                return Observation(seen)
            hint = "a waiter that is woken must check again that no other client is ahead of it"
            return Observation(f"{seen}, and without another {deciding[0]}", hint, Culprit(rival, waited=True))
    return None


def _intervention(blame: Blame, holder: Operation, rival: Operation) -> Observation | None:
    if not (calls := blame.interventions) or (blame.request is not None and calls[-1] not in blame.process_events):
        return None
    names = ", ".join(dict.fromkeys(map(blame.named, calls)))
    seen = f"the overlapping grant followed {names}"
    if len(calls) > 1:
        return Observation(seen)
    return _sole_intervention(blame, calls[0], seen, holder, rival)


def _sole_intervention(blame: Blame, call: Operation, seen: str, holder: Operation, rival: Operation) -> Observation:
    """Describe the only call between two overlapping grants. `seen` already names it."""
    if requests := blame.lock_requests(call):
        seen += f" ({', '.join(dict.fromkeys(request.label for request in requests))})"
    if call.reason is Reason.RAISED:
        seen += f", which {ending(call)}"
    writes = [request for request in requests if not blame.is_harmless(request)]
    if not writes and end_of(rival) - end_of(call) > 2 * _MOMENT_NS:  # the lock may have expired anyway
        return Observation(seen)
    foreign = call.f == FORK or (bool(writes) and blame.client(call) != blame.client(holder))
    hint = OWN_LOCKS_ONLY if foreign and call in blame.process_events else ""
    return Observation(seen, hint, Culprit(call, why="after which another client got the lock"))


def _wait_ran_out(blame: Blame, _holder: Operation, rival: Operation) -> Observation | None:
    waited_ns = end_of(rival) - start_of(rival)
    if blame.faults or waited_ns < _MOMENT_NS or not 0 <= end_of(rival) - wait_end(rival) < _MOMENT_NS:
        return None
    return Observation(
        f"{blame.named(rival)} succeeded just as its wait ran out, after {seconds(waited_ns)}",
        "a wait that runs out must fail, and never take the lock",
        Culprit(rival),
    )


def _late_call(blame: Blame, _holder: Operation, _rival: Operation) -> Observation | None:
    if blame.faults or blame.request is not None or blame.late_call is None:
        return None
    call, late_ns = blame.late_call
    return Observation(
        f"earlier, {blame.named(call)} had succeeded {seconds(late_ns)} after its lease ended",
        "an expiry that is already under way must free only the lease that it was started for",
    )


#: The first match wins, so the rules with more direct evidence come first.
_RULES = (
    _recovery,
    _clean_up,
    _granted_locally,
    _unwritten,
    _ignored_refusal,
    _ignored_refusal_of_renewal,
    _own_late_release,
    _release_by_other_thread,
    _renewals_stopped,
    _one_client,
    _race,
    _woken_by_waiter,
    _intervention,
    _wait_ran_out,
    _late_call,
)
