"""Checks that tokens increase across all keys: a numpy fast path for `checker.lock.cross_grant_constraints`.

The upper bound of every grant is capped by those of all larger tokens, in one vectorised step. Each key is then swept.
If its grants turn out earlier than their bounds, the bounds are capped again and the affected keys are swept again. If
the grants end up in token order, they are a solution. Otherwise `checker.lock.cross_grant_constraints`, which considers
every use of the unknown acquires, has to decide.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeVar

import numpy as np

from checker.columns import sweep as column_sweep
from checker.columns.sweep import NO_ROW, Linearization, Lock
from checker.columns.table import Ints
from checker.operations import OPEN, Operation

T = TypeVar("T")

#: The rounds of tightening before the Python engine takes over.
ROUNDS_MAX = 100


class Locks:
    """Checks that the tokens of all keys in a history form one increasing sequence.

    During a search, each key's bounds on its grants are temporarily tightened by those of the other keys.
    """

    def __init__(self, locks: Sequence[Lock]) -> None:
        self._locks = locks
        tokens = np.concatenate([lock.tokens for lock in locks])
        self._order = np.argsort(tokens, kind="stable")
        ordered = tokens[self._order]
        self.unique = not bool((ordered[1:] == ordered[:-1]).any()) and all(lock.duplicate is None for lock in locks)
        self._bounds = np.cumsum([0, *(lock.count for lock in locks)])
        self._limits = [lock.limits for lock in locks]
        self._lowest = [lock.lowest for lock in locks]

    def fit(self) -> bool:
        """Return whether a linearization with one token order across all keys was found. False is inconclusive."""
        return self._found(lambda _: True) is not None

    def witness(self) -> list[list[column_sweep.Interval]] | None:
        """Return each key's hold intervals; None if no solution was found."""
        return self._found(lambda verdicts: [column_sweep.intervals(verdict) for verdict in verdicts])

    def _found(self, made: Callable[[list[Linearization]], T]) -> T | None:
        """Search for a joint linearization of all keys, and return the callback `made` applied to it, or None.

        `made` runs while each key's bounds are still tightened by those of the other keys.
        """
        if not self.unique:
            return None
        try:
            verdicts = self._search()
            return None if verdicts is None else made(verdicts)
        finally:
            for lock, limits, lowest in zip(self._locks, self._limits, self._lowest, strict=True):
                lock.limits, lock.lowest = limits, lowest

    def _search(self) -> list[Linearization] | None:
        enters = self._joined([lock.limits[0:-1:2] for lock in self._locks])
        for lock, of_lock in zip(self._locks, self._split(self._floors()), strict=True):
            lowest = lock.lowest.copy()
            lowest[0::2] = of_lock
            lock.lowest = np.maximum.accumulate(lowest) if lock.count else lowest
        ways = [lock.limits[:-1] for lock in self._locks]
        verdicts: list[Linearization] = []
        fresh = True
        for _ in range(ROUNDS_MAX):
            least = np.minimum.accumulate(enters[::-1])[::-1]
            if not fresh and np.array_equal(least, enters):
                return verdicts
            for place, (lock, of_lock) in enumerate(zip(self._locks, self._split(least), strict=True)):
                if not fresh and not (of_lock < ways[place][0::2]).any():
                    continue
                lock.limits = _limits(lock.limits, of_lock)
                verdict = column_sweep.decide(lock)
                if not isinstance(verdict, Linearization):
                    return None
                verdicts[place : place + 1] = [verdict]
                ways[place] = column_sweep.moments(verdict)
            fresh = False
            enters = self._joined([way[0::2] for way in ways])
        return None

    def impossible(self) -> list[Operation]:
        """Return a few operations that rule out one token order across keys without a search; empty if none do.

        They are the ones that `checker.lock.cross_grant_constraints` finds first.
        """
        if not self.unique:
            return self._granted_twice()
        limits = self._joined([lock.limits[0:-1:2] for lock in self._locks])
        floors = self._floors()
        least = np.minimum.accumulate(limits[::-1])[::-1]
        crossed = np.flatnonzero(floors > least)
        if not len(crossed):
            return []
        low = int(crossed[0])
        high = low + int(np.argmax(limits[low:] == least[low]))
        lock, number = self._at(low)
        found = _with_owners(lock, number, lock.lower_row(2 * number))
        lock, number = self._at(high)
        return found + _with_owners(lock, number, lock.limit_row(2 * number))

    def _granted_twice(self) -> list[Operation]:
        """Return the first operations that show the same token on two keys; empty if there are none."""
        tokens = self._joined([lock.tokens for lock in self._locks])
        twice = np.flatnonzero(tokens[1:] == tokens[:-1])
        if not len(twice):
            return []
        keys = np.searchsorted(self._bounds, self._order[twice + 1], side="right")
        at = int(twice[np.lexsort((tokens[twice], keys))[0]])
        found: list[Operation] = []
        for place in (at, at + 1):
            lock, number = self._at(place)
            found += _with_owners(lock, number, int(lock.first_shown[number]))
        return found

    def _at(self, place: int) -> tuple[Lock, int]:
        """Return the key of the `place`-th smallest token of all keys, and that token's index within its key."""
        whole = int(self._order[place])
        key = int(np.searchsorted(self._bounds, whole, side="right")) - 1
        return self._locks[key], whole - int(self._bounds[key])

    def _joined(self, parts: Sequence[Ints]) -> Ints:
        """Merge per-key arrays, with one value per token, into the joint token order."""
        return np.concatenate(parts)[self._order]

    def _split(self, ordered: Ints) -> list[Ints]:
        parts = np.empty_like(ordered)
        parts[self._order] = ordered
        return [parts[one:other] for one, other in zip(self._bounds[:-1], self._bounds[1:], strict=True)]

    def _floors(self) -> Ints:
        """Return the earliest history position of each token's grant, given that smaller tokens were granted first."""
        return np.maximum.accumulate(self._joined([lock.lowest[0::2] for lock in self._locks]))


def _with_owners(lock: Lock, number: int, row: int) -> list[Operation]:
    """Return the operations that a finding about two conflicting tokens cites.

    These are the operation in `row`, and the acquire and first sighting of its token and of the key's `number`-th
    token.
    """
    numbers = {number, int(np.searchsorted(lock.tokens, lock.columns.token[lock.rows[row]]))}
    rows = {row, *(int(lock.first_shown[one]) for one in numbers), *(int(lock.grant[one]) for one in numbers)}
    return lock.operations(sorted({*rows, *lock.unknown[: len(numbers)].tolist()} - {NO_ROW}))


def _limits(limits: Ints, enters: Ints) -> Ints:
    """Return a key's upper bounds on grant starts and ends, after capping the starts at `enters`.

    Each end is also capped at the start of the next grant.
    """
    cut = limits.copy()
    cut[0:-1:2] = np.minimum(cut[0:-1:2], enters)
    cut[1:-1:2] = np.minimum(cut[1:-1:2], np.append(cut[2:-1:2], OPEN) if len(enters) else cut[1:-1:2])
    return cut
