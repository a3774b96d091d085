"""Runs one search in simulated time.

The scenario is that of the Compose project `bench/black_box`. The searcher, the phases of a run, the walk, the
injectors, the workload and the rules are the product's. Only the containers and the client processes are replaced.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import os
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

from bench.clusters import CORRECT, PROJECT
from checker.history import Event, History, paused_collector
from cluster.places.base import Capability
from cluster.places.sim.loop import VirtualLoop
from cluster.systems.contract_enforcement import Contract
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.clusters import worker
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, subject_of
from fencepost.campaigns.locktest.periods.searcher import Searcher
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.runs import client_providers, event_loop, phases, service_under_test
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.service_under_test import Service
from fencepost.scenario import Scenario, fault_plan
from fencepost.scenario.lock_test import LockTestSpec, SearchSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.locktest.periods.simulated import clients
from tests.fencepost.locktest.periods.simulated.nodes import SPEEDS, BlackBox

ADAPTER = PROJECT / "per_key.py"
#: What Docker takes to create a cluster's networks and containers, and the search to store and judge a period.
CREATE_S, JUDGE_S = 5, 0.5


@dataclass(frozen=True)
class Search:
    mutant: str
    speed: str
    seed: int
    limit_s: float = 600
    #: As in a replay, bugs that cannot violate this claim do not end the search.
    until: str | None = None


@dataclass(frozen=True)
class Result:
    """`found_s` is when the search had confirmed a bug; None if it had not within its limit."""

    search: Search
    found_s: float | None
    exit_code: int
    claims: list[str]
    seconds: float
    faults: int
    calls: int


class Worker:
    """Owns one cluster, as a worker process does."""

    service: Service

    async def start(self, scenario: Scenario, folder: RunFolder, forks: bool) -> None:
        await asyncio.sleep(CREATE_S)
        self.service = Service(scenario, folder)
        await self.service.start_nodes()

    async def record(self, scenario: Scenario, folder: RunFolder, earlier: Sequence[Event]) -> History:
        events: list[Event] = []
        run = phases.Run(scenario, folder, Interrupts(), events.append, lambda _: None, keeps=False, owner=self.service)
        run.earlier = earlier
        run.service.first_grant_budget_s = scenario.recovery_ns / 1e9
        await run.run()
        return History.of(events)


@contextlib.asynccontextmanager
async def _started(*_: object) -> AsyncIterator[Worker]:
    started = Worker()
    yield started
    await started.service.close()


class Executor:
    """Runs one cluster at a time, and keeps each history in memory."""

    def __init__(self, subject: LockUnderTest, folder: Path) -> None:
        self._promises = subject.promises
        self._numbers = itertools.count(1)
        self.folder = RunFolder(folder)
        self.load = SimpleNamespace(has_room_for_search=lambda running, _: not running, wait=asyncio.wait)

    async def run(self, case: Case, record: Callable[..., Awaitable[History]], **_: object) -> Attempt:
        folder = RunFolder(self.folder.cases / str(next(self._numbers)))
        folder.path.mkdir(parents=True)
        began_s = time.monotonic()
        history = await record(case.scenario, folder)
        seconds = time.monotonic() - began_s
        await asyncio.sleep(JUDGE_S)
        results = judging.judge(history, judging.rules_of(case.scenario, False, self._promises), parts=False)
        return Attempt(case, Outcome(case.scenario, folder, results, None), history, seconds)

    def cancelled(self, **_: object) -> Sequence[Attempt]:
        return ()


@functools.cache
def _scenario(until: str | None) -> Scenario:
    with mock.patch.dict(os.environ, LOCKD_IMAGE="simulated"):
        return for_test(str(ADAPTER), LockTestSpec(search=SearchSpec(until=until)))


@contextlib.contextmanager
def _simulated(search: Search, loop: VirtualLoop) -> Iterator[None]:
    speed = SPEEDS[search.speed]
    mutant = None if search.mutant == CORRECT else search.mutant
    seeds = itertools.count(1000 * search.seed)

    def create_place(scenario: Scenario, folder: RunFolder) -> tuple[BlackBox, Contract]:
        return BlackBox(mutant, speed, scenario.node_names(), folder.path, next(seeds)), Contract()

    capabilities = BlackBox.capabilities | {Capability.HAVE_CLIENT_PROCESSES}
    with (
        mock.patch.object(time, "monotonic", loop.time),
        mock.patch.object(worker, "started", _started),
        mock.patch.object(service_under_test, "_create_place", create_place),
        mock.patch.object(client_providers, "create", clients.Provider),
        mock.patch.object(fault_plan, "capabilities", return_value=capabilities),
        mock.patch.object(Plan, "no_disks", None),
    ):
        yield


async def _until_confirmed(searcher: Searcher) -> None:
    """Search until the first bug. The searcher would go on to confirm its further symptoms."""
    task = asyncio.create_task(searcher.run())
    log, until = searcher.log, searcher.spec.until
    while not (task.done() or (log.has_confirmed(until) if until else log.confirmed)):
        await asyncio.wait({task}, timeout=1)
    if not task.cancel():
        task.result()


def simulate(search: Search) -> Result:
    subject = subject_of(replace(_scenario(search.until), seed=search.seed))
    loop = VirtualLoop()
    with tempfile.TemporaryDirectory() as folder, _simulated(search, loop), paused_collector():
        state = LockTestState()
        state.agenda.deadline_s = search.limit_s
        searcher = Searcher(subject, Executor(subject, Path(folder)), state, 0)
        event_loop.run(_until_confirmed(searcher), lambda: loop)
        seconds = loop.time()
        result = state.summarize(subject, Path(folder), "lockd", seconds, searcher.conclude(hurried=False), Tolerance())
    found_s = seconds if result.failures and seconds <= search.limit_s else None
    claims = sorted({failure.claim for failure in result.failures})
    return Result(
        search, found_s, result.exit_code, claims, seconds, searcher.totals.node_faults, searcher.totals.calls
    )
