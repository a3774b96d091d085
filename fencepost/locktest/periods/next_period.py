"""Chooses a cluster's next period. A new kind of period is a method of `Chooser`, and a scenario in `periods`.

1. The search begins with a brief period without faults, to see that the lock works at all.
2. Until a failover has been measured, a period has only whole failovers.
3. Every other period with faults belongs to a theme (`themes`).
4. Now and then, a period without faults demands the keys that the earlier ones have abandoned. Until that has once
   succeeded, a cluster's first period has a short lease, so that a brief search can afford to wait for it.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from checker.claims import availability
from checker.history import Event
from fencepost.locktest.cases.baseline_cases import NO_FAULT
from fencepost.locktest.cases.case_scenario import Case, Cause
from fencepost.locktest.clusters.cases import Plan
from fencepost.locktest.judging.attempt import Attempt
from fencepost.locktest.periods import abandoned_keys, periods
from fencepost.locktest.periods.abandoned_keys import Abandoned, AbandonedKeys, Taken
from fencepost.locktest.periods.bounds import Measurements
from fencepost.locktest.periods.themes import Rotation, Theme
from fencepost.scenario import Scenario
from nemesis.kinds import FAILOVERS, RANDOM
from nemesis.walk.moves import outages

#: The row of the periods with faults in the table of guarantees.
RANDOM_FAULTS = "random faults"
#: A cluster's data and logs grow, so it is replaced after this many periods.
CLUSTER_PERIODS_MAX = 25
#: Abandoned keys that expire soon are demanded after every so many periods, and the others after the last.
DEMAND_EVERY = 8
#: The length of a period that measures a failover, has a short lease, or opens a theme.
OPENING_S = 10
#: A cluster gives way to one with faulty disks and links once their themes are this far behind.
LAG_S = 2 * periods.PERIOD_S


@dataclass(slots=True, eq=False)
class Cluster:
    number: int
    #: The kinds of fault that it is equipped for. A trial has all of them in each period.
    kinds: Sequence[str]
    is_trial: bool
    abandoned: AbandonedKeys
    booting: bool = True
    is_ending: bool = False
    #: The kinds that it has had, the latest first, and the last calls of its previous period.
    had: list[str] = field(default_factory=list)
    last_calls: Sequence[Event] = ()


@dataclass(frozen=True, slots=True)
class Period:
    """A case with its theme, if it has faults, or else with the calls that abandoned the keys that it demands."""

    case: Case
    theme: Theme | None = None
    demands: Sequence[Event] = ()
    #: Whether one of those keys is certainly taken until it expires.
    shows_expiry: bool = False


class Chooser:
    def __init__(self, plan: Plan, *, replays: bool) -> None:
        self._plan = plan
        self._replays = replays
        self.measurements = Measurements(declared_s=plan.base.recovery_ns / 1e9)
        self.rotation = Rotation()
        #: How long the first cluster took to start.
        self.boot_s = 0.0
        promises = plan.subject.promises
        #: Whether an abandoned key must become free. A semaphore with one permit less would still grant the others.
        self._expires = promises.lease != "never" and promises.permits == 1 and availability.CLAIM in plan.base.checks
        self._has_shown_expiry = False
        self._has_stuck_key = False
        #: The openings that have had their period.
        self._opened: set[Theme] = set()
        #: The theme of the latest period with a violation, which trials repeat.
        self._suspect: Theme | None = None

    @property
    def owes_expiry(self) -> bool:
        """Whether the search has yet to see an abandoned lock expire, as promised, or stay taken."""
        return self._expires and not (self._has_shown_expiry or self._has_stuck_key)

    def _seeks_expiry(self, cluster: Cluster) -> bool:
        return self.owes_expiry or (cluster.is_trial and self._has_stuck_key)

    def first(self, cluster: Cluster) -> Period:
        scenario = periods.draw(self._plan, (), self._draws(cluster, 0), periods.Bounds(), periods.SHORTEST_S)
        return _without_faults(replace(scenario, name=_name(cluster, 0)))

    def with_faults(
        self, cluster: Cluster, number: int, seconds: float, tried: Collection[str], again: Collection[str]
    ) -> Period:
        """Return a period of at most `seconds`. It prefers kinds not yet `tried`, and has those to try `again`."""
        draws = self._draws(cluster, number)
        theme = self._next_theme(cluster)
        given = cluster.is_trial or self._replays
        drawn = cluster.kinds if given else (*theme.draw_kinds(cluster.kinds, draws, tried), *again)
        named = [kind for kind in cluster.kinds if kind in drawn]
        measures = not self.measurements.has_failover and bool(outages(named))
        if measures and not given:
            named = outages(named)
        brief_lease = number == 1 and self._seeks_expiry(cluster)
        seconds = min(seconds, OPENING_S) if measures or brief_lease or theme in self._opened else seconds
        scenario = periods.draw(
            self._plan,
            named,
            draws,
            self.measurements.bounds(named, self.boot_s),
            round(seconds),
            steps=FAILOVERS if measures else theme.steps,
            rate=self.rotation.next_rate(theme),
            brief_lease=brief_lease,
        )
        scenario = replace(scenario, name=_name(cluster, number))
        if not named:  # a replay of a bug that needs only load
            return _without_faults(scenario)
        self.rotation.spend(theme, periods.PERIOD_S)  # or clusters that start together would all take one theme
        return Period(Case(RANDOM_FAULTS, f"random faults ({', '.join(named)})", scenario, cause_of=_cause), theme)

    def _next_theme(self, cluster: Cluster) -> Theme:
        if cluster.is_trial and self._suspect is not None:
            return self._suspect
        theme = self.rotation.next_theme(cluster.kinds)
        opening = theme.opening
        if opening is None or opening in self._opened:
            return theme
        if not (self.measurements.has_failover and opening.fits(cluster.kinds)):
            return theme
        self._opened.add(opening)
        return opening

    def demand(self, cluster: Cluster, number: int) -> Period | None:
        """Return the period that demands the keys abandoned up to period `number`; None if none are due."""
        is_last = number == CLUSTER_PERIODS_MAX
        is_due = is_last or number % DEMAND_EVERY == 0 or self._seeks_expiry(cluster)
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
        if period.theme is not None:
            self.rotation.spend(period.theme, attempt.seconds - periods.PERIOD_S)
            cluster.abandoned.add(attempt, random.Random(f"{attempt.case.scenario.seed}/abandoned"))
            self._suspect = period.theme if attempt.violations else self._suspect
        if period.demands and attempt.violations:
            self._has_stuck_key = True
        elif period.shows_expiry and not (attempt.doubts or attempt.gap):
            self._has_shown_expiry = True

    def _draws(self, cluster: Cluster, number: int) -> random.Random:
        return random.Random(f"{self._plan.base.seed}/search/{cluster.number}/{number}")


def _without_faults(scenario: Scenario) -> Period:
    return Period(Case(NO_FAULT, "the clients call all nodes, without faults", scenario, cause_of=_cause))


def _name(cluster: Cluster, number: int) -> str:
    return f"search.{cluster.number}.{number}"


def _cause(claim: str, _key: str | None) -> Cause:
    """Return the cause of a violation. It leaves out the faults, which differ each time that one bug shows."""
    return Cause(claim, RANDOM_FAULTS, fault=RANDOM)
