"""Where the runs of a replay take place."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from rich.console import Console

from fencepost.runs.interrupts import SIGNALS, terminable
from fencepost.runs.store import layout
from fencepost.scenario import Scenario
from fencepost.workers.calls import Interrupter, Link, LostError
from fencepost.workers.job_dispatch import Dispatcher
from fencepost.workers.local import LocalWorkers

Job = TypeVar("Job")
T = TypeVar("T")


class Workers:
    """Makes one run at a time, in this process."""

    def share(self) -> int:
        """Return how many runs one replay may start at once."""
        return 1

    def call(self, run: Callable[..., T], scenario: Scenario, store: Path, console: Console, **options: Any) -> T:
        """Return what `run` returns for these arguments."""
        return run(scenario, store, console, **options)


class ProcessWorkers(Workers):
    """Makes up to `width` runs at a time, each in a worker. Once fewer replays are left, each starts several runs."""

    def __init__(self, width: int) -> None:
        self._width = width
        self._slots = threading.Semaphore(width)
        self._workers = LocalWorkers()
        self._interrupter = Interrupter()
        self._replays = 0

    @property
    def interrupted(self) -> bool:
        return self._interrupter.interrupted

    def each(
        self, jobs: Sequence[Job], replay: Callable[[Job], T], ended: Callable[[Job, Callable[[], T]], object]
    ) -> None:
        """Call `replay` for each job in a thread, and then `ended` in this one, with the way to get its result.

        After a signal, the running replays end with what they have shown, and no other starts.
        """
        self._replays = len(jobs)
        waiting = iter(jobs)
        threads = ThreadPoolExecutor(self._width)
        dispatcher = Dispatcher[Job](lambda: threads, lambda _: self._width, lambda _, job: threads.submit(replay, job))
        with contextlib.closing(self._workers), threads, terminable(SIGNALS):
            while True:
                try:
                    for job, future in dispatcher.results(lambda: None if self.interrupted else next(waiting, None)):
                        self._replays -= 1
                        if not isinstance(future.exception(), KeyboardInterrupt):  # it was stopped before any result
                            ended(job, future.result)
                    return
                except KeyboardInterrupt:
                    self._interrupter.interrupt()
                except BaseException:
                    self._interrupter.interrupt()
                    raise

    def share(self) -> int:
        return max(1, self._width // self._replays)

    def call(self, run: Callable[..., T], scenario: Scenario, store: Path, console: Console, **options: Any) -> T:
        """Return what `run` returns in a worker, without its output. Raises UserError."""
        try:
            with self._slots:
                return self._workers.call(partial(_work, partial(run, **options), store), scenario, self._interrupter)
        except LostError:
            if self.interrupted:
                raise KeyboardInterrupt from None
            raise


def _work(run: Callable[..., T], store: Path, scenario: Scenario, _: Link) -> T:
    with layout.keeping_latest():
        return run(scenario, store, Console(quiet=True))
