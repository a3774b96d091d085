"""Runs a suite's jobs in parallel, each in its own process.

The processes come from a fork server that has already imported everything, so runs start quickly. Each has its own
session: a terminal signal reaches only the suite, which forwards it once, so that every run heals and is checked. If
the suite is killed its runs die too, and their nodes are cleaned up as for any killed run.
"""

from __future__ import annotations

import contextlib
import multiprocessing
import os
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from multiprocessing.connection import Connection
from multiprocessing.context import ForkServerContext
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Protocol

from rich.console import Console

from checker import cgroups
from checker.parallel import end_with_parent, usable_cpus
from fencepost import run_or_test
from fencepost.job_dispatch import Dispatcher
from fencepost.locktest.checkpoints import FileBugs
from fencepost.locktest.planning import time_needed
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import ScenarioError
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.store.disk_space import DiskFullError
from fencepost.suites.entry_runner import run_entry
from fencepost.suites.planning import Job

Ended = Callable[[Job, Entry], None]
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
    width: int,
    store: Path,
    spent_s: Callable[[], float],
    ended: Ended,
    file_bugs: FileBugs | None = None,
    lacks_time: LacksTime = lambda *_: None,
) -> bool:
    """Run the plan's jobs, up to `width` at a time. Return whether an interrupt or a full disk ended them."""
    context = process_context()
    processes: dict[int, tuple[BaseProcess, float]] = {}
    interrupted = False

    def submit(pool: Executor, job: Job) -> Future[Entry | None]:
        ours, theirs = context.Pipe(duplex=False)
        with theirs:
            process = context.Process(target=_work, args=(theirs, job, store, file_bugs))
            process.start()
        processes[id(job)] = process, time.monotonic()
        return pool.submit(_receive, ours, job, lacks_time)

    def next_job() -> Job | None:
        return None if interrupted else plan.next(spent_s())

    dispatcher = Dispatcher(lambda: ThreadPoolExecutor(width), lambda _: width, submit, Job.shares_servers)
    with dispatcher.pool:
        while True:
            try:
                for job, future in dispatcher.results(next_job):
                    process, began = processes.pop(id(job))
                    process.join()
                    ended(job, future.result() or _crashed(job, process, time.monotonic() - began))
                return interrupted
            except (KeyboardInterrupt, DiskFullError):
                interrupted = True
                for process, _ in processes.values():
                    process.terminate()


def process_context() -> ForkServerContext:
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["cluster.places.local", "fencepost.runs.runner", "fencepost.suites.local_workers"])
    return context


def _receive(pipe: Connection, job: Job, lacks_time: LacksTime) -> Entry | None:
    with contextlib.suppress(EOFError), pipe:
        while not isinstance(message := pipe.recv(), Entry):
            lacks_time(job, message)
        return message
    return None


def _crashed(job: Job, process: BaseProcess, seconds: float) -> Entry:
    message = f"the process of this run exited unexpectedly with exit code {process.exitcode}"
    return Entry(job.entry.file, job.entry.file.stem, Status.HARNESS, message, seconds=seconds)


def detach() -> None:
    """Give a run's process its own session, which ends with the suite. Output goes only to the run's log."""
    # Linux divides CPU time by session, and each node and client has its own. If all runs shared one session, together
    # they would get one client's share and miss their steps.
    os.setsid()
    end_with_parent()
    nowhere = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 1, 2):
        os.dup2(nowhere, stream)


def _work(pipe: Connection, job: Job, store: Path, file_bugs: FileBugs | None) -> None:
    """Run one job in its own process and send back the entry."""
    detach()
    quiet = Console(quiet=True)
    with time_needed.reported_to(pipe.send):
        entry, _ = run_entry(
            job.entry, lambda planned: run_or_test.run(planned.load(), store, quiet, file_bugs=file_bugs), job.left_s
        )
    pipe.send(entry)
