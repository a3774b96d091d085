"""Decides whether the grants of one key, in a known order, can have been in force one at a time.

A grant began at some moment between the invocation of its acquire and the first event in which it was observed. Its
lease starts at that moment. The grant is in force until the lease expires or the client gives up the lock. Two grants
overlap if both were in force at once for every choice of these moments.

A moment is a time plus the position of the event that it follows, so that it is ordered against every event, even those
with the same time. An expiry precedes all events of its time.

Increasing tokens give the order of the grants. Each grant is then taken to begin as early as possible: once it was
requested and its predecessor has ended. This is best for all later grants, because a grant that begins earlier ends
earlier. A grant that was observed before it can have begun is a violation; if there is none, the chosen moments are a
valid schedule. One pass is therefore exact. A waiter's lease is counted from its grant, so time spent waiting does not
shorten it.

`checker.lock.tokenless_exclusion` handles locks without tokens and locks with several holders.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

#: A time in nanoseconds, and the position of the event that the moment follows.
Moment = tuple[int, int]

START: Moment = (-1, -1)
NEVER: Moment = (1 << 62, 0)


class Hold(NamedTuple):
    """One grant: requested at `asked`, first observed at `shown`, and given up by its client at `given_up`.

    `leases` lists the leases, from the acquire or a renewal, that may have been the last in effect. Each is (earliest
    start, length in ns), and never starts before the grant. Without leases, only `given_up` ends the hold. `grant` and
    `proof` index the caller's list of operations: the acquire (-1 if unknown), and the operation that proves the grant.
    `shared` is set for a read lock.
    """

    asked: Moment
    shown: Moment
    given_up: Moment
    leases: tuple[tuple[Moment, int], ...]
    grant: int
    proof: int
    shared: bool = False

    def over(self, begun: Moment) -> Moment:
        """Return the earliest moment at which the client can stop holding the lock, if it was granted at `begun`."""
        end = self.given_up
        for since, length in self.leases:
            start = max(since, begun)
            end = min(end, max(start, (start[0] + length, -1)))
        return max(end, begun)


class Overlap(NamedTuple):
    """An overlap of two grants: `second` was observed while `first` was in force.

    `first` began no earlier than `begun` and lasted at least `until`. `waited_for` are the predecessors that delayed
    its start, latest first. `beside` are the other holders of a semaphore at that time.
    """

    first: Hold
    second: Hold
    begun: Moment
    until: Moment
    waited_for: tuple[Hold, ...] = ()
    beside: tuple[Hold, ...] = ()


class Undecided(NamedTuple):
    """The search exceeded its limit. `sets` counts the schedules that it examined."""

    sets: int


def in_order(holds: Sequence[Hold]) -> Iterator[Overlap]:
    """Yield the overlaps among `holds`, assuming that they were granted in the given order.

    A grant that overlaps several later ones is reported only with the first of them.
    """
    free = since = START
    holders: list[Hold] = []  # the latest holder, preceded by those that it waited for
    for hold in holds:
        if free >= hold.shown:
            yield Overlap(holders[-1], hold, since, free, tuple(holders[-2::-1]))
            free = START
        begun = max(hold.asked, free)
        over = hold.over(begun)
        if over == free:
            continue
        if begun == hold.asked or over == hold.over(hold.asked):
            holders = []  # its end does not depend on its predecessors
        holders.append(hold)
        since, free = begun, over
