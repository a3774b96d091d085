"""One `fencepost test`, from an empty directory to its reports."""

from __future__ import annotations

import asyncio
import os
import resource
import time
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from pathlib import Path

import msgspec
from rich.console import Console
from rich.text import Text

from cluster import systems, venvs
from cluster.errors import PlaceError
from cluster.libraries.launcher import shared_launcher
from cluster.systems.server import missing
from fencepost.exits import Exit, UserError
from fencepost.files import unwritable, write_json, write_text
from fencepost.locktest import evidence, page, result, summary, terminal
from fencepost.locktest.execution import Executor, started
from fencepost.locktest.result import LockTestResult
from fencepost.locktest.scheduler import Findings, Scheduler
from fencepost.locktest.subject import Subject
from fencepost.run_folder import RunFolder
from fencepost.runs import event_loop
from fencepost.runs.budgets import PhaseError
from fencepost.runs.interrupts import Interrupts, end_with_caller, terminable
from fencepost.runs.service import Service
from fencepost.scenario import adapters
from fencepost.store import folders

#: Cases mostly wait. Forked clients share their memory; others, such as JVMs, do not.
JOBS_PER_CORE, UNFORKED_JOBS_PER_CORE, JOBS_MAX = 20, 5, 64
#: A case has about 50 open files and sockets.
OPEN_FILES = 16_384


@dataclass(frozen=True, slots=True)
class Settings:
    """`only` holds substrings or glob patterns of case names."""

    jobs: int | None = None
    only: tuple[str, ...] = ()
    fork: bool = True

    def selects(self, name: str) -> bool:
        return not self.only or any(fnmatchcase(name.lower(), f"*{pattern.lower()}*") for pattern in self.only)


def run(subject: Subject, store: Path, console: Console, settings: Settings) -> LockTestResult:
    """Raises UserError."""
    base = subject.base
    if (lacking := missing(systems.create(base.system, None, base.server_version))) is not None:
        raise UserError(lacking)
    try:
        adapters.environment(base, lambda line: console.print(Text(line, style="dim"), soft_wrap=True))
        folder = folders.create(store, base.name)
    except (venvs.InstallError, folders.StoreError) as problem:
        raise UserError(str(problem)) from problem
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, OPEN_FILES)), hard))
    test = _Test(subject, folder, settings)
    with folders.logging_to(folder.log), terminable():
        end_with_caller()
        event_loop.run(test.run(console))
        try:
            return test.write()
        except OSError as problem:
            raise UserError(unwritable(folder.path, problem)) from problem


class _Test:
    def __init__(self, subject: Subject, folder: RunFolder, settings: Settings) -> None:
        self._subject = subject
        self._folder = folder
        self._settings = settings
        self._findings = Findings()
        self._ended: list[tuple[Exit, str]] = []
        self._server: Service | None = None
        self._began = time.monotonic()

    async def run(self, console: Console) -> None:
        interrupts = Interrupts()
        work = asyncio.create_task(self._cases())
        progress = asyncio.create_task(terminal.show_progress(self._findings, console))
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
        subject, settings = self._subject, self._settings
        forks = settings.fork and subject.adapter.form != "program"
        per_core = JOBS_PER_CORE if forks else UNFORKED_JOBS_PER_CORE
        jobs = settings.jobs or min(JOBS_MAX, per_core * len(os.sched_getaffinity(0)))
        # Its one client shows an adapter that cannot start, once instead of in every case.
        workload = replace(subject.base.workload, lease_ms=round(subject.lease_s * 1000))
        async with (
            shared_launcher(fork=forks),
            started(replace(subject.base, workload=workload), self._folder) as server,
        ):
            self._server = server
            evidence.record_subject(subject.base, self._folder, server)
            executor = Executor(subject, self._folder, server)
            await Scheduler(subject, executor, self._findings, jobs, settings.selects).run()

    def write(self) -> LockTestResult:
        findings, folder = self._findings, self._folder
        server = (self._server and self._server.serving) or self._subject.base.system
        for cause, attempts in findings.by_cause.items():
            evidence.write_reports(findings.confirmed.get(cause, attempts[0]).outcome)
        seconds = time.monotonic() - self._began
        done = summary.summarize(self._subject, findings, folder.path, server, seconds, self._ended)
        write_json(folder.path / result.FILE, msgspec.to_builtins(done))
        write_text(folder.report, page.render(done, folder.path))
        return done
