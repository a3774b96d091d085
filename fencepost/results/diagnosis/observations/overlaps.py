"""Observations about two holders on healthy servers: either the first lost the lock, or the second never got it."""

from __future__ import annotations

from checker.error_reasons import Reason
from checker.history import Operation
from checker.operations import refused, thread_of
from checker.timeline import NANOSECONDS
from cluster.libraries.call_options import FORK
from fencepost.results.diagnosis.blame import Blame, end_of, start_of
from fencepost.results.diagnosis.observations.calls import crossed_replies
from fencepost.results.diagnosis.observations.observation import Culprit, Observation, seconds
from fencepost.results.request_effects import frees_kernel_lock, is_read, may_write

#: Events that are at most this far apart count as simultaneous. A traced client is slow.
_MOMENT_NS = NANOSECONDS // 2
OWN_LOCKS_ONLY = "release a lock only in the process that acquired it, and only while that process still holds it"
_NEW_OWNER = "a late release must not free a later grant, which must count as a new owner"
_GUARD_THREADS = "one thread's release must not free the kernel's lock while another thread relies on it"
_HEED_REFUSAL = "an acquire must not succeed when the server refuses the lock"


def observe(blame: Blame) -> Observation | None:
    if (grant := blame.short_lease) is not None and not blame.interventions:
        return Observation(f"less than a second was left of the lease of {blame.named(grant)}")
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


def _unwritten(blame: Blame, _holder: Operation, _rival: Operation) -> Observation | None:
    if (grant := blame.unwritten_grant) is None:
        return None
    last = blame.lock_requests(grant)[-1]
    seen = f"{blame.named(grant)} succeeded without any successful write; its last request, {last.label}, got"
    hint = _HEED_REFUSAL if blame.was_refused(last) and not blame.faults else ""
    return Observation(f"{seen} {blame.answer(last)}", hint, Culprit(grant))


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
        "a release must free only its own grant, even if several holders share an object",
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
            if not deciding or any(request.label in deciding or not is_read(request) for request in since):
                return None
            hint = "a waiter that is woken must check again that no other client is ahead of it"
            return Observation(f"{seen}, and without another {deciding[0]}", hint, Culprit(rival, waited=True))
    return None


def _end_of_process(blame: Blame, holder: Operation, _rival: Operation) -> Observation | None:
    """Describe the only event between the grants, if it is a child's release or another client's exit that wrote."""
    if len(blame.interventions) != 1 or (call := blame.interventions[0]) not in blame.process_events:
        return None
    seen = f"the overlapping grant followed {blame.named(call)}"
    if writes := [request.label for request in blame.lock_requests(call) if not blame.is_harmless(request)]:
        seen += f" ({', '.join(dict.fromkeys(writes))})"
    if call.f != FORK and (not writes or blame.client(call) == blame.client(holder)):
        return None
    return Observation(seen, OWN_LOCKS_ONLY, Culprit(call, why="after which another client got the lock"))


def _late_call(blame: Blame, _holder: Operation, _rival: Operation) -> Observation | None:
    if blame.faults or blame.request is not None or blame.late_call is None:
        return None
    call, late_ns = blame.late_call
    return Observation(f"earlier, {blame.named(call)} had succeeded {seconds(late_ns)} after its lease ended")


#: The first match wins, so the rules with more direct evidence come first.
_RULES = (
    _recovery,
    _unwritten,
    _own_late_release,
    _release_by_other_thread,
    _renewals_stopped,
    _woken_by_waiter,
    _end_of_process,
    _late_call,
)
