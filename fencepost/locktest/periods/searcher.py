"""Runs the periods of a search, on as many clusters at once as the machine or the Dask workers carry.

A cluster lives until a period may have damaged it. Every second one gets faulty disks and links, which slow it down;
the others reach the highest load. Once a bug has shown, new clusters try to confirm and reduce it.
"""

from __future__ import annotations

import asyncio
import itertools
import math
import random
import shutil
import time
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial

import msgspec

from checker import Promises
from checker.faults.known_limits import LIMITS
from checker.history import Event
from checker.severity import is_safety
from cluster.errors import PlaceError
from cluster.plurals import counted
from fencepost.exits import Exit, UserError
from fencepost.findings.same_bug import key_in_search
from fencepost.locktest.cases import requirements
from fencepost.locktest.cases.baseline_cases import NO_FAULT
from fencepost.locktest.cases.case_scenario import Case, Cause
from fencepost.locktest.clusters import worker
from fencepost.locktest.clusters.cases import Plan, cluster_of
from fencepost.locktest.judging import confirmation
from fencepost.locktest.judging.attempt import Attempt
from fencepost.locktest.lock_under_test import LockUnderTest, with_nodes
from fencepost.locktest.periods import periods
from fencepost.locktest.periods.bounds import Measurements
from fencepost.locktest.periods.gaps import Gaps
from fencepost.locktest.periods.reduction import TRIAL_PERIODS, Kinds, listed
from fencepost.locktest.periods.search_log import SearchLog, kinds_until
from fencepost.locktest.periods.totals import Totals
from fencepost.locktest.planning import machine_gaps
from fencepost.locktest.planning.state import LockTestState
from fencepost.locktest.running.case_executor import Executor
from fencepost.run_folder import RunFolder
from fencepost.scenario import Scenario
from nemesis.kinds import RANDOM

#: The row of the periods with faults in the table of guarantees.
RANDOM_FAULTS = "random faults"
#: A cluster's data and logs grow, so it is replaced after this many periods.
CLUSTER_PERIODS_MAX = 25
#: The length of the first period, which has no faults, and the least that is worth starting.
SHORTEST_S = 2
#: What a period usually takes after its last fault has begun.
ENDING_S = 8
#: How many clusters in a row may fail to start, with no other running, before the search gives up.
REFUSALS_MAX = 2
#: How many periods in a row may end in an error, as all do if the adapter cannot be loaded.
ERRORS_MAX = 3


@dataclass(slots=True, eq=False)
class _Cluster:
    number: int
    #: The kinds of fault that it is equipped for. A trial has all of them in each period.
    kinds: Sequence[str]
    is_trial: bool
    booting: bool = True
    #: The kinds that it has had, the latest first, and the last calls of its previous period.
    had: list[str] = field(default_factory=list)
    last_calls: Sequence[Event] = ()
    #: When its current period should be over, at the latest.
    due_s: float = math.inf


def searched_cluster(subject: LockUnderTest) -> Scenario:
    """Return the scenario fields of the cluster that a search starts. Raises UserError."""
    if (base := cluster_of(subject)) is None:
        raise UserError(f"`search` needs a cluster, and {subject.adapter.name} has none that can run on this machine")
    nodes = subject.spec.search and subject.spec.search.nodes
    return with_nodes(base, nodes or base.nodes)


class Searcher:
    def __init__(self, subject: LockUnderTest, executor: Executor, state: LockTestState, began_s: float) -> None:
        assert subject.spec.search is not None
        self.plan = plan = Plan(subject, searched_cluster(subject))
        self.spec = spec = subject.spec.search
        self._executor = executor
        self._state = state
        self.totals = Totals(plan.base.seed)
        self._gaps = Gaps(self.totals)
        self._measurements = Measurements()
        self.log = SearchLog(state.log, executor.folder.path, began_s)
        usable = periods.usable_kinds(plan)
        self._kinds = usable if spec.kinds is None else [kind for kind in usable if kind in spec.kinds]
        self.clusters: list[_Cluster] = []
        #: How long the first cluster took to start.
        self.boot_s = 0.0
        self._clusters_max = math.inf
        self._refusals = 0
        self._errors = 0
        self._periods_left = spec.periods or math.inf
        self._repeats: list[Case] = []
        #: The cluster of each period that is running, by the period's name.
        self._unfinished: dict[str, _Cluster] = {}
        #: What keeps the search from passing, besides its periods.
        self.problems: list[tuple[Exit, str]] = []

    async def run(self) -> None:
        load = self._executor.load
        tasks: set[asyncio.Task[None]] = set()
        self._state.agenda.complete = True
        self._state.omissions.select()
        if self.spec.kinds is None:
            machine_gaps.record(self.plan.subject, self.plan, self._state.omissions)
        async with asyncio.TaskGroup() as group:
            while True:
                if self._has_room() and (cluster := self._next_cluster()) is not None:
                    self.clusters.append(cluster)
                    tasks.add(group.create_task(self._use(cluster)))
                elif not tasks:
                    return
                await load.wait(tasks)
                tasks = {task for task in tasks if not task.done()}

    def _has_room(self) -> bool:
        running = len(self.clusters)
        if running >= self._clusters_max or self._spare_s() < self.boot_s + SHORTEST_S:
            return False
        return self._executor.load.has_room_for_search(running, 1 + sum(one.booting for one in self.clusters))

    def _spare_s(self) -> float:
        return self._state.agenda.spare_s - ENDING_S

    def _explores(self) -> bool:
        """Return whether the search still looks for bugs."""
        if self._periods_left <= 0 or self._state.omissions.unusable or self._errors >= ERRORS_MAX:
            return False
        return not self._has_its_bug()

    def _has_its_bug(self) -> bool:
        if self.spec.keep_going:
            return False
        return key_in_search(self.spec.until) in self.log.confirmed if self.spec.until else bool(self.log.confirmed)

    def _next_cluster(self) -> _Cluster | None:
        number = self.totals.clusters + 1
        if (trial := self._next_trial()) is not None:
            kinds: Sequence[str] = listed(trial)
        elif not (self._explores() or self._repeats):
            return None
        elif self.spec.kinds is not None or self._repeats or self._wants_costly(number):
            kinds = self._kinds
        else:
            kinds = [kind for kind in self._kinds if not periods.is_costly(kind)]
        self.totals.clusters = number
        return _Cluster(number, kinds, is_trial=trial is not None)

    def _wants_costly(self, number: int) -> bool:
        costly = sum(any(map(periods.is_costly, one.kinds)) for one in self.clusters)
        plain = len(self.clusters) - costly
        return number % 2 == 0 if costly == plain else costly < plain

    def _next_trial(self) -> Kinds | None:
        for bug, reduction in self.log.reductions.items():
            # A search with given kinds is a replay, which only has to show its bug.
            kinds = reduction.next_trial(confirmed=bug in self.log.confirmed, reduces=self.spec.kinds is None)
            if kinds is not None:
                return kinds
        return None

    async def _use(self, cluster: _Cluster) -> None:
        """Start a cluster, run its periods, and delete it. A period's own directory has the nodes' logs."""
        base = self.plan.base
        folder = RunFolder(self._executor.folder.path / "clusters" / str(cluster.number))
        folder.path.mkdir(parents=True)
        began_s = time.monotonic()
        try:
            async with worker.started(base, folder.log) as process:
                equipped = replace(base, nemesis=(periods.walk(cluster.kinds, periods.PERIOD_S),))
                await process.start(equipped, folder, self.plan.subject.forks)
                cluster.booting = False
                self._refusals = 0
                self.boot_s = self.boot_s or time.monotonic() - began_s
                await self._run_periods(cluster, process)
        except PlaceError as problem:
            self._refused(cluster, str(problem))
        finally:
            self.clusters.remove(cluster)
            if time.monotonic() > cluster.due_s:
                self.problems.append((Exit.UNKNOWN, "the search ended while a cluster had not come back from a fault"))
            if not cluster.booting and not self._is_evidence(cluster):
                shutil.rmtree(folder.path, ignore_errors=True)

    def _is_evidence(self, cluster: _Cluster) -> bool:
        own = (run for run in self._state.log.runs if run.name.startswith(f"search.{cluster.number}."))
        return any(run.causes or run.attempt.error for run in own)

    def _refused(self, cluster: _Cluster, problem: str) -> None:
        """Go on without a cluster that did not start: with fewer, as fixed addresses demand, or without disk faults."""
        others = len(self.clusters) - 1
        on_disk = list(filter(periods.is_on_disk, cluster.kinds))
        self._refusals += 1
        if self._refusals < REFUSALS_MAX:
            return
        self._refusals = 0
        if others:
            self._clusters_max = others
            self._state.omissions.note(f"no more than {counted(others, 'cluster')} would start: {problem}")
        elif on_disk and self.boot_s:
            self._kinds = [kind for kind in self._kinds if not periods.is_on_disk(kind)]
            for kind in on_disk:
                self._state.omissions.not_tested(
                    kind, f"the cluster did not start on the faulty disk: {problem}", blocks=True
                )
        else:
            self._clusters_max = 0
            self.problems.append((Exit.HARNESS, f"the cluster did not start: {problem}"))

    async def _run_periods(self, cluster: _Cluster, process: worker.Worker) -> None:
        for number in itertools.count(0 if cluster.number == 1 else 1):
            if (case := self._next_period(cluster, number)) is None:
                return
            is_repeat = bool(self._state.log.of(case.name))
            cluster.due_s = time.monotonic() + periods.PERIOD_S + case.scenario.recovery_ns / 1e9
            self._unfinished[case.name] = cluster
            record = partial(process.record, earlier=cluster.last_calls)
            attempt = await self._executor.run(case, record, own_keys=False)
            del self._unfinished[case.name]
            cluster.due_s = math.inf
            self._count(attempt)
            self.log.add(attempt, cluster.had)
            self._errors = self._errors + 1 if attempt.error else 0
            if not attempt.violations:
                if number == 0 and attempt.gap and not attempt.error:
                    self._state.omissions.give_up(attempt.gap)
                elif (attempt.doubts or attempt.error) and not is_repeat and self._may_settle(case):
                    self._repeats.append(case)
            # A limit excuses a lost write only in the period that has its fault.
            lost_state = any(not LIMITS[one.limit].usual for claim, one in attempt.excused if is_safety(claim))
            if attempt.violated or attempt.doubts or attempt.gap or lost_state:
                return
            cluster.had = kinds_until(attempt, cluster.had)
            cluster.last_calls = last_calls(attempt) if self.plan.resilient else ()

    def _count(self, attempt: Attempt) -> None:
        self.totals.add(attempt, self.plan.subject.promises)
        self._gaps.add(attempt)
        self._measurements.add(attempt)

    def _may_settle(self, case: Case) -> bool:
        return bool(self._state.log.of(case.name)) and confirmation.wants_repeat(self._state.log, case.name)

    def _next_period(self, cluster: _Cluster, number: int) -> Case | None:
        seconds = min(periods.PERIOD_S, self._spare_s())
        if seconds < SHORTEST_S or number > (TRIAL_PERIODS if cluster.is_trial else CLUSTER_PERIODS_MAX):
            return None
        draws = random.Random(f"{self.plan.base.seed}/search/{cluster.number}/{number}")
        if cluster.is_trial:
            if not self.log.can_learn_from(frozenset(cluster.kinds)):
                return None
            kinds = cluster.kinds
        elif self._repeats and set(cluster.kinds) >= set(self._kinds):
            return self._repeats.pop()
        elif not self._explores():
            return None
        elif number == 0:
            kinds = ()
            seconds = SHORTEST_S
        else:
            self._periods_left -= 1
            given = self.spec.kinds is not None
            kinds = cluster.kinds if given else periods.draw_kinds(cluster.kinds, draws, self.totals.faults)
        scenario = periods.draw(self.plan, kinds, draws, self._measurements.bounds(kinds, self.boot_s), round(seconds))
        return _case(replace(scenario, name=f"search.{cluster.number}.{number}"), kinds, self.plan.subject.promises)

    def conclude(self, *, hurried: bool) -> list[tuple[Exit, str]]:
        """Judge the periods that were cut off, note what was not tested, and return why the search is incomplete."""
        state = self._state
        for attempt in () if hurried else self._executor.cancelled():
            self._count(attempt)
            if attempt.violations:
                self.log.add(attempt, self._unfinished[attempt.case.name].had)
        reasons = periods.ruled_out(self.plan)
        for kind in reasons if self.spec.kinds is None else self.spec.kinds:
            if kind not in self._kinds:
                reason = reasons.get(kind, "this cluster cannot get that fault")
                state.omissions.not_tested(kind, reason, blocks=self.spec.kinds is not None)
        if self._errors >= ERRORS_MAX:
            self.problems.append((Exit.HARNESS, f"the search gave up after {self._errors} errors in a row"))
        if self.log.settled:
            state.omissions.note(f"{counted(self.log.settled, 'period')} had no verdict, but passed when repeated")
        if state.omissions.unusable or self._has_its_bug():
            return self.problems
        for kind, reason, blocks in self._gaps.untested(self._kinds):
            state.omissions.not_tested(kind, reason, blocks=blocks or self.spec.kinds is not None)
        if shortfall := self._gaps.shortfall(with_faults=self.spec.kinds != ()):
            self.problems.append((Exit.COVERAGE, shortfall))
        return self.problems


def _case(scenario: Scenario, kinds: Sequence[str], promises: Promises) -> Case:
    if not kinds:
        return Case(NO_FAULT, "the clients call all nodes, without faults", scenario, cause_of=_cause)
    fails_over = "failover" in promises.survives or "minority" in promises.survives
    requires = (requirements.always_failed_over,) if fails_over else ()
    return Case(RANDOM_FAULTS, f"random faults ({', '.join(kinds)})", scenario, requires=requires, cause_of=_cause)


def _cause(claim: str, _key: str | None) -> Cause:
    """Return the cause of a violation. It leaves out the faults, which differ each time that one bug shows."""
    return Cause(claim, RANDOM_FAULTS, fault=RANDOM)


def last_calls(attempt: Attempt) -> list[Event]:
    """Return the last grant and release of the key that every period ends on, whose token binds the next period."""
    workload = attempt.outcome.scenario.workload
    events = []
    calls = attempt.evidence.history.by_key.get(workload.key_name(1), ())[-2:]
    if [(one.f, one.outcome) for one in calls] != [("acquire", "ok"), ("release", "ok")]:
        return []
    for call in calls:
        assert call.completion is not None
        for event in (call.invoke, call.completion):
            # The next period numbers its own grants from 1.
            value = {**event.value, "grant": 0} if event.value and "grant" in event.value else event.value
            events.append(msgspec.structs.replace(event, process=call.process % workload.clients, value=value))
    return events
