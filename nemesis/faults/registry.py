"""The built-in fault injectors."""

from __future__ import annotations

from cluster.places.base import Place, SupportsCommands
from nemesis import kinds
from nemesis.faults.clients import ClientPartitions
from nemesis.faults.clocks import ClockBound, Clocks
from nemesis.faults.commands import CommandedMembership, Commands
from nemesis.faults.cut_tracker import CutLinks
from nemesis.faults.disks import MODES, Disks
from nemesis.faults.file_corruption import BitFlips, Files, Rollbacks, Wipes
from nemesis.faults.file_corruption import Truncations as FileCuts
from nemesis.faults.leader_transfers import Transfers
from nemesis.faults.link_shaping import ActiveShaping, Resets, ShapedLinks
from nemesis.faults.membership import MembershipChanges
from nemesis.faults.partition import FlappingPartitions, Partitions
from nemesis.faults.power_cuts import PowerCuts
from nemesis.faults.processes import CrashLoops, Kills, Pauses, ProcessOwners, Stops, Upgrades
from nemesis.faults.starvation import ResourceStarvation
from nemesis.injector import Fault, FaultInjector

SHAPED = (
    kinds.DELAY,
    kinds.THROTTLE,
    kinds.STALL,
    kinds.LARGE_PACKETS,
    kinds.LOSS,
    kinds.DUPLICATE,
    kinds.REORDER,
    kinds.CORRUPT,
)


def built_in(place: Place, clock_bound: ClockBound) -> list[FaultInjector]:
    """Return one injector per kind. Validation has already rejected faults that the place does not support."""
    nodes, cuts, holds, shapings = place.nodes, CutLinks(place), ProcessOwners(), ActiveShaping(place)
    broken_disks: dict[str, Fault] = {}
    undamaged: dict[str, Files] = {}
    return [
        Partitions(place, nodes, cuts),
        FlappingPartitions(place, nodes, cuts),
        *(ShapedLinks(kind, place, nodes, shapings, cuts) for kind in SHAPED),
        Resets(place, nodes, cuts),
        Kills(place, nodes, holds),
        Stops(place, nodes, holds),
        CrashLoops(place, nodes, holds),
        Pauses(place, nodes, holds),
        ClientPartitions(place, nodes),
        Clocks(place, nodes, clock_bound),
        *(Disks(kind, place, nodes, holds, broken_disks) for kind in MODES),
        PowerCuts(place, nodes, holds),
        BitFlips(place, nodes, holds, undamaged),
        FileCuts(place, nodes, holds, undamaged),
        Rollbacks(place, nodes, holds, undamaged),
        Wipes(place, nodes, holds),
        Transfers(place, nodes),
        ResourceStarvation(place, nodes, holds),
        (CommandedMembership if isinstance(place, SupportsCommands) else MembershipChanges)(place, nodes, holds),
        Commands(place, nodes, holds),
        Upgrades(place, nodes, holds),
    ]
