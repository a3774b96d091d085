"""Runs cases in one event loop, each in its own run directory, most of them on one shared server."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from dataclasses import replace
from pathlib import Path

import checker
from checker.history import Event
from checker.severity import proves_itself
from cluster.errors import PlaceError
from cluster.redaction import redact
from cluster.systems.base import redirects_clients
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.libraries.adapter_checks import (
    CLIENTS,
    SHORT_LEASE_S,
    AdapterChecks,
    CheckResult,
    first_lease_s,
)
from fencepost.campaigns.locktest.cases.case_scenario import VICTIM, Case
from fencepost.campaigns.locktest.judging import lock_coverage
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, needs_namespaces
from fencepost.campaigns.locktest.running import case_directories
from fencepost.campaigns.locktest.running.load import Load
from fencepost.campaigns.locktest.running.servers_used import ServersUsed
from fencepost.results.coverage import FileCoverage
from fencepost.results.entries import timed_log
from fencepost.results.stored_results import write_results
from fencepost.runs import phases
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.record import Rules
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.early_end import EarlyEnd, StoppedEarly
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.service_under_test import Service
from fencepost.runs.store.layout import folder_name
from fencepost.runs.time_budgets import PhaseError, first_grant_budget_s
from fencepost.scenario import Scenario, adapters, fixed_addresses
from nemesis.faults.clients import client_name

#: How a run in another process ended: a harness failure's description, an early stop, or None if it was whole.
Ending = str | StoppedEarly | None
#: Runs a case's scenario in its directory.
Record = Callable[[Scenario, RunFolder], Awaitable[Ending]]

logger = logging.getLogger(__name__)


class Executor:
    def __init__(self, subject: LockUnderTest, folder: RunFolder, server: Service, jobs: int | None = None) -> None:
        self._subject = subject
        self.folder = folder
        self._server = server
        # Clients of a cluster may discover names and addresses, which only its own place knows.
        discovers = subject.base.is_deployed or subject.base.nodes > 1 or redirects_clients(server.system)
        self._owner = server if discovers else None
        # A process can hold only one set of network namespaces, and the user's containers may be slow or run only once.
        self._starts_servers = not subject.base.is_deployed and not needs_namespaces(subject.base)
        #: Whether a case that must run alone gets its own servers anyway, instead of stopping all others for a lease.
        self.confirms_apart = False
        self._servers_used = ServersUsed()
        self._numbers = itertools.count(1)
        self._names: Counter[str] = Counter()
        self._running: dict[Path, tuple[Case, Scenario]] = {}
        # Dozens of threads would keep the interpreter from the event loop, which runs the proxies.
        self._judging = asyncio.Lock()
        self.load = _load_of(subject, jobs)
        #: What the cases are judged by.
        self.promises = subject.promises
        #: The lines of the lock's own code that the finished cases have run.
        self.lines: set[lock_coverage.Line] = set()

    async def run(self, case: Case, record: Record | None = None, *, own_keys: bool = True) -> Attempt:
        """Run a case and judge it. `record` runs it elsewhere than in this process.

        With `own_keys`, the names of its locks get a prefix that no other case has.
        """
        folder = self._new_folder(case.name)
        scenario = case.prefixed(f"c{next(self._numbers)}-").scenario if own_keys else case.scenario
        if not scenario.workload.wire:  # otherwise its own requests show which servers were used
            scenario = replace(scenario, connects_to=self._servers_used.shown)
        rules = judging.rules_of(scenario, self._server.system.tokens_span_keys, self.promises)
        case_directories.prepare_case(scenario, rules, case.title, folder, self.folder)
        began = time.monotonic()
        interrupts = Interrupts()
        self._running[folder.path] = case, scenario
        if record is not None:
            ending = await record(scenario, folder)
            failure = ending if isinstance(ending, str) else None
            interrupts.enough = ending.reason if isinstance(ending, StoppedEarly) else None
        else:
            # A line in a shared log would not say which case has caused it.
            needs_server = case.alone or bool(adapters.log_patterns(scenario))
            apart = (needs_server and self._starts_servers) or (case.alone and self.confirms_apart)
            shared = not (case.own_server or apart)
            placed = self._shared(scenario, folder) if shared else scenario
            async with self.load.server(exclusive=case.alone) if shared else self._room_for_own_server():
                failure = await self._record(case, placed, folder, interrupts, shared=shared)
        outcome = Outcome(scenario, folder, None, failure, enough=interrupts.enough)
        seconds = time.monotonic() - began
        async with self._judging:
            attempt = await asyncio.to_thread(self._judged, case, outcome, seconds)
        del self._running[folder.path]
        self.lines |= attempt.lines
        return attempt

    @contextlib.asynccontextmanager
    async def _room_for_own_server(self) -> AsyncIterator[None]:
        """Stop the shared nodes during the block if they occupy the hosts. Raises PhaseError, PlaceError."""
        if not self._subject.base.on_hosts:
            yield
            return
        async with self.load.server(exclusive=True), self._server.nodes_stopped():
            yield

    @contextlib.asynccontextmanager
    async def new_server(self) -> AsyncIterator[None]:
        """Replace the shared server, which has been stopped. Raises PhaseError, PlaceError."""
        folder = RunFolder(self.folder.path / "clusters" / f"shared-{next(self._numbers)}")
        folder.path.mkdir(parents=True)
        async with started(shared_scenario(self._subject), folder) as server:
            self._server = server
            if self._owner is not None:
                self._owner = server
            yield

    def coverage(self) -> list[FileCoverage]:
        """Return how much of the lock's own code has run. Call it when all clients have ended."""
        self.lines |= lock_coverage.collect(self.folder)
        clients = self._server.clients.processes
        assert clients is not None
        return lock_coverage.measure(self.lines, clients.python, clients.library, clients.adapter.root)

    def _judged(self, case: Case, outcome: Outcome, seconds: float) -> Attempt:
        folder = outcome.folder
        try:
            history = checker.read(folder.history) if folder.history.exists() else None
            self._servers_used.learn(outcome.scenario, folder, history)
            outcome = replace(outcome, results=None if history is None else StoredRun(folder).judge(history))
        except Exception as problem:
            history = None
            outcome = replace(outcome, failure=outcome.failure or logged(problem, case.name))
        timed_log.limit(folder, history, outcome.results)
        write_results(folder, outcome.to_dict())
        logger.info("case %s: %s after %.1f s", folder.path.name, outcome.failure or outcome.status, seconds)
        return Attempt(case, outcome, history, seconds)

    def cut_short(self) -> Iterator[Attempt]:
        """Yield the cancelled runs that had recorded a proof of a bug. A symptom would need a rerun."""
        return (attempt for attempt in self.cancelled() if attempt.violated)

    def cancelled(self, *, only_proof: bool = True) -> Iterator[Attempt]:
        """Yield the cancelled runs that had begun, judged as far as they got."""
        for path, (case, scenario) in self._running.items():
            if (folder := RunFolder(path)).history.exists():
                stored = StoredRun(folder)
                history = checker.read(folder.history)
                results = stored.judge(history, stored.planned_rules)
                if only_proof:
                    whole = Attempt(case, Outcome(scenario, folder, results, enough="the test ended"), history, 0)
                    proven = {finding.claim for finding in whole.wrong_answers}
                    claims = (claim for claim in stored.planned_rules.claims if proves_itself(claim) or claim in proven)
                    results = stored.judge(history, Rules(tuple(claims), stored.planned_rules.options))
                timed_log.limit(folder, history, results)
                if history.events:
                    outcome = Outcome(scenario, folder, results, enough="the test ended")
                    write_results(folder, outcome.to_dict())
                    yield Attempt(case, outcome, history, history.events[-1].time / 1e9)

    async def _record(
        self, case: Case, scenario: Scenario, folder: RunFolder, interrupts: Interrupts, *, shared: bool
    ) -> str | None:
        """Run a case and record its history. Return the description of a harness failure, or None."""
        end_early = EarlyEnd(folder, interrupts, expected=not shared, shown_s=case.shown_s)

        def observe(event: Event) -> None:
            watch(event)
            end_early(event)

        with self.load.watching(scenario.name) as watch:
            try:
                run = phases.Run(scenario, folder, interrupts, observe, owner=self._owner if shared else None)
                if shared:
                    run.service.share(self._server)
                if not case.forks and (processes := run.service.clients.processes):
                    processes.unforked.add(client_name(VICTIM))
                await run.run()
            except Exception as problem:
                return logged(problem, scenario.name)
        return None

    async def basics(self) -> list[CheckResult]:
        """Run the basic fault-free adapter checks, as `fencepost try` does. Raises PhaseError, PlaceError.

        A second round confirms the first, so no case uses its server.
        """
        async with self._checks("try") as checks:
            return [answer async for answer in checks.run()]

    async def blocks(self) -> bool:
        """Return whether the lock's acquire can only block. Raises PhaseError, PlaceError."""
        async with self._checks("try-blocking") as checks:
            return await checks.blocks()

    @contextlib.asynccontextmanager
    async def _checks(self, name: str) -> AsyncIterator[AdapterChecks]:
        subject = self._subject
        folder = self._new_folder(name)
        alone = self._names[name] > 1
        shared = not (alone and self._starts_servers)
        short_s = max(SHORT_LEASE_S, subject.lease_s)
        lease_ms = round(first_lease_s(subject.adapter, short_s) * 1000)
        scenario = replace(
            subject.base, workload=replace(subject.base.workload, clients=len(CLIENTS), lease_ms=lease_ms)
        )
        placed, owner = (self._shared(scenario, folder), self._owner) if shared else (scenario, None)
        turn = self.load.server(exclusive=alone) if shared else contextlib.nullcontext()
        async with turn, started(placed, folder, owner) as service:
            assert service.clients.processes is not None
            yield AdapterChecks(service.clients.processes, subject.promises, short_s, (scenario.late_ns or 0) / 1e9)

    def _new_folder(self, name: str) -> RunFolder:
        """Create a run's directory. A number may be taken: `try.2` is both a case and the second run of `try`."""
        name = folder_name(name)
        self._names[name] += 1
        numbered = (name if number == 1 else f"{name}.{number}" for number in itertools.count(self._names[name]))
        path = next(path for path in map(self.folder.cases.joinpath, numbered) if not path.exists())
        path.mkdir(parents=True)
        return RunFolder(path)

    def _shared(self, scenario: Scenario, folder: RunFolder) -> Scenario:
        for node in scenario.node_names():  # `server.folder`, where file locks live
            (folder.path / "nodes" / node / "data").mkdir(parents=True)
        if self._owner is not None:
            return scenario
        place = self._server.place
        servers = tuple(str(place.address(node)) for node in place.nodes)
        return replace(scenario, place="existing", servers=servers, network=None, server_version=None)


def shared_scenario(subject: LockUnderTest) -> Scenario:
    """Return the scenario that starts the shared server."""
    base = subject.base
    # The server starts with one client, so an adapter that cannot start fails once instead of in every case.
    workload = replace(base.workload, lease_ms=subject.spec.lease_ms)
    if first_grant_budget_s(base):  # only a client can tell whether its node is ready
        workload = replace(workload, clients=base.nodes)
    return replace(base, workload=workload)


def _load_of(subject: LockUnderTest, jobs: int | None) -> Load:
    if subject.spec.search is not None:
        # Here `--jobs` is the number of clusters.
        load = Load(jobs, forks=subject.forks, clusters_min=jobs or 1, only_clusters=True)
    else:
        load = Load(jobs, forks=subject.forks, light=not subject.base.is_deployed)
    if fixed_addresses.are_used(subject.base):
        load.clusters_max = 1
    return load


def logged(problem: Exception, case: str) -> str:
    """Log the traceback of an exception that ended a case or the test, and return a description of its cause."""
    logger.error("%s ended with an exception", case, exc_info=problem)
    while isinstance(problem, ExceptionGroup):
        problem = problem.exceptions[0]
    expected = isinstance(problem, PhaseError | PlaceError | OSError)
    return redact(str(problem) if expected else f"{type(problem).__name__}: {problem}; see harness.log")


@contextlib.asynccontextmanager
async def started(scenario: Scenario, folder: RunFolder, owner: Service | None = None) -> AsyncIterator[Service]:
    """Start a scenario's servers and clients without a workload. Raises PhaseError, PlaceError."""
    service = Service(scenario, folder, owner)
    try:
        await service.start()
        yield service
    finally:
        for problem in await service.close():
            logger.error("%s", problem)
