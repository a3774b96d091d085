"""Runs of a suite side by side, each in a process of its own.

The processes are forked from a server that has loaded everything, so a run begins at once. Each is a session of its
own: a signal reaches the suite alone, which passes it on, so every run gets it once, heals and is analysed. What
kills the suite ends them all; their nodes are then ended as after any harness that was killed.
"""

from __future__ import annotations

import contextlib
import multiprocessing
import os
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Protocol

from rich.console import Console

from checker.jobs import end_with_parent
from fencepost import launch
from fencepost.dispatch import Dispatcher
from fencepost.runs.entry import Entry
from fencepost.runs.outcome import Status
from fencepost.scenario import ScenarioError
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.suites.planning import Job
from fencepost.suites.suite import run_entry

Ended = Callable[[Job, Entry], None]

#: So many runs of libraries at a time for each core: they mostly wait.
WAITING_PER_CORE = 4


class Supply(Protocol):
    """Where jobs come from, such as a suite's `Plan`."""

    def next(self, spent_s: float) -> Job | None: ...


def usual(entries: Sequence[SuiteEntry]) -> int:
    """How many of these run side by side if nobody says. Nodes of a cluster that miss their time-outs are no news, so
    one; unless all are about libraries."""
    for one in {one.file: one for one in entries}.values():
        with contextlib.suppress(ScenarioError):
            if (scenario := one.load()).library is None or scenario.test is not None:
                return 1
    return max(1, min(len(entries), WAITING_PER_CORE * (os.cpu_count() or 1)))


def run(plan: Supply, width: int, store: Path, spent_s: Callable[[], float], ended: Ended) -> bool:
    """Up to `width` runs at a time until the plan has none; whether an interrupt ended that early."""
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["cluster.places.local", "fencepost.runs.runner", "fencepost.suites.workers"])
    processes: dict[int, tuple[BaseProcess, float]] = {}
    interrupted = False

    def submit(pool: Executor, job: Job) -> Future[Entry | None]:
        ours, theirs = context.Pipe(duplex=False)
        with theirs:
            process = context.Process(target=_work, args=(theirs, job, store))
            process.start()
        processes[id(job)] = process, time.monotonic()
        return pool.submit(_receive, ours)

    def next_job() -> Job | None:
        return None if interrupted else plan.next(spent_s())

    dispatcher = Dispatcher(lambda: ThreadPoolExecutor(width), lambda _: width, submit)
    with dispatcher.pool:
        while True:
            try:
                for job, future in dispatcher.results(next_job):
                    process, began = processes.pop(id(job))
                    process.join()
                    ended(job, future.result() or _crashed(job, process, time.monotonic() - began))
                return interrupted
            except KeyboardInterrupt:
                interrupted = True
                for process, _ in processes.values():
                    process.terminate()


def _receive(pipe: Connection) -> Entry | None:
    entry: Entry | None = None
    with contextlib.suppress(EOFError), pipe:
        entry = pipe.recv()
    return entry


def _crashed(job: Job, process: BaseProcess, seconds: float) -> Entry:
    message = f"the process of this run ended by itself, with exit code {process.exitcode}"
    return Entry(job.entry.file, job.entry.file.stem, Status.HARNESS, message, seconds=seconds)


def _work(pipe: Connection, job: Job, store: Path) -> None:
    """In the process of a run, which says nothing by itself: its log has it all."""
    # Linux shares the processors out by sessions, and each node and client has its own. In one session all runs
    # together would get as much as a single client, and be late for their steps.
    os.setsid()
    end_with_parent()
    nowhere = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 1, 2):
        os.dup2(nowhere, stream)
    entry, _ = run_entry(job.entry, lambda one: launch.run(one.load(), store, Console(quiet=True)))
    pipe.send(entry)
