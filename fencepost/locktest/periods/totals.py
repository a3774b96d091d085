"""Sums up the periods of a search, so that those that passed can be deleted."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass, field

from checker import Promises
from checker.claims.sight import of_results, total
from checker.faults.exemptions import Exemptions
from checker.verdict import Sight
from fencepost.locktest.judging.attempt import Attempt
from fencepost.locktest.periods.activity import ActivityLog
from fencepost.locktest.results.search_figures import SearchFigures
from nemesis.kinds import KINDS, TargetType


@dataclass(slots=True)
class Totals:
    seed: int
    periods: int = 0
    clusters: int = 0
    #: The time of all periods together.
    seconds: float = 0
    calls: int = 0
    leader_changes: int = 0
    #: The holds during which a fault began, and those of them whose loss a known limit would have excused.
    holds: int = 0
    excused_holds: int = 0
    faults: Counter[str] = field(default_factory=Counter)
    verdicts: Counter[str] = field(default_factory=Counter)
    sight: dict[str, Sight] = field(default_factory=dict)
    _activity: ActivityLog = field(default_factory=ActivityLog)

    def add(self, attempt: Attempt, promises: Promises) -> None:
        timeline = attempt.evidence.timeline
        succeeded = [one for one in attempt.evidence.history.operations if one.outcome == "ok"]
        effective = [one.kind for one in timeline.faults if one.took_effect]
        self.periods += 1
        self.seconds += attempt.seconds
        self.calls += len(succeeded)
        self.leader_changes += sum(old.node != new.node for old, new in timeline.leader_changes())
        self.faults.update(effective)
        self.verdicts[str(attempt.outcome.verdict)] += 1
        self._count_holds(attempt, promises)
        self.sight = total([self.sight, of_results(attempt.evidence.results)])
        self._activity.add(attempt.evidence.history)

    def _count_holds(self, attempt: Attempt, promises: Promises) -> None:
        timeline = attempt.evidence.timeline
        operations = attempt.evidence.history.operations
        exemptions = Exemptions(promises, attempt.case.scenario.clock_error, timeline, operations)
        starts = sorted(one.start for one in timeline.faults)
        releases = {one.value.get("grant"): one for one in reversed(operations) if one.f == "release"}
        for grant in operations:
            if grant.f != "acquire" or grant.outcome != "ok" or grant.completion is None:
                continue
            release = releases.get((grant.completion.value or {}).get("grant"))
            if release is not None and bisect_left(starts, grant.end) < bisect_left(starts, release.index):
                self.holds += 1
                self.excused_holds += exemptions.would_exempt(grant, release.invoke.time) is not None

    @property
    def node_faults(self) -> int:
        return sum(count for kind, count in self.faults.items() if KINDS[kind].aims is not TargetType.CLIENTS)

    def figures(self) -> SearchFigures:
        return SearchFigures(
            seed=self.seed,
            periods=self.periods,
            clusters=self.clusters,
            calls=self.calls,
            node_faults=self.node_faults,
            leader_changes=self.leader_changes,
            holds=self.holds,
            excused_holds=self.excused_holds,
            faults=dict(self.faults.most_common()),
            verdicts=dict(self.verdicts),
            activity=self._activity.figures(self.faults),
            sight=self.sight,
        )
