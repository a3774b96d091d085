"""The decks from which a walk deals each epoch. Dealing without replacement gives even a short walk every card."""

from __future__ import annotations

import math
import random
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import TypeVar

from nemesis.kinds import (
    ALL_NODES,
    CRASHES,
    DELAY,
    DISK_SLOW,
    FAILOVERS,
    LAPSES,
    LEADERS,
    MIXED,
    OWNERS,
    RACES,
    RELAYS,
    RENEWALS,
    ROTATIONS,
    SINGLE,
    STORES,
    VARIANTS,
)

Card = TypeVar("Card")


class Aim(Enum):
    LEADER = auto()
    OTHER = auto()
    #: The nodes that are away stay so.
    SAME = auto()
    ALL = auto()


ISOLATED, ONE_WAY, BRIDGE = "one", "one-way", "bridge"
#: As a number of restarts: every node that is not away.
EVERY = 99
#: Whether a cut resumes promptly. Some bugs need a link to stay silent after its healing.
PROMPT_CUTS = (True, True, True, True, False)


@dataclass(frozen=True, slots=True)
class Decks:
    aims: Sequence[Aim] = (*[Aim.LEADER] * 6, Aim.OTHER, Aim.SAME)
    #: The shapes of partitions.
    shapes: Sequence[str] = (*[ISOLATED] * 4, *[ONE_WAY] * 3, BRIDGE)
    #: How many of the remaining nodes restart, so that they meet the returning one with only what they have stored.
    restarts: Sequence[int] = (0, 0, 0, 1, EVERY)
    #: Whether an epoch ends at a random moment of its election.
    early_ends: Sequence[bool] = (False, False, True)
    #: The calls a second around a change.
    bursts: Sequence[int] = (15, 60, 400)
    #: After so many epochs, the cluster recovers. Until then, a node returns only after the next has gone.
    chain: float = math.inf
    #: Whether `nemesis.walk.situations` decides the rest. Otherwise a node leaves amid writes, and misses a few.
    deals_situations: bool = True
    #: The kinds that are slight and last throughout. Otherwise they are severe and brief.
    slowing: Sequence[str] = (DELAY, DISK_SLOW)


def _apart(*aims: Aim, early_ends: Sequence[bool] = (False, True)) -> Decks:
    return Decks(aims, (ISOLATED,), (0,), early_ends, chain=1, deals_situations=False)


#: By the `steps` of a scenario.
DECKS: Mapping[str, Decks] = {
    MIXED: Decks(),
    LEADERS: Decks(aims=(Aim.LEADER,)),
    RELAYS: Decks(aims=(Aim.LEADER,), shapes=(ISOLATED,), early_ends=(False,)),
    # Absent nodes miss so little that they catch up from a log, and no restart discards what they then have in memory.
    # The chain is short because a node that got a snapshot has no log to offer, so one snapshot leads to the next.
    ROTATIONS: replace(_apart(Aim.LEADER, Aim.OTHER, early_ends=(False,)), bursts=(15,), chain=5),
    SINGLE: replace(_apart(Aim.LEADER, Aim.OTHER), slowing=()),
    # Only used if the nodes or the kinds of fault allow none of the `races`.
    RACES: _apart(Aim.ALL),
    # The same for the `handovers`. Most restart the nodes, which a slow disk would have to end for.
    **dict.fromkeys(
        (STORES, OWNERS, LAPSES, RENEWALS, VARIANTS), replace(_apart(Aim.LEADER, Aim.OTHER), slowing=(DELAY,))
    ),
    ALL_NODES: _apart(Aim.ALL),
    # Nodes restart in parallel, so a crash of all gives a bug in recovery several chances at once.
    CRASHES: _apart(Aim.ALL, Aim.ALL, Aim.LEADER, Aim.OTHER),
    # Every election is over before the healing, so the walk is safe while a failover's duration is not known.
    FAILOVERS: _apart(Aim.LEADER, early_ends=(False,)),
}


def dealt(deck: Sequence[Card], draws: random.Random) -> Iterator[Card]:
    while True:
        yield from draws.sample(deck, len(deck))
