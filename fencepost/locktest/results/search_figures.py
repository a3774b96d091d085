"""What a search on a cluster has done, as plain data: the field `search` of `test.json`."""

from __future__ import annotations

import msgspec

from cluster.plurals import counted


class SearchFigures(msgspec.Struct, frozen=True):
    seed: int
    periods: int
    #: How many clusters were started.
    clusters: int
    #: The lock calls that succeeded.
    calls: int
    node_faults: int
    leader_changes: int
    #: The holds during which a fault began, and those of them whose loss a known limit would have excused.
    holds: int
    excused_holds: int
    #: The faults that took effect, by kind.
    faults: dict[str, int]
    #: The periods, by verdict.
    verdicts: dict[str, int]

    @property
    def tally(self) -> str:
        changes = f", {counted(self.leader_changes, 'leader change')}" if self.leader_changes else ""
        return f"{counted(sum(self.faults.values()), 'fault')}{changes} and {self.calls:,} calls"
