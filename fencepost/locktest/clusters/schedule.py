"""Runs the cluster cases in turn on one cluster, and confirms each failure alone on a fresh one.

- Only one cluster runs at a time, after the test's other cases. Their many clients would starve its nodes, and a
  Compose project with fixed addresses cannot run twice.
- A violation or an unclear result may mean that the cluster's state is damaged, so the next case gets a new cluster.
- Too many holders, or another safety violation, is a failure even if no fresh cluster repeats it: the history is proof,
  and many bugs of a cluster are races. It stays in doubt if an earlier case had too many holders only with forks.
- If the leader is unknown, each node gets its turn. The leader can evade that by moving, which shows: no turn
  interrupted the other nodes. If half of the faults did interrupt them, there is a leader, and the rest are repeated.
- Some faults stop a correct service for as long as they last. Once isolation and kills have shown how fast the service
  fails over, later faults wait only twice as long. A case that then lacks evidence is repeated with the full wait.
"""

from __future__ import annotations

import contextlib
import itertools
import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace

from checker.claims import fencing
from checker.claims.catalog import EXCLUSION
from cluster.errors import PlaceError
from fencepost.locktest.case_executor import Executor
from fencepost.locktest.cases.case_scenario import Case, Cause
from fencepost.locktest.cases.requirements import Evidence
from fencepost.locktest.clusters import faults, lock_states, worker
from fencepost.locktest.clusters.cases import ClusterCase, Plan, Planned, Roles, cluster_of
from fencepost.locktest.clusters.faults import ClusterFault
from fencepost.locktest.clusters.rounds import FAILOVER_S, Placement
from fencepost.locktest.guarantee_states import state_of
from fencepost.locktest.lock_under_test import LockUnderTest
from fencepost.locktest.results.result import State
from fencepost.locktest.run_log import Findings, Run
from fencepost.run_folder import RunFolder
from fencepost.scenario import Scenario

#: Runs to confirm one cause, over all the cases that show it.
CONFIRMATIONS_MAX = 6
#: If more cases than this have no clear result, repeating them is unlikely to help.
REPEATS_MAX = 4
#: How often a fault goes through the nodes to hit the leader. Of three nodes, the leader evades one pass in six.
PASSES_MAX = 3
#: A race that one key misses is repeated on this many.
RACE_COPIES = 4
#: The shortest wait for a failover. Elections have random timeouts, and can need several rounds.
FAILOVER_S_MIN = 5


async def run(subject: LockUnderTest, executor: Executor, findings: Findings, wanted: Callable[[Case], bool]) -> None:
    """Run the lock's cluster cases, if it has any, and add their results to `findings`."""
    if (base := cluster_of(subject)) is not None:
        await _Schedule(Plan(subject, base), executor, findings, wanted).run()


class _Schedule:
    def __init__(self, plan: Plan, executor: Executor, findings: Findings, wanted: Callable[[Case], bool]) -> None:
        self._plan, self._executor, self._findings, self._wanted = plan, executor, findings, wanted
        selected = (one for one in plan.planned() if plan.subject.spec.selects(one.name))
        self._selected = {one: plan.shared(one, {}).case for one in selected}
        self._stack = contextlib.AsyncExitStack()
        self._cluster: worker.Worker | None = None
        self._numbers = itertools.count(1)
        self._first_roles: Roles = {}
        self._violated: set[ClusterFault] = set()
        self._interrupting: set[ClusterFault] = set()
        #: The seconds that the other nodes took to serve, by case.
        self._failovers: dict[Planned, float] = {}
        self._repeats = 0
        #: The faults whose case lacked evidence again when it was repeated.
        self._unexercised: set[ClusterFault] = set()
        self._confirmations: Counter[Cause] = Counter()
        doubted = (one for one in findings.by_cause() if not findings.is_confirmed(one))
        self._distrusts_forks = plan.subject.forks and any(one.claim in EXCLUSION for one in doubted)

    async def run(self) -> None:
        findings = self._findings
        findings.planned += len(self._selected)
        findings.selected += len(self._selected)
        async with self._stack:
            for planned, case in self._selected.items():
                if not self._wanted(case):
                    findings.planned -= 1
                elif not await self._run(planned):
                    return
            passes = range(2, PASSES_MAX + 1) if self._has_unknown_leader() else ()
            for number, (planned, case) in itertools.product(passes, self._selected.items()):
                missed = planned.fault.deposes and planned.fault not in self._interrupting | self._violated
                if missed and planned.target is not None and self._wanted(case):
                    findings.planned += 1
                    if not await self._run(replace(planned, repeat=number)):
                        return

    def _has_unknown_leader(self) -> bool:
        """Return whether the service seems to have a leader that it does not report.

        One slow call proves little, and a lagging node interrupts any service, because it must catch up.
        """
        telling = {one.fault for one in self._failovers if one.target is not None and one.fault is not faults.LAGGING}
        return not self._plan.roles and 0 < len(telling) <= 2 * len(telling & self._interrupting)

    async def _run(self, planned: Planned) -> bool:
        """Run one case, twice if its result is unclear. Return whether a cluster could be started."""
        try:
            built, run = await self._attempt(planned, patience_s(self._failovers, self._selected))
            attempt = run.attempt
            unmet = attempt.unmet is not None and planned.fault not in self._unexercised
            if state_of(attempt)[0] in (State.UNKNOWN, State.ERROR) or unmet:
                self._repeats += 1
                if self._repeats <= REPEATS_MAX:
                    built, run = await self._attempt(planned, FAILOVER_S)
                    attempt = run.attempt
                    self._unexercised |= {planned.fault} if unmet and attempt.unmet is not None else set()
        except PlaceError as problem:
            failure = f"the cluster did not start: {problem}"

            async def record(scenario: Scenario, folder: RunFolder) -> str:  # noqa: ARG001
                return failure

            self._findings.add(await self._executor.run(self._plan.shared(planned, {}).case, record))
            return False
        if attempt.violated:
            self._violated.add(planned.fault)
            for cause, placement in to_confirm(run, built, self._findings):
                await self._confirm(cause, planned, built, placement)
        elif planned.fault.deposes and attempt.history is not None and attempt.outcome.results is not None:
            evidence = Evidence(attempt.history, attempt.outcome.results, attempt.outcome.folder.wire)
            self._interrupting |= {planned.fault} if built.interrupted(evidence) else set()
            self._failovers[planned] = built.failover_s(evidence)
        return True

    async def _attempt(self, planned: Planned, failover_s: float) -> tuple[ClusterCase, Run]:
        """Run a case on the shared cluster, starting one if there is none. Raises PlaceError if that fails."""
        cluster = self._cluster or await self._start()
        roles = await cluster.roles()
        self._first_roles = self._first_roles or roles
        built = self._plan.shared(planned, roles, failover_s)
        attempt = await self._executor.run(built.case, cluster.record)
        run = self._findings.add(attempt, conclusive=not self._distrusts_forks)
        state, _ = state_of(attempt)
        skewed = state is State.NOT_PROMISED and planned.fault.shifts_clock
        if skewed or attempt.violated or state in (State.UNKNOWN, State.ERROR):
            self._cluster = None
            await self._stack.aclose()
        return built, run

    async def _start(self) -> worker.Worker:
        folder = RunFolder(self._executor.folder.path / "clusters" / str(next(self._numbers)))
        folder.path.mkdir(parents=True)
        cluster = await self._stack.enter_async_context(worker.started(self._plan.base, folder.log))
        every_fault = tuple(spec for case in self._selected.values() for spec in case.scenario.nemesis)
        await cluster.start(replace(self._plan.base, nemesis=every_fault), folder, self._plan.subject.forks)
        self._cluster = cluster
        return cluster

    async def _confirm(self, cause: Cause, planned: Planned, built: ClusterCase, placement: Placement | None) -> None:
        """Try to repeat a violation with its lock state on one key, then on several, and then with all states."""
        order, reverse = self._plan.orders(built.script.rounds[0].aim.node, built.roles, self._first_roles)
        alone = [(placement, 1, order), *[(placement, 1, reverse)] * planned.fault.deposes]
        for tried, copies, nodes in (*alone, (placement, RACE_COPIES, order), (None, 1, order)):
            if self._findings.confirmation(cause) or self._confirmations[cause.kin] >= CONFIRMATIONS_MAX:
                return
            self._confirmations[cause.kin] += 1
            case = self._plan.alone(planned, tried, self._first_roles, copies, nodes)
            self._findings.add(await self._executor.run(case, _on_own_cluster), confirms=cause)


def patience_s(failovers: Mapping[Planned, float], selected: Iterable[Planned]) -> float:
    """Return the seconds that the next fault waits for the other nodes to serve, given the `failovers` so far."""
    measuring = [one for one in selected if one.fault in (faults.ISOLATE, faults.KILLED)]
    if {one.fault for one in measuring} != {faults.ISOLATE, faults.KILLED}:
        return FAILOVER_S
    slowest_s = max(failovers.get(one, math.inf) for one in measuring)
    return math.ceil(min(FAILOVER_S, max(FAILOVER_S_MIN, 2 * slowest_s)))


async def _on_own_cluster(scenario: Scenario, folder: RunFolder) -> str | None:
    async with worker.started(scenario, folder.log) as cluster:
        return await cluster.record(scenario, folder)


def to_confirm(run: Run, built: ClusterCase, findings: Findings) -> Iterator[tuple[Cause, Placement | None]]:
    """Yield a cause and its lock state for each claim that a run violated, unless a fresh cluster has shown one.

    One bug usually shows in several states, so only the simplest is repeated.
    """

    def simplest(cause: Cause) -> tuple[int, bool]:
        placement = built.placement(run.causes[cause].key)
        states = lock_states.STATES
        return (len(states), False) if placement is None else (states.index(placement.state), not placement.inside)

    for claim in dict.fromkeys(cause.claim for cause in run.causes):
        causes = sorted((cause for cause in run.causes if cause.claim == claim), key=simplest)
        if any(map(findings.confirmation, causes)):
            continue
        if claim == fencing.CLAIM and built.script.subject.promises.tokens != "per-key":
            yield causes[0], Placement(lock_states.HELD, inside=True)  # the shortest script with grants on every node
        else:
            yield causes[0], built.placement(run.causes[causes[0]].key)
