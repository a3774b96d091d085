"""Checks that tokens increase across all keys: a numpy fast path for `checker.lock.cross_grant_constraints`.

A grant cannot start later than any grant with a larger token. One vectorised step lowers the latest start of every
grant accordingly. Each key is then linearized on its own (`checker.columns.sweep`). That may move grants earlier, so
both steps are repeated for the affected keys. If the grants end up in token order, the check has passed. Otherwise
`checker.lock.cross_grant_constraints`, which considers every way to assign the acquires of unknown outcome to grants,
has to decide.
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

    The check modifies the given `locks`, one per key: it narrows the range in which each grant can start and end, using
    the grants of the other keys. It restores them afterwards.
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
        """Return, per key, the intervals in which it is held in a linearization of all keys; None if none was found."""
        return self._found(lambda verdicts: [column_sweep.intervals(verdict) for verdict in verdicts])

    def _found(self, made: Callable[[list[Linearization]], T]) -> T | None:
        """Search for a linearization of all keys with one token order. Return `made(linearizations)`, or None.

        The search narrows each key's bounds and restores them on return, so code that needs them runs in `made`.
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
        """Return operations that prove that tokens do not increase across keys; empty if a quick check finds none.

        The check does no search. It cites the same operations as `checker.lock.cross_grant_constraints` would.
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
        """Return the operations that prove that one token was granted on two keys; empty if no token was.

        If several tokens were, only one is reported.
        """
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
    """Return the operation in `row` and the operations that prove two grants, for a finding to cite.

    The grants are those of that operation's token and of the key's token at index `number`. The proof of a grant is its
    acquire and the first operation that showed its token. The key's earliest acquires of unknown outcome are included
    too.
    """
    numbers = {number, int(np.searchsorted(lock.tokens, lock.columns.token[lock.rows[row]]))}
    rows = {row, *(int(lock.first_shown[one]) for one in numbers), *(int(lock.grant[one]) for one in numbers)}
    return lock.operations(sorted({*rows, *lock.unknown[: len(numbers)].tolist()} - {NO_ROW}))


def _limits(limits: Ints, enters: Ints) -> Ints:
    """Return a copy of `limits`, the latest positions of a key's grant starts and ends, with tighter values.

    No grant may start after its position in `enters`, or end after the next grant's start.
    """
    cut = limits.copy()
    cut[0:-1:2] = np.minimum(cut[0:-1:2], enters)
    cut[1:-1:2] = np.minimum(cut[1:-1:2], np.append(cut[2:-1:2], OPEN) if len(enters) else cut[1:-1:2])
    return cut
