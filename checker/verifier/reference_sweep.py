"""The verifier's own linearizability check for locks: an independent implementation of `checker.lock.sweep`.

That module explains why the algorithm is correct. This one gives no explanations of violations. It visits the start and
the end of each grant in token order, and finds the latest *gap* (position between two events) in which each can lie. An
acquire of unknown outcome can account for a grant that no client received, so there is one such gap for each number of
these acquires used so far.

`count` adds the constraints of leases and of a token order shared by several keys. Moving one start or end earlier can
then move others earlier, so it repeats until nothing changes.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise

from checker.history import OPEN, Operation
from checker.verifier.cycles import NEVER, Point, PositionBounds, observes, shows_token

#: A gap for each moment of a key.
Gaps = dict[Point, int]

#: Maps the last gap at which a token can have ended to the last gap at which it can have been granted.
Lease = Callable[[int], int]

#: Gaps for some moments, by (key, moment).
Bounds = Mapping[tuple[str, Point], int]

NO_BOUNDS: Bounds = {}

BEFORE_ALL = -1


class Lock:
    """The constraints on when each grant of one key can start and end.

    `earliest` and `latest` are the bounds that follow from the operations with the grant's token. `dense` means that
    tokens are consecutive. `leases` has the leases to honour, by token.
    """

    def __init__(
        self, operations: Sequence[Operation], *, dense: bool = False, leases: Mapping[int, Lease] | None = None
    ) -> None:
        shown: dict[int, list[Operation]] = {}
        refused: dict[int | None, list[Operation]] = {}
        for operation in operations:
            if shows_token(operation) and operation.token is not None:
                shown.setdefault(operation.token, []).append(operation)
            elif observes(operation) and operation.f != "acquire":
                refused.setdefault(operation.token, []).append(operation)
        self.leases = leases or {}
        self.unknown = [o.index for o in operations if o.f == "acquire" and o.outcome == "info"]
        self.owned = {token for token, own in shown.items() if any(o.f == "acquire" for o in own)}
        self.tokens = list(_without_gaps(sorted(shown), len(self.unknown))) if dense else sorted(shown)
        self._dense = dense and bool(shown)
        self._saw_held = _Observations(o for o in operations if observes(o) and o.f == "acquire")
        self._saw_free = _Observations(
            o for o in operations if o.f == "inspect" and o.outcome == "ok" and o.token is None
        )
        self._refused = {token: _Observations(found) for token, found in refused.items()}
        self.latest: Gaps = {}
        self.earliest: Gaps = {}
        for token in self.tokens:
            own = shown.get(token, ())
            self.latest["enter", token] = min((o.end - 1 for o in own), default=OPEN)
            self.latest["exit", token] = min((o.end - 1 for o in own if o.f == "release"), default=OPEN)
            self.earliest["enter", token] = max((o.index for o in own if o.f == "acquire"), default=BEFORE_ALL)
            self.earliest["exit", token] = max((o.index for o in own if o.f != "acquire"), default=BEFORE_ALL)

    def reaches(self, latest: Gaps, earliest: Gaps) -> Iterator[PositionBounds]:
        """Yield the possible history positions of each grant's start and then its end, in token order.

        `earliest` and `latest` limit them. Stop after the first item that has no possible position. If all have one,
        yield one more item, which has a position only if the key can stay free until the history ends.
        """
        ways = {0: BEFORE_ALL}
        for place, token in enumerate(self.tokens):
            enter, left = ("enter", token), ("exit", token)
            if not self._dense:
                ways = self._free(ways, latest[enter])
            elif place == 0:
                ways = self._numbered_before(token, latest[enter])
            else:
                ways = {used: min(self._saw_held.by(gap), latest[enter]) for used, gap in ways.items()}
            if token not in self.owned:
                ways = {used + 1: gap for used, gap in ways.items()}
            ways = self._possible(ways, earliest[enter])
            yield PositionBounds(enter, earliest[enter], ways)
            if not ways:
                return
            ways = {used: min(self._leave(gap, token), latest[left]) for used, gap in ways.items()}
            ways = self._possible(ways, earliest[left])
            yield PositionBounds(left, earliest[left], ways)
            if not ways:
                return
        ways = self._numbered_after(ways) if self._dense else self._free(ways, OPEN)
        ends = {used: gap for used, gap in ways.items() if gap == OPEN}
        yield PositionBounds(NEVER, BEFORE_ALL, ends)

    def _possible(self, ways: Mapping[int, int], earliest: int) -> dict[int, int]:
        """Return the partial linearizations in `ways` that are feasible and not dominated by another.

        `ways` maps the number of unknown-outcome acquires used to the latest history position.
        """
        found: dict[int, int] = {}
        furthest = earliest - 1
        for used, gap in sorted(ways.items()):
            enough = used == 0 or (used <= len(self.unknown) and self.unknown[used - 1] <= gap)
            if enough and gap > furthest:
                furthest = found[used] = gap
        return found

    def _leave(self, gap: int, token: int | None = None) -> int:
        """Return the last history position at which a grant can end if it started at the position `gap`."""
        refused = self._refused.get(token)
        return min(self._saw_free.by(gap), OPEN if refused is None else refused.by(gap))

    def _fits_unknown_acquire(self, used: int, end: int) -> bool:
        """Return whether one more acquire of unknown outcome can have been granted by history position `end`."""
        return used < len(self.unknown) and self.unknown[used] <= end

    def _free(self, ways: Mapping[int, int], limit: int) -> dict[int, int]:
        """Return the latest history positions until which the lock can stay free, at most `limit`.

        `ways` has the positions at which it became free. It and the result are keyed by how many acquires of unknown
        outcome are assumed to have succeeded. Any number of grants that no client observed may interrupt the free
        period.
        """
        found: dict[int, int] = {}
        entries = dict(ways)
        furthest = -2
        while entries:
            used = min(entries)
            end = min(self._saw_held.by(entries.pop(used)), limit)
            if end <= furthest:
                continue
            furthest = found[used] = end
            if end < limit and self._fits_unknown_acquire(used, end):
                entries[used + 1] = max(entries.get(used + 1, -1), min(self._leave(end), limit))
        return found

    def _numbered_before(self, first: int, limit: int) -> dict[int, int]:
        """Return the latest history positions at which `first`, the first observed token, can have been granted.

        The result is keyed by the number of unobserved grants before it, whose tokens are consecutive.
        """
        found: dict[int, int] = {}
        for count in range(len(self.unknown) + 1):
            gap = BEFORE_ALL
            for used, token in enumerate(range(first - count, first)):
                end = min(self._saw_held.by(gap), limit)
                if not self._fits_unknown_acquire(used, end):
                    return found
                gap = min(self._leave(end, token), limit)
            found[count] = min(self._saw_held.by(gap), limit)
            if found[count] == limit:
                break
        return found

    def _numbered_after(self, ways: Mapping[int, int]) -> dict[int, int]:
        """Return the latest positions until which the lock can stay free after its last observed grant.

        Like `_free`, but for consecutive tokens: each further, unobserved grant takes the next token.
        """
        found: dict[int, int] = {}
        for before, entered in ways.items():
            used, gap, token = before, entered, self.tokens[-1]
            while True:
                end = self._saw_held.by(gap)
                found[used] = max(found.get(used, end), end)
                if end == OPEN or not self._fits_unknown_acquire(used, end):
                    break
                used, token = used + 1, token + 1
                gap = self._leave(end, token)
        return found


def _without_gaps(tokens: Sequence[int], unknown: int) -> Iterator[int]:
    """Yield the observed `tokens` and the missing numbers between them, in order.

    Each missing token needs one of the `unknown` acquires of unknown outcome to explain it. At most `unknown` + 1 are
    yielded, because that many already prove a violation.
    """
    left = unknown + 1
    for one, other in pairwise(tokens):
        yield one
        last = min(other, one + 1 + left)
        yield from range(one + 1, last)
        left -= last - one - 1
    yield from tokens[-1:]


class _Observations:
    """Finds the latest position at which a lock state can end, from the operations that contradict that state."""

    def __init__(self, operations: Iterable[Operation]) -> None:
        ordered = list(operations)
        self._invokes = [operation.index for operation in ordered]
        self._ends = [operation.end for operation in ordered]
        for place in reversed(range(len(ordered) - 1)):
            self._ends[place] = min(self._ends[place], self._ends[place + 1])

    def by(self, gap: int) -> int:
        place = bisect_right(self._invokes, gap)
        return self._ends[place] - 1 if place < len(self._ends) else OPEN


def count(
    locks: Mapping[str, Lock],
    *,
    one_order: bool = False,
    latest: Bounds = NO_BOUNDS,
    earliest: Bounds = NO_BOUNDS,
) -> dict[str, list[PositionBounds]]:
    """Return, by key, the latest history positions at which each grant can start and end.

    Stop at the first key with a start or end that fits nowhere. `one_order` means that tokens increase across all keys.
    `latest` and `earliest` further restrict the positions.
    """
    tops = {name: dict(lock.latest) for name, lock in locks.items()}
    floors = {name: dict(lock.earliest) for name, lock in locks.items()}
    for (name, moment), gap in latest.items():
        tops[name][moment] = min(tops[name][moment], gap)
    for (name, moment), gap in earliest.items():
        floors[name][moment] = max(floors[name][moment], gap)
    order = sorted((token, name) for name, lock in locks.items() for token in lock.tokens)
    _raise(order, floors, one_order=one_order)
    found: dict[str, list[PositionBounds]] = {}
    while True:
        before = {name: dict(gaps) for name, gaps in tops.items()}
        _lower(order, tops, locks, one_order=one_order)
        stale = [name for name in locks if name not in found or tops[name] != before[name]]
        if not stale:
            return found
        for name in stale:
            found[name] = list(locks[name].reaches(tops[name], floors[name]))
            if not found[name][-1].latest:
                return found
            tops[name] = {reach.moment: max(reach.latest.values()) for reach in found[name][:-1]}


def _lower(
    order: Sequence[tuple[int, str]], tops: Mapping[str, Gaps], locks: Mapping[str, Lock], *, one_order: bool
) -> None:
    """Propagate upper bounds backwards, so that no grant starts or ends later than one that must follow it."""
    of_key: dict[str, int] = {}
    of_all = OPEN
    for token, name in reversed(order):
        gaps = tops[name]
        left = gaps["exit", token] = min(gaps["exit", token], of_key.get(name, OPEN))
        lease = locks[name].leases.get(token)
        granted = min(left, gaps["enter", token], OPEN if lease is None else lease(left))
        if one_order:
            granted = of_all = min(granted, of_all)
        gaps["enter", token] = of_key[name] = granted


def _raise(order: Sequence[tuple[int, str]], floors: Mapping[str, Gaps], *, one_order: bool) -> None:
    """Propagate lower bounds forwards, so that no grant starts or ends earlier than one that must precede it."""
    of_key: dict[str, int] = {}
    of_all = BEFORE_ALL
    for token, name in order:
        gaps = floors[name]
        granted = max(gaps["enter", token], of_key.get(name, BEFORE_ALL))
        if one_order:
            granted = of_all = max(granted, of_all)
        gaps["enter", token] = granted
        gaps["exit", token] = of_key[name] = max(granted, gaps["exit", token])


def fits(operations: Sequence[Operation], *, dense: bool = False) -> bool:
    """Return whether one key's operations are linearizable."""
    for f in ("acquire", "release"):
        tokens = [o.token for o in operations if o.f == f and o.outcome == "ok"]
        if len(tokens) != len(set(tokens)):
            return False
    return bool(count({"": Lock(operations, dense=dense)})[""][-1].latest)
