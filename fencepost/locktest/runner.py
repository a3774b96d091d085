"""Runs one `fencepost test`: creates its directory, runs its cases and writes its reports."""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import math
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import msgspec
from rich.console import Console
from rich.text import Text

from cluster import systems, venvs
from cluster.libraries.fork_launcher import shared_launcher
from cluster.systems.server import missing
from fencepost.atomic_files import unwritable, write_json, write_text
from fencepost.console.progress import Status, shown
from fencepost.exits import Exit, UserError
from fencepost.locktest import case_directories, client_traces, failure_entries, kept_data, result_aggregation
from fencepost.locktest.case_executor import Executor, logged, started
from fencepost.locktest.clusters import dask_batches, worker
from fencepost.locktest.lock_under_test import LockUnderTest, subject_of
from fencepost.locktest.progress import CaseProgress
from fencepost.locktest.results import bug_entries, html_report, result, terminal
from fencepost.locktest.results.merged_outcome import merged
from fencepost.locktest.results.result import LockTestResult, State
from fencepost.locktest.run_log import Findings, Run
from fencepost.locktest.scheduler import Scheduler
from fencepost.locktest.search import bug_details
from fencepost.locktest.search.progress import SearchProgress
from fencepost.locktest.search.searcher import Searcher, searched_cluster
from fencepost.locktest.sequences import shrinking
from fencepost.locktest.tolerance import Tolerance
from fencepost.run_folder import RunFolder
from fencepost.runs import event_loop, userns_fork
from fencepost.runs.interrupts import Interrupts, end_with_caller, terminable
from fencepost.runs.provenance import code_copy
from fencepost.runs.provenance.tested_code import withheld
from fencepost.runs.results import record, tables
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.service_under_test import Service
from fencepost.runs.time_budgets import first_grant_budget_s
from fencepost.scenario import Scenario, adapters, container_fields, dump
from fencepost.scenario.writer import dump_repro
from fencepost.store import layout
from fencepost.terminal_escaping import indented
from fencepost.worker_pools import DaskPool

#: A case has about 50 open files and sockets.
OPEN_FILES = 16_384
#: Of a time limit, this much is kept for stopping the servers and writing the reports.
ENDING_S = 8


def run(
    scenario: Scenario,
    store: Path,
    console: Console,
    jobs: int | None = None,
    *,
    keep_going: bool = False,  # noqa: ARG001 (released; all cases run without it)
    tolerance: Tolerance | None = None,
    exit_first: bool = False,
    verbose: bool = False,
    dask: DaskPool | None = None,
) -> tuple[LockTestResult, Outcome]:
    """Run the cases of a scenario with a `test` field, `jobs` at a time, and print the result. Raises UserError.

    With `exit_first`, the test ends at the first confirmed failure that is not tolerated. With `dask`, its workers run
    the cluster cases.
    """
    subject = subject_of(scenario)
    if dask is not None and userns_fork.is_needed(subject.base):  # a user namespace has no route to the scheduler
        raise UserError(f"--engine needs root with {scenario.system}; or give its nodes as containers, with --compose")

    if subject.spec.search is not None:
        nodes = ", ".join(searched_cluster(subject).node_names())
        console.print(Text(indented(f"{subject.adapter.name} on {nodes}; seed {scenario.seed}")), soft_wrap=True)

    if (explore := subject.spec.explore) is not None:
        console.print(Text(indented(f"{subject.adapter.name}; seed {scenario.seed}")), soft_wrap=True)
        exit_first = exit_first or not explore.keep_going

    def work() -> tuple[LockTestResult, Outcome]:
        try:
            interrupted = _prepare(subject.base, console)
            folder = layout.create(store, subject.base.name)
        except (venvs.InstallError, layout.StoreError) as problem:
            raise UserError(str(problem)) from problem
        test = _Test(subject, folder, jobs, exit_first, tolerance or Tolerance(), dask)
        test.interrupts.first = interrupted
        with layout.logging_to(folder.log), test.interrupts.deferred(folder.path), event_loop.responsive():
            end_with_caller()
            try:
                with shown(test.progress, console), adapters.pinned():
                    record.write(folder, scenario)
                    write_text(folder.scenario, dump(scenario))
                    if test.interrupts.first is None:
                        event_loop.run(test.run(console))
                    done, outcome = test.write(scenario)
                    if outcome.signal != test.interrupts.first:  # it came during the writing, and must not exit with 0
                        done, outcome = test.write(scenario)
                    client_traces.discard(folder)
                    kept_data.discard_server_data(folder, done)
            except OSError as problem:
                raise UserError(unwritable(folder.path, problem)) from problem
            if (files := code_copy.left_out(folder, "secrets", "others")) is not None:
                console.print(tables.row("not stored", files), soft_wrap=True)
            terminal.show(done, console, verbose=verbose)
        return done, outcome

    return userns_fork.run(work) if userns_fork.is_needed(subject.base) else work()


def _prepare(base: Scenario, console: Console) -> str | None:
    """Install what the test needs. Return the name of the signal that interrupted this, if any."""
    import resource  # POSIX only; simulated runs import this module too

    if base.deployment is None and (lacking := missing(systems.create(base.system, None, base.server_version))):
        raise UserError(lacking)
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, OPEN_FILES)), hard))
    try:
        with terminable(), shown(status := Status("preparing the code under test"), console):
            adapters.environment(base, partial(status.say, console))
            container_fields.prepare(base, partial(status.say, console))
    except KeyboardInterrupt as interrupt:
        return str(interrupt) or "SIGINT"
    return None


@dataclass
class _Test:
    _subject: LockUnderTest
    _folder: RunFolder
    _jobs: int | None
    _exit_first: bool
    _tolerance: Tolerance
    _dask: DaskPool | None = None

    def __post_init__(self) -> None:
        subject = self._subject
        self.interrupts = Interrupts()
        self._findings = Findings(forks=subject.forks and "fork" not in subject.adapter.safe_for)
        self._ended: list[tuple[Exit, str]] = []
        self._server: Service | None = None
        self._executor: Executor | None = None
        self._began = time.monotonic()
        self._searcher: Searcher | None = None
        self._findings.agenda.deadline_s = self._began + subject.spec.limit_s - ENDING_S
        self.progress = CaseProgress(self._findings, explores=subject.spec.explore is not None)
        if subject.spec.search is not None:
            self._findings.forks = False  # no period is repeated without forks
            self.progress = SearchProgress(self._findings, subject.spec.limit_s, lambda: self._searcher)

    async def run(self, console: Console) -> None:
        interrupts = self.interrupts
        findings = self._findings
        work = asyncio.create_task(self._cases())
        failures = asyncio.create_task(self._show_failures(console, work))
        stop = asyncio.create_task(interrupts.stop.wait())
        stop.add_done_callback(lambda _: work.cancel())
        try:
            await interrupts.over(asyncio.wait_for(work, None))
        except* asyncio.CancelledError:
            searching = self._subject.spec.explore is not None
            why = "the search ended at its first bug; --keep-going goes on" if searching else "-x ended the test early"
            self._ended += [] if interrupts.first else [(Exit.UNKNOWN, why)]
        except* Exception as problems:
            self._ended.append((Exit.HARNESS, f"Fencepost failed: {logged(problems, 'the test')}"))
        finally:
            for task in (failures, stop):
                task.cancel()
        self.progress.doing = "writing the reports"
        if not (self._ended or interrupts.first or findings.agenda.complete or findings.unusable):
            self._ended.append((Exit.COVERAGE, "the time was up before the lock's requests had been recorded"))
        if self._searcher is not None:
            self._ended += self._searcher.conclude(hurried=interrupts.hurried)
            return
        for attempt in self._executor.cut_short() if self._executor and not interrupts.hurried else ():
            findings.add_cut_short(attempt)
        shrinking.conclude(findings)

    async def _show_failures(self, console: Console, work: asyncio.Task[None]) -> None:
        """Print forecasts and each new bug. With `exit_first`, cancel `work` at one that is not tolerated."""
        findings = self._findings
        printed = set[str | None]()
        known: object = set(), []
        while True:
            await asyncio.sleep(terminal.LIVE_INTERVAL_S)
            if work.cancelling():
                self.progress.doing = "stopping the clients and servers"
            elif forecast := self.progress.forecast():
                console.print(Text(forecast))
            confirmed = findings.confirmed_causes(), [one.name for one in findings.basics if one.confirmed]
            if confirmed == known:
                continue
            known = confirmed
            agenda = replace(findings.agenda, open={})
            pending = {run for run in findings.runs if run.causes and confirmed[0].isdisjoint(run.causes)}
            log = [one for one in findings.log if not (isinstance(one, Run) and one in pending)]
            snapshot = replace(findings, log=log, protocol={**findings.protocol}, agenda=agenda)
            so_far = await asyncio.to_thread(self._summarize, snapshot)  # the cases' timing needs the event loop
            for failure in so_far.failures:
                if printed.isdisjoint(ids := {part.id for part in failure.parts}):
                    terminal.show_confirmed(failure, console)
                printed |= ids
            self.progress.bugs = len(so_far.failures)
            if self._exit_first and any(part.tolerated is None for part in so_far.parts):
                work.cancel()
                return

    async def _cases(self) -> None:
        """Run the cases until they are done, or the time is up."""
        subject = self._subject
        findings = self._findings
        # The server starts with one client, so an adapter that cannot start fails once instead of in every case.
        workload = replace(subject.base.workload, lease_ms=subject.spec.lease_ms)
        if first_grant_budget_s(subject.base):  # only a client can tell whether its node is ready
            workload = replace(workload, clients=subject.base.nodes)
        # Otherwise the first verdict would wait for this import, and every other case waits for that verdict.
        asyncio.get_running_loop().run_in_executor(None, importlib.import_module, "networkx")
        async with (
            worker.forks() as source,
            _within(findings.agenda.spare_s),
            shared_launcher(fork=subject.forks, cover=True),
            contextlib.AsyncExitStack() as stack,
        ):
            worker.source.set(partial(dask_batches.started, self._dask, self._folder) if self._dask else source)
            if subject.spec.search is not None:
                await self._search()
                return
            starting = started(replace(subject.base, workload=workload), self._folder)
            self._server = server = await stack.enter_async_context(starting)
            case_directories.record_subject(subject.base, self._folder, server)
            self._executor = executor = Executor(subject, self._folder, server, self._jobs)
            executor.load.dask = self._dask
            if subject.may_block and await executor.blocks():
                subject = self._subject = replace(subject, cannot_try=True)
            await Scheduler(subject, executor, findings, self._jobs).run(stack.aclose)

    async def _search(self) -> None:
        subject = self._subject
        # It only identifies the code under test: no period runs on a shared server.
        unstarted = Service(subject.base, self._folder)
        case_directories.record_subject(subject.base, self._folder, unstarted)
        executor = Executor(subject, self._folder, unstarted, self._jobs)
        executor.load.dask = self._dask
        self._searcher = Searcher(subject, executor, self._findings, self._began)
        await self._searcher.run()

    def _summarize(self, findings: Findings) -> LockTestResult:
        base = self._subject.base
        own = ", ".join(base.node_names()) if base.system == systems.GENERIC else base.system
        server = (self._server and self._server.serving) or own
        seconds = time.monotonic() - self._began
        return result_aggregation.summarize(
            self._subject, findings, self._folder.path, server, seconds, self._ended, self._tolerance
        )

    def write(self, scenario: Scenario) -> tuple[LockTestResult, Outcome]:
        findings = self._findings
        folder = self._folder
        signal = self.interrupts.first
        self._ended += [(Exit.UNKNOWN, f"{signal} ended the test early")] if signal else []
        done = self._summarize(findings)
        done.coverage.extend(self._executor.coverage() if self._executor else ())
        if self._searcher is not None:
            done = bug_details.detailed(done, self._searcher, scenario)
        examples = {one.folder for one in (*done.parts, *done.unconfirmed)} | {one.folder for one in done.overlaps}
        bug_entries.store(done, folder.path)
        for attempt in (*(run.attempt for run in findings.runs), *findings.repeated_checks.values()):
            if failure_entries.relative(attempt, folder.path) in examples:
                case_directories.write_reports(attempt.outcome)
        done.notes.extend(self._server.notices if self._server else ())
        write_json(folder.path / result.FILE, msgspec.to_builtins(done))
        write_text(folder.report, html_report.render(done, folder.path))
        results = merged(done, [one for run in findings.standing if (one := run.attempt.outcome.results) is not None])
        results = replace(results, warnings=(*results.warnings, *withheld(folder)))
        errors = [*(case.reason for case in done.cases if case.state is State.ERROR), *done.problems]
        failure = errors[0] if done.exit_code == Exit.HARNESS else None
        outcome = Outcome(scenario, folder, results, failure, signal)
        write_json(folder.results, outcome.to_dict())
        write_text(folder.repro, dump_repro(scenario))
        return done, outcome


@contextlib.asynccontextmanager
async def _within(seconds: float) -> AsyncIterator[None]:
    """Cancel the block after `seconds`, which may be infinite, and go on after it."""
    timeout = asyncio.timeout(seconds if math.isfinite(seconds) else None)
    try:
        async with timeout:
            yield
    except TimeoutError:
        if not timeout.expired():
            raise
