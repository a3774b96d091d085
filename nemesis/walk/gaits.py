"""The gaits of a walk: how often its steps take each of their turns. A scenario names one as `steps`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from nemesis.kinds import ALL_NODES, CRASHES, FAILOVERS, LEADERS, MIXED, RELAYS, SINGLE


@dataclass(frozen=True, slots=True)
class Gait:
    """The probability of each turn that a step may take."""

    #: It aims at the leader, if that is known, rather than at any node.
    leader: float = 0.4
    #: A crash or a pause hits several nodes, or a partition leaves some route between all.
    wide: float = 0.3
    #: Such a crash or pause hits all nodes.
    total: float = 1 / 3
    #: An outage ends before the other nodes have served.
    cut_short: float = 0.4
    #: It is followed by the next before all nodes serve.
    hasty: float = 0.25
    #: Two more nodes go in turn, and after each of those another one.
    relay: float = 0.6
    #: In a turn, the remaining nodes restart.
    regroup: float = 0.4
    #: One of five or more nodes stays out for most of the walk.
    absent: float = 0.5
    #: The load drops while nodes return.
    lull: float = 0.8


GAITS: Mapping[str, Gait] = {
    MIXED: Gait(),
    SINGLE: Gait(wide=0, relay=0, absent=0),
    ALL_NODES: Gait(wide=1, total=1, hasty=0, relay=0, absent=0),
    # Nodes restart in parallel, so a crash of several gives a bug in recovery several chances at once.
    CRASHES: Gait(wide=0.5, total=0.8, relay=0, absent=0),
    LEADERS: Gait(leader=0.8, cut_short=0.25, absent=0.25),
    RELAYS: Gait(leader=0.8, wide=0, cut_short=0, relay=1),
    # Every election is over before the healing, so the walk is safe while a failover's duration is not known.
    FAILOVERS: Gait(leader=1, wide=0, cut_short=0, hasty=0, relay=0, absent=0),
}
