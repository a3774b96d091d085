"""The loop that keeps an executor busy, shared by suites, fuzzing and the kill matrix."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from typing import Any, Generic, TypeVar

from fencepost.workers.worker_pools import LOST

Job = TypeVar("Job")

#: The maximum number of times that a job is submitted, if its pool keeps breaking.
ATTEMPTS_MAX = 3
#: Workers can join a cluster while the others are busy, so the pool's size is read again at this interval.
POLL_S = 1.0


class Dispatcher(Generic[Job]):
    """Runs jobs in `pool`, at most `width(pool)` at a time. The caller shuts `pool` down.

    `submit` starts one job. If the pool breaks, a new one is opened and the unfinished jobs are submitted again. No
    job starts while one that is `exclusive` runs, so two of those never overlap.
    """

    def __init__(
        self,
        open_pool: Callable[[], Executor],
        width: Callable[[Executor], int],
        submit: Callable[[Executor, Job], Future[Any]],
        exclusive: Callable[[Job], bool] = lambda _: False,
    ) -> None:
        self._open, self._width, self._submit, self._exclusive = open_pool, width, submit, exclusive
        #: The job that started last, if it is exclusive.
        self._blocker: Job | None = None
        self.pool = open_pool()
        #: Each unfinished job with the number of its attempt, in order of submission.
        self.running: dict[Future[Any], tuple[Job, int]] = {}

    def results(self, next_job: Callable[[], Job | None]) -> Iterator[tuple[Job, Future[Any]]]:
        """Yield each finished job with its future, until none is running and `next_job` returns None.

        After an interrupt, another call continues with the running jobs. Raises RuntimeError if the pool loses a job
        `ATTEMPTS_MAX` times.
        """
        while True:
            while self._has_room() and (job := next_job()) is not None:
                self._blocker = job if self._exclusive(job) else None
                self.running[self._submit(self.pool, job)] = job, 1
            if not self.running:
                return
            wait(self.running, POLL_S, FIRST_COMPLETED)
            for future in [one for one in self.running if one.done()]:
                if future.cancelled() or isinstance(future.exception(), LOST):
                    self._resubmit()
                    break
                yield self.running.pop(future)[0], future

    def _has_room(self) -> bool:
        blocked = self._blocker is not None and any(job is self._blocker for job, _ in self.running.values())
        return not blocked and len(self.running) < self._width(self.pool)

    def _resubmit(self) -> None:
        self.pool.shutdown(wait=False)
        self.pool = self._open()
        for future, (job, attempt) in list(self.running.items()):
            if attempt >= ATTEMPTS_MAX:
                raise RuntimeError(f"the workers that ran {job} died {attempt} times")
            del self.running[future]
            self.running[self._submit(self.pool, job)] = job, attempt + 1
