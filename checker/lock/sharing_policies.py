"""Sharing policies: how many clients may hold a lock at once, for mutexes, semaphores and read-write locks.

A policy maps the lock's state and a new grant to the next state. The state is a tuple of slots (`Places`), each
occupied until some moment. One state dominates another if none of its slots becomes free later, whatever grant comes
next.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple, Protocol

from checker.lock.token_order_exclusion import START, Hold, Moment, Overlap


class Slot(NamedTuple):
    """One holder's place in a lock, such as a semaphore's permit. `holder` occupies it from `since` until `free`."""

    free: Moment = START
    holder: Hold | None = None
    since: Moment = START

    def then(self, hold: Hold) -> Slot:
        """Return this slot's new state after the grant `hold` occupies it at the earliest possible moment."""
        begun = max(hold.asked, self.free)
        over = hold.over(begun)
        return self if over == self.free else Slot(over, hold, begun)


Places = tuple[Slot, ...]


class SharingPolicy(Protocol):
    @property
    def empty(self) -> Places: ...

    def enter(self, places: Places, hold: Hold) -> Iterator[tuple[Moment, Places]]:
        """Yield each way to admit the grant `hold` no later than it was observed, given the holder slots `places`.

        Each result is a pair: the earliest end of the grant, and the slots afterwards. A result is omitted if another
        one frees every slot at least as early.
        """

    def force(self, places: Places, hold: Hold) -> tuple[Overlap, Places]:
        """Admit a grant although no slot is free. Return the resulting overlap and the new slots."""


class Permits:
    """A semaphore: one slot per permit, sorted by the moment at which it becomes free."""

    def __init__(self, count: int) -> None:
        self.empty: Places = (Slot(),) * count

    def enter(self, places: Places, hold: Hold) -> Iterator[tuple[Moment, Places]]:
        """Yield the ways to give the grant a permit, trying first the permit that becomes free last.

        A permit that becomes free earlier is used only if the grant then ends earlier too.
        """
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

    def force(self, places: Places, hold: Hold) -> tuple[Overlap, Places]:
        first, *others = places
        beside = tuple(place.holder for place in others if place.holder is not None)
        assert first.holder is not None
        forced = tuple(sorted((*others, Slot().then(hold)), key=_free))
        return Overlap(first.holder, hold, first.since, first.free, beside=beside), forced


class ReadersAndWriters:
    """The sharing policy of a read-write lock.

    Its state has two slots. A new reader waits for the first, which holds the latest writer. A new writer waits for the
    second, which holds the reader or writer whose grant ends last.
    """

    empty: Places = (Slot(), Slot())

    def enter(self, places: Places, hold: Hold) -> Iterator[tuple[Moment, Places]]:
        before = places[0] if hold.shared else places[1]
        if before.free < hold.shown:
            taken = before.then(hold)
            yield taken.free, self._with(places, taken, hold)

    def force(self, places: Places, hold: Hold) -> tuple[Overlap, Places]:
        before = places[0] if hold.shared else places[1]
        assert before.holder is not None
        return Overlap(before.holder, hold, before.since, before.free), self._with(self.empty, Slot().then(hold), hold)

    @staticmethod
    def _with(places: Places, taken: Slot, hold: Hold) -> Places:
        return (places[0], max(places[1], taken, key=_free)) if hold.shared else (taken, taken)


def _free(place: Slot) -> Moment:
    return place.free


def no_later(one: Places, other: Places) -> bool:
    """Return whether every holder slot in the lock state `one` becomes free no later than in `other`."""
    return all(mine.free <= theirs.free for mine, theirs in zip(one, other, strict=True))


#: The policy of an exclusive lock.
ALONE = Permits(1)
