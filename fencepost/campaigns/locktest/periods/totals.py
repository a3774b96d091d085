"""Sums up the periods of a search, so that those that passed can be deleted, and says what they did not test."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from checker import Promises
from checker.chance_counts import ANY, FULL_CRASH, ONE_HOLDER, FaultCounts, of_exclusion, total
from checker.chances import verdicts
from checker.timeline import LoggedFault
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.periods import race_outcomes
from fencepost.campaigns.locktest.periods.activity import ActivityLog
from fencepost.campaigns.locktest.periods.periods import is_on_disk
from fencepost.campaigns.locktest.periods.race_pool import RacePool
from fencepost.campaigns.locktest.periods.situation_counts import SituationCounts
from fencepost.results.search_figures import SearchFigures
from nemesis.kinds import KILL, KINDS, TargetType

#: With fewer successful calls for each fault, most faults meet no request.
CALLS_PER_FAULT_MIN = 20
#: A fault may be skipped because of another one. A kind that is skipped this often, and never works, is a gap.
SKIPS_MAX = 3


@dataclass(slots=True)
class Totals:
    seed: int
    nodes: int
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
    races: RacePool = field(default_factory=RacePool)
    _activity: ActivityLog = field(default_factory=ActivityLog)
    _skips: defaultdict[str, list[LoggedFault]] = field(default_factory=lambda: defaultdict(list))
    _ended_after_full_crash: bool = False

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
        self.races.add(race_outcomes.of_period(attempt))
        self._ended_after_full_crash |= FULL_CRASH in attempt.chances and timeline.final is None
        for fault in timeline.logged:
            if fault.skipped:
                self._skips[fault.kind] = [*self._skips[fault.kind], fault][-SKIPS_MAX:]

    @property
    def owes_full_crash(self) -> bool:
        """Whether nodes were killed, but no lock has been challenged across a crash of them all."""
        crash = FULL_CRASH if self.nodes > 1 else KILL
        return bool(self.faults[KILL]) and not of_exclusion(self.chances, crash).calls

    def in_doubt(self) -> list[str]:
        """Return the kinds that have only been skipped, but too rarely to tell whether they can work."""
        skipped = (kind for kind, skips in self._skips.items() if 0 < len(skips) < SKIPS_MAX)
        return [kind for kind in skipped if not self.faults[kind]]

    def untested(self, kinds: Collection[str]) -> Iterator[tuple[str, str, bool]]:
        """Yield each of these kinds that never took effect, the reason, and whether that is a gap."""
        for kind in kinds:
            if self.faults[kind]:
                continue
            if not (skips := self._skips[kind]):
                yield kind, "a longer search is needed", False
            else:
                # Independent servers have no links to shape, but every server has data.
                applies = not skips[-1].inapplicable or is_on_disk(kind)
                yield kind, skips[-1].evidence, applies and len(skips) >= SKIPS_MAX

    def shortfall(self, promises: Promises, *, with_faults: bool) -> str | None:
        """Return why the search as a whole shows too little; None if it shows enough."""
        if not self.periods:
            return "the time was up before the first period had ended"
        if with_faults and not self.faults:
            return "no period with a fault was completed"
        if self.calls < CALLS_PER_FAULT_MIN * self.faults.total():
            return (
                f"too little load: {self.calls} calls succeeded around {self.faults.total()} faults, and a search"
                f" needs {CALLS_PER_FAULT_MIN} for each; shorten the client's timeouts, or lower --jobs"
            )
        return self._unchallenged() or verdicts.incomplete(self.chances, promises)

    def _unchallenged(self) -> str | None:
        """Return why the faults cannot have shown a second holder; None if they can, or if that is not checked."""
        chances = self.chances
        if ANY not in chances or ONE_HOLDER not in chances[ANY].guarantees:
            return None
        if not of_exclusion(chances).calls:
            return "no rival asked for a lock that was held across a fault; search for longer"
        if self._ended_after_full_crash and self.owes_full_crash:
            return "the search ended after a crash of all nodes, before a rival asked for a lock held across it"
        return None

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
            composed_races=len(self.races.tried),
            best_races=self.races.best,
            sight=verdicts.sight(self.chances),
        )
