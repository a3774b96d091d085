"""The rows into which tables group the kinds of fault. Audit statements store their names, so those cannot change."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from checker import chance_counts
from checker.chance_counts import ANY, Chances, FaultCounts
from checker.claims.coverage import FAULT_KINDS

NO_FAULT, OTHER_FAULTS = "no fault", "other faults"
KILLS, PARTITIONS, PAUSES, CLOCKS, POWER = "node kills", "partitions", "node pauses", "clock jumps", "power cuts"
CLIENT_KILLS, CLIENT_PAUSES = "client kills", "client pauses"
FAILOVERS, FULL_CRASHES = "failovers", "crashes of all nodes"
#: The kinds of fault of each row. A kind belongs to the first row that has it.
ROWS: Mapping[str, Sequence[str]] = {
    NO_FAULT: (chance_counts.NO_FAULT,),
    KILLS: ("kill", "crash-loop"),
    PARTITIONS: ("partition", "flapping"),
    PAUSES: ("pause",),
    FAILOVERS: (chance_counts.FAILOVER,),
    FULL_CRASHES: (chance_counts.FULL_CRASH,),
    CLOCKS: ("clock",),
    POWER: ("power-cut", "disk-lose-unsynced"),
    "clean restarts": ("stop",),
    "upgrades": ("upgrade",),
    "faulty links": FAULT_KINDS["links"],
    "faulty disks": (*FAULT_KINDS["disks"], *FAULT_KINDS["files"]),
    CLIENT_KILLS: ("client-kill",),
    CLIENT_PAUSES: ("client-pause",),
    "client clocks": ("client-clock",),
    "request faults": FAULT_KINDS["clients"],
    OTHER_FAULTS: (),
}


def row_of(kind: str) -> str:
    return next((name for name, kinds in ROWS.items() if kind in kinds), OTHER_FAULTS)


def by_row(chances: Chances) -> dict[str, FaultCounts]:
    """Return the counts of each row that has any, in the order of `ROWS`."""
    rows = chance_counts.total({row_of(kind): counts} for kind, counts in chances.items() if kind != ANY)
    return {name: rows[name] for name in ROWS if name in rows}
