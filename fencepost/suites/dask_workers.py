"""Runs a suite on the workers of a Dask cluster, one run per worker thread.

A run on a worker asks this machine whatever a local run would look up here: it has its bugs filed, and Git's answers
about the project. A run that is lost with its worker is repeated on another.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import threading
from collections.abc import Callable, Hashable, Sequence
from concurrent.futures import Executor, Future
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from rich.console import Console

from cluster import code_identity
from fencepost import command_hints, run_or_test
from fencepost.job_dispatch import ATTEMPTS_MAX, Dispatcher
from fencepost.locktest.checkpoints import FileBugs, Filed
from fencepost.locktest.planning import time_needed
from fencepost.remote.sessions import LostError, Workers
from fencepost.remote.task import Link
from fencepost.runs import event_loop
from fencepost.runs.results.outcome import Outcome, Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import Scenario, ScenarioError
from fencepost.store.disk_space import DiskFullError
from fencepost.suites.entry_runner import run_entry
from fencepost.suites.local_workers import Ended, JobSource, LacksTime
from fencepost.suites.planning import Job
from fencepost.worker_pools import DaskPool, Engine, EngineError


def run(
    plan: JobSource,
    engine: Engine,
    store: Path,
    spent_s: Callable[[], float],
    ended: Ended,
    file_bugs: FileBugs | None = None,
    lacks_time: LacksTime = lambda *_: None,
) -> bool:
    """Run the plan's jobs as `local_workers.run` does. Return whether they ended early. Raises EngineError."""
    with engine.open() as pool:
        assert isinstance(pool, DaskPool)
        runs = _Runs(pool, store, file_bugs, lacks_time)
        dispatcher = Dispatcher(event_loop.DaemonThreadExecutor, runs.width, runs.submit, Job.shares_servers)
        while True:
            try:
                for job, future in dispatcher.results(lambda: None if runs.stopped.is_set() else plan.next(spent_s())):
                    ended(job, future.result())
                return runs.stopped.is_set()
            except (KeyboardInterrupt, DiskFullError):
                if runs.interrupted.is_set():  # the runs heal and end by themselves
                    for job, _ in dispatcher.running.values():
                        ended(job, _without_run(job, Status.NOT_RUN, "interrupted"))
                    return True
                runs.interrupted.set()
                runs.stopped.set()


class _Runs:
    """Drives each run from a thread of its own."""

    def __init__(self, pool: DaskPool, store: Path, file_bugs: FileBugs | None, lacks_time: LacksTime) -> None:
        self._pool, self._store, self._file_bugs, self._lacks_time = pool, store, file_bugs, lacks_time
        self._workers: dict[Hashable, Workers] = {}
        #: Whether the running jobs must end, and whether no other may start.
        self.interrupted, self.stopped = threading.Event(), threading.Event()

    def width(self, _: Executor) -> int:
        return self._pool.threads()

    def submit(self, threads: Executor, job: Job) -> Future[Entry]:
        try:
            scenario = job.entry.load()
            if (key := _project_of(scenario)) not in self._workers:
                self._workers[key] = Workers(self._pool, scenario)
        except (ScenarioError, EngineError) as problem:
            status = Status.BAD_FILE if isinstance(problem, ScenarioError) else Status.HARNESS
            return threads.submit(_without_run, job, status, str(problem))
        return threads.submit(event_loop.run, self._run(job, scenario, self._workers[key]))

    async def _run(self, job: Job, scenario: Scenario, workers: Workers) -> Entry:
        for _ in range(ATTEMPTS_MAX):
            try:
                return await self._attempt(job, scenario, workers)
            except LostError as problem:
                failure = f"the run was lost: {problem}"
            except Exception as problem:  # a worker, cluster or disk failure says nothing about the service
                failure = str(problem) if isinstance(problem, EngineError) else f"{type(problem).__name__}: {problem}"
                break
            if self.interrupted.is_set():
                return _without_run(job, Status.NOT_RUN, "interrupted")
            self._pool.warn(f"{scenario.name}: {failure}")
        if self._pool.is_deserted:  # --resume goes on from here
            self.stopped.set()
        return _without_run(job, Status.HARNESS, failure)

    async def _attempt(self, job: Job, scenario: Scenario, workers: Workers) -> Entry:
        serve = partial(_serve, job, scenario, sys.argv, command_hints.program(), self._file_bugs is not None)
        async with workers.session(serve, self._store, interrupted=self.interrupted) as channel:
            while not isinstance(message := await channel.receive(), Entry):
                await channel.send(await asyncio.to_thread(self._answer, job, *message))
        return (
            replace(message, message=channel.explained(message.message))
            if message.status is Status.HARNESS
            else message
        )

    def _answer(self, job: Job, question: str, *arguments: Any) -> object:
        match question:
            case "git":
                return code_identity.git(*arguments)
            case "lacks time":
                return self._lacks_time(job, *arguments)
        assert self._file_bugs is not None
        with contextlib.suppress(OSError):  # the suite files the run again, and reports a full disk then
            return self._file_bugs(*arguments)
        return None


def _project_of(scenario: Scenario) -> Hashable:
    """Return what decides a run's files and requirements, so that they are read once for all seeds and repeats."""
    servers = scenario.system, scenario.server_version, scenario.place, scenario.deployment, scenario.hosts
    return scenario.path, scenario.library, scenario.version, scenario.subject, scenario.nodes, *servers


def _without_run(job: Job, status: Status, message: str) -> Entry:
    return Entry(job.entry.file, job.entry.file.stem, status, message)


def _serve(job: Job, scenario: Scenario, argv: list[str], program: Sequence[str], files_bugs: bool, link: Link) -> None:
    """Run a job on a worker. Output goes only to the run's log."""

    def runs() -> list[Path]:
        return [path for path in link.store.glob("*/*") if not path.parent.is_symlink()]

    def file_bugs(outcome: Outcome) -> Filed:
        return link.ask(("file", outcome), runs()) or Filed()

    def run_one(_: object) -> Outcome:
        return run_or_test.run(scenario, link.store, Console(quiet=True), file_bugs=file_bugs if files_bugs else None)

    sys.argv, command_hints.started_as = argv, program
    code_identity.ask_git = lambda folder, *arguments: link.ask(("git", folder.absolute(), *arguments)) or ""
    with time_needed.reported_to(lambda seconds: link.ask(("lacks time", seconds))):
        entry, _ = run_entry(job.entry, run_one, job.left_s)
    link.finish(entry, runs())
