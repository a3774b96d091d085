"""Sums up the periods of a search, so that those that passed can be deleted."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from checker.chance_counts import FaultCounts, of_exclusion, total
from checker.chances import verdicts
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.periods.activity import ActivityLog
from fencepost.campaigns.locktest.periods.situation_counts import SituationCounts
from fencepost.results.search_figures import SearchFigures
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
    faults: Counter[str] = field(default_factory=Counter)
    verdicts: Counter[str] = field(default_factory=Counter)
    chances: dict[str, FaultCounts] = field(default_factory=dict)
    situations: SituationCounts = field(default_factory=SituationCounts)
    _activity: ActivityLog = field(default_factory=ActivityLog)

    def add(self, attempt: Attempt) -> None:
        timeline = attempt.evidence.timeline
        succeeded = [one for one in attempt.evidence.history.operations if one.outcome == "ok"]
        effective = [one.kind for one in timeline.faults if one.took_effect]
        self.periods += 1
        self.seconds += attempt.seconds
        self.calls += len(succeeded)
        self.leader_changes += sum(old.node != new.node for old, new in timeline.leader_changes())
        self.faults.update(effective)
        self.verdicts[str(attempt.outcome.verdict)] += 1
        self.chances = total([self.chances, attempt.chances])
        self._activity.add(attempt.evidence.history)
        self.situations.add(attempt.evidence.history, timeline)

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
            holds=of_exclusion(self.chances).calls,
            excused_holds=of_exclusion(self.chances).blind,
            faults=dict(self.faults.most_common()),
            verdicts=dict(self.verdicts),
            activity=self._activity.figures(self.faults),
            situations=self.situations.figures(),
            sight=verdicts.sight(self.chances),
        )
