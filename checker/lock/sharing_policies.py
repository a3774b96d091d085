"""Who may hold a lock beside whom: nobody, so many, or readers.

A room says what is left of it when a grant comes in. All that matters then are the moments from which on there is room
again: a few `places`, each taken until some moment. Of two ways to have come so far, the one whose places are all free
no later is the better one, whoever comes next.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple, Protocol

from checker.lock.holds import START, Clash, Hold, Moment


class Slot(NamedTuple):
    """Taken by the holder `since` one moment, and free again from another one on."""

    free: Moment = START
    holder: Hold | None = None
    since: Moment = START

    def then(self, hold: Hold) -> Slot:
        """The place when this one has it next, as early as it can."""
        begun = max(hold.asked, self.free)
        over = hold.over(begun)
        return self if over == self.free else Slot(over, hold, begun)


Places = tuple[Slot, ...]


class SharingPolicy(Protocol):
    @property
    def empty(self) -> Places: ...

    def enter(self, places: Places, hold: Hold) -> Iterator[tuple[Moment, Places]]:
        """The ways to let a grant in before it is shown: when it is over then, and what is left of the room. None that
        is no better than another."""

    def force(self, places: Places, hold: Hold) -> tuple[Clash, Places]:
        """The contradiction if there is none, and the room as if the grant had come all the same."""


class Permits:
    """So many may have the lock at once. There is a place for each, and the first is the one that is free first."""

    def __init__(self, count: int) -> None:
        self.empty: Places = (Slot(),) * count

    def enter(self, places: Places, hold: Hold) -> Iterator[tuple[Moment, Places]]:
        """A place that was free before the grant was asked for is of most use to it if it was free last. One that was
        free earlier is only better if the grant is over earlier there."""
        best: Moment | None = None
        for number in reversed(range(len(places))):
            if places[number].free >= hold.shown:
                continue
            taken = places[number].then(hold)
            if best is None or taken.free < best:
                best = taken.free
                yield best, tuple(sorted((*places[:number], taken, *places[number + 1 :]), key=_free))
            if places[number].free <= hold.asked:
                return

    def force(self, places: Places, hold: Hold) -> tuple[Clash, Places]:
        first, *others = places
        beside = tuple(place.holder for place in others if place.holder is not None)
        assert first.holder is not None
        forced = tuple(sorted((*others, Slot().then(hold)), key=_free))
        return Clash(first.holder, hold, first.since, first.free, beside=beside), forced


class ReadersAndWriters:
    """Who writes has the lock alone, readers share it. The places are those of the last writer, and of whoever has the
    lock longest."""

    empty: Places = (Slot(), Slot())

    def enter(self, places: Places, hold: Hold) -> Iterator[tuple[Moment, Places]]:
        before = places[0] if hold.shared else places[1]
        if before.free < hold.shown:
            taken = before.then(hold)
            yield taken.free, self._with(places, taken, hold)

    def force(self, places: Places, hold: Hold) -> tuple[Clash, Places]:
        before = places[0] if hold.shared else places[1]
        assert before.holder is not None
        return Clash(before.holder, hold, before.since, before.free), self._with(self.empty, Slot().then(hold), hold)

    @staticmethod
    def _with(places: Places, taken: Slot, hold: Hold) -> Places:
        return (places[0], max(places[1], taken, key=_free)) if hold.shared else (taken, taken)


def _free(place: Slot) -> Moment:
    return place.free


def no_later(one: Places, other: Places) -> bool:
    """Whether there is room again as early everywhere."""
    return all(mine.free <= theirs.free for mine, theirs in zip(one, other, strict=True))


#: For a lock that nobody shares.
ALONE = Permits(1)
