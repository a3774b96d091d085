"""Repeats a cluster case's violation on a fresh cluster, with as few lock states as still show it."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from checker.claims import fencing
from checker.claims.catalog import EXCLUSION
from fencepost.locktest.case_executor import Executor
from fencepost.locktest.cases.case_scenario import Cause
from fencepost.locktest.clusters import lock_states, worker
from fencepost.locktest.clusters.cases import ClusterCase, Plan, Planned, Roles
from fencepost.locktest.clusters.pace import Pace
from fencepost.locktest.clusters.rounds import Placement
from fencepost.locktest.run_log import Findings, Run
from fencepost.run_folder import RunFolder
from fencepost.scenario import Scenario

#: Runs to confirm one cause, over all the cases that show it; and the same if each takes minutes.
CONFIRMATIONS_MAX, SLOW_CONFIRMATIONS_MAX = 6, 3
#: A race that one key misses is repeated on this many.
RACE_COPIES = 4


class Shown(NamedTuple):
    """A cause of a violation, and the lock state with which to repeat it; None stands for all states."""

    cause: Cause
    placement: Placement | None


class Confirmations:
    def __init__(self, plan: Plan, executor: Executor, findings: Findings, pace: Pace) -> None:
        self._plan, self._executor, self._findings, self._pace = plan, executor, findings, pace
        #: The roles with which a cluster has started.
        self.fresh_roles: Roles = {}
        self._counts: Counter[Cause] = Counter()
        #: Several clusters may show one cause at once, and one repetition is enough.
        self._turns: defaultdict[Cause, asyncio.Lock] = defaultdict(asyncio.Lock)

    async def confirm(self, planned: Planned, built: ClusterCase, run: Run) -> None:
        """Repeat each claim that a run violated, unless a fresh cluster has shown it in one of the same states."""
        for shown in shown_states(run, built):
            turn = self._turns[(cause := shown[0].cause).kin]
            if turn.locked() and self._findings.is_confirmed(cause):
                continue  # only a shorter example is missing, and another lane is looking for one
            async with turn:
                await self._repeat(shown, planned, built, self._most(cause, run))

    def _most(self, cause: Cause, run: Run) -> int:
        """Return how many runs a cause gets. Too many holders end a repetition before most other violations show."""
        if not self._pace.is_slow:
            return CONFIRMATIONS_MAX
        overshadowed = not cause.safety and any(one.claim in EXCLUSION for one in run.causes)
        return 1 if overshadowed else SLOW_CONFIRMATIONS_MAX

    async def _repeat(self, shown: Sequence[Shown], planned: Planned, built: ClusterCase, most: int) -> None:
        """Try the simplest lock state on one key, the next one, the simplest on several keys, and then all states.

        The simplest state may have shown the bug only by chance, such as after an earlier fault.
        """
        order, reverse = self._plan.orders(built.script.rounds[0].aim.node, built.roles, self.fresh_roles)
        first, *others = shown
        second = [(one, 1, order) for one in others if one.placement != first.placement][:1]
        alone = [(first, 1, order), *second, *[(first, 1, reverse)] * planned.fault.deposes]
        for tried, copies, nodes in (*alone, (first, RACE_COPIES, order), (Shown(first.cause, None), 1, order)):
            done = any(self._findings.confirmation(one.cause) for one in shown)
            if done or self._counts[first.cause.kin] >= most:
                return
            self._counts[first.cause.kin] += 1
            case = self._plan.alone(planned, tried.placement, self.fresh_roles, copies, nodes, self._pace)
            self._findings.add(await self._executor.run(case, _on_own_cluster), confirms=tried.cause)


async def _on_own_cluster(scenario: Scenario, folder: RunFolder) -> str | None:
    async with worker.started(scenario, folder.log) as cluster:
        return await cluster.record(scenario, folder)


def shown_states(run: Run, built: ClusterCase) -> Iterator[list[Shown]]:
    """Yield the causes of each claim that a run violated, the one with the simplest lock state first."""

    def simplicity(one: Shown) -> tuple[int, bool]:
        states, placement = lock_states.STATES, one.placement
        return (len(states), False) if placement is None else (states.index(placement.state), not placement.inside)

    for claim in dict.fromkeys(cause.claim for cause in run.causes):
        causes = [cause for cause in run.causes if cause.claim == claim]
        if claim == fencing.CLAIM and built.script.subject.promises.tokens != "per-key":
            # This is the shortest script with grants on every node.
            yield [Shown(cause, Placement(lock_states.HELD, inside=True)) for cause in causes]
        else:
            yield sorted((Shown(cause, built.placement(run.causes[cause].key)) for cause in causes), key=simplicity)
