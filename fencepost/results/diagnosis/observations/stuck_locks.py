"""Observations about a free lock that a client could not acquire: either it was left held, or a waiter slept on."""

from __future__ import annotations

from checker.claims import availability
from checker.error_reasons import HELD, Reason
from checker.history import Operation
from checker.operations import is_answered
from checker.timeline import NANOSECONDS
from cluster.wire.log import Record
from fencepost.results.diagnosis.blame import Blame, start_of
from fencepost.results.diagnosis.observations.observation import Culprit, Observation, ending

#: A waiter that polls asks again within this time.
_POLL_NS_MAX = 3 * NANOSECONDS


def observe(blame: Blame) -> Observation | None:
    if blame.finding.claim != availability.CLAIM:
        return None
    return next(filter(None, (rule(blame, blame.cited[-1]) for rule in _RULES)), None)


def _cancelled(blame: Blame, asked: Operation) -> Observation | None:
    """Describe the first cancelled call since the last acquire that succeeded."""
    earlier = [call for call in blame.history.by_key[asked.key] if call.index < asked.index]
    since = max((call.index for call in earlier if (call.f, call.outcome) == ("acquire", "ok")), default=-1)
    for call in earlier:
        if call.index > since and "cancel_ms" in call.value and call.outcome != "ok" and call.error != HELD:
            hint = "a cancelled acquire must undo what it has begun, also what completes afterwards"
            return Observation(
                f"no acquire succeeded after {blame.named(call)} was cancelled",
                hint if call.f == "acquire" else f"a cancelled {call.f} must not leave the lock held",
                Culprit(call),
            )
    return None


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
    if answer is None or (answer.f, answer.outcome) != ("acquire", "ok"):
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
        return "if an expiry wakes no waiter, try again when the holder's lease ends"
    if (blame.arrival(last_try) or 0) > start_of(release):
        return "if the release came before the waiter listened for it, try again after subscribing"
    return ""


def _left_behind(blame: Blame, asked: Operation) -> Observation | None:
    """Describe an acquire that a fault interrupted after it had written, if no later one succeeded in time."""
    if (hit := blame.targeted) is None or (call := blame.sender(hit)) is None:
        return None
    if call.f != "acquire" or call.outcome == "ok" or call is asked:
        return None
    written = {request.label: request for request in blame.lock_requests(call) if blame.changed_lock(request)}
    if not written or blame.is_outdated(hit):
        return None
    seen = f"{blame.named(call)} had got as far as {', '.join(written)}, and {ending(call)}"
    hint = "an acquire that fails must undo what it has written, or that must expire"
    if expiries := sorted(_expiry_labels(blame, call) - written.keys()):
        seen += f"; {expiries[0]} was not confirmed"
        hint = "an interrupted acquire must not leave a lock without an expiry"
    elif call.reason is Reason.STAGED:
        hint = "what a killed client leaves half written must expire, or be taken over"
    return Observation(seen, hint, Culprit(call, hit if blame.changed_lock(hit) else [*written.values()][-1]))


def _expiry_labels(blame: Blame, acquire: Operation) -> set[str]:
    """Return the labels of the requests that set an expiry, in this acquire or in any that succeeded."""
    grants = (other for other in blame.history.operations if (other.f, other.outcome) == ("acquire", "ok"))
    sent = {request.label for other in (acquire, *grants) for request in blame.lock_requests(other)}
    return {label for label in sent if "EXPIRE" in label}


def _failed_release(blame: Blame, _asked: Operation) -> Observation | None:
    if (release := blame.last_release) is None or release.reason is Reason.STAGED or release.value.get("drops"):
        return None
    seen = f"{blame.named(release)} {ending(release)}"
    requests = blame.lock_requests(release)
    if release.outcome != "ok" or not blame.wire or not all(map(blame.changed_nothing, requests)):
        return None
    culprit = Culprit(release, why="which reported success and changed nothing")
    if requests:
        return Observation(f"{seen}, but {requests[-1].label} got {blame.answer(requests[-1])}", culprit=culprit)
    if release.value.get("raises"):
        seen = "the critical section raised an exception, and leaving it sent no request"
        return Observation(seen, "the lock must be released after an exception too", culprit)
    return Observation(f"{seen} without sending a request", culprit=culprit)


#: The first match wins, so the rules with more direct evidence come first.
_RULES = (_cancelled, _slept_on, _left_behind, _failed_release)
