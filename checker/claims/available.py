"""The claim `available`: nobody is refused a lock, or waits for it in vain, unless somebody may have held it.

Somebody may hold a key

- from the invoke of an ok acquire until its release was answered; without one until its lease is over, counted from the
  last answer, and a grace on top, as services need a moment to notice. One that lasts as long as its client may be over
  that long after the client was told that it is lost;
- from the invoke of an acquire of unknown outcome on, as long. Its turn may come after all who were there before it.
  Where locks don't end by themselves, both last for ever.

A waiter that gave up, and was told so, can have had the lock for a moment only. One that never had an answer may have
it, as far as others are concerned; for itself it waited in vain.

What is left are spans in which the key was free, or a semaphore had a permit left. The claim is violated if clients
asked in vain for longer than a waiter needs that polls, also if one of them got the lock in the end; or if one was
refused that was alone with the key: several that try at one moment may get in each other's way. Calls in vain add up
only while nobody is served between them: a semaphore can have a permit left for a whole run. Calls during a fault, or
soon after one, are not judged; of a waiter that was only late itself the rest is. Time in which the machine was too
busy counts for no wait.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Iterator, Sequence
from heapq import heapreplace
from itertools import zip_longest
from typing import NamedTuple

from checker.claims.fault_windows import SETTLE_NS, Calm
from checker.explain.narrator import FINDINGS_MAX, Narrator
from checker.history import History, Operation
from checker.lock.grants import uses
from checker.operations import LOST
from checker.promises import Promises
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "available"

#: Refusals that say that somebody else had the lock all the while; and what a waiter ends with that gave up.
REFUSALS = ("held", "timeout")
GAVE_UP = ("gave up", "gave-up")
#: What the call of a waiter ends with that never came back.
UNANSWERED = ("timeout", "no-end", "abandoned")
#: How that begins where it is a library's.
SILENT = "no answer within "

#: Waiters poll, or sleep until they are woken; and a busy service answers some too late.
FREE_NS = 3 * NANOSECONDS
#: One that got the lock in the end was no more than slow, unless it had to wait for much longer.
LONG_NS = 5 * NANOSECONDS
#: Who asks so close to others is not alone.
APART_NS = NANOSECONDS
#: How long a lock lives on that nobody renews any more, where the scenario says nothing.
GRACE_S = 1.0
#: How long a session may outlive its client.
SESSION_NS = 30 * NANOSECONDS

FOREVER = 1 << 62


class Span(NamedTuple):
    """From one time to another; `by` the acquire that may have held the key then."""

    start: int
    end: int
    by: Operation


class Asked(NamedTuple):
    """An acquire that waited, or was refused, and from when on that counts."""

    by: Operation
    since: int


def check(
    history: History, narrator: Narrator, timeline: Timeline, promises: Promises, *, late_s_max: float | None
) -> ClaimResult:
    calm = Calm(history, timeline)
    grace_ns = round((GRACE_S if late_s_max is None else late_s_max) * NANOSECONDS)
    findings: list[Finding] = []
    violations = judged = 0
    for operations in history.by_key.values():
        since = {one.index: calm.since(one) for one in operations if _in_vain(one) or _waited(one)}
        vain = [Asked(one, begins) for one in operations if (begins := since.get(one.index)) is not None]
        judged += len(vain)
        if not vain:
            continue
        held = list(possible(operations, promises, grace_ns))
        # Who waits and hears nothing, or gets the lock, may have it; but not while it waits.
        permits = promises.permits
        refused = [one for one in vain if not _may_have_it(one.by)]
        found = list(_free(refused, held, _lonely(operations), permits, timeline))
        for one in vain:
            if _may_have_it(one.by):
                found += _free([one], [span for span in held if span.by is not one.by], (), permits, timeline)
        violations += len(found)
        for asked, free, last in found[: FINDINGS_MAX - len(findings)]:
            findings.append(_finding(asked, free, last, narrator, permits))
    numbers = {"in_vain": judged, "violations": violations}
    return ClaimResult(Verdict.INVALID if violations else Verdict.VALID, tuple(findings), numbers)


def _in_vain(one: Operation) -> bool:
    if one.f != "acquire" or one.completion is None or "abandon_ms" in one.value:
        return False
    gave_up = one.outcome == "info" and one.error in GAVE_UP
    return (one.outcome == "fail" and one.error in REFUSALS) or gave_up or _unanswered(one)


def _waited(one: Operation) -> bool:
    """Whether it got the lock after a long wait."""
    return one.f == "acquire" and one.outcome == "ok" and _asked_until(one) - one.invoke.time > LONG_NS


def _may_have_it(one: Operation) -> bool:
    return _waited(one) or _unanswered(one)


def _unanswered(one: Operation) -> bool:
    """Whether it waited as long as it was to, and heard nothing."""
    if one.completion is None or one.outcome != "info":
        return False
    if one.error not in UNANSWERED and not (one.error or "").startswith(SILENT):
        return False
    return one.completion.time >= _patient_until(one) > one.invoke.time


def _patient_until(one: Operation) -> int:
    wait_ms: float = one.value.get("wait_ms", 0)
    return one.invoke.time + round(wait_ms * NANOSECONDS / 1000)


def _asked_until(one: Operation) -> int:
    """Until when it surely asked. What it took beyond its patience was only slow, and who does not wait was refused at
    nobody knows which moment of its call."""
    assert one.completion is not None
    return min(one.completion.time, _patient_until(one))


def possible(operations: Sequence[Operation], promises: Promises, grace_ns: int) -> Iterator[Span]:
    """When each acquire may have held the key, in the order of invokes."""
    used = uses(operations)
    latest = 0
    for one in operations:
        if one.f != "acquire" or one.outcome == "fail" or (one.outcome == "info" and one.error in GAVE_UP):
            continue
        end = _until(one, used.get(one.index, ()), promises, grace_ns)
        if one.outcome == "info" and end < FOREVER:
            end = max(end, latest + (one.lease_ns or 0) + grace_ns)
        latest = max(latest, end)
        yield Span(one.invoke.time, end, one)


def _until(acquire: Operation, own: Sequence[Operation], promises: Promises, grace_ns: int) -> int:
    last = acquire
    for one in own:
        if one.f == "release" and one.completion is not None and (one.outcome == "ok" or one.error == "not-held"):
            return one.completion.time
        told = one.f == LOST and one.outcome == "ok" and promises.lease in ("renewed", "session")
        if one.f in ("release", "renew") or told:
            last = one
    if last.completion is None or promises.lease == "never":
        return FOREVER
    end = last.completion.time
    if promises.lease == "ends":
        leases = [one.lease_ns for one in (acquire, *own) if one.f != "release"]
        return FOREVER if acquire.lease_ns is None else end + max(lease or 0 for lease in leases) + grace_ns
    # As long as its client lives; when that ends, a release of unknown outcome tells.
    if acquire.outcome == "ok" and last.f not in ("release", LOST):
        return FOREVER
    return end + (SESSION_NS if promises.lease == "session" else (acquire.lease_ns or SESSION_NS) + grace_ns)


def _free(
    vain: Sequence[Asked], held: Sequence[Span], lonely: Collection[int], permits: int, timeline: Timeline
) -> Iterator[tuple[Operation, int, Operation | None]]:
    """Of each span in which the key was free though clients asked in vain: one of these, since when they did, and who
    can have held it last."""
    gaps = list(_gaps(held, permits))
    starts = [start for start, _, _ in gaps]
    served = sorted(span.by.completion.time for span in held if span.by.outcome == "ok" and span.by.completion)
    asked_since: dict[int, int] = {}
    told: set[int] = set()
    for one, begin in vain:
        assert one.completion is not None
        end = _asked_until(one) if _unanswered(one) else one.completion.time
        place = bisect_right(starts, end) - 1
        if place < 0 or place in told:
            continue
        start, over, last = gaps[place]
        since, until = max(begin, start), min(_asked_until(one), over)
        if until < since:
            continue
        first = asked_since.setdefault(place, since)
        if bisect_right(served, since) > bisect_right(served, first):
            first = asked_since[place] = since
        # Who was refused, and not only answered too late, by a service that nobody else asked.
        refused = one.error == "held" and one.index in lonely and begin == one.invoke.time
        alone = refused and start <= begin - APART_NS and over >= end + APART_NS
        alone = alone and not timeline.busy_ns(begin - APART_NS, end)
        if alone or until - first - timeline.busy_ns(first, until) > (LONG_NS if one.outcome == "ok" else FREE_NS):
            told.add(place)
            yield one, min(first, since), last


def _gaps(held: Sequence[Span], permits: int) -> Iterator[tuple[int, int, Operation | None]]:
    """When fewer than may can have held the key, and who can have done so last."""
    ends: list[tuple[int, int, Operation | None]] = [(-SETTLE_NS, place - permits, None) for place in range(permits)]
    free, _, last = ends[0]
    for place, span in enumerate(held):
        if span.end <= ends[0][0]:
            continue
        room = ends[0][0] < span.start
        heapreplace(ends, (span.end, place, span.by))
        if room and ends[0][0] <= span.start:
            continue  # for another one as well
        if room:
            yield free, span.start, last
        free, _, last = ends[0]
    if free < FOREVER:
        yield free, FOREVER, last


def _lonely(operations: Sequence[Operation]) -> set[int]:
    """The acquires at about whose time nobody else asked."""
    acquires = [one for one in operations if one.f == "acquire"]
    found = set()
    ended = -APART_NS
    for one, following in zip_longest(acquires, acquires[1:]):
        end = FOREVER if one.completion is None else one.completion.time
        if one.invoke.time - ended >= APART_NS and (following is None or following.invoke.time - end >= APART_NS):
            found.add(one.index)
        ended = max(ended, end)
    return found


def _finding(asked: Operation, since: int, last: Operation | None, narrator: Narrator, permits: int) -> Finding:
    assert asked.completion is not None
    until = asked.completion.time
    few = "nobody" if permits == 1 else f"fewer than {permits}"
    headline = (
        f"key {asked.key!r}: {few} can have held it, and yet nobody got it who asked from"
        f" {since / NANOSECONDS:.3f} s to {until / NANOSECONDS:.3f} s"
    )
    roles = [] if last is None else [(last, "the last that can have held it")]
    roles.append((asked, "asked in vain"))
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=asked.key, data={"kind": "free-key"})
