"""What a search on a cluster has done, as plain data: the field `search` of `test.json`."""

from __future__ import annotations

import msgspec

from checker.verdict import Sight
from cluster.plurals import counted


class FaultFigures(msgspec.Struct, frozen=True):
    """One kind of fault. `on_leader` is None if no leader was known, and `longest_outage_s` if there was no outage.

    `bands` has the times (s) in which it was active, joined where they are too close to be drawn apart.
    """

    times: int
    on_leader: int | None
    longest_outage_s: float | None
    bands: list[tuple[float, float]]


class Activity(msgspec.Struct, frozen=True):
    """The periods of a search, end to end. Each list has one value for every `slice_s` seconds.

    A call was `answered` if it succeeded or was refused. The latencies are those of answered calls that did not wait.
    """

    slice_s: int
    answered: list[int]
    failed: list[int]
    median_ms: list[float | None]
    p99_ms: list[float | None]
    faults: dict[str, FaultFigures]


class SearchFigures(msgspec.Struct, frozen=True):
    seed: int
    periods: int
    #: How many clusters were started.
    clusters: int
    #: The lock calls that succeeded.
    calls: int
    node_faults: int
    leader_changes: int
    #: The locks that were challenged across a fault, and those of them that were blind.
    holds: int
    excused_holds: int
    #: The faults that took effect, by kind.
    faults: dict[str, int]
    #: The periods, by verdict.
    verdicts: dict[str, int]
    #: None in the results of earlier releases.
    activity: Activity | None = None
    #: An older form of the test's `chances`.
    sight: dict[str, Sight] = {}
    #: How often each possible pair of a situation's aspects has occurred, by a name such as "pause+flooded".
    situations: dict[str, int] = {}
    #: How many different races it has composed and run, and those of them whose outcome was new.
    composed_races: int = 0
    best_races: list[str] = []

    @property
    def table(self) -> list[list[str]]:
        """The headings, and a row for each kind of fault; empty if there was none."""
        if self.activity is None or not self.activity.faults:
            return []
        rows = [["fault", "times", "on the leader", "longest outage"]]
        for kind, fault in self.activity.faults.items():
            on_leader = "-" if fault.on_leader is None else f"{fault.on_leader:,}"
            outage = "-" if fault.longest_outage_s is None else f"{fault.longest_outage_s:.1f} s"
            rows.append([kind, f"{fault.times:,}", on_leader, outage])
        return rows

    @property
    def tally(self) -> str:
        changes = f", {counted(self.leader_changes, 'leader change')}" if self.leader_changes else ""
        return f"{counted(sum(self.faults.values()), 'fault')}{changes} and {self.calls:,} calls"
