"""Observations about one call that raised, took too long, or gave a wrong answer."""

from __future__ import annotations

import re

from checker.claims import (
    acquire_timeouts,
    asserted,
    availability,
    lost_lock,
    recovery,
    release_answers,
    unexpected_exceptions,
)
from checker.error_reasons import Reason
from checker.history import OPEN, Operation
from checker.operations import LOST, refused, wait_end, was_leading
from checker.timeline import NANOSECONDS
from fencepost.results.diagnosis.blame import Blame, end_of, start_of
from fencepost.results.diagnosis.observations.observation import Culprit, Observation, ending, seconds
from fencepost.results.request_effects import NEW_LEASE

#: Requests that keep alive a lease that exists apart from any lock.
_KEEP_ALIVE = re.compile(r"keepalive|session/renew", re.IGNORECASE)
_REJECTION = re.compile(r"error\b.*|[45]\d\d")
#: A call that gives up may send this many requests to clean up.
_CLEAN_UP_REQUESTS_MAX = 3
#: A client has read a reply within this time.
_READ_NS = NANOSECONDS // 10
_HEED_RENEWAL = "the lock must count as lost unless the reply to each renewal confirms it"
_DEADLINE = "an acquire must end by its time limit, with all its sleeps, retries and requests"


def observe(blame: Blame) -> Observation | None:
    claim = blame.finding.claim
    kind = blame.details.kind
    call = blame.cited[-1]
    if kind == "late-answer":
        return Observation() if blame.server_faults else _overrun(blame, call)
    if claim in (acquire_timeouts.CLAIM, unexpected_exceptions.CLAIM):
        return _ended_early(blame, call)
    if blame.server_faults:  # a client only passes its server's errors on
        return None
    if claim == availability.CLAIM and kind == "keeps-failing":
        return _keeps_failing(blame, call)
    if claim in (asserted.CLAIM, availability.CLAIM) and call.reason is Reason.RAISED:
        return Observation(culprit=Culprit(call))
    if claim == lost_lock.CLAIM:
        return _unnoticed_loss(blame, call)
    if claim == release_answers.CLAIM:
        return crossed_replies(blame, call) or _wrong_answer(blame, call)
    return None


def crossed_replies(blame: Blame, call: Operation) -> Observation | None:
    """Describe a call that ignored its own reply, while another reply was unread on the same connection."""
    earlier = blame.targeted
    if earlier is None or earlier.file or (other := blame.sender(earlier)) is None:
        return None
    request = next(reversed(blame.lock_requests(call)), None)
    if request is None or request.connection != earlier.connection or request.index <= earlier.index:
        return None
    if (due := blame.reply_arrival(earlier)) is None or due < min(request.time, end_of(other)):
        return None
    if blame.sender(request) is other or blame.declined(request) == blame.declined(earlier):
        return None
    return Observation(
        f"client {blame.client(call)} sent {request.label} on a connection on which the reply to another call's"
        f" {earlier.label} was still unread; the replies were {blame.reply(earlier)} and {blame.reply(request)}",
        "a call may have read the other's reply: on a shared connection, each must get its own",
        Culprit(call),
    )


def _overrun(blame: Blame, call: Operation) -> Observation:
    culprit = Culprit(call, waited=True)
    requests = blame.lock_requests(call)
    late = [request for request in requests if request.time > wait_end(call)]
    name = blame.named(call)
    if len(late) > _CLEAN_UP_REQUESTS_MAX and late[-1].time - late[0].time > NANOSECONDS:
        return Observation(f"{name} sent {len(late)} more requests after its time limit", _DEADLINE, culprit)
    for request in requests:
        took_ns = min(blame.reply_arrival(request) or call.last_time, call.last_time) - request.time
        pending = request is requests[-1] or blame.reply(request) is not None
        if not pending or 2 * took_ns < call.last_time - start_of(call):
            continue
        seen = f"{name} waited {seconds(took_ns)} for the reply to {request.label}"
        hint = "this request must not outlast the wait"
        if wait_end(call) - request.time < NANOSECONDS and not request.file:
            hint += "; many servers take a limit of 0 to mean none"
        return Observation(seen, hint, Culprit(call, request))
    seen = f"{name} {ending(call)}, {seconds(call.last_time - wait_end(call))} after its time limit"
    # A call that never returned may be deadlocked, which no deadline would fix.
    return Observation(seen, _DEADLINE if refused(call) else "", culprit)


def _ended_early(blame: Blame, call: Operation) -> Observation:
    seen = f"{blame.named(call)} {ending(call)}"
    if call.reason is not Reason.RAISED:
        return Observation(seen, culprit=None if blame.server_faults else Culprit(call, waited=True))
    shown_as = unexpected_exceptions.CLAIM
    if blame.server_faults:
        return Observation(seen, shown_as=shown_as)
    requests = blame.lock_requests(call)
    if not requests or not _REJECTION.fullmatch(blame.reply(last := requests[-1]) or ""):
        in_headline = blame.finding.claim == unexpected_exceptions.CLAIM
        return Observation("" if in_headline else seen, culprit=Culprit(call), shown_as=shown_as)
    seen += f", after {last.label} got the reply {blame.reply(last)}"
    leases = [request for request in requests if NEW_LEASE.search(request.label)]
    kept_alive = any(_KEEP_ALIVE.search(request.label) for request in requests)
    if leases and not kept_alive and call.lease_ns and (age_ns := last.time - leases[-1].time) > call.lease_ns:
        return Observation(
            f"{seen}. Its lease of {seconds(call.lease_ns)} was created {seconds(age_ns)} earlier, and never renewed",
            "a lease that is created before the wait must still be alive when it is used",
            Culprit(call, leases[-1], "whose lease expired during the wait"),
            shown_as,
        )
    return Observation(seen, shown_as=shown_as)  # the server may be the one at fault


def _keeps_failing(blame: Blame, call: Operation) -> Observation:
    """Describe a client whose calls kept failing. It is to blame only if it no longer asked its server."""
    if not blame.faults:
        return Observation(shown_as=unexpected_exceptions.CLAIM if call.reason is Reason.RAISED else None)
    if not blame.wire or blame.requests(call):
        return Observation(shown_as=recovery.CLAIM)
    seen = f"{blame.named(call)} failed without sending a request, long after the fault had ended"
    return Observation(seen, culprit=Culprit(call), shown_as=recovery.CLAIM)


def _unnoticed_loss(blame: Blame, call: Operation) -> Observation | None:
    if not blame.wire or len(blame.grants) < 2:
        return None
    holder = blame.grants[0]
    sent = blame.sent_by(holder, end_of(holder), end_of(call))
    since_loss = (request for request in sent if request.time > end_of(blame.grants[-1]))
    read = [request for request in since_loss if (blame.reply_arrival(request) or OPEN) < start_of(call) - _READ_NS]
    refusal = next(filter(blame.declined, read), None)
    if refusal is not None and call.f == LOST and not was_leading(call) and not blame.lock_requests(call):
        why = "after the lock had changed hands"
        return Observation(
            f"{refusal.label} of client {blame.client(holder)} got {blame.answer(refusal)} {why}",
            _HEED_RENEWAL,
            Culprit(blame.sender(refusal), refusal, why),
        )
    return None


def _wrong_answer(blame: Blame, call: Operation) -> Observation | None:
    if (call.f, call.outcome) == ("release", "ok"):
        return Observation(
            f"{blame.named(call)} reported success after the lock had changed hands",
            'the release of a lost lock must fail; if it is not meant to, list "answers" in `unpromised`',
            Culprit(call),
        )
    if blame.short_lease is not None or blame.lock_requests(call):
        return None
    return Observation(f"{blame.named(call)} sent no request", culprit=Culprit(call)) if blame.wire else None
