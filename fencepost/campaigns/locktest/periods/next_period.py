"""Chooses a cluster's next period. A new kind of period is a method of `Chooser`, and a scenario in `periods`.

1. The search begins with a brief period without faults, to see that the lock works at all.
2. Until a failover has been measured, a period has only whole failovers.
3. Then the periods follow the order of `modes`.
4. After a period with a short lease, one without faults demands the keys that were abandoned.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from checker.claims import availability
from checker.history import Event
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.campaigns.locktest.cases.case_scenario import Case, Cause
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.periods import abandoned_keys, modes, periods, recorded_moves
from fencepost.campaigns.locktest.periods.abandoned_keys import Abandoned, AbandonedKeys, Taken
from fencepost.campaigns.locktest.periods.bounds import Measurements
from fencepost.campaigns.locktest.periods.modes import Mode
from fencepost.campaigns.locktest.periods.recorded_moves import RecordedMoves
from fencepost.campaigns.locktest.periods.running_counts import RunningCounts
from fencepost.campaigns.locktest.periods.store_faults import StoreFaults
from fencepost.campaigns.locktest.periods.totals import Totals
from fencepost.scenario import Scenario
from nemesis.kinds import RANDOM, REPEATED, SKIP
from nemesis.walk.move_names import kinds_of
from nemesis.walk.moves import outages
from nemesis.walk.race_scripts import MEASURING, NEEDS

#: The row of the periods with faults in the table of guarantees.
RANDOM_FAULTS = "random faults"
#: A cluster's data and logs grow, so it is replaced after this many periods.
CLUSTER_PERIODS_MAX = 25
#: A violation shows only when its period is judged.
PERIOD_S_MAX = 150


@dataclass(slots=True, eq=False)
class Cluster:
    number: int
    #: The kinds of fault that it is equipped for.
    kinds: Sequence[str]
    is_trial: bool
    abandoned: AbandonedKeys
    #: Which of the modes it runs; None for all.
    is_equipped: bool | None
    booting: bool = True
    is_at_full_rate: bool = False
    is_ending: bool = False
    #: The kinds that it has had, the latest first, and the last calls of its previous period.
    had: list[str] = field(default_factory=list)
    last_calls: Sequence[Event] = ()
    #: The mode of its latest period with faults.
    mode: Mode | None = None
    last_moves: RecordedMoves | None = None
    #: What its current period has done, until the search's totals have that.
    running: RunningCounts | None = None


@dataclass(frozen=True, slots=True)
class Period:
    """A case with its mode, if it has faults, or else with the calls that abandoned the keys that it demands."""

    case: Case
    mode: Mode | None = None
    demands: Sequence[Event] = ()
    #: Whether one of those keys is certainly taken until it expires.
    shows_expiry: bool = False


class Chooser:
    def __init__(self, plan: Plan, totals: Totals, *, replays: bool) -> None:
        self._totals = totals
        self._plan = plan
        self._replays = replays
        self.measurements = Measurements(declared_s=plan.base.recovery_ns / 1e9)
        self.store = StoreFaults(plan)
        self._has_repeated_stores = False
        #: The scripts that had begun when a bug ended their period. Its sequel repeats only the one that measures.
        self._played: set[str] = set()
        #: The modes that come next. Each cluster takes the first of its own sort.
        self.due = self._fitting(modes.opening(has_store=bool(self.store.members), has_leader=bool(plan.roles)))
        if replays and totals.races.best:  # they have shown its bug
            self.due[:0] = self._fitting([modes.COMPOSED])
        #: How long the first cluster took to start.
        self.boot_s = 0.0
        promises = plan.subject.promises
        #: Whether an abandoned key must become free. A semaphore with one permit less would still grant the others.
        self._expires = promises.lease != "never" and promises.permits == 1 and availability.CLAIM in plan.base.checks
        self._has_shown_expiry = False
        self._has_stuck_key = False
        #: The mode that led to the latest violation, with which trials begin, and its last composed races.
        self._suspect: Mode | None = None
        self._suspect_races: Sequence[str] = ()

    @property
    def owes_expiry(self) -> bool:
        """Whether the search has yet to see an abandoned lock expire, as promised, or stay taken."""
        return self._expires and not (self._has_shown_expiry or self._has_stuck_key)

    def first(self, cluster: Cluster) -> Period:
        scenario = periods.draw(self._plan, (), self._draws(cluster, 0), periods.Bounds(), periods.QUIET)
        return _without_faults(replace(scenario, name=_name(cluster, 0)))

    def with_faults(self, cluster: Cluster, number: int, seconds: float, skipped: Collection[str]) -> Period:
        """Return a period of at most `seconds`, without the `skipped` moves. It prefers kinds that are untried."""
        tried = self._totals.faults
        draws = self._draws(cluster, number)
        mode = self._next_mode(cluster, number)
        # A replay must have all its kinds in time, or it would show nothing.
        untried = [kind for kind in cluster.kinds if self._replays and kind not in tried]
        drawn = *mode.draw_kinds(cluster.kinds, draws, tried), *self._totals.in_doubt(), *untried
        named = self.store.aimable([kind for kind in cluster.kinds if kind in drawn], mode.steps)
        wanted_s = max(mode.seconds, mode.failovers * self.measurements.usual_failover_s)
        left_s = max(periods.SHORTEST_S, seconds - 3 * self.measurements.usual_failover_s)  # to finish the last epoch
        sized = replace(mode, seconds=round(min(left_s, wanted_s, PERIOD_S_MAX)))
        scenario = periods.draw(self._plan, named, draws, self.measurements.bounds(named, self.boot_s), sized)
        scenario = self._totals.situations.deal(self._plan, replace(scenario, name=_name(cluster, number)), draws)
        played = self._played - {MEASURING} if mode is modes.RACES and not cluster.is_trial else ()
        scenario = periods.with_moves(scenario, SKIP, sorted({*skipped, *played}))
        if mode is modes.COMPOSED:
            scenario = periods.with_moves(scenario, REPEATED, self._races(cluster, named, skipped, draws))
        if not named:  # a replay of a bug that needs only load
            return _without_faults(scenario)
        return Period(Case(RANDOM_FAULTS, f"random faults ({', '.join(named)})", scenario, cause_of=_cause), mode)

    def _races(
        self, cluster: Cluster, named: Collection[str], skipped: Collection[str], draws: random.Random
    ) -> Sequence[str]:
        """Return the composed races of a period. A new one would seldom confirm the symptom of a trial."""
        suspects = [race for race in self._suspect_races if kinds_of(race).issubset(named)]
        if cluster.is_trial and suspects:
            return suspects
        return self._totals.races.deal(named, skipped, draws)

    def _next_mode(self, cluster: Cluster, number: int) -> Mode:
        if cluster.is_trial and number == 1 and self._suspect is not None:
            return self._suspect
        if not outages(cluster.kinds):
            self._drop_failovers()
        elif not self.measurements.has_failover:
            # A replay, or a search of so many periods, may end before a cut would outlast a lease.
            search = self._plan.subject.spec.search
            if not (self._replays or (search and search.periods)):
                return modes.FIRST_FAILOVERS
            self._drop_failovers()
            return modes.FAILOVERS
        mode = next(mode for mode in self.due if cluster.is_equipped in (None, mode.is_equipped))
        self.due.remove(mode)
        if not any(other.is_equipped == mode.is_equipped for other in self.due):
            self.due += self._fitting(modes.lap(has_store=bool(self.store.members)))
        return mode

    def _drop_failovers(self) -> None:
        self.due = [mode for mode in self.due if mode != modes.FAILOVERS]

    def _fitting(self, order: Sequence[Mode]) -> list[Mode]:
        return [mode for mode in order if mode.nodes_min <= len(self._plan.nodes)]

    def demand(self, cluster: Cluster, number: int) -> Period | None:
        """Return the period that demands the keys abandoned up to period `number`; None if none are due."""
        is_last = number == CLUSTER_PERIODS_MAX
        is_due = is_last or (cluster.mode is not None and cluster.mode.brief_lease)
        if not (self._expires and is_due and (keys := cluster.abandoned.take(only_brief=not is_last))):
            return None
        period = self._demand(f"{_name(cluster, number)}.expiry", keys, self._draws(cluster, -number))
        return replace(period, shows_expiry=any(key.taken is Taken.CERTAINLY for key in keys))

    def demand_again(self, undecided: Attempt) -> Period:
        """Return the repeat of a demand, for the same cluster and the keys that may still be taken."""
        draws = random.Random(f"{undecided.case.scenario.seed}/again")
        return self._demand(undecided.case.name, abandoned_keys.left_by(undecided), draws)

    def _demand(self, name: str, keys: Sequence[Abandoned], draws: random.Random) -> Period:
        bounds = self.measurements.bounds((), self.boot_s)
        scenario = periods.quiet(self._plan, draws, bounds, max((key.lease_ms for key in keys), default=0))
        title = "keys that were abandoned during random faults"
        case = Case(RANDOM_FAULTS, title, replace(scenario, name=name), cause_of=_cause)
        return Period(case, None, abandoned_keys.events_of(keys, scenario.workload.clients))

    def learn(self, cluster: Cluster, period: Period, attempt: Attempt) -> None:
        """Take note of a period that has ended."""
        self.measurements.add(attempt)
        self.store.add(attempt.chances)
        if period.mode is modes.STORES and self.store.owed(cluster.kinds) and not self._has_repeated_stores:
            self._has_repeated_stores = True  # a bug or a skipped fault has cut it short
            self.due.insert(0, modes.STORES)
        if period.mode is modes.RACES and not cluster.is_trial:
            self._continue_scripts(attempt)
        if period.mode is not None:
            cluster.abandoned.add(attempt, random.Random(f"{attempt.case.scenario.seed}/abandoned"))
            cluster.mode = period.mode
        if attempt.violations:
            self._suspect = cluster.mode
            self._suspect_races = recorded_moves.last_composed(attempt)
        if period.demands and attempt.violations:
            self._has_stuck_key = True
        elif period.shows_expiry and not (attempt.doubts or attempt.gap):
            self._has_shown_expiry = True

    def _continue_scripts(self, attempt: Attempt) -> None:
        """Let the scripts that a bug has kept from running come next, or it would hide the bugs that they show."""
        (walk,) = attempt.case.scenario.nemesis
        begun = recorded_moves.names(attempt) - self._played
        self._played |= begun
        left = NEEDS.keys() - {*self._played, *walk.listed(SKIP)}
        if attempt.violations and begun and any(NEEDS[name].issubset(walk.named_kinds) for name in left):
            self.due.insert(0, modes.RACES)
        else:
            self._played = set()

    def _draws(self, cluster: Cluster, number: int) -> random.Random:
        return random.Random(f"{self._plan.base.seed}/search/{cluster.number}/{number}")


def _without_faults(scenario: Scenario) -> Period:
    return Period(Case(NO_FAULT, "the clients call all nodes, without faults", scenario, cause_of=_cause))


def _name(cluster: Cluster, number: int) -> str:
    return f"search.{cluster.number}.{number}"


def _cause(claim: str, _key: str | None) -> Cause:
    """Return the cause of a violation. It leaves out the faults, which differ each time that one bug shows."""
    return Cause(claim, RANDOM_FAULTS, fault=RANDOM)
