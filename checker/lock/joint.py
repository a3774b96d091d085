"""Decides whether moments fit that depend on each other across keys, or on the time that a lease lasts.

Two promises reach beyond what `checker.lock.sweep` decides for a key by itself:

* *one order of tokens over all keys*: a larger token was granted later, whatever its key;
* *leases*: what an ok acquire was granted does not end, unless it is released, before its lease can be over.

Both say how two moments lie to each other. `enter 5 <= enter 7`, though 5 and 7 are tokens of different keys. And
`enter 5 + lease <= exit 5`, of which more below.

Greatest moments
================

All that a sweep knows about moments has one of these forms: a bound from below, a bound from above, or `later <=
f(earlier)` where f grows (leave before somebody sees what can't be seen). The two promises add `earlier <= g(later)`,
where g grows too. Take two solutions of such constraints and of each moment the later one of the two: that is a
solution again. So there is a greatest one, in which each moment is as late as it is in any, and it is found by going
down from the upper bounds: sweep each key, with the upper bounds as they are; lower the bounds of all moments that the
promises put before the ones that turned out to be earlier; sweep again the keys to which this makes a difference. What
is refused on the way is impossible, and where nothing changes any more the greatest solution is found.

Unknown acquires
================

The sweep keeps several ways to a moment if more unknown acquires let it be later. The greatest moment over all ways is
an upper bound for it in any solution, so what is refused is still impossible. But the greatest moments of several keys
need not go together: being late here may take an unknown acquire that is needed there. So of each key one way is taken,
that of the fewest unknown acquires. Mostly its moments keep the promises, and are the solution. If `enter 5` comes
after `enter 7` in it, `enter 7` is at m now and could be later by another way. Either it is not after m in a solution
or it is: both cases are tried, each with one more bound. Each shuts out a way, so this ends.

It may end late, though. To choose which keys spend their unknown acquires such that all the others need not is hard in
general: a token of key b that is late makes one of b's unknown acquires necessary, an early one makes it necessary for
each of a, c and d to spend one of theirs; choosing for many such tokens, with so many unknown acquires for each key, is
a packing of sets, which is NP-hard. So there is a limit to how many cases are tried, and then the answer is that nobody
knows. Without unknown acquires there is nothing to choose and a single pass of bounds decides.

Of leases `checker.lock.timed` says what they ask for.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from checker.lock.facts import Duplicate, Facts, TokenEvidence
from checker.lock.sweep import NO_LIMIT, NOT_BEFORE_START, START, Bound, Later, Reach, Refusal, Sweep
from checker.lock.timed import Timed
from checker.operations import Operation

#: How many cases are tried before the answer is that nobody knows.
CASES_MAX = 200


class Undecided(NamedTuple):
    """So many cases were tried, and more are left."""

    cases: int


class Shortage(msgspec.Struct, frozen=True):
    """Without gaps, so many tokens that no ok acquire got were granted from the first that the history shows to the one
    that `shown_by` shows, which was by gap `latest`, but only so many acquires of unknown outcome had been invoked by
    then."""

    shown_by: Operation
    latest: int
    needed: int
    available: int


class Split(msgspec.Struct, frozen=True):
    """Two cases: a moment of `key` ("enter" or "exit", of a token) is not after the gap, or it is later. Each is None
    where it is impossible, or falls into two again."""

    key: str
    moment: tuple[str, int]
    gap: int
    until: Split | None
    later: Split | None

    def to_dict(self, placed: Callable[[int], tuple[int, int]] | None = None) -> dict[str, Any]:
        """Its data. Where moments are numbered by time, `placed` says of one its gap and its time."""
        gap, time = (self.gap, None) if placed is None else placed(self.gap)
        halves = {"until": self.until, "later": self.later}
        return {
            "key": self.key,
            "moment": list(self.moment),
            "gap": gap,
            "ns": time,
            **{name: None if half is None else half.to_dict(placed) for name, half in halves.items()},
        }


class Refused(msgspec.Struct, frozen=True):
    """Why the keys don't fit together: of `key`, no gap is left for a moment, or two operations exclude each other, or
    too few acquires can have been granted the tokens that nobody saw.

    `cases` is how many ways to use unknown acquires had to be told apart for it, by `split`; 1 if `reason` says it all.
    """

    key: str
    reason: Duplicate | Refusal | Shortage
    cases: int = 1
    split: Split | None = None


class Fits(msgspec.Struct, frozen=True):
    """For each key its moments, enter and exit by turns, and the way to them; found in so many cases."""

    moments: Mapping[str, Sequence[int]]
    ways: Mapping[str, Reach]
    cases: int


def decide(keys: Mapping[str, Sequence[Operation]], *, tokens_dense: bool = False) -> Refused | Fits | Undecided:
    """Whether the keys fit under one order of tokens; `keys` are their operations, each in the order of its invokes.

    With `tokens_dense` all numbers between two tokens were granted too, of whichever key: what is refused for it is
    impossible, but not all that is impossible is refused."""
    facts = {key: Facts.of(operations) for key, operations in keys.items()}
    owner: dict[int, tuple[str, TokenEvidence]] = {}
    for key, of_key in facts.items():
        if of_key.duplicate is not None:
            return Refused(key, of_key.duplicate)
        for evidence in of_key.token_evidence:
            if evidence.token in owner:
                other = owner[evidence.token][1].first_shown
                assert other is not None
                assert evidence.first_shown is not None
                first, second = sorted([other, evidence.first_shown], key=lambda operation: operation.index)
                return Refused(key, Duplicate(evidence.token, first, second))
            owner[evidence.token] = key, evidence
    return _Search([_Key(key, of_key) for key, of_key in facts.items()], tokens_dense=tokens_dense).run()


def decide_timed(key: str, timed: Timed) -> Refused | Fits | Undecided:
    """Whether the history of one key fits if its leases last. The operations in a refusal are numbered by time."""
    facts = Facts.of(timed.operations)
    if facts.duplicate is not None:
        return Refused(key, facts.duplicate)
    return _Search([_Key(key, facts, timed)]).run()


class _Key:
    """One key: what bounds its moments, and the last sweep over it."""

    def __init__(self, name: str, facts: Facts, timed: Timed | None = None) -> None:
        self.name = name
        self.facts = facts
        self.timed = timed
        self.sweep = Sweep(facts)


class _Case(NamedTuple):
    """Bounds of some moments beside those of all cases: (place of the key, moment) -> limit. `number` as in a binary
    tree: 1, and then 2n where the moment of case n is not after the gap, 2n + 1 where it is later."""

    upper: dict[tuple[int, int], Bound]
    lower: dict[tuple[int, int], int]
    number: int = 1


class _Search:
    def __init__(self, keys: Sequence[_Key], *, tokens_dense: bool = False) -> None:
        self._keys = keys
        self._dense = tokens_dense
        #: All tokens in their order: the places of their keys, and of the tokens among those of the key.
        self._order = [
            (place, number)
            for _, place, number in sorted(
                (evidence.token, place, number)
                for place, key in enumerate(keys)
                for number, evidence in enumerate(key.facts.token_evidence)
            )
        ]

    def run(self) -> Refused | Fits | Undecided:
        cases = [_Case({}, {})]
        first: Refused | None = None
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
            return Fits(dict(zip(names, ways, strict=True)), dict(zip(names, ended, strict=True)), tried)
        assert first is not None
        return Refused(first.key, first.reason, tried, self._split(splits, 1))

    def _split(self, splits: Mapping[int, tuple[tuple[int, int], int]], case: int) -> Split | None:
        if case not in splits:
            return None
        (place, moment), gap = splits[case]
        key = self._keys[place]
        point = "exit" if moment % 2 else "enter", key.facts.token_evidence[moment // 2].token
        return Split(key.name, point, gap, self._split(splits, 2 * case), self._split(splits, 2 * case + 1))

    def _short(self) -> Refused | None:
        """A token by whose grant more acquires of unknown outcome must have been granted one than had been invoked."""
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
                return Refused(key.name, Shortage(evidence.first_shown, latest, needed, available))
        return None

    def _cut(
        self, upper: dict[tuple[int, int], Bound], floors: Sequence[Sequence[Bound]], ways: list[list[int]]
    ) -> list[list[int]]:
        """Try to keep to the ways that were taken: let no moment be later than they are. Mostly this works out, and
        then it spares telling cases apart; empty if it does not."""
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
        """The moments of a key on the way that was found."""
        key = self._keys[place]
        moments = [0] * (2 * len(key.facts.token_evidence) + 1)
        reach: Reach | None = key.sweep.ended
        while reach is not None and reach.moment >= 0:
            if not reach.unobserved:
                moments[reach.moment] = reach.latest
            reach = reach.before
        return moments

    def _broken(self, ways: Sequence[Sequence[int]]) -> tuple[int, int] | None:
        """A moment that is so early that another one would have to be earlier than it is."""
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

    def _tighten(self, upper: dict[tuple[int, int], Bound], floors: Sequence[Sequence[Bound]]) -> Refused | None:
        """Sweep until no sweep lowers a bound of another moment any more; `upper` are the bounds that are found."""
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
                    return Refused(key.name, refusal)
                self._lowered(place, upper)
            if calm:
                return None
            limits = self._limits(upper)

    def _crossed(self, limits: Sequence[Sequence[Bound]], floors: Sequence[Sequence[Bound]]) -> Refused | None:
        """A grant whose bounds cross before any sweep, if there is one."""
        for place, number in self._order:
            limit, floor = limits[place][2 * number], floors[place][2 * number]
            if limit.gap < floor.gap:
                key = self._keys[place]
                start = Reach(0, START, -1, False, None, None)
                too_early = Reach(0, limit.gap, 2 * number, False, None, start)
                sweep = Sweep(key.facts, limits=limits[place])
                return Refused(key.name, sweep.refusal(2 * number, [too_early], floor))
        return None

    def _lowered(self, place: int, found: dict[tuple[int, int], Bound]) -> None:
        """Take down the bounds that follow from how late the moments of a key can be."""
        key = self._keys[place]
        sweep = key.sweep
        for moment, (top, limit) in enumerate(zip(sweep.tops, sweep.limits, strict=False)):
            if moment % 2 == 0 and top.latest < limit.gap:
                found[place, moment] = Bound(top.latest, Later(sweep, top, None))
        if key.timed is None:
            return
        for number, evidence in enumerate(key.facts.token_evidence):
            top = sweep.tops[2 * number + 1]
            gap = key.timed.latest_enter(evidence.token, top.latest)
            known = found.get((place, 2 * number), NO_LIMIT)
            if gap < known.gap:
                found[place, 2 * number] = Bound(gap, Later(sweep, top, key.timed.leases[evidence.token].grant))

    def _limits(self, found: Mapping[tuple[int, int], Bound]) -> list[list[Bound]]:
        """For each moment of each key the smallest upper bound among its own and those of all that it is not after."""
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
        """For each moment the largest lower bound among its own and those of all that are not after it."""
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
    """The first moment that was found to be later than it may be, or was not looked at; None without any."""
    for moment, (limit, top) in enumerate(zip(limits, sweep.tops, strict=False)):
        if limit.gap < top.latest:
            return moment
    return len(sweep.tops) if sweep.ended is None else None


def _ended(key: _Key) -> Reach:
    assert key.sweep.ended is not None
    return key.sweep.ended


def _gap(bound: Bound) -> int:
    return bound.gap
