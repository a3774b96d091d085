"""Runs the replays of a suite in parallel.

Each finding's replay is driven by a thread, which only decides and waits. A run needs the main thread of a process for
its signals, so each gets a process as in `local_workers`. Once fewer replays are left than runs may overlap, each
starts several runs at once.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, TypeVar

from rich.console import Console

from fencepost.exits import UserError
from fencepost.job_dispatch import POLL_S
from fencepost.replays.workers import Workers
from fencepost.runs import child_process
from fencepost.runs.interrupts import SIGNALS, terminable
from fencepost.scenario import Scenario
from fencepost.store import layout
from fencepost.suites import local_workers

Job = TypeVar("Job")
T = TypeVar("T")


class ProcessWorkers(Workers):
    """Makes up to `width` runs at a time."""

    def __init__(self, width: int) -> None:
        self._width = width
        self._slots = threading.Semaphore(width)
        self._guard = threading.Lock()
        self._processes: set[BaseProcess] = set()
        self._replays = 0
        self.interrupted = False

    def each(
        self, jobs: Sequence[Job], replay: Callable[[Job], T], ended: Callable[[Job, Callable[[], T]], object]
    ) -> None:
        """Call `replay` for each job in a thread, and then `ended` in this one, with the way to get its result.

        After a signal, the running replays end with what they have shown, and no other starts.
        """
        self._replays = len(jobs)
        with ThreadPoolExecutor(self._width) as threads, terminable(SIGNALS):
            running: dict[Future[T], Job] = {threads.submit(self._drive, replay, job): job for job in jobs}
            while running:
                try:
                    wait(running, POLL_S, FIRST_COMPLETED)
                    for future in [future for future in running if future.done()]:
                        job = running.pop(future)
                        if not isinstance(future.exception(), KeyboardInterrupt):  # it was stopped before any result
                            ended(job, future.result)
                except KeyboardInterrupt:
                    self._stop()
                except BaseException:
                    self._stop()
                    raise

    def share(self) -> int:
        return max(1, self._width // self._replays)

    def call(self, run: Callable[..., T], scenario: Scenario, store: Path, console: Console, **options: Any) -> T:
        """Return what `run` returns in a process of its own, without its output. Raises UserError."""
        context = local_workers.process_context()
        with self._slots:
            ours, theirs = context.Pipe(duplex=False)
            with self._guard, theirs:
                if self.interrupted:
                    ours.close()
                    raise KeyboardInterrupt
                process = context.Process(target=_work, args=(theirs, run, scenario, store, options))
                process.start()
                self._processes.add(process)
            answer: tuple[T, BaseException | None] | None = None
            with contextlib.suppress(EOFError), ours:
                answer = ours.recv()
            with self._guard:
                self._processes.remove(process)
            process.join()
        if answer is None and self.interrupted:
            raise KeyboardInterrupt
        if answer is None:
            raise UserError(f"the process of a run exited unexpectedly with exit code {process.exitcode}")
        result, problem = answer
        if problem is not None:
            raise problem
        return result

    def _drive(self, replay: Callable[[Job], T], job: Job) -> T:
        try:
            if self.interrupted:
                raise KeyboardInterrupt
            return replay(job)
        finally:
            with self._guard:
                self._replays -= 1

    def _stop(self) -> None:
        with self._guard:
            self.interrupted = True
            for process in self._processes:
                process.terminate()


def _work(pipe: Connection, run: Callable[..., Any], scenario: Scenario, store: Path, options: dict[str, Any]) -> None:
    local_workers.detach()
    child_process.find_modules(scenario)
    try:
        with layout.keeping_latest():
            pipe.send((run(scenario, store, Console(quiet=True), **options), None))
    except (UserError, KeyboardInterrupt) as problem:
        pipe.send((None, problem))
    except Exception as problem:  # its class may not survive the pipe
        pipe.send((None, UserError(f"{type(problem).__name__}: {problem}")))
