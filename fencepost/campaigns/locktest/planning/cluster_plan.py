"""Plans and runs the cluster cases. Each is sized by the `Pace` that the earlier ones have measured.

- A violation or an unclear result may mean that a cluster's state is damaged, so that cluster gets no further case.
- If the leader is unknown, each node gets one turn. A leader moves away from a fault, so a cluster's next target is the
  node that it has gone longest without losing. The result names the faults that seem to have missed the leader.
- On a user's own service, the `REQUIRED` faults come first. No other fault takes a leader away while the first failover
  is being measured, since its leases would be a guess.
- The crashes of a store come right after that failover, since no verdict can do without them.
- If the time limit leaves cases out, those of equal value go in the order of their elections per second.
- If a further cluster does not start, the test goes on with fewer.
- Before the first case that swaps one majority for another, `quorum_probe` measures whether the service can serve then.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

from checker import Finding
from checker.claims import acquire_timeouts
from checker.claims.catalog import EXCLUSION
from checker.faults.exemptions import STARVATION
from checker.faults.known_limits import POWER_LOSS
from checker.severity import is_safety
from cluster.errors import PlaceError
from cluster.places.base import SHAPING
from cluster.plurals import counted
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.cases.combined_cases import MIXED_LEASES
from fencepost.campaigns.locktest.cases.requirements import Evidence
from fencepost.campaigns.locktest.clusters import disk_follow_ups, failovers, faults, quorum_probe
from fencepost.campaigns.locktest.clusters.cases import ClusterCase, Plan, Planned, Roles
from fencepost.campaigns.locktest.clusters.confirmations import confirmations, replay
from fencepost.campaigns.locktest.clusters.faults import ClusterFault
from fencepost.campaigns.locktest.clusters.pace import Failover, Pace
from fencepost.campaigns.locktest.clusters.pool import Cluster, Pool
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import Run
from fencepost.campaigns.locktest.planning.next_cases import Done, Job, Value
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.running import case_directories
from fencepost.campaigns.locktest.running.case_executor import Executor
from fencepost.results.lock_test import State
from fencepost.scenario import fault_plan, fixed_addresses
from nemesis.faults.clients import client_name
from nemesis.spec import FaultSpec

#: The faults that come first on a user's own service, each at its most important target.
REQUIRED = (
    faults.NONE,
    faults.KILLED,
    faults.ISOLATE,
    faults.SPLIT,
    faults.STOPPED,
    faults.RESTART_ALL,
    faults.FORWARD,
)


class _Cost(NamedTuple):
    """What speaks against starting a job now, the weightiest first."""

    unsized: bool
    #: The seconds for each election that it causes, with any start; 0 if it is required, or all cases have time.
    election_s: float
    boots: bool
    other_clock: bool
    #: A new cluster should have faulty disks once the failover has been measured, and not before.
    untimely_disk: bool = False
    #: -1 if the job looks for the leader and will probably hit it, 1 if it will probably not.
    misses_leader: int = 0
    #: Of the required faults, the failovers come first: a test without them is incomplete.
    dispensable: bool = False
    anywhere: bool = False
    other_disk: bool = False


class ClusterPlan:
    def __init__(self, plan: Plan, executor: Executor, state: LockTestState) -> None:
        self._plan = plan
        self._executor = executor
        self._state = state
        self._pace = Pace(declared_s=plan.base.recovery_ns / 1e9)
        self.pool = Pool(plan, executor.folder)
        self._disks = disk_follow_ups.DiskFollowUps(plan, state.omissions.notes)
        self._cases: dict[str, tuple[Planned, Case]] = {}
        #: The latest run of each case, as it was built, and what it showed about the loss of its target.
        self._latest: dict[str, tuple[ClusterCase, Attempt, Failover | None]] = {}
        #: The faults that have interrupted the other nodes, as the loss of a leader does.
        self._hit: set[str] = set()
        #: The roles with which a cluster has started.
        self._fresh_roles: Roles = {}
        #: Why a cluster did not start.
        self._refusal: str | None = None
        #: How many clusters would start beside the shared server, which may have their addresses, and without it.
        self.limit_beside_server = self._limit_without_server = math.inf
        if fixed_addresses.are_used(plan.base) and executor.load.dask is None:
            self.limit_beside_server, self._limit_without_server = 0, 1
        self._beside_server = True
        #: The running cases that take a possible leader away.
        self._deposing: set[str] = set()
        self._shaping: set[ClusterFault] = set()
        self._probing = False
        self._add(filter(plan.selects, plan.planned()))
        self._skip_swaps()
        if any(map(plan.selects, plan.on_disks())):
            self._skip_missing_disks()

    def _skip_missing_disks(self) -> None:
        plan = self._plan
        if plan.no_disks is not None:
            self._skip_disks(plan.no_disks)
        if () in plan.without_volume:
            self._state.omissions.note("the nodes have no volumes, so only their store gets disk faults")
        for store in dict.fromkeys(planned.fault.store for planned in self._pending() if planned.fault.on_disk):
            if store in plan.without_volume:
                self._skip_disks(plan.without_volume[store], store)

    def _add(self, added: Iterable[Planned]) -> None:
        for planned in added:
            self._cases[planned.name] = planned, (case := self._plan.shared(planned, {}).case)
            if fault_plan.needs(case.scenario) & SHAPING:
                self._shaping.add(planned.fault)
            self._state.omissions.select()
            self._state.agenda.add(case)
        self._state.agenda.reserved = self._disks.most(self._pending())

    def _pending(self) -> list[Planned]:
        return [planned for name, (planned, _) in self._cases.items() if name not in self._latest]

    def _skip(self, reason: str, only: Callable[[ClusterFault], bool], *, blocks: bool) -> None:
        for name, (planned, case) in list(self._cases.items()):
            if only(planned.fault):
                del self._cases[name]
                if name not in self._latest:
                    self._state.skip(replace(case, essential=case.essential and blocks), reason, blocks=blocks)

    def _skip_disks(self, reason: str, store: tuple[str, ...] | None = None) -> None:
        """Skip the disk faults that have this `store`; by default all."""
        if all(reason != known for known, _ in self._state.omissions.impossible.values()):
            self._disks.untested(reason)

        def is_skipped(fault: ClusterFault) -> bool:
            return fault.on_disk and store in (None, fault.store)

        self._skip("they need faulty disks", is_skipped, blocks=self._asks_only_for(is_skipped))
        self._state.agenda.reserved = self._disks.most(self._pending())

    def _asks_only_for(self, is_skipped: Callable[[ClusterFault], bool]) -> bool:
        """Return whether a pattern of `-k` selects nothing but skipped faults of a store."""
        spec = self._plan.subject.spec
        for pattern in spec.only:
            selects = replace(spec, only=(pattern,)).selects
            selected = [planned.fault for name, (planned, _) in self._cases.items() if selects(name)]
            if selected and all(fault.store and is_skipped(fault) for fault in selected):
                return True
        return False

    def _is_swap(self, fault: ClusterFault) -> bool:
        return quorum_probe.is_swap(fault, self._plan.aim(None, {}))

    def _skip_swaps(self) -> None:
        if self._plan.quorum == "shrinks":
            self._state.omissions.note(quorum_probe.NOTE)
            self._skip("they need a fixed quorum", self._is_swap, blocks=False)
            self._state.agenda.reserved = self._disks.most(self._pending())

    def _needs_probe(self, job: Job) -> bool:
        fault = self._cases[job.name][0].fault
        return self._plan.quorum is None and (fault.target_answers or self._is_swap(fault))

    def jobs(self) -> list[Job]:
        return [self._job(planned, case) for planned, case in self._cases.values()]

    def _job(self, planned: Planned, case: Case) -> Job:
        fault = planned.fault
        pace = self._pace
        roles = self._plan.roles
        required = self._is_required(planned)
        value = Value.REQUIRED if required else Value.USUAL
        outdated = False
        measures = fault is faults.KILLED and planned.target == (roles or self._plan.nodes)[0]
        if planned.name in self._latest:
            outdated = self._is_outdated(planned)
        elif measures or fault is faults.NONE or fault.essential or planned.name in self._plan.subject.spec.first:
            value = Value.URGENT
        value = Value.URGENT if measures and outdated else value
        # The cuts before single disk calls are variations of the fault that recorded those.
        kind = fault.name.partition(".")[0] if fault.outage else fault.name
        seconds = pace.expected_s(fault, self._leader_odds(planned))
        recency = self._plan.subject.spec.recency(planned.name)
        return Job(
            planned.name,
            case,
            kind,
            seconds,
            value,
            on_cluster=True,
            has_cluster=self.pool.find(fault) is not None,
            outdated=outdated,
            required=required,
            recency=recency,
        )

    def _leader_odds(self, planned: Planned) -> float:
        roles = self._plan.roles
        return 1 if planned.target in (None, *roles[:1]) else 0 if roles else 1 / 2

    def _is_outdated(self, planned: Planned) -> bool:
        """Return whether the latest run of a case was too short for the failovers that have been measured since."""
        pace = self._pace
        built, attempt, failover = self._latest[planned.name]
        timing = self._plan.timing(planned.fault, pace, follows=built.script.rounds[0].aim.follows)
        if attempt.unmet is not None and timing.failover_s > built.script.timing.failover_s:
            return True
        return failover is not None and pace.was_too_short(failover, timing) and planned.fault not in pace.given_up

    def _gave_up_early(self, planned: Planned) -> bool:
        """Return whether the latest run of a case saw no failover in the shorter wait of a used cluster."""
        if planned.name not in self._latest or not planned.fault.fails_over:
            return False
        built, _, failover = self._latest[planned.name]
        return not built.script.fresh and failover is not None and math.isinf(failover.seconds)

    def _is_required(self, planned: Planned) -> bool:
        plan = self._plan
        is_first_target = planned.target in (None, (plan.roles or plan.nodes)[0])
        if planned.fault.early:
            return is_first_target
        if not plan.base.is_deployed or planned.fault not in REQUIRED:
            return False
        if planned.fault.deposes and not plan.roles:  # any node may lead, so each has its turn until the fault has hit
            return planned.fault.name not in self._hit
        return is_first_target

    def admit(self, waiting: Sequence[Job], running: int, *, beside_server: bool) -> Job | None:
        """Return which of the most valuable jobs is the cheapest to start now; None if there is no room for it."""
        pool = self.pool
        self._beside_server = beside_server
        waiting = [job for job in waiting if self._can_start(job)]
        limit = self.limit_beside_server if beside_server else self._limit_without_server
        if not waiting or running >= limit:
            return None
        hurried = sum(one.seconds for one in waiting) > self._state.agenda.spare_s * (running + 1)
        best = (one for one in waiting if (one.precedence, one.decides) == (waiting[0].precedence, waiting[0].decides))
        job = min(best, key=lambda one: self._cost(one, hurried=hurried))
        cluster = None if job.confirms else pool.find(self._cases[job.name][0].fault)
        if cluster is not None:
            job = self._with_likeliest_leader(job, waiting, cluster)
        elif not pool.idle and sum(one.seconds for one in waiting) < pool.boot_s * running:
            return None  # the running clusters would finish the work before another has started
        return job if self._executor.load.has_room_for_cluster(running, pool.booting, boots=cluster is None) else None

    def _can_start(self, job: Job) -> bool:
        if job.name not in self._cases or (self._probing and self._needs_probe(job)):
            return False
        return not (self._cases[job.name][0].fault.deposes and self._awaits_first_failover())

    def _awaits_first_failover(self) -> bool:
        """Return whether a running case may be about to measure the first failover of a user's own service."""
        plan = self._plan
        if not plan.base.is_deployed or not self._deposing or self._pace.failover_s is not None:
            return False
        # A service without a leader never fails over, which shows once each node has been lost.
        losses = sum(failover is not None for *_, failover in self._latest.values())
        return losses < (1 if plan.roles else len(plan.nodes))

    @property
    def _measured(self) -> bool:
        """Whether a case has shown how the service takes the loss of a node."""
        return any(failover for *_, failover in self._latest.values())

    def _cost(self, job: Job, *, hurried: bool) -> _Cost:
        planned = self._cases[job.name][0]
        fault = planned.fault
        elections = fault.elections(self._leader_odds(planned))
        cluster = self.pool.find(fault)
        election_s = 0.0
        if hurried and job.value > Value.REQUIRED:
            election_s = (job.seconds + self.pool.boot_s * (cluster is None)) / elections if elections else math.inf
        measured = self._measured
        # The case would have to be repeated once the failover is known.
        unsized = fault.deposes and not (measured or fault.min_s or job.value is Value.URGENT)
        # Few clusters can shape links. Left to the end, those cases would wait for a new one while the rest idle.
        anywhere = not (measured and fault in self._shaping)
        dispensable = job.value is Value.REQUIRED and not fault.fails_over
        if cluster is None:
            return _Cost(
                unsized,
                election_s,
                boots=True,
                other_clock=fault.shifts_clock,
                untimely_disk=fault.on_disk != measured,  # faulty disks would distort the first measurements
                dispensable=dispensable,
                anywhere=anywhere,
            )
        return _Cost(
            unsized,
            election_s,
            boots=False,
            other_clock=fault.shifts_clock != cluster.skewed,
            misses_leader=self._misses_leader(job, cluster),
            dispensable=dispensable,
            anywhere=anywhere,
            other_disk=fault.on_disk != cluster.on_disk,
        )

    def _misses_leader(self, job: Job, cluster: Cluster) -> int:
        """Return the value of `_Cost.misses_leader`."""
        planned = self._cases[job.name][0]
        seeks_leader = planned.fault.deposes and planned.fault.name not in self._hit
        if self._plan.roles or not seeks_leader or job.value not in (Value.REQUIRED, Value.USUAL):
            return 0
        likely = cluster.lost_at(planned.target) == min(map(cluster.lost_at, self._plan.nodes))
        return -1 if likely else 1

    def _with_likeliest_leader(self, job: Job, waiting: Sequence[Job], cluster: Cluster) -> Job:
        """Return the first run of the job's fault whose target the cluster has gone longest without losing."""
        if self._plan.roles or job.question:
            return job
        first_runs = (one for one in waiting if one.kind == job.kind and not one.question)
        return min(first_runs, key=lambda one: cluster.lost_at(self._cases[one.name][0].target))

    async def run(self, job: Job) -> Done | None:
        """Return the finished job; None if it has yet to run. Raises PlaceError if no cluster starts at all."""
        if self._cases[job.name][0].fault.deposes:
            self._deposing.add(job.name)
        try:
            return await self._run(job)
        finally:
            self._deposing.discard(job.name)

    async def clear(self, spared_for: Job | None = None) -> None:
        """Stop the idle clusters, except one that can run this job. Even an idle cluster uses CPU and addresses."""
        entry = None if spared_for is None else self._cases.get(spared_for.name)
        await self.pool.discard_idle(None if entry is None else self.pool.find(entry[0].fault))

    async def _run(self, job: Job) -> Done | None:
        pool = self.pool
        state = self._state
        planned = self._cases[job.name][0]
        if job.confirms is not None:
            attempt = await self._executor.run(job.case, pool.record_alone)
            return Done(job, state.log.add(attempt, confirms=job.confirms), job.case)
        if self._needs_probe(job):
            await self._probe_quorum(planned.fault)
            return None
        if self._gave_up_early(planned):
            await pool.discard_idle()  # only a fresh cluster gets the whole wait
        if (cluster := await self._cluster(planned.fault)) is None:
            return None
        try:
            built, run = await self._attempt(planned, cluster)
            self._disks.saw(planned, run)  # `-x` ends the test while the cluster is being removed
            if not _may_have_damaged(planned.fault, run.attempt, self._latest[job.name][2]):
                pool.idle.append(cluster)
        finally:
            if cluster not in pool.idle:
                await pool.discard(cluster)
        if planned.fault.untargeted and not run.causes and (reason := disk_follow_ups.off_disk(run.attempt)):
            store = planned.fault.store
            is_unused_store = store and reason == disk_follow_ups.UNUSED
            self._skip_disks(f"{', '.join(store)} wrote nothing to a volume" if is_unused_store else reason, store)
        self._add(self._disks.cases(self._pending()))
        earlier = cluster.rounds[:-1] if run.earlier else []
        if run.causes and (earlier or not planned.fault.untargeted):
            again = replay(self._plan, planned, built, self._fresh_roles, self._pace, earlier)
            scenario = replace(again.scenario, name=planned.name, checks=built.case.scenario.checks)
            case_directories.replace_repro(scenario, again.title, run.attempt.outcome.folder)
        reruns = confirmations(self._plan, planned, built, run, self._fresh_roles, self._pace)
        return Done(job, run, job.case, list(reruns))

    async def _probe_quorum(self, fault: ClusterFault) -> None:
        """Measure the quorum on a cluster that would suit `fault`, and discard that, as it has lost its majority."""
        plan = self._plan
        cluster = None

        async def run(case: Case) -> Evidence:
            assert cluster is not None
            attempt = await self._executor.run(case, cluster.worker.record)
            if attempt.violated:
                self._state.log.add(attempt, earlier=tuple(cluster.used))
            return attempt.evidence

        self._probing = True
        try:
            if (cluster := await self._cluster(fault)) is not None:
                aim = plan.aim(None, await cluster.worker.roles())
                plan.base = replace(plan.base, quorum=await quorum_probe.measure(plan.subject, plan.base, aim, run))
                self._skip_swaps()
        finally:
            self._probing = False
            if cluster is not None:
                await self.pool.discard(cluster)

    async def _cluster(self, fault: ClusterFault) -> Cluster | None:
        pool = self.pool
        beside = self._beside_server
        if not pool.boot_s:
            self._pace.direct = all(map(_uses_own_nodes, self._state.log.runs))
        # A cluster that has started beside the shared server needs nothing that another one has.
        pool.overlaps = beside and pool.boot_s > 0 and self._refusal is None and self._executor.load.dask is None
        crowded = beside or pool.booting > 0 or len(pool) > min(1, len(pool.idle))
        try:
            return await pool.take(fault, *self._equipment(fault))
        except PlaceError as problem:
            await self._refused(fault, problem, beside_server=beside, crowded=crowded)
        return None

    def _equipment(self, fault: ClusterFault) -> tuple[list[FaultSpec], Collection[ClusterFault]]:
        """Return the faults that a new cluster for `fault` is equipped for, and those that it cannot get."""
        # Agents that can delay or reset a link relay all its traffic, which costs more than starting another cluster.
        spared = self._plan.base.deployment and fault not in self._shaping
        lacks = self._shaping if spared else ()
        specs: list[FaultSpec] = []
        for planned, case in self._cases.values():
            other = planned.fault
            has_its_disks = fault.on_disk or not other.on_disk
            if other not in lacks and other.upgrades == fault.upgrades and has_its_disks:
                specs += case.scenario.nemesis
        return specs, lacks

    async def _refused(self, fault: ClusterFault, problem: PlaceError, *, beside_server: bool, crowded: bool) -> None:
        """Go on without a cluster that did not start: with fewer, or without disk faults. Raises PlaceError."""
        pool = self.pool
        has_failed_before = self._refusal is not None
        self._refusal = str(problem).partition("\n")[0]
        if crowded or len(pool):
            if beside_server:
                self.limit_beside_server = max(0, min(len(pool), self.limit_beside_server - 1))
            else:
                self._limit_without_server = max(1, min(len(pool), self._limit_without_server - 1))
            await pool.discard(*[pool.idle.pop() for _ in pool.idle[1:]])
        elif fault.on_disk and pool.boot_s and not self._disks.work:
            self._skip_disks(f"the cluster did not start on the faulty disk: {problem}")
            # The disks may have caused the earlier refusals too.
            if beside_server:
                self.limit_beside_server = math.inf
            else:
                self._limit_without_server = math.inf
        else:
            hopeless = has_failed_before or not pool.boot_s
            if hopeless and not fault.upgrades:
                self._skip("their cluster did not start", lambda one: one.on_disk or not fault.on_disk, blocks=True)
            raise PlaceError(f"the cluster did not start: {problem}") from problem

    async def _attempt(self, planned: Planned, cluster: Cluster) -> tuple[ClusterCase, Run]:
        fault = planned.fault
        pace = self._pace
        roles = await cluster.worker.roles()
        self._fresh_roles = self._fresh_roles or roles
        pace.boot_s = self.pool.boot_s
        pace.mixes_leases = any(run.attempt.state is State.HELD for run in self._state.log.of(MIXED_LEASES))
        built = self._plan.shared(planned, roles, pace, fresh=not cluster.used)
        case = self._disks.inheriting(planned, built.case)
        attempt = self._disks.judged(built, await self._executor.run(case, cluster.worker.record))
        earlier = tuple(cluster.used)
        round = built.script.rounds[0]
        cluster.rounds.append(round)
        if fault is not faults.NONE:
            cluster.used.append(planned.name)
        cluster.skewed |= fault.shifts_clock
        if fault.deposes:
            cluster.lost.append(round.aim.node)
        failover = failovers.observe(round, attempt.evidence)
        if fault is faults.RESTART_ALL:
            pace.restart_s = failovers.outage_s(round, attempt.evidence)
            pace.restart_excused = attempt.state is State.NOT_PROMISED
        if failover and math.isinf(failover.seconds) and planned.target and self._plan.must_fail_over(fault):
            # Whatever its role, the other nodes depend on the target.
            attempt = replace(attempt, case=replace(attempt.case, essential=True))
        if failover and failover.interrupted:
            self._hit.add(fault.name)
        pace.has_run_out |= self._gave_up_early(planned)
        pace.saw(fault, attempt.seconds, failover)
        self._latest[planned.name] = built, attempt, failover
        return built, self._state.log.add(attempt, earlier=earlier)

    async def close(self) -> None:
        self._state.agenda.reserved = 0
        if self._refusal is not None and math.isfinite(limit := self._limit_without_server):
            self._state.omissions.note(f"no more than {counted(int(limit), 'cluster')} would start: {self._refusal}")
        self._state.omissions.note(*self._pace.notes(self._plan.subject))
        seen = (built.script.rounds[0].fault for built, _, failover in self._latest.values() if failover)
        missed = ", ".join(sorted({fault.name for fault in seen if fault.fails_over} - self._hit))
        # A lagging node interrupts even a service without a leader, because it must catch up.
        if missed and self._hit - {faults.LAGGING.name} and not self._plan.roles:
            self._state.omissions.note(f"without a `leader` probe, these faults may have missed the leader: {missed}")
        await self.pool.close()


def _uses_own_nodes(run: Run) -> bool:
    """Return whether each client of a run sent its recorded requests only to its own node."""
    scenario = run.attempt.case.scenario
    nodes = itertools.cycle(scenario.node_names())
    own = dict(zip(map(client_name, range(scenario.workload.clients)), nodes, strict=False))
    return all(one.node == own.get(one.client) for one in run.attempt.evidence.wire)


def _may_have_damaged(fault: ClusterFault, attempt: Attempt, failover: Failover | None) -> bool:
    """Return whether a run may have left its cluster changed or broken, such as split for good."""
    state = attempt.state
    # A lock that is kept alive rightly ends in most faults. Nodes give up on one another only in a long one.
    long = failover is not None and failover.lasted_s > faults.LONG_S / 2
    excused = state is State.NOT_PROMISED and (fault.shifts_clock or long)
    excused |= any(claim not in EXCLUSION or one.limit == POWER_LOSS for claim, one in attempt.excused)
    stuck = state is State.NOT_EXERCISED and not (fault.optional and failover and math.isfinite(failover.seconds))
    unclear = not all(_is_harmless(fault, doubt) for doubt in attempt.doubts)
    return fault.upgrades or excused or stuck or unclear or bool(attempt.violated or attempt.error)


def _is_harmless(fault: ClusterFault, doubt: Finding) -> bool:
    """Return whether a doubt is no sign of damage: a late answer, or a call that starved without any fault."""
    starved = doubt.data.get("kind") == STARVATION and not is_safety(doubt.claim)
    return doubt.claim == acquire_timeouts.CLAIM or (starved and fault is faults.NONE)
