"""Decides linearizability under constraints that link grants: one token order across keys, or lease lengths.

Two promises go beyond what `checker.lock.sweep` decides for a single key:

* *One token order across all keys*: a larger token was granted later, whatever its key. So `enter 5 <= enter 7`, even
  if 5 and 7 belong to different keys.
* *Leases*: an acknowledged grant does not end before its lease can have expired, unless it is released. So `enter 5 +
  lease <= exit 5`; `checker.lock.lease_constraints` has the details.

Greatest moments
================

Every constraint of the sweep is a lower bound, an upper bound, or `later <= f(earlier)` with a monotonic f (exit a
state before an observation contradicts it). The two promises add `earlier <= g(later)`, with g monotonic too. The
pointwise maximum of two solutions of such constraints is again a solution, so there is a greatest one, in which every
moment is as late as in any solution. It is found by descending from the upper bounds: sweep each key with the current
bounds; lower the bounds of all moments that must precede a moment that moved earlier; and sweep the affected keys
again. A refusal on the way is final, and the fixed point is the greatest solution.

Unknown acquires
================

The sweep keeps several paths ("ways") to a moment if using more unknown acquires lets it be later. The latest moment
over all paths bounds it in any solution, so a refusal is still final. But the latest moments need not be compatible:
being late here may use an unknown acquire that is needed there. So one path is taken for each key, the one with the
fewest unknown acquires. Usually these paths keep the promises and are the solution. Suppose instead that `enter 5`
comes after `enter 7`, which is at m but could be later on another path. In a solution, `enter 7` is either after m or
not, so both cases are tried, each with one more bound. Each case excludes a path, so the search terminates.

It may take long, though. A late token of key b may use up one of b's unknown acquires, while an early one makes each of
a, c and d use one of theirs. Choosing for many such tokens, with a limited number of unknown acquires per key, is set
packing, which is NP-hard. The number of cases is therefore limited, and the result beyond it is `Undecided`. Without
unknown acquires there is no choice, and a single pass of bounds decides.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from checker.lock.lease_constraints import TimedOperations
from checker.lock.operation_index import Duplicate, OperationIndex, TokenEvidence
from checker.lock.sweep import (
    NO_LIMIT,
    NOT_BEFORE_START,
    START,
    Bound,
    LaterBound,
    PartialLinearization,
    Refusal,
    Sweep,
)
from checker.operations import Operation

#: The number of cases to try before the result is `Undecided`.
CASES_MAX = 200


class Undecided(NamedTuple):
    """The result of a search that gave up after trying `cases` ways to assign the acquires of unknown outcome."""

    cases: int


class AcquireShortage(msgspec.Struct, frozen=True):
    """A violation of consecutive tokens: more tokens were skipped than acquires of unknown outcome can explain.

    From the first observed token to that of `shown_by`, which was granted by position `latest`, `needed` tokens have no
    successful acquire. Only `available` acquires of unknown outcome had been invoked by then.
    """

    shown_by: Operation
    latest: int
    needed: int
    available: int


class Split(msgspec.Struct, frozen=True):
    """A case split in the search, on whether a grant of `key` started or ended by the history position `gap`.

    `moment` identifies that start or end as ("enter" or "exit", token). In the case `until` it is no later than `gap`,
    and in the case `later` it is after it. Each is None if that case is impossible, or else splits again.
    """

    key: str
    moment: tuple[str, int]
    gap: int
    until: Split | None
    later: Split | None

    def to_dict(self, placed: Callable[[int], tuple[int, int]] | None = None) -> dict[str, Any]:
        """Return the case split as plain data.

        If the search used a time scale, `placed` converts a value on it to a history position and a time.
        """
        gap, time = (self.gap, None) if placed is None else placed(self.gap)
        halves = {"until": self.until, "later": self.later}
        return {
            "key": self.key,
            "moment": list(self.moment),
            "gap": gap,
            "ns": time,
            **{name: None if half is None else half.to_dict(placed) for name, half in halves.items()},
        }


class Violation(msgspec.Struct, frozen=True):
    """Why the keys cannot be linearized together.

    `reason` is a grant start or end of `key` that cannot be placed, a duplicate token, or a shortage of acquires.
    `cases` is the number of cases in `split`; 1 if `reason` alone suffices.
    """

    key: str
    reason: Duplicate | Refusal | AcquireShortage
    cases: int = 1
    split: Split | None = None


class Linearization(msgspec.Struct, frozen=True):
    """A linearization of all keys, found after trying `cases` cases.

    For each key, `moments` has the positions of its grants' starts and ends, alternating, and `ways` has the last step
    of its sweep.
    """

    moments: Mapping[str, Sequence[int]]
    ways: Mapping[str, PartialLinearization]
    cases: int


def decide(
    keys: Mapping[str, Sequence[Operation]], *, tokens_dense: bool = False
) -> Violation | Linearization | Undecided:
    """Decide whether the keys are linearizable under one token order. Each key's operations are in invocation order.

    `tokens_dense`: every number between two tokens was granted too, on some key. That check is sound but not complete.
    """
    facts = {key: OperationIndex.of(operations) for key, operations in keys.items()}
    owner: dict[int, tuple[str, TokenEvidence]] = {}
    for key, of_key in facts.items():
        if of_key.duplicate is not None:
            return Violation(key, of_key.duplicate)
        for evidence in of_key.token_evidence:
            if evidence.token in owner:
                other = owner[evidence.token][1].first_shown
                assert other is not None
                assert evidence.first_shown is not None
                first, second = sorted([other, evidence.first_shown], key=lambda operation: operation.index)
                return Violation(key, Duplicate(evidence.token, first, second))
            owner[evidence.token] = key, evidence
    return _Search([_Key(key, of_key) for key, of_key in facts.items()], tokens_dense=tokens_dense).run()


def decide_timed(key: str, timed: TimedOperations) -> Violation | Linearization | Undecided:
    """Decide whether one key is linearizable with no grant ending before its lease expires.

    In a negative result, the operations' positions are on the time scale of `checker.lock.lease_constraints`.
    """
    facts = OperationIndex.of(timed.operations)
    if facts.duplicate is not None:
        return Violation(key, facts.duplicate)
    return _Search([_Key(key, facts, timed)]).run()


class _Key:
    """One key's indexed operations and leases, and its most recent linearizability check."""

    def __init__(self, name: str, facts: OperationIndex, timed: TimedOperations | None = None) -> None:
        self.name = name
        self.facts = facts
        self.timed = timed
        self.sweep = Sweep(facts)


class _Case(NamedTuple):
    """One branch of the search: extra bounds on grant starts and ends, as (key index, moment) -> limit.

    `number` is its position in a binary tree: the root is 1, and case n splits into 2n (not after the gap) and 2n + 1.
    """

    upper: dict[tuple[int, int], Bound]
    lower: dict[tuple[int, int], int]
    number: int = 1


class _Search:
    def __init__(self, keys: Sequence[_Key], *, tokens_dense: bool = False) -> None:
        self._keys = keys
        self._dense = tokens_dense
        #: All tokens in order, each as (key index, index among that key's tokens).
        self._order = [
            (place, number)
            for _, place, number in sorted(
                (evidence.token, place, number)
                for place, key in enumerate(keys)
                for number, evidence in enumerate(key.facts.token_evidence)
            )
        ]

    def run(self) -> Violation | Linearization | Undecided:
        cases = [_Case({}, {})]
        first: Violation | None = None
        splits: dict[int, tuple[tuple[int, int], int]] = {}
        tried = 0
        while cases:
            if tried == CASES_MAX:
                return Undecided(tried)
            tried += 1
            case = cases.pop()
            floors = self._floors(case)
            for place, key in enumerate(self._keys):
                key.sweep = Sweep(key.facts, floors=floors[place])
            upper = dict(case.upper)
            refused = self._tighten(upper, floors) or (self._short() if self._dense else None)
            if refused is not None:
                first = first or refused
                continue
            ways = self._ways()
            broken = self._broken(ways)
            if broken is not None:
                place, moment = broken
                gap = ways[place][moment]
                ways = self._cut(dict(upper), floors, ways)
                if not ways:
                    splits[case.number] = broken, gap
                    cases.append(_Case(upper, {**case.lower, broken: gap + 1}, 2 * case.number + 1))
                    cases.append(_Case({**upper, broken: Bound(gap, None)}, case.lower, 2 * case.number))
                    continue
            names = [key.name for key in self._keys]
            ended = [_ended(key) for key in self._keys]
            return Linearization(dict(zip(names, ways, strict=True)), dict(zip(names, ended, strict=True)), tried)
        assert first is not None
        return Violation(first.key, first.reason, tried, self._split(splits, 1))

    def _split(self, splits: Mapping[int, tuple[tuple[int, int], int]], case: int) -> Split | None:
        if case not in splits:
            return None
        (place, moment), gap = splits[case]
        key = self._keys[place]
        point = "exit" if moment % 2 else "enter", key.facts.token_evidence[moment // 2].token
        return Split(key.name, point, gap, self._split(splits, 2 * case), self._split(splits, 2 * case + 1))

    def _short(self) -> Violation | None:
        """Return a violation if some grant needs more acquires of unknown outcome than had been invoked by then."""
        invokes = sorted(operation.index for key in self._keys for operation in key.facts.unknown)
        needed = 0
        last: int | None = None
        for place, number in self._order:
            key = self._keys[place]
            evidence = key.facts.token_evidence[number]
            needed += 0 if last is None else evidence.token - last - 1
            needed += evidence.grant is None
            last = evidence.token
            latest = key.sweep.tops[2 * number].latest
            available = bisect_right(invokes, latest)
            if needed > available:
                assert evidence.first_shown is not None
                return Violation(key.name, AcquireShortage(evidence.first_shown, latest, needed, available))
        return None

    def _cut(
        self, upper: dict[tuple[int, int], Bound], floors: Sequence[Sequence[Bound]], ways: list[list[int]]
    ) -> list[list[int]]:
        """Try to find a joint linearization by only moving the grant starts and ends in `ways` earlier.

        Return an empty list on failure. This usually succeeds, which avoids a case split.
        """
        while self._broken(ways) is not None:
            for place, (way, key) in enumerate(zip(ways, self._keys, strict=True)):
                for moment, (gap, limit) in enumerate(zip(way, key.sweep.limits, strict=True)):
                    if gap < limit.gap:
                        upper[place, moment] = Bound(gap, None)
            if self._tighten(upper, floors) is not None:
                return []
            before, ways = ways, self._ways()
            if ways == before:
                return []
        return ways

    def _ways(self) -> list[list[int]]:
        return [self._way(place) for place in range(len(self._keys))]

    def _way(self, place: int) -> list[int]:
        """Return the positions at which each grant starts and ends in the linearization of the key at `place`."""
        key = self._keys[place]
        moments = [0] * (2 * len(key.facts.token_evidence) + 1)
        reach: PartialLinearization | None = key.sweep.ended
        while reach is not None and reach.moment >= 0:
            if not reach.unobserved:
                moments[reach.moment] = reach.latest
            reach = reach.before
        return moments

    def _broken(self, ways: Sequence[Sequence[int]]) -> tuple[int, int] | None:
        """Return (key index, index) of a grant start or end that is too early for the token order or a lease.

        Return None if the linearizations `ways` have none.
        """
        least: tuple[int, tuple[int, int]] | None = None
        for place, number in reversed(self._order):
            key = self._keys[place]
            enter, left = ways[place][2 * number], ways[place][2 * number + 1]
            if least is not None and enter > least[0]:
                return least[1]
            if key.timed is not None and enter > key.timed.latest_enter(key.facts.token_evidence[number].token, left):
                return place, 2 * number + 1
            if least is None or enter < least[0]:
                least = enter, (place, 2 * number)
        return None

    def _tighten(self, upper: dict[tuple[int, int], Bound], floors: Sequence[Sequence[Bound]]) -> Violation | None:
        """Recheck the keys until no bound changes, recording new bounds in `upper`. Return the violation, if any."""
        limits = self._limits(upper)
        crossed = self._crossed(limits, floors)
        if crossed is not None:
            return crossed
        while True:
            calm = True
            for place, key in enumerate(self._keys):
                first = _first_lower(limits[place], key.sweep)
                if first is None:
                    continue
                calm = False
                key.sweep = key.sweep.again(limits[place], first // 2)
                refusal = key.sweep.run()
                if refusal is not None:
                    return Violation(key.name, refusal)
                self._lowered(place, upper)
            if calm:
                return None
            limits = self._limits(upper)

    def _crossed(self, limits: Sequence[Sequence[Bound]], floors: Sequence[Sequence[Bound]]) -> Violation | None:
        """Return the violation for a grant whose latest start precedes its earliest start, if there is one."""
        for place, number in self._order:
            limit, floor = limits[place][2 * number], floors[place][2 * number]
            if limit.gap < floor.gap:
                key = self._keys[place]
                start = PartialLinearization(0, START, -1, False, None, None)
                too_early = PartialLinearization(0, limit.gap, 2 * number, False, None, start)
                sweep = Sweep(key.facts, limits=limits[place])
                return Violation(key.name, sweep.refusal(2 * number, [too_early], floor))
        return None

    def _lowered(self, place: int, found: dict[tuple[int, int], Bound]) -> None:
        """Add to `found` the upper bounds that one key's linearization imposes on other grants' starts and ends."""
        key = self._keys[place]
        sweep = key.sweep
        for moment, (top, limit) in enumerate(zip(sweep.tops, sweep.limits, strict=False)):
            if moment % 2 == 0 and top.latest < limit.gap:
                found[place, moment] = Bound(top.latest, LaterBound(sweep, top, None))
        if key.timed is None:
            return
        for number, evidence in enumerate(key.facts.token_evidence):
            top = sweep.tops[2 * number + 1]
            gap = key.timed.latest_enter(evidence.token, top.latest)
            known = found.get((place, 2 * number), NO_LIMIT)
            if gap < known.gap:
                found[place, 2 * number] = Bound(gap, LaterBound(sweep, top, key.timed.leases[evidence.token].grant))

    def _limits(self, found: Mapping[tuple[int, int], Bound]) -> list[list[Bound]]:
        """Return the tightest upper bound on each grant's start and end, including those of all that must follow."""
        limits = [[NO_LIMIT] * (2 * len(key.facts.token_evidence) + 1) for key in self._keys]
        of_key = [NO_LIMIT] * len(self._keys)
        of_all = NO_LIMIT
        for place, number in reversed(self._order):
            evidence = self._keys[place].facts.token_evidence[number]
            limit = of_key[place]
            for moment, operation in ((2 * number + 1, evidence.release), (2 * number, evidence.first_shown)):
                if moment % 2 == 0 and of_all.gap < limit.gap:
                    limit = of_all
                if operation is not None and operation.end <= limit.gap:
                    limit = Bound(operation.end - 1, operation)
                bound = found.get((place, moment))
                if bound is not None and bound.gap < limit.gap:
                    limit = bound
                limits[place][moment] = limit
            of_key[place] = of_all = limit
        return limits

    def _floors(self, case: _Case) -> list[list[Bound]]:
        """Return the tightest lower bound on each grant's start and end, including those of all that must precede."""
        floors = [[NOT_BEFORE_START] * (2 * len(key.facts.token_evidence)) for key in self._keys]
        of_key = [NOT_BEFORE_START] * len(self._keys)
        of_all = NOT_BEFORE_START
        for place, number in self._order:
            evidence = self._keys[place].facts.token_evidence[number]
            floor = max(of_key[place], of_all, key=_gap)
            for moment, operation in ((2 * number, evidence.grant), (2 * number + 1, evidence.last_held)):
                if operation is not None and operation.index > floor.gap:
                    floor = Bound(operation.index, operation)
                gap = case.lower.get((place, moment))
                if gap is not None and gap > floor.gap:
                    floor = Bound(gap, None)
                floors[place][moment] = floor
                if moment % 2 == 0:
                    of_all = floor
            of_key[place] = floor
        return floors


def _first_lower(limits: Sequence[Bound], sweep: Sweep) -> int | None:
    """Return the index of the first grant start or end that must be rechecked against its limit; None if none must."""
    for moment, (limit, top) in enumerate(zip(limits, sweep.tops, strict=False)):
        if limit.gap < top.latest:
            return moment
    return len(sweep.tops) if sweep.ended is None else None


def _ended(key: _Key) -> PartialLinearization:
    assert key.sweep.ended is not None
    return key.sweep.ended


def _gap(bound: Bound) -> int:
    return bound.gap
