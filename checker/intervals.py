"""Indexes of time intervals. With them, a question about one call costs the same however many faults the run has."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate
from typing import Generic, TypeVar

T = TypeVar("T")
Interval = tuple[int, int]


class IntervalIndex(Generic[T]):
    """Finds the items that overlap a period, in order of their starts. `bounds` returns an item's start and end.

    All intervals include both ends.
    """

    def __init__(self, items: Iterable[T], bounds: Callable[[T], tuple[float, float]]) -> None:
        self._items = sorted(items, key=lambda item: bounds(item)[0])
        self._starts = [bounds(item)[0] for item in self._items]
        self._ends = [bounds(item)[1] for item in self._items]
        self._outlasted_by = _nearest_greater(self._ends, range(len(self._ends)))

    def overlapping(self, start: float, end: float) -> list[T]:
        """Return the items that begin by `end` and last until `start` or later."""
        return list(self.latest_first(start, end))[::-1]

    def latest_first(self, start: float, end: float) -> Iterator[T]:
        """Yield the same items in reverse, for a caller that needs only the last few."""
        place = bisect_right(self._starts, end) - 1
        while place >= 0:
            if self._ends[place] >= start:
                yield self._items[place]
                place -= 1
            else:
                place = self._outlasted_by[place]  # those in between ended even sooner

    def since(self, time: float) -> Iterator[T]:
        """Yield the items that last until `time` or later, for a caller that needs only the first few."""
        yield from self.overlapping(time, time)
        for place in range(bisect_right(self._starts, time), len(self._items)):
            if self._ends[place] >= time:
                yield self._items[place]


def indexed(intervals: Iterable[Interval]) -> IntervalIndex[Interval]:
    """Return an index of plain (start, end) pairs."""
    return IntervalIndex(intervals, lambda interval: interval)


class Postponements:
    """Intervals that each postpone a moment to their end, such as the outages after which a lease starts again."""

    def __init__(self, intervals: Iterable[Interval]) -> None:
        self.intervals = sorted(intervals)
        self._starts = [start for start, _ in self.intervals]
        self._ends = list(accumulate((end for _, end in self.intervals), max))
        self._gaps = [start - end for start, end in zip(self._starts[1:], self._ends, strict=False)]
        self._wider = _nearest_greater(self._gaps, reversed(range(len(self._gaps))))

    def last_end(self, time: int) -> int | None:
        """Return the latest end of the intervals that begin by `time`; None if there are none."""
        begun = bisect_right(self._starts, time)
        return self._ends[begun - 1] if begun else None

    def postpone(self, time: int, reach: int = 0) -> int:
        """Return `time`, moved again and again to the end of any interval that begins at most `reach` after it."""
        place = bisect_right(self._starts, time + reach) - 1
        if place < 0:
            return time
        while 0 <= place < len(self._gaps) and self._gaps[place] <= reach:
            place = self._wider[place]  # -1, the last interval, if no gap is wider
        return max(time, self._ends[place])


def between(items: Sequence[T], start: int, end: int, time: Callable[[T], int]) -> Iterator[T]:
    """Yield the items whose `time` is from `start` to `end`, without copying them. They must be sorted by it."""
    return map(items.__getitem__, range(bisect_left(items, start, key=time), bisect_right(items, end, key=time)))


def _nearest_greater(values: Sequence[float], order: Iterable[int]) -> list[int]:
    """Return for each value the position of the last greater one before it in `order`; -1 if there is none."""
    nearest = [-1] * len(values)
    stack: list[int] = []
    for place in order:
        while stack and values[stack[-1]] <= values[place]:
            stack.pop()
        if stack:
            nearest[place] = stack[-1]
        stack.append(place)
    return nearest
