"""Observations about a free lock that a client could not acquire: either it was left held, or a waiter slept on."""

from __future__ import annotations

from checker.claims import availability
from checker.error_reasons import HELD, Reason
from checker.history import Operation
from checker.operations import is_answered, refused
from checker.timeline import NANOSECONDS
from cluster.wire.log import Record
from fencepost.diagnosis.blame import Blame, end_of, start_of
from fencepost.diagnosis.observations.observation import Culprit, Observation, ending, seconds

#: A waiter that polls asks again within this time.
_POLL_NS_MAX = 3 * NANOSECONDS


def observe(blame: Blame) -> Observation | None:
    if blame.finding.claim != availability.CLAIM:
        return None
    return next(filter(None, (rule(blame, blame.cited[-1]) for rule in _RULES)), None)


def _raised(_blame: Blame, asked: Operation) -> Observation | None:
    if asked.reason is not Reason.RAISED:
        return None
    return Observation(culprit=Culprit(asked))


def _cancelled(blame: Blame, asked: Operation) -> Observation | None:
    """Describe the first cancelled call since the last acquire that succeeded."""
    earlier = [call for call in blame.history.by_key[asked.key] if call.index < asked.index]
    since = max((call.index for call in earlier if (call.f, call.outcome) == ("acquire", "ok")), default=-1)
    for call in earlier:
        if call.index > since and "cancel_ms" in call.value and call.outcome != "ok" and call.error != HELD:
            hint = "a cancelled acquire must undo what it has begun, also what completes afterwards"
            return Observation(
                f"no acquire succeeded after {blame.named(call)} was cancelled",
                hint if call.f == "acquire" else f"shield the {call.f} from cancellation",
                Culprit(call, why="which left the lock held"),
            )
    return None


def _still_renewed(blame: Blame, asked: Operation) -> Observation | None:
    if (holder := blame.last_holder) is None:
        return None
    last = blame.last_release or holder
    if last.reason is Reason.STAGED or (last is holder and holder.outcome == "ok"):
        return None
    sent = blame.sent_by(holder, last.last_time, asked.last_time)
    renewals = [request for request in sent if not blame.is_harmless(request) and blame.sender(request) is None]
    if len(renewals) < 2 or (lasted_ns := renewals[-1].time - last.last_time) < (holder.lease_ns or 0):
        return None
    if last.value.get("drops"):
        return Observation(
            f"{seconds(lasted_ns)} after its lock object was dropped, the holder still sent {renewals[-1].label}",
            "stop the renewals when the lock object is collected: they must refer to it only weakly",
            Culprit(None, renewals[-1]),
        )
    seen = f"{blame.named(last)} {ending(last)}; {seconds(lasted_ns)} later its client still sent {renewals[-1].label}"
    hint = f"when the {last.f} fails, stop the renewals or go on trying to free the lock"
    if last.outcome == "ok":  # a session's keep-alives go on without any lock
        return Observation(f"{seen} in the background")
    return Observation(f"{seen} in the background", hint, Culprit(last, why="which left the lock held"))


def _slept_on(blame: Blame, asked: Operation) -> Observation | None:
    """Describe a waiter that did not ask again, although its own answer or the next shows that the lock was free."""
    if (holder := blame.last_holder) is None or asked.error == HELD:
        return None
    release = blame.last_release
    released = release is not None and release.outcome == "ok"
    free = (release or holder).last_time + (0 if released else holder.lease_ns or 0)
    if (request := _last_try(blame, asked, free)) is None:
        return None
    later = (call for call in blame.history.by_key[asked.key] if start_of(call) > free)
    answer = asked if asked.outcome == "ok" else next(filter(is_answered, later), None)
    event = "the release" if released else "the holder's grant had ended"
    seen = f"{blame.named(asked)} sent {request.label}, and did not try again soon after {event}"
    if answer is None or answer.f != "acquire":
        return Observation(seen)
    if answer.outcome != "ok":
        return None
    return Observation(seen, _wake_up_hint(blame, request), Culprit(asked, why=f"also after {event}", waited=True))


def _last_try(blame: Blame, waiter: Operation, free: int) -> Record | None:
    """Return a waiter's last request before it slept through the time (ns) at which the lock became `free`."""
    before = [request for request in blame.lock_requests(waiter) if request.time < free + _POLL_NS_MAX]
    if not before or free + _POLL_NS_MAX > waiter.last_time:
        return None
    # A waiter whose delayed reply arrives after the release goes to sleep only then.
    if before[-1].time > free and blame.targeted not in before[-2:]:
        return None
    return before[-1]


def _wake_up_hint(blame: Blame, last_try: Record) -> str:
    release = blame.last_release
    if release is None or release.outcome != "ok":
        return "an expiry wakes no waiter: try again when the holder's lease ends"
    if (blame.arrival(last_try) or 0) > start_of(release):
        return "the release came before the waiter listened for it: try again after subscribing"
    return ""


def _left_behind(blame: Blame, asked: Operation) -> Observation | None:
    """Describe an acquire that a fault interrupted after it had written, if no later one succeeded in time."""
    if (hit := blame.targeted) is None or (call := blame.sender(hit)) is None:
        return None
    if call.f != "acquire" or call.outcome == "ok" or call is asked:
        return None
    requests = blame.lock_requests(call)
    executed = [request for request in requests if blame.arrival(request) is not None]
    written = dict.fromkeys(request.label for request in executed if not blame.is_harmless(request))
    if not written or blame.is_outdated(hit):
        return None
    seen = f"{blame.named(call)} had got as far as {', '.join(written)}, and {ending(call)}"
    hint = "an acquire that fails must undo what it may have written, and retry that until it succeeds"
    if expiries := sorted(_expiry_labels(blame, call) - written.keys()):
        seen += f"; {expiries[0]} was not executed"
        hint = "set the expiry in the step that takes the lock"
    elif call.reason is Reason.STAGED:
        hint = "what a killed client leaves half written must expire, or be taken over"
    return Observation(seen, hint, Culprit(call, hit))


def _expiry_labels(blame: Blame, acquire: Operation) -> set[str]:
    """Return the labels of the requests that set an expiry, in this acquire or in any that succeeded."""
    grants = (other for other in blame.history.operations if (other.f, other.outcome) == ("acquire", "ok"))
    sent = {request.label for other in (acquire, *grants) for request in blame.lock_requests(other)}
    return {label for label in sent if "EXPIRE" in label}


def _failed_release(blame: Blame, _asked: Operation) -> Observation | None:
    if (release := blame.last_release) is None or release.reason is Reason.STAGED or release.value.get("drops"):
        return None
    seen = f"{blame.named(release)} {ending(release)}"
    if release.outcome != "ok":
        hit = blame.targeted if blame.targeted in blame.requests(release) else None
        return Observation(seen, culprit=Culprit(release, hit, "which left the lock held"))
    requests = blame.lock_requests(release)
    if not blame.wire or not all(map(blame.is_harmless, requests)):
        return None
    culprit = Culprit(release, why="which reported success and changed nothing")
    if requests:
        return Observation(f"{seen}, but {requests[-1].label} got {blame.answer(requests[-1])}", culprit=culprit)
    if release.value.get("raises"):
        seen = "the critical section raised an exception, and leaving it sent no request"
        return Observation(seen, "release the lock in a `finally` block", culprit)
    return Observation(f"{seen} without sending a request", culprit=culprit)


def _never_ended(blame: Blame, asked: Operation) -> Observation | None:
    holder = blame.last_holder
    release = blame.last_release
    if holder is None or holder.outcome == "fail" or (release is not None and release.outcome == "ok"):
        return None
    calls = [call for call in blame.history.by_key[asked.key] if holder.index < call.index <= asked.index]
    if (extended := _extended_by_refusal(blame, calls)) is not None:
        call, request = extended
        hint = "change the expiry only if this acquire got the lock"
        return Observation(f"refused acquires sent {request.label}", hint, Culprit(call, request))
    if blame.on_files:  # no server ends a grant: the next client has to take it over
        return Observation()
    renewals = [call for call in calls if (call.f, call.outcome) == ("renew", "ok")]
    if renewals and blame.request is None:
        return Observation(culprit=Culprit(renewals[-1], why="which set its expiry"))
    return Observation(culprit=None if blame.request else Culprit(holder, why="whose grant did not end"))


def _extended_by_refusal(blame: Blame, calls: list[Operation]) -> tuple[Operation, Record] | None:
    """Return the first refused acquire that set the lock's expiry, with that request."""
    for call in filter(refused, calls):
        for request in blame.lock_requests(call):
            if "EXPIRE" in request.label and not blame.declined(request):
                return call, request
    return None


def _after_release(blame: Blame, asked: Operation) -> Observation | None:
    """Blame the only waiter that ended without a grant while the lock was last held."""
    holder = blame.last_holder
    release = blame.last_release
    if holder is None or release is None or blame.request is not None:
        return None
    calls = (call for call in blame.history.by_key[asked.key] if holder.index < call.index < release.index)
    unfinished = [call for call in calls if (call.f, call.outcome) == ("acquire", "info") and call is not asked]
    if len(unfinished) != 1 or end_of(unfinished[0]) > end_of(release):
        return None
    return Observation(culprit=Culprit(unfinished[0], why="which ended without a grant"))


#: The first match wins, so the rules with more direct evidence come first.
_RULES = (_raised, _cancelled, _still_renewed, _slept_on, _left_behind, _failed_release, _never_ended, _after_release)
