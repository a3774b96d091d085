"""Runs one `fencepost test`: creates its directory, runs its cases and writes its reports."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import msgspec
from rich.console import Console
from rich.text import Text

from cluster import systems, venvs
from cluster.errors import PlaceError
from cluster.libraries.fork_launcher import shared_launcher
from cluster.systems.server import missing
from fencepost.atomic_files import unwritable, write_json, write_text
from fencepost.exits import Exit, UserError
from fencepost.locktest import case_directories, failure_entries, result_aggregation, source_lines
from fencepost.locktest.case_executor import Executor, started
from fencepost.locktest.clusters import schedule as cluster_schedule
from fencepost.locktest.lock_under_test import LockUnderTest, subject_of
from fencepost.locktest.results import html_report, result, terminal
from fencepost.locktest.results.merged_outcome import merged
from fencepost.locktest.results.result import LockTestResult, State
from fencepost.locktest.run_log import Findings
from fencepost.locktest.scheduler import Scheduler
from fencepost.locktest.tolerance import Tolerance
from fencepost.run_folder import RunFolder
from fencepost.runs import event_loop, userns_fork
from fencepost.runs.interrupts import Interrupts, end_with_caller, terminable
from fencepost.runs.provenance import code_copy
from fencepost.runs.provenance.tested_code import withheld
from fencepost.runs.results import record, tables
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.service_under_test import Service
from fencepost.runs.time_budgets import PhaseError, first_grant_budget_s
from fencepost.scenario import Scenario, adapters, container_fields, dump
from fencepost.store import layout

#: Cases mostly wait. Forked clients share their memory; others, such as JVMs, do not.
JOBS_PER_CORE, UNFORKED_JOBS_PER_CORE, JOBS_MAX = 20, 5, 64
#: A case has about 50 open files and sockets.
OPEN_FILES = 16_384


def run(
    scenario: Scenario,
    store: Path,
    console: Console,
    jobs: int | None = None,
    *,
    keep_going: bool = False,
    tolerance: Tolerance | None = None,
) -> tuple[LockTestResult, Outcome]:
    """Run the cases of a scenario with a `test` field, `jobs` at a time, and print the result. Raises UserError.

    With `keep_going`, even the cases run that a failure without a fault makes meaningless.
    """
    subject = subject_of(scenario)
    create = partial(_Test, subject, jobs=jobs, keep_going=keep_going, tolerance=tolerance or Tolerance())
    work = partial(_run, scenario, subject, store, console, create)
    return userns_fork.run(work) if userns_fork.is_needed(subject.base) else work()


def _run(
    scenario: Scenario, subject: LockUnderTest, store: Path, console: Console, create: Callable[[RunFolder], _Test]
) -> tuple[LockTestResult, Outcome]:
    base = subject.base
    if (
        base.deployment is None
        and (lacking := missing(systems.create(base.system, None, base.server_version))) is not None
    ):
        raise UserError(lacking)
    try:
        adapters.environment(base, lambda line: console.print(Text(line, style="dim"), soft_wrap=True))
        container_fields.prepare(base, lambda line: console.print(Text(line, style="dim"), soft_wrap=True))
        folder = layout.create(store, base.name)
    except (venvs.InstallError, layout.StoreError) as problem:
        raise UserError(str(problem)) from problem
    import resource  # POSIX only; simulated runs import this module too

    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, OPEN_FILES)), hard))
    test = create(folder)
    with layout.logging_to(folder.log), terminable():
        end_with_caller()
        try:
            record.write(folder, scenario)
            write_text(folder.scenario, dump(scenario))
            event_loop.run(test.run(console))
            done, outcome = test.write(scenario)
        except OSError as problem:
            raise UserError(unwritable(folder.path, problem)) from problem
    terminal.show(done, console)
    if (files := code_copy.left_out(folder, "secrets", "others")) is not None:
        console.print(tables.row("not stored", files), soft_wrap=True)
    return done, outcome


class _Test:
    def __init__(
        self, subject: LockUnderTest, folder: RunFolder, jobs: int | None, keep_going: bool, tolerance: Tolerance
    ) -> None:
        self._tolerance = tolerance
        self._subject = subject
        self._folder = folder
        self._jobs = jobs
        self._interrupts = Interrupts()
        self._findings = Findings(keep_going=keep_going)
        self._ended: list[tuple[Exit, str]] = []
        self._server: Service | None = None
        self._began = time.monotonic()

    async def run(self, console: Console) -> None:
        interrupts = self._interrupts
        work = asyncio.create_task(self._cases())
        progress = asyncio.create_task(terminal.show_progress(self._findings.progress, console))
        stop = asyncio.create_task(interrupts.stop.wait())
        stop.add_done_callback(lambda _: work.cancel())
        try:
            await interrupts.over(asyncio.wait_for(work, None))
        except* asyncio.CancelledError:
            self._ended.append((Exit.UNKNOWN, f"{interrupts.first} ended the test early"))
        except* (PhaseError, PlaceError, OSError) as problems:
            self._ended.append((Exit.HARNESS, f"the harness failed: {problems.exceptions[0]}"))
        finally:
            progress.cancel()
            stop.cancel()

    async def _cases(self) -> None:
        subject = self._subject
        per_core = JOBS_PER_CORE if subject.forks else UNFORKED_JOBS_PER_CORE
        jobs = self._jobs or min(JOBS_MAX, per_core * len(os.sched_getaffinity(0)))
        # The server starts with one client, so an adapter that cannot start fails once instead of in every case.
        workload = replace(subject.base.workload, lease_ms=subject.spec.lease_ms)
        if first_grant_budget_s(subject.base):  # only a client can tell whether its node is ready
            workload = replace(workload, clients=subject.base.nodes)
        async with (
            shared_launcher(fork=subject.forks),
            started(replace(subject.base, workload=workload), self._folder) as server,
        ):
            self._server = server
            case_directories.record_subject(subject.base, self._folder, server)
            executor = Executor(subject, self._folder, server)
            if subject.may_block and await executor.blocks():
                subject = self._subject = replace(subject, cannot_try=True)
            scheduler = Scheduler(subject, executor, self._findings, jobs)
            await scheduler.run()
        if self._findings.unusable is None:
            await cluster_schedule.run(subject, executor, self._findings, scheduler.wants)

    def write(self, scenario: Scenario) -> tuple[LockTestResult, Outcome]:
        findings, folder = self._findings, self._folder
        base = self._subject.base
        own = ", ".join(base.node_names()) if base.system == systems.GENERIC else base.system
        server = (self._server and self._server.serving) or own
        seconds = time.monotonic() - self._began
        done = result_aggregation.summarize(
            self._subject, findings, folder.path, server, seconds, self._ended, self._tolerance
        )
        examples = {one.folder for one in (*done.parts, *done.unconfirmed)} | {one.folder for one in done.overlaps}
        for run in findings.runs:
            if failure_entries.relative(run.attempt, folder.path) in examples:
                case_directories.write_reports(run.attempt.outcome)
        source_lines.discard(folder)
        done.notes.extend(self._server.notices if self._server else ())
        write_json(folder.path / result.FILE, msgspec.to_builtins(done))
        write_text(folder.report, html_report.render(done, folder.path))
        results = merged(done, [one.outcome.results for one in findings.attempts if one.outcome.results is not None])
        results = replace(results, warnings=(*results.warnings, *withheld(folder)))
        errors = [*(case.reason for case in done.cases if case.state is State.ERROR), *done.problems]
        failure = errors[0] if done.exit_code == Exit.HARNESS else None
        outcome = Outcome(scenario, folder, results, failure, self._interrupts.first)
        write_json(folder.results, outcome.to_dict())
        write_text(folder.repro, dump(scenario))
        return done, outcome
