"""Runs a suite's jobs in parallel, each in a worker on this machine or on Dask.

The suite forwards a signal, so that every run heals and is checked. A run that is lost on Dask is repeated.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from concurrent.futures import Executor, Future
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Protocol

from rich.console import Console

from checker import cgroups
from checker.parallel import usable_cpus
from fencepost.basics.exits import UserError
from fencepost.campaigns import run_or_test
from fencepost.campaigns.locktest.checkpoints import FileBugs, Filed
from fencepost.campaigns.locktest.planning import time_needed
from fencepost.gates.suites.entry_runner import run_entry
from fencepost.gates.suites.planning import Job
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.event_loop import DaemonThreadExecutor
from fencepost.runs.store.disk_space import DiskFullError
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.workers.calls import Interrupter, Link, LostError, Workers
from fencepost.workers.job_dispatch import ATTEMPTS_MAX, Dispatcher
from fencepost.workers.local import LocalWorkers
from fencepost.workers.remote.sessions import DaskWorkers
from fencepost.workers.worker_pools import Dask, DaskPool, Engine, EngineError

Ended = Callable[[Job, SuiteRun], None]
#: Receives the seconds that a running test needs, if it expects not to have them.
LacksTime = Callable[[Job, float], None]

#: Library runs mostly wait, so several can share a core.
WAITING_PER_CORE = 4
#: The memory allowed for such a run, with its clients and its server.
RUN_BYTES = 256 << 20


class JobSource(Protocol):
    """A source of jobs, such as a suite's `Plan`."""

    def next(self, spent_s: float) -> Job | None: ...


def default_width(entries: Sequence[SuiteEntry]) -> int:
    """Return the default number of parallel runs.

    It is 1 unless all entries are plain library scenarios, because overloaded cluster nodes would miss their timeouts.
    """
    for one in {one.file: one for one in entries}.values():
        with contextlib.suppress(ScenarioError):
            if (scenario := one.load()).library is None or scenario.test is not None:
                return 1
    fitting = (free // RUN_BYTES for free in cgroups.free_bytes())
    return max(1, min(len(entries), WAITING_PER_CORE * usable_cpus(), *fitting))


def run(
    plan: JobSource,
    engine: Engine,
    store: Path,
    spent_s: Callable[[], float],
    ended: Ended,
    file_bugs: FileBugs | None = None,
    lacks_time: LacksTime = lambda *_: None,
) -> bool:
    """Run the plan's jobs on the engine. Return whether they ended early. Raises EngineError."""
    with engine.open() if isinstance(engine, Dask) else contextlib.closing(LocalWorkers()) as pool:
        runs = _Runs(pool, store, file_bugs, lacks_time)
        dispatcher = Dispatcher(DaemonThreadExecutor, lambda _: engine.width(pool), runs.submit, Job.shares_servers)
        while True:
            try:
                for job, future in dispatcher.results(lambda: None if runs.stopped else plan.next(spent_s())):
                    ended(job, future.result())
                return runs.stopped
            except (KeyboardInterrupt, DiskFullError):
                if isinstance(pool, DaskPool) and runs.interrupter.interrupted:  # the runs heal and end by themselves
                    for job, _ in dispatcher.running.values():
                        ended(job, _without_run(job, Status.NOT_RUN, "interrupted"))
                    return True
                runs.stopped = True
                runs.interrupter.interrupt()


class _Runs:
    """Drives each run from a thread of its own."""

    def __init__(
        self, pool: LocalWorkers | DaskPool, store: Path, file_bugs: FileBugs | None, lacks_time: LacksTime
    ) -> None:
        self._pool, self._store, self._file_bugs, self._lacks_time = pool, store, file_bugs, lacks_time
        self._by_project: dict[Hashable, Workers] = {}
        self.interrupter = Interrupter()
        #: Whether no further job may start.
        self.stopped = False

    def submit(self, threads: Executor, job: Job) -> Future[SuiteRun]:
        try:
            scenario = job.entry.load()
            return threads.submit(self._run, job, scenario, self._workers(scenario))
        except ScenarioError as problem:
            return threads.submit(_without_run, job, Status.BAD_FILE, str(problem))
        except Exception as problem:  # one entry must not cost the suite its other runs
            return threads.submit(_without_run, job, Status.HARNESS, _described(problem))

    def _workers(self, scenario: Scenario) -> Workers:
        if isinstance(self._pool, LocalWorkers):
            return self._pool
        if (key := _project_of(scenario)) not in self._by_project:
            self._by_project[key] = DaskWorkers(self._pool, scenario, self._store)
        return self._by_project[key]

    def _run(self, job: Job, scenario: Scenario, workers: Workers) -> SuiteRun:
        began_s = time.monotonic()
        work = partial(_work, job, self._store, self._file_bugs)
        for _ in range(ATTEMPTS_MAX):
            try:
                return workers.call(work, scenario, self.interrupter, partial(self._lacks_time, job))
            except LostError as problem:
                failure = f"the run was lost: {problem}"
            except Exception as problem:  # a worker, cluster or disk failure says nothing about the service
                failure = _described(problem)
                break
            if self.interrupter.interrupted:
                return _without_run(job, Status.NOT_RUN, "interrupted")
            if isinstance(self._pool, LocalWorkers):
                break
            self._pool.warn(f"{scenario.name}: {failure}")
        if isinstance(self._pool, DaskPool) and self._pool.is_deserted:  # --resume goes on from here
            self.stopped = True
        return replace(_without_run(job, Status.HARNESS, failure), seconds=time.monotonic() - began_s)


def _project_of(scenario: Scenario) -> Hashable:
    """Return what decides a run's files and requirements, so that they are read once for all seeds and repeats."""
    servers = scenario.system, scenario.server_version, scenario.place, scenario.deployment, scenario.hosts
    return scenario.path, scenario.library, scenario.version, scenario.subject, scenario.nodes, *servers


def _described(problem: Exception) -> str:
    return str(problem) if isinstance(problem, EngineError | UserError) else f"{type(problem).__name__}: {problem}"


def _without_run(job: Job, status: Status, message: str) -> SuiteRun:
    return SuiteRun(job.entry.file, job.entry.name, status, message)


def _work(job: Job, store: Path, file_bugs: FileBugs | None, scenario: Scenario, link: Link) -> SuiteRun:
    """Run a job in its worker. Output goes only to the run's log."""

    def runs() -> Iterator[Path]:
        return (path for path in store.glob("*/*") if not path.parent.is_symlink())

    def file_at_home(outcome: Outcome) -> Filed:
        assert file_bugs is not None
        link.deliver(runs())
        return link.at_home(file_bugs, outcome) or Filed()

    def run_one(_: object) -> Outcome:
        return run_or_test.run(scenario, store, Console(quiet=True), file_bugs=file_at_home if file_bugs else None)

    with time_needed.reported_to(link.ask):
        entry, _ = run_entry(job.entry, run_one, job.left_s)
    link.deliver(runs(), final=True)
    return replace(entry, message=link.explained(entry.message)) if entry.status is Status.HARNESS else entry
