"""The situations into which a walk puts a node that it takes away, and the order in which they are dealt.

A bug of replication needs its situation: a longer log with an older term, say, or a leader that dies while it sends a
snapshot. Random faults under steady load make a few of them again and again, and others never. There are too many to
try them all in minutes, but most bugs depend on two of their *aspects*. So each pair of aspects is dealt early.
"""

from __future__ import annotations

import itertools
import random
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from enum import StrEnum
from typing import NamedTuple

from nemesis import kinds

#: How the node leaves.
LEAVES = kinds.PARTITION, kinds.PAUSE, kinds.KILL


class InFlight(StrEnum):
    """The writes that the node has been sent, and has not confirmed."""

    FEW = "busy"
    #: Over a hundred.
    MANY = "flooded"


class Misses(StrEnum):
    """The writes that the other nodes confirm meanwhile."""

    #: Fewer than it has in flight, so that its log is the longer one.
    LESS = "ahead"
    FEW = "behind"
    SNAPSHOT = "far-behind"


class Leases(StrEnum):
    """Whether leases end meanwhile. The workload decides that, for a whole walk."""

    LAST = "leases-last"
    END = "leases-end"


#: The writes for a snapshot take longer than the rest of an epoch, so its pairs are repeated this much more rarely.
SNAPSHOT_COST = 3

#: Two aspects, in the order of `Situation.aspects`.
Pair = tuple[str, str]


class Situation(NamedTuple):
    leaves: str
    in_flight: InFlight
    misses: Misses

    @property
    def name(self) -> str:
        return "+".join(self)

    def aspects(self, leases: Leases) -> tuple[str, ...]:
        return self.leaves, self.in_flight, self.misses, leases

    def is_possible(self, leases: Leases) -> bool:
        # The end of each lease is a write too.
        return (self.in_flight, self.misses, leases) != (InFlight.FEW, Misses.LESS, Leases.END)


_ALL = list(itertools.starmap(Situation, itertools.product(LEAVES, InFlight, Misses)))
#: Scenarios of 0.4.0 name two more aspects, which provoked no further bug. They get the nearest situation.
BY_NAME = {
    name + sequel: one
    for sequel in ("", "+leads", "+interrupted")
    for one in _ALL
    for name in (one.name, one.name.replace(InFlight.FEW, "idle"))
}


def pairs(aspects: Iterable[str]) -> Iterator[Pair]:
    return itertools.combinations(aspects, 2)


def possible(named: Collection[str], leases: Leases, *, floods: bool) -> list[Situation]:
    """Return the situations that these kinds of fault allow. Only some clients can flood a node."""
    allowed = (one for one in _ALL if one.leaves in named and one.is_possible(leases))
    return [one for one in allowed if floods or one.in_flight is not InFlight.MANY]


def dealt(
    deck: Sequence[Situation], leases: Leases, draws: random.Random, seen: Iterable[Pair] = ()
) -> Iterator[Situation]:
    """Yield situations without end, each with as many of the rarest pairs as possible. `seen` have occurred before."""
    counts = Counter(set(seen))
    cards = list(deck)
    candidates = cards
    while True:
        draws.shuffle(candidates)
        # One new pair outweighs the other five.
        card = max(candidates, key=lambda one: sum(0.1 ** counts[pair] for pair in pairs(one.aspects(leases))))
        for pair in pairs(card.aspects(leases)):
            counts[pair] += SNAPSHOT_COST if Misses.SNAPSHOT in pair else 1
        yield card
        # A node leads two epochs after it left, and another snapshot in between would erase its damage.
        candidates = [one for one in cards if not (one.misses is card.misses is Misses.SNAPSHOT)]
