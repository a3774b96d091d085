"""Runs the periods of a search, on as many clusters at once as the machine or the Dask workers carry.

A cluster lives until a period may have damaged it. Some get faulty disks and links, which slow them down. If only
one fits, the two sorts take turns. A symptom that its own cluster did not confirm gets new clusters, on which to recur.
"""

from __future__ import annotations

import asyncio
import math
import shutil
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

import msgspec

from checker import Finding
from checker.claims import node_exits, recovery
from checker.faults.client_contact import NO_QUORUM, SERVER_OUT
from checker.faults.known_limits import LIMITS
from checker.history import Event, Operation
from checker.operations import refused
from checker.severity import is_safety
from cluster.errors import PlaceError
from cluster.plurals import counted
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.cases.requirements import Evidence
from fencepost.campaigns.locktest.clusters import quorum_probe, worker
from fencepost.campaigns.locktest.clusters.cases import Plan, cluster_of
from fencepost.campaigns.locktest.judging import confirmation
from fencepost.campaigns.locktest.judging.attempt import Attempt, headline
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, with_nodes
from fencepost.campaigns.locktest.periods import modes, periods, quorum, recorded_moves
from fencepost.campaigns.locktest.periods.abandoned_keys import AbandonedKeys
from fencepost.campaigns.locktest.periods.next_period import CLUSTER_PERIODS_MAX, Chooser, Cluster, Period
from fencepost.campaigns.locktest.periods.periods import SHORTEST_S
from fencepost.campaigns.locktest.periods.race_pool import RacePool
from fencepost.campaigns.locktest.periods.reduction import TRIAL_PERIODS, Kinds, listed
from fencepost.campaigns.locktest.periods.running_counts import RunningCounts
from fencepost.campaigns.locktest.periods.search_log import SearchLog, kinds_until
from fencepost.campaigns.locktest.periods.totals import Totals
from fencepost.campaigns.locktest.planning import machine_gaps
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.running.case_executor import Ending, Executor
from fencepost.results.gap import Gap, Kind
from fencepost.results.lock_test import EXPIRY, FULL_CRASH
from fencepost.scenario import Scenario
from nemesis.walk.load import FULL_RATE

#: What a period usually takes after its last fault has begun.
ENDING_S = 8
#: How many clusters in a row may fail to start, with no other running, before the search gives up.
REFUSALS_MAX = 2
#: How many periods in a row may end in an error, as all do if the adapter cannot be loaded.
ERRORS_MAX = 3
#: How many released keys a period passes on to the next.
CARRIED_MAX = 8
#: These limits end sessions, and leave the servers' data as it should be.
SESSION_ENDS = NO_QUORUM, SERVER_OUT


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
        self.totals = Totals(plan.base.seed, len(plan.nodes), races=RacePool(spec.races))
        self._chooser = Chooser(plan, self.totals, replays=spec.kinds is not None)
        self._first: Period | None = None
        self.log = SearchLog(state.log, executor.folder.path, began_s)
        usable = periods.usable_kinds(plan)
        self._kinds = usable if spec.kinds is None else [kind for kind in usable if kind in spec.kinds]
        self.clusters: list[Cluster] = []
        self._clusters_max = math.inf
        self._refusals = 0
        self._errors = 0
        self._periods_left = spec.periods or math.inf
        self._repeats: list[Case] = []
        #: The cluster of each period that is running, by the period's name.
        self._unfinished: dict[str, Cluster] = {}
        #: What keeps the search from passing, besides its periods.
        self.problems: list[Gap] = []

    @property
    def boot_s(self) -> float:
        return self._chooser.boot_s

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
        # Like a start, a period at full rate takes whatever CPU there is, and shows nothing about the usual load.
        unusual = sum(one.booting or one.is_at_full_rate for one in self.clusters)
        return self._executor.load.has_room_for_search(running, 1 + unusual)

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
        return self.log.has_confirmed(self.spec.until) if self.spec.until else bool(self.log.confirmed)

    def _next_cluster(self) -> Cluster | None:
        number = self.totals.clusters + 1
        if (trial := self._next_trial()) is not None:
            kinds: Sequence[str] = listed(trial)
        elif not (self._explores() or self._repeats):
            return None
        elif self.spec.kinds is not None or self._repeats or self._wants_equipped():
            kinds = self._kinds
        else:
            kinds = [kind for kind in self._kinds if not modes.is_costly(kind)]
        self.totals.clusters = number
        abandoned = AbandonedKeys(self.plan.subject.promises)
        has_two_sorts = self.spec.kinds is None and any(map(modes.is_costly, self._kinds))
        is_equipped = any(map(modes.is_costly, kinds)) if has_two_sorts else None
        return Cluster(number, kinds, trial is not None, abandoned, is_equipped)

    def _gives_way(self, cluster: Cluster) -> bool:
        """Return whether the cluster should end: for lack of CPU, or so that one of the other sort can start."""
        staying = [one for one in self.clusters if not one.is_ending]
        if len(staying) > 1 and self._executor.load.has_too_many(len(staying)):
            return True
        if self._spare_s() < 2 * self.boot_s + SHORTEST_S:  # ending it and starting another would take the rest
            return False
        is_missing = not any(one.is_equipped in (None, self._chooser.due[0].is_equipped) for one in staying)
        return is_missing and cluster is staying[-1]

    def _wants_equipped(self) -> bool:
        equipped = sum(bool(one.is_equipped) for one in self.clusters)
        plain = len(self.clusters) - equipped
        return self._chooser.due[0].is_equipped if equipped == plain else equipped < plain

    def _next_trial(self) -> Kinds | None:
        for bug, reduction in self.log.reductions.items():
            if bug not in self.log.confirmed and (kinds := reduction.next_trial()) is not None:
                return kinds
        return None

    async def _use(self, cluster: Cluster) -> None:
        """Start a cluster, run its periods, and delete it. A period's own directory has the nodes' logs."""
        base = self.plan.base
        folder = RunFolder(self._executor.folder.path / "clusters" / str(cluster.number))
        folder.path.mkdir(parents=True)
        began_s = time.monotonic()
        try:
            async with worker.started(base, folder.log) as process:
                equipped = replace(base, nemesis=(periods.walk(cluster.kinds, SHORTEST_S),))
                await process.start(equipped, folder, self.plan.subject.forks)
                cluster.booting = False
                self._refusals = 0
                self._chooser.boot_s = self.boot_s or time.monotonic() - began_s
                await self._run_periods(cluster, process)
                cluster.is_ending = True
        except PlaceError as problem:
            self._refused(cluster, str(problem))
        finally:
            self.clusters.remove(cluster)
            if not cluster.booting and not self._is_evidence(cluster):
                shutil.rmtree(folder.path, ignore_errors=True)

    def _is_evidence(self, cluster: Cluster) -> bool:
        own = (run for run in self._state.log.runs if run.name.startswith(f"search.{cluster.number}."))
        return any(run.causes or run.attempt.error for run in own)

    def _refused(self, cluster: Cluster, problem: str) -> None:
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
        elif on_disk:
            self._kinds = [kind for kind in self._kinds if not periods.is_on_disk(kind)]
            for kind in on_disk:
                self._state.omissions.not_tested(
                    kind, f"the cluster did not start on the faulty disk: {problem}", blocks=True
                )
        else:
            self._clusters_max = 0
            self.problems.append(Gap(Kind.FAILED, f"the cluster did not start: {problem}"))

    async def _run_periods(self, cluster: Cluster, process: worker.Worker) -> None:
        for period in self._periods(cluster):
            case = period.case
            is_repeat = bool(self._state.log.of(case.name))
            self._unfinished[case.name] = cluster
            cluster.is_at_full_rate = case.scenario.workload.rate >= FULL_RATE
            record = partial(_record, cluster, process, earlier=[*cluster.last_calls, *period.demands])
            attempt = await self._executor.run(case, record, own_keys=False)
            del self._unfinished[case.name]
            self.totals.add(attempt)
            cluster.running = None
            self._chooser.learn(cluster, period, attempt)
            is_by_design = False
            try:
                is_by_design = await self._is_by_design(attempt, process)
            finally:  # if the search ends while it measures the quorum, the stall stays undecided
                if not is_by_design:
                    self.log.add(attempt, cluster.had, cluster.last_moves)
            if is_by_design:
                return
            self._errors = self._errors + 1 if attempt.error else 0
            if not (attempt.violations or is_repeat):
                self._follow_up(period, attempt)
            if _may_be_damaged(attempt) and (is_repeat or not _doubts_only_demands(period, attempt)):
                return
            cluster.had = kinds_until(attempt, cluster.had)
            cluster.last_moves = recorded_moves.until(attempt) or cluster.last_moves
            cluster.last_calls = last_calls(attempt) if self.plan.resilient else ()

    async def _is_by_design(self, attempt: Attempt, process: worker.Worker) -> bool:
        """Learn the cluster's kind of quorum. Return whether that explains all that the period left undecided."""

        async def run(case: Case) -> Evidence:
            return (await self._executor.run(case, partial(process.record, earlier=()))).evidence

        shrinks = await quorum.learn(self.plan, attempt, run) == "shrinks"
        if not (shrinks and quorum.has_only_stalled(attempt)):
            return False
        self._state.omissions.note(quorum_probe.NOTE)
        return True

    def _follow_up(self, period: Period, attempt: Attempt) -> None:
        """Give up on a lock that does not work without faults, or plan the repeat of an undecided period."""
        # Another cluster does not have the demanded keys, so `_periods` repeats a demand on its own.
        undecided = attempt.error or (attempt.doubts and not period.demands)
        if period is self._first and attempt.gap and not attempt.error:
            self._state.omissions.give_up(attempt.gap)
        elif undecided and self._may_settle(period.case):
            self._repeats.append(period.case)

    def _may_settle(self, case: Case) -> bool:
        return bool(self._state.log.of(case.name)) and confirmation.wants_repeat(self._state.log, case.name)

    def _periods(self, cluster: Cluster) -> Iterator[Period]:
        """Yield the cluster's periods, each once the previous one has ended."""
        if cluster.number == 1 and self._spare_s() >= SHORTEST_S:
            self._first = self._chooser.first(cluster)
            yield self._first
        for number in range(1, 1 + (TRIAL_PERIODS if cluster.is_trial else CLUSTER_PERIODS_MAX)):
            if self._spare_s() < SHORTEST_S or (period := self._next_period(cluster, number)) is None:
                return
            yield period
            if not cluster.is_trial and self._has_its_bug():
                return
            if (demand := self._chooser.demand(cluster, number)) is not None:
                yield demand
                if self._may_settle(demand.case):
                    again = self._chooser.demand_again(self._state.log.of(demand.case.name)[0].attempt)
                    yield replace(again, shows_expiry=demand.shows_expiry)

    def _next_period(self, cluster: Cluster, number: int) -> Period | None:
        if cluster.is_trial:
            if not self.log.has_unconfirmed():
                return None
        elif self._repeats and set(cluster.kinds) >= set(self._kinds):
            case = self._repeats.pop()  # the quorum may have been measured since
            return Period(replace(case, scenario=replace(case.scenario, quorum=self.plan.base.quorum)))
        elif not self._explores() or self._gives_way(cluster):
            return None
        else:
            self._periods_left -= 1
        # A violation ends its cluster, so a move that is known to cause one would keep the search from the others.
        # But a trial may need that very move to confirm its symptom.
        skipped = set(self.spec.skip) if cluster.is_trial else {*self.spec.skip, *self.log.unsafe_moves}
        return self._chooser.with_faults(cluster, number, self._spare_s(), skipped)

    def conclude(self, *, hurried: bool) -> list[Gap]:
        """Judge the periods that were cut off, note what was not tested, and return why the search is incomplete."""
        omissions = self._state.omissions
        for attempt in () if hurried else self._executor.cancelled(only_proof=False):
            self._add_cut_off(attempt)
        reasons = periods.ruled_out(self.plan)
        for kind in reasons if self.spec.kinds is None else self.spec.kinds:
            if kind not in self._kinds:
                reason = reasons.get(kind, "this cluster cannot get that fault")
                omissions.not_tested(kind, reason, blocks=self.spec.kinds is not None)
        if self._errors >= ERRORS_MAX:
            self.problems.append(Gap(Kind.FAILED, f"the search gave up after {self._errors} errors in a row"))
        if self.spec.skip:
            omissions.note(f"the search avoided the moves of known bugs: {', '.join(self.spec.skip)}")
        if settled := self.log.settled:
            where = ", ".join(settled[:3]) + ", ..." * (len(settled) > 3)
            omissions.note(f"{counted(len(settled), 'period')} had no verdict, but passed when repeated: {where}")
        if not (omissions.unusable or self._has_its_bug()):
            self._note_gaps()
        return self.problems

    def _add_cut_off(self, attempt: Attempt) -> None:
        """Take a period that the end of the search has cancelled. A wait that was within its bound shows nothing."""
        if attempt.case.name not in self._unfinished:  # it was measuring the quorum
            return
        self.totals.add(attempt)
        if attempt.violations:
            cluster = self._unfinished[attempt.case.name]
            self.log.add(attempt, cluster.had, cluster.last_moves)
        elif (outage := _given_up(attempt)) is not None:
            message = f"the search ended during an outage in {attempt.outcome.folder.path}: {headline(outage)}"
            self.problems.append(Gap(Kind.INCOMPLETE, message))

    def _note_gaps(self) -> None:
        omissions = self._state.omissions
        for kind, reason, blocks in self.totals.untested(self._kinds):
            omissions.not_tested(kind, reason, blocks=blocks or self.spec.kinds is not None)
        avoided = {*self.spec.skip, *self.log.unsafe_moves}
        for fault in self._chooser.store.owed(self._kinds, avoided) if self.spec.kinds is None else ():
            omissions.not_tested(fault, "no rival asked for a lock held across one; search for longer", blocks=True)
        if self._chooser.owes_expiry and self.spec.kinds is None:
            omissions.not_tested(EXPIRY, "the search ended before one had to expire")
        if self.totals.owes_full_crash and self.spec.kinds is None:
            omissions.not_tested(FULL_CRASH, "search for longer to see whether locks survive one")
        if self.spec.kinds is None and (missing := self.totals.situations.describe_missing()):
            omissions.note(missing)
        if shortfall := self.totals.shortfall(self.plan.subject.promises, with_faults=self.spec.kinds != ()):
            self.problems.append(Gap(Kind.TOO_LITTLE, shortfall))


async def _record(
    cluster: Cluster, process: worker.Worker, scenario: Scenario, folder: RunFolder, *, earlier: Sequence[Event]
) -> Ending:
    cluster.running = RunningCounts(folder.history)
    return await process.record(scenario, folder, earlier=earlier)


def _may_be_damaged(attempt: Attempt) -> bool:
    """Return whether a period's cluster is unfit for another."""
    # A limit excuses a lost write, or a node that stays down, only in the period that has its fault.
    limits = (LIMITS[one.limit] for claim, one in attempt.excused if is_safety(claim) and one.limit not in SESSION_ENDS)
    lost_state = any(not limit.usual for limit in limits)
    lost_node = any(not (one.value or {}).get("restarted") for one in node_exits.exits(attempt.evidence.history.events))
    return bool(attempt.violated or attempt.violations or attempt.doubts or attempt.gap or lost_state or lost_node)


def _doubts_only_demands(period: Period, attempt: Attempt) -> bool:
    """Return whether all that a period left open is whether its abandoned keys expire. Only their cluster can tell."""
    demanded = {event.key for event in period.demands}
    return bool(attempt.doubts) and not attempt.violations and all(doubt.key in demanded for doubt in attempt.doubts)


def _given_up(attempt: Attempt) -> Finding | None:
    """Return the finding for a wait that had run out when its period was cut off; None if none had."""
    judged = attempt.evidence.results.claims.get(recovery.CLAIM)
    return next((one for one in judged.findings if "index" in one.data), None) if judged else None


def last_calls(attempt: Attempt) -> list[Event]:
    """Return the last grant and release of some free keys, which bind the next period and enter its ledger.

    They are the key that every period ends on, and the latest that were held while another client asked for them.
    """
    workload, by_key = attempt.outcome.scenario.workload, attempt.evidence.history.by_key
    answered = (own for own in by_key.values() if all(one.outcome == "ok" or refused(one) for one in own))
    challenged = [own for own in answered if any(map(refused, own))][-CARRIED_MAX:]
    last = by_key.get(workload.key_name(1), ())
    calls: list[Operation] = []
    for own in (*(own for own in challenged if own is not last and not attempt.excused), last):
        ending = [one for one in own if one.f in ("acquire", "release") and not refused(one)][-2:]
        if [(one.f, one.outcome) for one in ending] == [("acquire", "ok"), ("release", "ok")]:
            calls += ending
    # Tokens may increase across keys.
    granted = {one.key: one.token or 0 for one in calls if one.f == "acquire"}
    calls.sort(key=lambda one: granted[one.key])
    events = []
    for call in calls:
        assert call.completion is not None
        for event in (call.invoke, call.completion):
            # The next period numbers its own grants from 1.
            value = {**event.value, "grant": 0} if event.value and "grant" in event.value else event.value
            events.append(msgspec.structs.replace(event, process=call.process % workload.clients, value=value))
    return events
