"""The modes of a search's periods, and their order. A new kind of fault needs a place in one, and a row in `moves`.

Most of the time goes to aimed races and chained epochs, under little load. The other modes do what those cannot: some
races need a kill under full load, a lease must be short to end, and many libraries take one lease for all locks of a
client. `bench/raft_service` shows which bugs a change to them gains or loses.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from cluster.places.base import DISK_FAULTS, SHAPING, Capability
from nemesis import kinds
from nemesis.walk import handovers
from nemesis.walk.load import FULL_RATE, LOW_RATE
from nemesis.walk.moves import MOVES, SLIGHT

#: A cluster that is *equipped* for these faults can be several times slower: its disks or links pass through Fencepost.
COSTLY = DISK_FAULTS | SHAPING | {Capability.CUT_CLIENTS}


def is_costly(kind: str) -> bool:
    return kinds.KINDS[kind].needs in COSTLY


@dataclass(frozen=True, slots=True)
class Mode:
    """A period has all of the `main` kinds of fault, and so many of the `extras`. `steps` names its walk's decks.

    It lasts for `seconds`, or for so many `failovers` if those take longer. It is skipped below `nodes_min` nodes.
    """

    steps: str
    seconds: float
    main: tuple[str, ...]
    extras: tuple[str, ...] = ()
    count: int = 1
    failovers: int = 0
    rate: float = LOW_RATE
    brief_lease: bool = False
    nodes_min: int = 1

    @property
    def is_equipped(self) -> bool:
        return any(map(is_costly, self.main))

    def draw_kinds(self, usable: Sequence[str], draws: random.Random, tried: Collection[str] = ()) -> tuple[str, ...]:
        """Return the kinds of fault of one period. Extras that have not been `tried` come first."""
        # Sorting by this key draws without replacement, in proportion to the weights.
        order = {kind: (kind in tried, draws.expovariate(MOVES[kind].weight)) for kind in self.extras if kind in usable}
        chosen = *self.main, *sorted(order, key=order.__getitem__)[: self.count]
        return tuple(kind for kind in usable if kind in chosen) or tuple(usable)


_OUTAGES = kinds.KILL, kinds.PARTITION, kinds.PAUSE
_SLOW_OUTAGES = *_OUTAGES, *SLIGHT
_UNSYNCED = kinds.POWER_CUT, kinds.DISK_STALL
#: Measures the failovers after a crash and after silence, which the other modes need to judge an outage. Holders renew
#: or abandon short leases meanwhile. It has no cut, since a cut would outlast them, and delay the first race.
FIRST_FAILOVERS = Mode(kinds.FAILOVERS, 2, (kinds.KILL, kinds.PAUSE), brief_lease=True)
#: Its cuts outlast the lease, while holders renew and check.
FAILOVERS = Mode(kinds.FAILOVERS, 5, _SLOW_OUTAGES, brief_lease=True)
CRASHES = Mode(kinds.CRASHES, 40, (kinds.KILL,), rate=FULL_RATE)
#: Ends once each of the `race_scripts` has run.
RACES = Mode(
    kinds.RACES,
    100,
    (kinds.KILL, kinds.PARTITION, kinds.STOP, kinds.CLOCK, kinds.STALL, *_UNSYNCED, *SLIGHT),
    failovers=34,
)
#: Variations of those scripts; see `race_pool`.
COMPOSED = replace(RACES, main=(*RACES.main, kinds.PAUSE), nodes_min=3)
EPOCHS = Mode(
    kinds.MIXED, 50, (*_SLOW_OUTAGES, *_UNSYNCED), (kinds.CLOCK, kinds.COMMAND, kinds.TRANSFER), count=2, failovers=16
)
#: Deals the `situations`. A real cluster manages few epochs, and mixed ones spend most on other things.
SITUATIONS = Mode(kinds.RELAYS, 45, _OUTAGES, (kinds.CLOCK, kinds.COMMAND), count=2, failovers=12)
#: The same with leases that end while a node is away.
EXPIRIES = Mode(kinds.RELAYS, 30, _SLOW_OUTAGES, failovers=5, brief_lease=True)
#: With two nodes away, one may return under a leader that has itself caught up meanwhile. Kills cause no TCP backoff.
ROTATIONS = Mode(kinds.ROTATIONS, 70, (kinds.KILL,), failovers=16, nodes_min=5)
#: No election restarts the leases or empties the queues. No node is hit, so the steps only keep the delays slight.
LEASES = Mode(kinds.ALL_NODES, 12, (kinds.CLIENT_KILL, kinds.CLIENT_PAUSE, *SLIGHT), brief_lease=True)
_OTHERS = tuple(kind for kind in MOVES if kind in SLIGHT or kind not in (*EPOCHS.main, *LEASES.main))
HINDRANCES = Mode(kinds.SINGLE, 25, (kinds.KILL, kinds.POWER_CUT), _OTHERS, count=4, rate=50)


def _of_handovers(steps: str, seconds: float, failovers: int, *, brief_lease: bool = False) -> Mode:
    """Return a mode that ends once each move of its deck has run."""
    return Mode(steps, seconds, (kinds.DELAY, *handovers.kinds_in(steps)), failovers=failovers, brief_lease=brief_lease)


STORES = _of_handovers(kinds.STORES, 150, 0)
OWNERS = _of_handovers(kinds.OWNERS, 150, 0)
LAPSES = _of_handovers(kinds.LAPSES, 45, 4, brief_lease=True)
RENEWALS = _of_handovers(kinds.RENEWALS, 45, 6, brief_lease=True)
VARIANTS = _of_handovers(kinds.VARIANTS, 60, 8)

_PLAIN = ROTATIONS, SITUATIONS, CRASHES
#: A search runs the opening, and then repeats the lap. Modes for one sort of cluster stay together, since there may be
#: room for only one.
OPENING = RACES, LAPSES, LEASES, FAILOVERS, *_PLAIN
LAP = COMPOSED, EXPIRIES, RACES, LEASES, EPOCHS, HINDRANCES, EPOCHS, HINDRANCES, *_PLAIN, *_PLAIN


def opening(*, has_store: bool, has_leader: bool) -> tuple[Mode, ...]:
    """Return the first modes. A verdict needs the store's faults, and races need an election to aim at."""
    if has_store and not has_leader:
        return STORES, LAPSES, OWNERS, RENEWALS, VARIANTS, LEASES, FAILOVERS, RACES, *_PLAIN
    if has_store:
        return STORES, LAPSES, RACES, FAILOVERS, OWNERS, RENEWALS, LEASES, *_PLAIN
    if not has_leader:
        return RACES, FAILOVERS, LAPSES, OWNERS, RENEWALS, LEASES, *_PLAIN
    return OPENING


def lap(*, has_store: bool) -> tuple[Mode, ...]:
    if has_store:
        return VARIANTS, STORES, LAPSES, OWNERS, RENEWALS, VARIANTS, *LAP
    return *LAP, OWNERS, LAPSES, RENEWALS, VARIANTS
