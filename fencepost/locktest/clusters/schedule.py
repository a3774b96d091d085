"""Runs the cluster cases on as many clusters as the machine has room for, and confirms each failure on a fresh one.

- Each cluster has a *lane*: a task that takes the next case from the `CaseQueue` until none is left. `Capacity` decides
  how many lanes there are. If a further cluster does not start, as with fixed addresses, there stay fewer.
- A violation or an unclear result may mean that the cluster's state is damaged, so the lane's next case gets a new one.
- Each case is sized by the `Pace` that the earlier ones have measured, and is repeated if it turns out too short.
- A safety violation or a node's exit is a failure even if no fresh cluster repeats it: the history is proof, and many
  bugs of a cluster are races. It stays in doubt if an earlier case had too many holders only with forks.
- If the leader is unknown, each node gets its turn. The leader can evade that by moving, which shows: no turn
  interrupted the other nodes. If half of the faults did interrupt them, there is a leader, and the rest are repeated.
- A case of a slow service takes minutes, so a fault gets no more targets than it would if the leader were known.
- With a time limit, a case that cannot finish is not started. Nor are its fault's lesser targets.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import math
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace

from checker.claims.catalog import EXCLUSION
from cluster.errors import PlaceError
from cluster.plurals import counted
from cluster.wire import log
from fencepost.locktest.case_executor import Executor
from fencepost.locktest.cases.case_scenario import Case
from fencepost.locktest.cases.requirements import Evidence
from fencepost.locktest.clusters import disk_follow_ups, failovers, faults, worker
from fencepost.locktest.clusters.capacity import Capacity, Machine
from fencepost.locktest.clusters.case_queue import CaseQueue
from fencepost.locktest.clusters.cases import ClusterCase, Plan, Planned, cluster_of
from fencepost.locktest.clusters.confirmations import Confirmations
from fencepost.locktest.clusters.faults import ClusterFault
from fencepost.locktest.clusters.pace import Failover, Pace
from fencepost.locktest.lock_under_test import LockUnderTest
from fencepost.locktest.results.result import State
from fencepost.locktest.run_log import Findings, Run
from fencepost.run_folder import RunFolder
from fencepost.scenario import Scenario
from nemesis.faults.clients import client_name

#: If more cases than this have no clear result, repeating them is unlikely to help.
REPEATS_MAX = 8
#: How often one case runs at most: unsized, sized, and once more if that was unclear.
RUNS_MAX = 3
#: How often a fault goes through the nodes to hit the leader. Of three nodes, the leader evades one pass in six.
PASSES_MAX = 3
#: How often the machine is checked for room.
POLL_S = 1.0
#: For how many boot times an idle cluster waits for room. A boot on a crowded machine takes about as many.
RESTING_BOOTS = 4
#: Idle clusters go on this many checks apart. Cases need most CPU at their start, and would starve one another.
RESUME_POLLS = 4

Wait = Callable[[], Awaitable[object]]

logger = logging.getLogger(__name__)


async def _at_once() -> None:
    pass


@dataclass(frozen=True, slots=True)
class OtherCases:
    """How the cluster cases share the machine with the test's other cases."""

    #: Return once the cluster cases may begin, and once the server of the other cases has stopped.
    turn: Wait = _at_once
    done: Wait = _at_once
    #: Returns a context in which the other cases make room for a cluster that starts.
    booting: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext
    #: How long their server took to start, if it is such a cluster too; else 0.
    boot_s: float = 0


async def run(
    subject: LockUnderTest,
    executor: Executor,
    findings: Findings,
    wanted: Callable[[Case], bool],
    *,
    jobs: int | None = None,
    others: OtherCases | None = None,
) -> None:
    """List the lock's cluster cases, if it has any, run at most `jobs` at once, and add their runs to `findings`."""
    if (base := cluster_of(subject)) is not None:
        capacity = Capacity(Machine(), jobs)
        await _Schedule(Plan(subject, base), executor, findings, wanted, capacity, others or OtherCases()).run()


@dataclass(slots=True, eq=False)
class _Lane:
    """A place for one cluster at a time, and what that cluster has been through."""

    stack: contextlib.AsyncExitStack = field(default_factory=contextlib.AsyncExitStack)
    cluster: worker.Worker | None = None
    booting: bool = True
    #: Whether it keeps its cluster idle until the machine has room again.
    resting: bool = False
    #: The nodes that faults have taken from it, the latest last.
    lost: list[str] = field(default_factory=list)
    #: The cases with a fault that it has had.
    used: list[str] = field(default_factory=list)
    skewed: bool = False
    #: Whether its nodes have faulty disks, which are slower. They get them for the first case that needs them.
    on_disk: bool = False
    #: Whether its nodes start on the previous release, which they do for one case.
    upgrades: bool = False
    #: When its current work is expected to end.
    busy_until_s: float = 0

    async def discard(self) -> None:
        self.cluster, self.booting, self.lost, self.used, self.skewed = None, True, [], [], False
        await self.stack.aclose()


class _Schedule:
    def __init__(
        self,
        plan: Plan,
        executor: Executor,
        findings: Findings,
        wanted: Callable[[Case], bool],
        capacity: Capacity,
        others: OtherCases,
    ) -> None:
        self._others = others
        self._plan, self._executor, self._findings, self._wanted = plan, executor, findings, wanted
        self._capacity, self._pace, self._agenda = capacity, Pace(boot_s=others.boot_s), findings.agenda
        selected = list(filter(plan.selects, plan.planned()))
        self._disks = disk_follow_ups.DiskFollowUps(plan, findings.notes)
        if any(map(plan.selects, plan.on_disks())) and plan.no_disks is not None:
            self._disks.untested(plan.no_disks)
            selected = [one for one in selected if not one.fault.on_disk]
        self._selected = {one: plan.shared(one, {}).case for one in selected}
        self._queue = CaseQueue(self._selected, plan.subject.spec.first)
        self._confirmations = Confirmations(plan, executor, findings, self._pace)
        self._lanes: list[_Lane] = []
        #: How many former lanes still have their cluster's addresses and memory.
        self._stopping = 0
        #: When the next resting lane may go on.
        self._resume_s = 0.0
        #: When the cluster cases began, and how long each finished one took.
        self._began_s, self._cases_s = time.monotonic(), list[float]()
        self._numbers = itertools.count(1)
        self._failovers: dict[Planned, Failover] = {}
        self._runs: Counter[Planned] = Counter()
        self._repeats = self._spared = 0
        self._violated: set[ClusterFault] = set()
        #: The faults that have been given further passes, and those that lacked evidence again in a repeat.
        self._extended: set[ClusterFault] = set()
        self._unexercised: set[ClusterFault] = set()
        #: Why a cluster did not start; no more are then added to those that run.
        self._refusal: str | None = None
        self._limit = capacity.limit
        findings.selected += len(self._selected)
        for case in self._selected.values():
            self._agenda.add(case)
        self._agenda.reserved = self._disks.most(selected, slow=False)
        self._agenda.estimates.append(self._left_s)

    async def run(self) -> None:
        await self._others.turn()
        self._began_s = time.monotonic()
        self._pace.direct = all(map(_uses_own_nodes, self._findings.runs))
        self._capacity.beside = int(self._agenda.concurrent)
        alone = asyncio.create_task(self._try_again_alone())
        try:
            await self._run_lanes()
            if self._queue.ready() and self._agenda.concurrent:
                await self._try_again_alone()
                await self._run_lanes()
        finally:
            alone.cancel()
            self._agenda.reserved = 0
            self._findings.notes.extend(self._pace.notes(self._plan.subject))
            if self._spared:
                cases = counted(self._spared, "cluster case")
                self._findings.notes.append(f"{cases} with a tried fault on further nodes did not run; see --thorough")
        failure = self._refusal
        if failure is not None and self._capacity.limit:
            reason = failure.partition("\n")[0]
            self._findings.notes.append(
                f"no more than {counted(self._capacity.limit, 'cluster')} would start: {reason}"
            )
        elif self._queue.ready():

            async def record(scenario: Scenario, folder: RunFolder) -> str:  # noqa: ARG001
                return f"the cluster did not start: {failure}"

            planned = next(iter(self._queue))
            self._findings.add(await self._executor.run(self._plan.shared(planned, {}).case, record))
            for planned in self._queue:
                self._agenda.close(planned.name)

    async def _try_again_alone(self) -> None:
        """Lift the limit once the other cases are done: their server may have had a cluster's addresses or its CPU."""
        await self._others.done()
        self._capacity.limit, self._capacity.beside, self._refusal = self._limit, 0, None

    async def _run_lanes(self) -> None:
        async with asyncio.TaskGroup() as group:
            tasks: set[asyncio.Task[None]] = set()
            while True:
                self._drop_unwanted()
                if self._needs_lane():
                    self._lanes.append(lane := _Lane())
                    tasks.add(group.create_task(self._work(lane)))
                if not tasks:
                    return
                _, tasks = await asyncio.wait(tasks, timeout=POLL_S, return_when=asyncio.FIRST_COMPLETED)

    def _drop_unwanted(self) -> None:
        for planned in self._queue.drop(lambda one: not self._wanted(self._selected[replace(one, repeat=0)])):
            self._agenda.close(planned.name)
        boot_s = 0 if self._lanes else self._pace.boot_s
        late = {one.fault for one in self._queue if self._seconds(one) + boot_s > self._agenda.spare_s}
        self._queue.drop(lambda one: one.fault in late)

    def _needs_lane(self) -> bool:
        """Return whether another cluster has room, and would have started before the others have done its work."""
        lanes, ready, booting = self._lanes, self._queue.ready(), sum(one.booting for one in self._lanes)
        if not ready or self._stopping:
            return False
        waits_s = [max(0, one.busy_until_s - time.monotonic()) for one in lanes]
        work_s = sum(waits_s) + sum(map(self._seconds, ready[:-1]))
        useful = not lanes or self._pace.boot_s < min(work_s / len(lanes), self._agenda.spare_s - self._pace.case_s)
        return useful and self._capacity.has_room(len(lanes), booting)

    def _seconds(self, planned: Planned) -> float:
        """Return how long a case is expected to take."""
        roles = self._plan.roles
        hits = 1 if planned.target in (None, *roles[:1]) else 0 if roles else 1 / 2
        return self._pace.expected_s(planned.fault, leader_odds=hits)

    def _left_s(self) -> float:
        now, waiting = time.monotonic(), [self._seconds(one) for one in self._queue]
        waiting += [self._pace.case_s] * (self._agenda.reserved // 2)  # most services make fewer kinds of disk call
        busy = [max(0, lane.busy_until_s - now) for lane in self._lanes]
        lanes = self._capacity.effective(len(self._lanes), now - self._began_s, self._cases_s)
        return max([(sum(waiting) + sum(busy)) / lanes, *waiting, *busy])

    async def _work(self, lane: _Lane) -> None:
        try:
            while await self._has_room(lane):
                self._drop_unwanted()
                measuring = self._pace.failover_s is None and any(
                    one.fault is faults.KILLED for one in self._queue.running
                )
                # The first clusters measure the service, which faulty disks would slow down.
                on_disk = self._pace.failover_s is not None if lane.cluster is None else lane.on_disk
                planned = self._queue.take(lane.lost, skewed=lane.skewed, measuring=measuring, on_disk=on_disk)
                if planned is None:
                    return
                try:
                    built, run = await self._attempt(planned, lane)
                except PlaceError as problem:
                    self._queue.put_back(planned, keeps_turn=True)
                    if planned.fault.on_disk and self._pace.boot_s and not self._disks.work and len(self._lanes) == 1:
                        self._drop_disk_cases(f"the cluster did not start on the faulty disk: {problem}")
                    else:
                        self._capacity.limit, self._refusal = len(self._lanes) - 1, str(problem)
                    return
                self._queue.running.remove(planned)
                failover = self._failovers.get(planned)
                self._follow_up(planned, built, run)
                if run.causes and self._wanted(built.case):
                    await lane.discard()
                    lane.booting = False
                    lane.busy_until_s = time.monotonic() + self._pace.boot_s + self._seconds(planned)
                    await self._confirmations.confirm(planned, built, run)
                elif _may_have_damaged(planned.fault, run, failover):
                    await lane.discard()
        finally:
            self._lanes.remove(lane)
            self._stopping += 1
            await lane.discard()
            self._stopping -= 1

    async def _has_room(self, lane: _Lane) -> bool:
        """Return whether the lane may go on. A crowded machine often clears sooner than a new cluster would start."""

        def running() -> int:
            return 1 + sum(not one.resting for one in self._lanes)

        lane.resting, until_s = True, time.monotonic() + RESTING_BOOTS * self._pace.boot_s
        if self._capacity.is_exceeded(running()):
            if lane.cluster is None:
                return False
            while time.monotonic() < self._resume_s or not self._capacity.may_go_on(running()):
                if not self._queue.ready() or time.monotonic() >= until_s:
                    return False
                await asyncio.sleep(POLL_S)
            self._resume_s = time.monotonic() + RESUME_POLLS * POLL_S
        lane.resting = False
        return True

    def _drop_disk_cases(self, reason: str) -> None:
        self._disks.untested(reason)
        for planned in self._queue.drop(lambda one: one.fault.on_disk):
            self._agenda.close(planned.name)

    async def _attempt(self, planned: Planned, lane: _Lane) -> tuple[ClusterCase, Run]:
        """Run a case on the lane's cluster, starting one if there is none. Raises PlaceError if that fails."""
        fault, pace = planned.fault, self._pace
        if (lane.skewed and not fault.shifts_clock) or (lane.used and fault is faults.NONE):
            await lane.discard()
        if (fault.on_disk and not lane.on_disk) or fault.upgrades or lane.upgrades:
            await lane.discard()
        lane.upgrades = fault.upgrades
        lane.on_disk = fault.on_disk or (lane.on_disk and lane.cluster is not None)
        lane.busy_until_s = time.monotonic() + self._seconds(planned) + pace.boot_s * (lane.cluster is None)
        cluster = lane.cluster or await self._start(lane)
        roles = await cluster.roles()
        self._confirmations.fresh_roles = self._confirmations.fresh_roles or roles
        built = self._plan.shared(planned, roles, pace, fresh=not lane.used)
        attempt = self._disks.judged(built, await self._executor.run(built.case, cluster.record))
        earlier = tuple(lane.used)
        lane.used += [planned.name] * (fault is not faults.NONE)
        lane.skewed |= fault.shifts_clock
        lane.lost += [built.script.rounds[0].aim.node] * fault.deposes
        if disk_follow_ups.is_unused(planned, attempt):
            attempt = replace(attempt, case=replace(attempt.case, optional=True))
        failover = None
        if attempt.history is not None and attempt.outcome.results is not None:
            evidence = Evidence(attempt.history, attempt.outcome.results, attempt.outcome.folder.wire)
            failover = built.failover(evidence)
            if fault is faults.RESTART_ALL:
                pace.restart_s = failovers.outage_s(built.script.rounds[0], evidence)
                pace.restart_excused = attempt.state is State.NOT_PROMISED
        if failover is not None:
            self._failovers[planned] = failover
            if math.isinf(failover.seconds) and planned.target and self._plan.must_fail_over(fault):
                # Whatever its role, the other nodes depend on the target.
                attempt = replace(attempt, case=replace(attempt.case, essential=True))
        pace.saw(fault, attempt.seconds, failover)
        self._cases_s.append(attempt.seconds)
        self._agenda.close(planned.name)
        return built, self._findings.add(attempt, earlier=earlier)

    async def _start(self, lane: _Lane) -> worker.Worker:
        folder = RunFolder(self._executor.folder.path / "clusters" / str(next(self._numbers)))
        folder.path.mkdir(parents=True)
        began, base, lane.booting = time.monotonic(), self._plan.base, True
        cluster = await lane.stack.enter_async_context(worker.started(base, folder.log))
        fitting = (one for one in self._selected if one.fault.upgrades == lane.upgrades)
        cases = (self._selected[one] for one in fitting if lane.on_disk or not one.fault.on_disk)
        every_fault = tuple(spec for case in cases for spec in case.scenario.nemesis)
        with self._others.booting():
            await cluster.start(replace(base, nemesis=every_fault), folder, self._plan.subject.forks)
        self._pace.booted(seconds := time.monotonic() - began)
        lane.cluster, lane.booting = cluster, False
        cost = f"{self._capacity.cores:.2f} cores and {self._capacity.memory_bytes >> 20} MiB"
        logger.info(
            "cluster %s started in %.1f s; %d run, at %s each", folder.path.name, seconds, len(self._lanes), cost
        )
        return cluster

    def _follow_up(self, planned: Planned, built: ClusterCase, run: Run) -> None:
        """Queue the repeats and the further passes that the runs so far call for."""
        self._runs[planned] += 1
        self._disks.saw(planned, run)
        if run.causes:
            self._violated.add(planned.fault)
        elif planned.fault.untargeted and disk_follow_ups.is_unused(planned, run.attempt):
            self._drop_disk_cases(disk_follow_ups.UNUSED)
        elif self._runs[planned] < RUNS_MAX:
            timing = self._plan.timing(planned.fault, self._pace, follows=built.script.rounds[0].aim.follows)
            resized = run.attempt.unmet is not None and timing.failover_s > built.script.timing.failover_s
            if resized or self._is_worth_repeating(planned, run):
                self._repeat(planned, keeps_turn=resized)
                if run.attempt.unmet is None and math.isfinite(self._agenda.deadline_s):
                    self._queue.hurry(planned)  # without a verdict it decides the test, so it must not be left out
        for one, failover in list(self._failovers.items()):
            short = self._pace.was_too_short(failover, self._plan.timing(one.fault, self._pace))
            if short and self._runs[one] < RUNS_MAX and one.fault not in {*self._violated, *self._pace.given_up}:
                self._repeat(one, keeps_turn=True)
        self._add_passes()
        if self._pace.is_slow and not (self._plan.subject.spec.thorough or self._plan.subject.spec.only):
            self._spare_further_nodes(planned.fault)
            self._spare_endings()
        pending = [*self._queue, *self._queue.running]
        for added in self._disks.cases(pending, slow=self._pace.is_slow):
            self._selected[added] = case = self._plan.shared(added, {}).case
            self._findings.selected += 1
            self._agenda.add(case)
            self._queue.add(added)
        self._agenda.reserved = min(self._agenda.reserved, self._disks.most(pending, slow=self._pace.is_slow))

    def _is_worth_repeating(self, planned: Planned, run: Run) -> bool:
        if run.attempt.unmet is not None:
            if self._runs[planned] > 1:
                self._unexercised.add(planned.fault)
                for other in self._queue.drop(lambda one: one.fault is planned.fault and one in self._runs):
                    self._agenda.close(other.name)
            if planned.fault in self._unexercised or self._pace.is_hopeless(planned.fault):
                return False
        elif run.attempt.state not in (State.UNKNOWN, State.ERROR):
            return False
        self._repeats += 1
        return self._repeats <= REPEATS_MAX

    def _repeat(self, planned: Planned, *, keeps_turn: bool) -> None:
        self._failovers.pop(planned, None)
        self._queue.put_back(planned, keeps_turn=keeps_turn)
        if not planned.repeat:
            self._agenda.add(self._selected[planned])

    def _spare_further_nodes(self, fault: ClusterFault) -> None:
        """Drop a slow service's remaining targets once a fault has failed, or has had a leader and one other node."""
        seen = [failover for one, failover in self._failovers.items() if one.fault is fault]
        if fault in self._violated or (len(seen) > 1 and any(one.interrupted for one in seen)):
            for planned in self._queue.drop(lambda one: one.fault is fault and not self._runs[one]):
                self._agenda.close(planned.name)
                self._spared += 1

    def _spare_endings(self) -> None:
        """Drop a slow service's cases that need further partitions, once a partition alone has broken its locks."""
        cuts = {one.name for one in (faults.ISOLATE, faults.SPLIT, faults.LONG_SPLIT)}
        shown = self._findings.confirmed_causes()
        if self._plan.resilient and any(one.fault in cuts and one.claim in EXCLUSION for one in shown):
            self._pace.splits = True
            for planned in self._queue.drop(lambda one: self._plan.needs_ending(one.fault)):
                self._agenda.close(planned.name)

    def _add_passes(self) -> None:
        """Send the faults that have missed an unreported leader through the nodes again, until they hit it.

        One slow call proves little, and a lagging node interrupts any service, because it must catch up.
        """
        hit = {one.fault for one, failover in self._failovers.items() if failover.interrupted}
        self._queue.drop(lambda one: bool(one.repeat) and not self._runs[one] and one.fault in hit | self._violated)
        busy = {one.fault for one in (*self._queue, *self._queue.running)}
        done = {one.fault for one in self._failovers if one.target is not None} - busy
        telling = done - {faults.LAGGING}
        if (
            self._plan.roles
            or any(not one.repeat for one in self._queue)
            or 2 * len(telling & hit) < max(1, len(telling))
        ):
            return
        missed = done - hit - self._violated - self._extended
        self._extended |= missed
        for number, planned in itertools.product(range(2, PASSES_MAX + 1), self._selected):
            if planned.fault in missed:
                self._queue.add(replace(planned, repeat=number))


def _uses_own_nodes(run: Run) -> bool:
    """Return whether each client of a run sent its recorded requests only to its own node."""
    scenario = run.attempt.case.scenario
    nodes = itertools.cycle(scenario.node_names())
    own = dict(zip(map(client_name, range(scenario.workload.clients)), nodes, strict=False))
    return all(one.node == own.get(one.client) for one in log.read(run.attempt.outcome.folder.wire))


def _may_have_damaged(fault: ClusterFault, run: Run, failover: Failover | None) -> bool:
    """Return whether a run without a failure may have left its cluster broken, such as split for good."""
    state = run.attempt.state
    # A lock that is kept alive rightly ends in most faults. Nodes give up on one another only in a long one.
    long = failover is not None and failover.lasted_s > faults.LONG_S / 2
    excused = state is State.NOT_PROMISED and (fault.shifts_clock or long)
    stuck = state is State.NOT_EXERCISED and (failover is None or math.isinf(failover.seconds))
    return excused or stuck or bool(run.attempt.violated) or state in (State.UNKNOWN, State.ERROR)
