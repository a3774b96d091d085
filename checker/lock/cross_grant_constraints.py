"""Decides linearizability under constraints that link grants: one token order across keys, or lease lengths.

Read `checker.lock.sweep` first. It linearizes one key by choosing *moments*: `enter t`, when token t is granted, and
`exit t`, when that grant ends. An *unknown acquire* is one whose outcome is unknown, and a *refusal* is the sweep's
proof that no linearization exists. Two promises go beyond what the sweep decides:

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
    NOT_BEFORE_START,
    START,
    UNLIMITED,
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

    The operation `shown_by` saw a token that was granted no later than the position `latest`. From the first observed
    token up to that one, `needed` tokens have no successful acquire. Only `available` acquires of unknown outcome had
    been invoked by `latest`.
    """

    shown_by: Operation
    latest: int
    needed: int
    available: int


class Split(msgspec.Struct, frozen=True):
    """A branch point of the search: a grant's start or end is either no later than history position `gap`, or later.

    `moment` identifies that start or end on `key`, as ("enter" or "exit", token). `until` is the first branch and
    `later` the second. Each is a further split, or None if that branch is impossible without further splitting.
    """

    key: str
    moment: tuple[str, int]
    gap: int
    until: Split | None
    later: Split | None

    def to_dict(self, placed: Callable[[int], tuple[int, int]] | None = None) -> dict[str, Any]:
        """Return the case split as plain data.

        If `gap` is a value on the time scale of `checker.lock.lease_constraints`, pass `placed`: a function that
        converts such a value to a history position and a time (ns).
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
    """The reason why the keys have no joint linearization.

    `reason` is one of: a grant on `key` whose start or end fits nowhere in the history, a duplicate token, or more
    skipped tokens than acquires can explain. If the search had to branch, `split` is the tree of branches and `cases`
    is their number; otherwise `cases` is 1.
    """

    key: str
    reason: Duplicate | Refusal | AcquireShortage
    cases: int = 1
    split: Split | None = None


class Linearization(msgspec.Struct, frozen=True):
    """A linearization of all keys, which the search found after trying `cases` branches.

    For each key, `moments` lists history positions: the first grant's start, its end, the second grant's start, and so
    on. `ways` has each key's final step in `checker.lock.sweep`, which links back to the earlier steps.
    """

    moments: Mapping[str, Sequence[int]]
    ways: Mapping[str, PartialLinearization]
    cases: int


def decide(
    keys: Mapping[str, Sequence[Operation]], *, tokens_dense: bool = False
) -> Violation | Linearization | Undecided:
    """Decide whether the keys are linearizable if all their tokens come from one increasing sequence.

    Each key's operations must be in invocation order. With `tokens_dense`, also check that the sequence skips no
    number. That check raises no false alarms, but may miss a violation.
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
    """Decide whether one key is linearizable, given that an unreleased grant lasts until its lease expires.

    The operations in a `Violation` have values on the time scale of `checker.lock.lease_constraints` instead of history
    positions.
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
    """One branch of the search. `upper` and `lower` map (key index, index of a grant start or end) to an extra bound.

    `number` is the branch's position in a binary tree. The root is 1, and branch n splits into 2n, which adds an upper
    bound, and 2n + 1, which adds a lower bound.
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
        """Return a violation if more tokens were skipped than earlier acquires of unknown outcome can explain."""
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
        """Return the start and end position of each grant in one key's linearization. `place` is the key's index."""
        key = self._keys[place]
        moments = [0] * (2 * len(key.facts.token_evidence) + 1)
        reach: PartialLinearization | None = key.sweep.ended
        while reach is not None and reach.moment >= 0:
            if not reach.unobserved:
                moments[reach.moment] = reach.latest
            reach = reach.before
        return moments

    def _broken(self, ways: Sequence[Sequence[int]]) -> tuple[int, int] | None:
        """Find a grant start or end that is too early for the token order or for a lease.

        `ways` has one linearization per key. Return the key's index and the index within its linearization, or None.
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
            known = found.get((place, 2 * number), UNLIMITED)
            if gap < known.gap:
                found[place, 2 * number] = Bound(gap, LaterBound(sweep, top, key.timed.leases[evidence.token].grant))

    def _limits(self, found: Mapping[tuple[int, int], Bound]) -> list[list[Bound]]:
        """Return the tightest upper bound on each grant's start and end, including those of all that must follow."""
        limits = [[UNLIMITED] * (2 * len(key.facts.token_evidence) + 1) for key in self._keys]
        of_key = [UNLIMITED] * len(self._keys)
        of_all = UNLIMITED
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
        """Return the lower bound of each grant's start and end, per key.

        A start or end also inherits the lower bounds of everything that must precede it.
        """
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
    """Return the index of the first grant start or end from which the sweep must be repeated, or None.

    That is the first one whose limit is now earlier than the position that the last sweep found for it, or else the one
    at which that sweep stopped short.
    """
    for moment, (limit, top) in enumerate(zip(limits, sweep.tops, strict=False)):
        if limit.gap < top.latest:
            return moment
    return len(sweep.tops) if sweep.ended is None else None


def _ended(key: _Key) -> PartialLinearization:
    assert key.sweep.ended is not None
    return key.sweep.ended


def _gap(bound: Bound) -> int:
    return bound.gap
