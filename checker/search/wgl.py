"""The linearizability search of Wing and Gong (1993), with Lowe's (2017) cache of configurations.

The calls and returns of one key form a linked list in history order. Any call before the first return may be linearized
next. The search takes one, removes it and its return from the list, continues from the new state, and backtracks at a
dead end. It caches every configuration (calls taken, state) and never explores one twice.

Seven optimisations keep it small without losing completeness:

1. A read-only call that matches the current state is taken immediately. It affects no other call, so any order that
   takes it later could take it now.
2. Of equal calls, only the one that ends first is tried, because they are interchangeable.
3. The call that ends first is tried first.
4. The calls taken are stored as a prefix length plus a small bit set, so a step costs the same in a long history as in
   a short one.
5. A state is not left if a call needs it and ends before any call could restore it. Discovering this only at that
   call's return would first try all orders of the other calls.
6. A configuration is skipped if a cached one differs only in having used fewer of its calls of unknown outcome. Those
   calls are optional, so the cached one has all of its continuations.
7. A call does not directly follow one of unknown outcome if it leads to the same state without it. Rule 6 would skip
   that configuration too, but only if the shorter way had been tried first.

Calls of unknown outcome have no return. They remain candidates forever, which is what makes the problem hard, and need
not be taken at all. So one that would change nothing is not taken.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from checker.search.call_preconditions import preconditions
from checker.search.calls import OPEN, Call
from checker.search.models import Model

#: The steps per batch of an uninterrupted search.
STEPS = 1 << 16

#: How many list entries to look ahead for a call that can restore a state.
AHEAD_MAX = 256

#: How many cached configurations are compared with a new one, for rule 6.
RIVALS_MAX = 64


@dataclass(frozen=True, slots=True)
class SearchResult:
    """The result or progress of a search.

    `fits` is whether the calls are linearizable, or None while that is undecided. `order` lists call indexes: a valid
    order, or else the longest valid prefix found. `stuck` is the call that cannot be linearized after that prefix, and
    `state` is the model's state after the prefix. `configurations` is the size of the cache.
    """

    fits: bool | None
    order: tuple[int, ...]
    stuck: int | None
    state: Hashable
    configurations: int


def search(calls: Sequence[Call], model: Model) -> SearchResult:
    """Search for an order of one key's calls, given sorted by start, that fits the model."""
    running = Search(calls, model)
    while (found := running.resume(STEPS)).fits is None:
        pass
    return found


class _Taken(NamedTuple):
    """The set of calls that the search has linearized so far.

    Among the calls that returned, it has all before `upto` and the later ones in the bit set `beyond`. `open` is the
    bit set of linearized calls that never returned.
    """

    upto: int
    beyond: int
    open: int


class _Arrival(NamedTuple):
    """A point that the search has reached: the model's `state` and the calls linearized so far (`taken`).

    Backtracking from here shortens the order to `before` calls.
    """

    state: Hashable
    taken: _Taken
    before: int


class _Choice(NamedTuple):
    """A backtracking point: a configuration, its untried steps, and the call that ends first."""

    at: _Arrival
    ways: Iterator[tuple[int, Hashable]]
    first: int


class Search:
    """A resumable search. Call `resume` until it has decided."""

    def __init__(self, calls: Sequence[Call], model: Model) -> None:
        self._calls = calls
        self._model = model
        count = self._count = len(calls)
        self._looks = [model.only_looks(call) for call in calls]
        events = sorted(
            [(call.start, number) for number, call in enumerate(calls) if call.end < OPEN or not self._looks[number]]
            + [(call.end, count + number) for number, call in enumerate(calls) if call.end < OPEN]
        )
        # Entries: call i is i, its return is n + i; the head is 2n.
        self._next = list(range(2 * count + 1))
        self._previous = list(range(2 * count + 1))
        chain = [2 * count, *(entry for _, entry in events)]
        for one, other in zip(chain, [*chain[1:], 2 * count], strict=True):
            self._next[one], self._previous[other] = other, one
        # Each call's bit in `_Taken`. Calls with and without a return are numbered separately.
        self._bits: list[int] = []
        ended = unended = 0
        for call in calls:
            self._bits.append(ended if call.end < OPEN else unended)
            ended, unended = ended + (call.end < OPEN), unended + (call.end == OPEN)
        self._kinds = _kinds(calls, model)
        self._demands = preconditions(calls, model)
        self._order: list[int] = []
        self._seen: set[tuple[_Taken, Hashable]] = set()
        #: The `open` sets of the first cached configurations, by all their other parts.
        self._rivals: dict[tuple[int, int, Hashable], list[int]] | None = {} if unended else None
        self._choices: list[_Choice] = []
        self._known = 0
        self._best = SearchResult(None, (), None, model.initial, 0)
        self._best_known = -1
        self._now: _Arrival | None = _Arrival(model.initial, _Taken(0, 0, 0), 0)

    @property
    def size(self) -> int:
        """The number of cached configurations."""
        return len(self._seen)

    @property
    def progress(self) -> SearchResult:
        """The longest valid order so far."""
        return replace(self._best, configurations=len(self._seen))

    def resume(self, steps: int) -> SearchResult:
        """Continue the search for at most `steps` steps, and return its progress."""
        while steps and self._best.fits is None:
            steps -= 1
            if self._now is None:
                self._choose()
            else:
                self._arrive(self._now)
        return self.progress

    def _arrive(self, now: _Arrival) -> None:
        """Expand a search state: linearize the read-only calls that match it, and collect the other candidates."""
        self._now = None
        calls, kinds, next_of, head = self._calls, self._kinds, self._next, 2 * self._count
        state, taken, before = now
        candidates: dict[Any, int] = {}
        entry = next_of[head]
        while entry < self._count:
            following = next_of[entry]
            if self._looks[entry] and state in (seen := [*self._model.step(state, calls[entry])]):
                taken = self._lift(entry, taken)
                following = next_of[following] if following == self._count + entry else following
            elif not self._looks[entry] or seen:
                other = candidates.get(kinds[entry])
                if other is None or calls[entry].end < calls[other].end:
                    candidates[kinds[entry]] = entry
            entry = following
        if entry == head:
            self._best = SearchResult(True, tuple(self._order), None, state, 0)
        elif (taken, state) in self._seen or self._is_dominated(taken, state):
            self._drop_to(before)
        else:
            self._seen.add((taken, state))
            order = sorted(candidates.values(), key=lambda number: (calls[number].end, number))
            at = _Arrival(state, taken, before)
            detour = len(self._order) == before + 1 and calls[self._order[-1]].end == OPEN and self._choices
            ways = self._ways(state, order, self._choices[-1].at if detour else None)
            self._choices.append(_Choice(at, ways, entry - self._count))

    def _is_dominated(self, taken: _Taken, state: Hashable) -> bool:
        """Apply rule 6. A configuration that is not dominated is remembered as a rival of later ones."""
        if self._rivals is None:
            return False
        rivals, unused = self._rivals.setdefault((taken.upto, taken.beyond, state), []), ~taken.open
        for rival in rivals:
            if not rival & unused:
                return True
        if len(rivals) < RIVALS_MAX:
            rivals.append(taken.open)
        return False

    def _choose(self) -> None:
        """Try the next untried call at the latest backtracking point, or backtrack if none is left."""
        if not self._choices:
            self._best = replace(self._best, fits=False)
            return
        at, ways, first = self._choices[-1]
        way = next(ways, None)
        if way is not None:
            number, state = way
            before = len(self._order)
            self._now = _Arrival(state, self._lift(number, at.taken), before)
            return
        if self._known > self._best_known:
            self._best = SearchResult(None, tuple(self._order), first, at.state, 0)
            self._best_known = self._known
        self._choices.pop()
        self._drop_to(at.before)

    def _ways(
        self, state: Hashable, candidates: Sequence[int], shortcut: _Arrival | None
    ) -> Iterator[tuple[int, Hashable]]:
        """Yield each step from `state`. `shortcut` is the point before the last call, if its outcome is unknown."""
        for number in candidates:
            call = self._calls[number]
            for after in self._model.step(state, call):
                if shortcut is not None and after in self._model.step(shortcut.state, call):
                    continue
                if after == state:
                    if call.end < OPEN:
                        yield number, after
                elif (stranded := self._stranded(number, state, after)) is None:
                    yield number, after
                elif self._known + (call.end < OPEN) > self._best_known:
                    self._best = SearchResult(None, (*self._order, number), stranded, after, 0)
                    self._best_known = self._known + (call.end < OPEN)

    def _stranded(self, number: int, state: Hashable, after: Hashable) -> int | None:
        """Return the index of a call that needs `state` and ends before any call can restore it, if one is found.

        Call `number` is about to change `state` to `after`.
        """
        if self._demands is None:
            return None
        needs, makes, head = self._demands.needs, self._demands.makes, 2 * self._count
        for gone in self._demands.left(state, after):
            entry = self._next[head]
            for _ in range(AHEAD_MAX):
                if entry == head or (entry < self._count and entry != number and makes[entry] == gone):
                    break
                ending = entry - self._count
                if ending >= 0 and ending != number and needs[ending] == gone:
                    return ending
                entry = self._next[entry]
        return None

    def _lift(self, number: int, taken: _Taken) -> _Taken:
        self._order.append(number)
        for entry in self._entries(number):
            one, other = self._previous[entry], self._next[entry]
            self._next[one], self._previous[other] = other, one
        upto, beyond, open = taken
        if self._calls[number].end == OPEN:
            return _Taken(upto, beyond, open | 1 << self._bits[number])
        self._known += 1
        beyond |= 1 << (self._bits[number] - upto)
        while beyond & 1:
            beyond >>= 1
            upto += 1
        return _Taken(upto, beyond, open)

    def _drop_to(self, length: int) -> None:
        """Backtrack until only `length` calls remain linearized."""
        while len(self._order) > length:
            number = self._order.pop()
            for entry in reversed(self._entries(number)):
                one, other = self._previous[entry], self._next[entry]
                self._next[one] = self._previous[other] = entry
            self._known -= self._calls[number].end < OPEN

    def _entries(self, number: int) -> tuple[int, ...]:
        return (number, self._count + number) if self._calls[number].end < OPEN else (number,)


def _kinds(calls: Sequence[Call], model: Model) -> list[Any]:
    """Return a key for each call, such that calls with equal keys are interchangeable.

    All keys differ if the model depends on which process made a call.
    """
    if not model.anonymous:
        return list(range(len(calls)))
    return [
        f"{call.f} {call.value!r}"
        if call.f in model.speechless and call.outcome != "fail"
        else f"{call.f} {call.value!r} {call.result!r} {call.outcome} {call.error}"
        for call in calls
    ]
