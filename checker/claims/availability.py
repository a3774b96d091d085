"""The claim `available`: a free lock can be acquired.

`checker.claims.possible_holds` computes the periods in which a key may have been held. In the gaps between them it was
free, or a semaphore had a permit left. The claim is violated if, within such gaps,

- clients failed to acquire for longer than a polling waiter needs, and none was served in between;
- a client was refused although no other asked within a second (simultaneous attempts may obstruct each other); or
- clients were refused several times, each while no other acquire was open.

Only undisturbed time counts as waiting (`checker.faults.disturbed_time`). That excludes the first lease of a
candidate that wins an election: it may have to watch an abandoned lease for its whole duration.
`checker.claims.reacquire_after_heal` adds the rules for the final phase, and `checker.service` those for calls that
keep failing.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from heapq import heapreplace
from itertools import zip_longest
from typing import NamedTuple

from checker.bounds import FREE_NS, ISOLATED_NS, LONG_NS, REFUSALS_MIN, RELEASED_NS, SETTLE_NS
from checker.claims import reacquire_after_heal
from checker.claims.possible_holds import Span, by_period, spans_of_key
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder, make_room
from checker.faults import open_calls
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.fault_scope import FOREVER
from checker.faults.faults_during_calls import DISTURBED
from checker.faults.rules import Rule
from checker.faults.threats import SLEEPING_WAITER, Threat, doubted
from checker.history import History, Operation
from checker.operations import OPEN, refused, wait_end, was_leading
from checker.options import Options
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Excused, Finding, Verdict

CLAIM = "available"

#: The reasons of a call that was never answered.
UNANSWERED = (Reason.TIMEOUT, Reason.UNENDING, Reason.ABANDONED, Reason.NO_ANSWER)


class AcquireAttempt(NamedTuple):
    """An acquire that waited or was refused. `since` (ns) is when its wait starts to count as unavailability."""

    by: Operation
    since: int


def check(history: History, narrator: FindingBuilder, time: DisturbedTime, options: Options) -> ClaimResult:
    permits = time.exemptions.promises.permits
    findings: list[Finding] = []
    violations = 0
    attempts, served, disturbed = time.once("attempts", lambda: _attempts(history, time))
    unserved = sum(map(len, attempts.values()))
    for key, calls in attempts.items():
        operations = history.by_key[key]
        held = spans_of_key(operations, time, options.late_s_max)
        refusals = [one for one in calls if not _may_hold(one.by)]
        found = list(_free(refusals, held, _isolated(operations, ISOLATED_NS), permits, time)) if refusals else []
        if waits := [one for one in calls if _may_hold(one.by)]:
            found += _waited_in_vain(waits, held, time)
        if not found and len(refusals) >= REFUSALS_MIN:
            found = list(_repeated(refusals, held, _isolated(operations, 0), time))
        violations += len(found)
        for asked, free, last in found:
            if make_room(findings, key, narrator.findings_max):
                findings.append(_finding(asked, free, last, narrator, permits))
    numbers = {"in_vain": unserved, "violations": violations}
    for doubt in () if violations else _sleeping_waiters(history, narrator, time, options):
        if make_room(findings, doubt.key, narrator.findings_max):
            findings.append(doubt)
    verdict = Verdict.worst(finding.verdict for finding in findings)
    exempted = {DISTURBED: len(disturbed)} if disturbed else {}
    result = ClaimResult(verdict, tuple(findings), numbers, served + unserved, exempted)
    result = replace(result, exempt_outages=tuple(_exempt_waits(disturbed, history, time, options)))
    return reacquire_after_heal.add(result, CLAIM, history, narrator, time, options, history.by_key)


def _sleeping_waiters(
    history: History, narrator: FindingBuilder, time: DisturbedTime, options: Options
) -> Iterator[Finding]:
    """Yield a doubt for each waiter that overlooked a free lock long after its fault, but within the recovery bound."""
    for call in history.operations:
        if call.f != "acquire" or call.last_time - call.invoke.time <= LONG_NS or not _unserved(call):
            continue
        if (since := open_calls.overslept_since(call, time.faults.during(call), time.exemptions)) is None:
            continue
        held = spans_of_key(history.by_key[call.key], time, options.late_s_max)
        for asked, free, last in _waited_in_vain([AcquireAttempt(call, since)], held, time):
            yield doubted(_finding(asked, free, last, narrator, time.exemptions.promises.permits), SLEEPING_WAITER)


def _exempt_waits(
    disturbed: Sequence[Operation], history: History, time: DisturbedTime, options: Options
) -> Iterator[Excused]:
    """Yield a record for each waiter that overlooked a free lock after its last fault, which still explains that."""
    for call in disturbed:
        if call.last_time - call.invoke.time <= LONG_NS:
            continue
        fault = max(time.faults.during(call), key=lambda fault: fault.end)
        if fault.end + LONG_NS >= call.last_time:
            continue
        held = spans_of_key(history.by_key[call.key], time, options.late_s_max)
        for _, free, _ in _waited_in_vain([AcquireAttempt(call, fault.end + SETTLE_NS)], held, time):
            threat = Threat(fault.start, fault.end, DISTURBED, rule=Rule.RECONNECTING, fault=fault.name)
            seconds = (call.last_time - free) / NANOSECONDS
            yield threat.excuse(f"a client waited for a free lock for {seconds:.1f} s", [call])


def _attempts(history: History, time: DisturbedTime) -> tuple[dict[str, list[AcquireAttempt]], int, list[Operation]]:
    """Return each key's undisturbed attempts, the number of prompt grants, and the disturbed attempts."""
    attempts: dict[str, list[AcquireAttempt]] = {}
    served = 0
    disturbed = []
    election = any(map(was_leading, history.operations))
    for call in history.operations:
        if call.f != "acquire":
            continue
        if call.outcome == "ok" and not _waited(call):
            served += 1
        elif call.outcome == "ok" or _unserved(call):
            if (since := _waiting_since(call, time)) is None:
                disturbed.append(call)
            else:
                attempt = AcquireAttempt(call, since)
                attempts.setdefault(call.key, []).append(_after_watching(attempt) if election else attempt)
    return dict(sorted(attempts.items())), served, disturbed


def _waiting_since(call: Operation, time: DisturbedTime) -> int | None:
    return open_calls.waiting_since(call, time.faults.during(call), time.exemptions)


def _after_watching(attempt: AcquireAttempt) -> AcquireAttempt:
    """Return the attempt with its wait counted from one lease later, if it succeeded."""
    return attempt._replace(since=attempt.since + (attempt.by.lease_ns or 0)) if attempt.by.outcome == "ok" else attempt


def _unserved(one: Operation) -> bool:
    return (refused(one) or _unanswered(one)) and "abandon_ms" not in one.value


def _waited(one: Operation) -> bool:
    """Return whether the acquire succeeded after a long wait."""
    if one.outcome != "ok" or one.last_time - one.invoke.time <= LONG_NS:
        return False
    return wait_end(one) - one.invoke.time > LONG_NS


def _may_hold(one: Operation) -> bool:
    return _waited(one) or _unanswered(one)


def _unanswered(one: Operation) -> bool:
    """Return whether the acquire waited for its whole time limit, or without one, and got no answer."""
    if one.outcome != "info" or one.reason not in UNANSWERED:
        return False
    return wait_end(one) == OPEN or one.last_time >= wait_end(one) > one.invoke.time


def _asked_until(one: Operation) -> int:
    """Return the time (ns) until which the acquire was certainly waiting for the lock.

    That is its completion or the end of its wait limit, whichever came first.
    """
    assert one.completion is not None
    return min(one.completion.time, wait_end(one))


def _repeated(
    refusals: Sequence[AcquireAttempt], held: Sequence[Span], isolated: Collection[int], time: DisturbedTime
) -> Iterator[tuple[Operation, int, Operation | None]]:
    """Find the first period in which a free key was refused `REFUSALS_MIN` times.

    Yield the last of these refusals, the start (ns) of the first, and the acquire of the previous holder, if any.
    """
    promises = time.exemptions.promises
    gaps = list(_gaps(held, promises.permits))
    starts = [start for start, _, _ in gaps]
    times: dict[int, list[int]] = {}
    for one, since in refusals:
        place = bisect_right(starts, since - RELEASED_NS) - 1
        if place < 0 or one.error != "held" or one.index not in isolated or since != one.invoke.time:
            continue
        start, end, last = gaps[place]
        if one.last_time > end:
            continue
        # A session lock may be released by closing a connection, which a starved server notices late.
        starved_ns = time.stalled_ns if promises.lease == "session" else time.suspected_ns
        if not starved_ns(one, start, one.last_time):
            times.setdefault(place, []).append(since)
            if len(times[place]) == REFUSALS_MIN:
                yield one, times[place][0], last
                return


def _free(
    calls: Sequence[AcquireAttempt], held: Sequence[Span], isolated: Collection[int], permits: int, time: DisturbedTime
) -> Iterator[tuple[Operation, int, Operation | None]]:
    """Find the periods in which the key was free but clients failed to acquire it.

    For each, yield one of those acquires, the time (ns) at which clients began trying, and the previous holder's
    acquire.
    """
    gaps = list(_gaps(held, permits))
    starts = [start for start, _, _ in gaps]
    served = sorted(span.by.last_time for span in held if span.by.outcome == "ok")
    asked_since: dict[int, int] = {}
    reported: set[int] = set()
    for call, begin in calls:
        end = call.last_time
        bound_ns = LONG_NS if call.outcome == "ok" else FREE_NS
        last_gap = bisect_right(starts, end) - 1
        for place in range(max(0, bisect_right(starts, begin) - 1), last_gap + 1):
            start, over, holder = gaps[place]
            since, until = max(begin, start), min(_asked_until(call), over)
            if place in reported or until < since:
                continue
            first = asked_since.setdefault(place, since)
            if bisect_right(served, since) > bisect_right(served, first):
                first = asked_since[place] = since
            # A definite refusal, not a late answer, while no other client asked.
            denied = call.error == "held" and call.index in isolated and begin == call.invoke.time
            alone = denied and start <= begin - ISOLATED_NS and over >= end + ISOLATED_NS
            alone = alone and not time.stalled_ns(call, begin - ISOLATED_NS, end)
            if alone or time.running_ns(call, first, until) > bound_ns:
                reported.add(place)
                yield call, min(first, since), holder
                break


def _waited_in_vain(
    waits: Sequence[AcquireAttempt], held: Sequence[Span], time: DisturbedTime
) -> Iterator[tuple[Operation, int, Operation | None]]:
    """Apply `_free` to calls that may themselves hold the lock, which does not explain their own wait."""
    index, permits = by_period(held), time.exemptions.promises.permits

    def free(wait: AcquireAttempt, spans: Sequence[Span]) -> Iterator[tuple[Operation, int, Operation | None]]:
        return _free([wait], [span for span in spans if span.by is not wait.by], (), permits, time)

    for wait in waits:
        # The holds during the call decide. Earlier ones are needed only to name the previous holder.
        if any(free(wait, index.overlapping(wait.by.invoke.time, wait.by.last_time))):
            yield from free(wait, held)


def _gaps(held: Sequence[Span], permits: int) -> Iterator[tuple[int, int, Operation | None]]:
    """Yield the periods (ns) in which the lock had room for another holder, each with the previous holder's acquire."""
    ends: list[tuple[int, int, Operation | None]] = [(-SETTLE_NS, place - permits, None) for place in range(permits)]
    free, _, last = ends[0]
    for place, span in enumerate(held):
        if span.end <= ends[0][0]:
            continue
        room = ends[0][0] < span.start
        heapreplace(ends, (span.end, place, span.by))
        if room and ends[0][0] <= span.start:
            continue  # there is still room for another holder
        if room:
            yield free, span.start, last
        free, _, last = ends[0]
    if free < FOREVER:
        yield free, FOREVER, last


def _isolated(operations: Sequence[Operation], apart_ns: int) -> set[int]:
    """Return the positions of the acquires that are at least `apart_ns` away from every other."""
    acquires = [one for one in operations if one.f == "acquire"]
    found = set()
    ended = -apart_ns
    for one, following in zip_longest(acquires, acquires[1:]):
        end = FOREVER if one.completion is None else one.completion.time
        if one.invoke.time - ended >= apart_ns and (following is None or following.invoke.time - end >= apart_ns):
            found.add(one.index)
        ended = max(ended, end)
    return found


def _finding(asked: Operation, since: int, last: Operation | None, narrator: FindingBuilder, permits: int) -> Finding:
    assert asked.completion is not None
    until = asked.completion.time
    free = "no client held it" if permits == 1 else f"one of its {permits} permits was free"
    headline = (
        f"key {asked.key!r}: {free}, but no acquire succeeded from {since / NANOSECONDS:.3f} s to"
        f" {until / NANOSECONDS:.3f} s"
    )
    roles = [] if last is None else [(last, reacquire_after_heal.last_holder_role(last))]
    roles.append((asked, "waited for it" if asked.outcome == "ok" else "failed to acquire"))
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=asked.key, data={"kind": "free-key"})
