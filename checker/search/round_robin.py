"""Runs the searches of several keys round-robin in one process, so that a hard key does not block the others."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from checker.search.calls import Call
from checker.search.models import Model
from checker.search.wgl import Search, SearchResult
from checker.search.window_refutation import refutes

#: The length of a turn in the first round. It doubles with each round.
TIME_SLICE_S = 0.05

#: Search steps between two readings of the clock.
STEPS_PER_CHECK = 1 << 6


class ProgressReport(NamedTuple):
    """The state of the linearizability search for the key with index `number`.

    `found` is the result so far, or None if the search ran out of memory and was aborted.
    """

    number: int
    found: SearchResult | None


def search_all(keys: Sequence[Sequence[Call]], model: Model) -> Iterator[ProgressReport]:
    """Search all keys round-robin, yielding a progress report after each turn."""
    waiting: deque[tuple[int, Search | None]] = deque((number, None) for number in range(len(keys)))
    turn_s = TIME_SLICE_S
    while waiting:
        for _ in range(len(waiting)):
            number, search = waiting.popleft()
            search = search or Search(keys[number], model)
            end = time.monotonic() + turn_s
            try:
                while (found := search.resume(STEPS_PER_CHECK)).fits is None and time.monotonic() < end:
                    pass
                if found.fits is None and found.stuck is not None and refutes(keys[number], model, found.stuck):
                    found = replace(found, fits=False)
            except MemoryError:
                # Abort the largest search. If that is another one, this one was interrupted and restarts.
                greedy = max([*waiting, (number, search)], key=_size)
                if greedy[0] != number:
                    waiting.remove(greedy)
                    waiting.append((number, None))
                yield ProgressReport(greedy[0], None)
                continue
            yield ProgressReport(number, found)
            if found.fits is None:
                waiting.append((number, search))
        turn_s *= 2


def _size(one: tuple[int, Search | None]) -> int:
    return one[1].size if one[1] else 0
