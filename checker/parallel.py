"""Runs tasks in parallel processes, with the same results in the same order as a serial run.

The processes are forked, so they share existing memory, such as the columns of a history, and only results are pickled.
Without fork, or with a single job, the tasks run in the calling process.
"""

from __future__ import annotations

import gc
import math
import multiprocessing
import os
import signal
import threading
from collections import deque
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from multiprocessing.connection import Connection, wait
from multiprocessing.process import BaseProcess
from typing import TypeVar

from checker import cgroups

T = TypeVar("T")
Task = TypeVar("Task")


def usable_cpus() -> int:
    """Return the number of CPUs available to this process. A fractional quota is rounded up."""
    cpus = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return min([cpus, *(math.ceil(quota.cores) for quota in cgroups.cpu_quotas().values())])


def in_processes(
    work: Callable[..., T], tasks: Sequence[Sequence[object]], jobs: int, shared: Sequence[object] = ()
) -> list[T]:
    """Return `work(*shared, *task)` for each task. `shared` is inherited, not pickled. Exceptions propagate."""
    jobs = min(jobs, len(tasks))
    if jobs < 2 or "fork" not in multiprocessing.get_all_start_methods():
        return [work(*shared, *task) for task in tasks]
    from concurrent.futures import ProcessPoolExecutor

    context = multiprocessing.get_context("fork")
    with ProcessPoolExecutor(jobs, context, _begin, (shared,)) as pool:
        try:
            return [future.result() for future in [pool.submit(_do, work, task) for task in tasks]]
        finally:
            pool.shutdown(cancel_futures=True)


def as_finished(work: Callable[[Task], T], tasks: Sequence[Task], jobs: int) -> Generator[tuple[int, T | None]]:
    """Yield each task's index and result as soon as it is known. The result is None if its process died.

    A process pool would lose all tasks with one process, and could not stop the running ones when this is closed.
    """
    if len(tasks) < 2 or "fork" not in multiprocessing.get_all_start_methods():
        yield from enumerate(map(work, tasks))
        return
    waiting = deque(range(len(tasks)))
    busy: dict[Connection, int] = {}
    processes: list[BaseProcess] = []

    def assign(worker: Connection) -> None:
        busy[worker] = waiting.popleft()
        with suppress(BrokenPipeError):  # `recv` reports it
            worker.send(busy[worker])

    try:
        while waiting or busy:
            while waiting and len(busy) < jobs:
                ours, theirs = multiprocessing.Pipe()
                process = multiprocessing.get_context("fork").Process(target=_serve, args=(theirs, work, tasks))
                with theirs:
                    process.start()
                processes.append(process)
                assign(ours)
            for worker in wait(list(busy)):
                assert isinstance(worker, Connection)
                number, result = busy.pop(worker), None
                with suppress(EOFError, OSError):
                    result = worker.recv()
                    if waiting:
                        assign(worker)
                yield number, result
    finally:
        for started in processes:
            started.kill()
            started.join()


def _serve(parent: Connection, work: Callable[[Task], object], tasks: Sequence[Task]) -> None:
    _become_worker()
    gc.freeze()  # a collection would copy every inherited page
    with suppress(EOFError):
        while True:
            parent.send(work(tasks[parent.recv()]))


def _become_worker() -> None:
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # the parent reports Ctrl-C
    end_with_parent()


def end_with_parent() -> None:
    """Make this `multiprocessing` child exit when its parent does, even if the parent is killed."""
    parent = multiprocessing.parent_process()
    assert parent is not None

    def watch() -> None:
        parent.join()
        os._exit(1)

    threading.Thread(target=watch, daemon=True).start()


_shared: Sequence[object] = ()


def _begin(shared: Sequence[object]) -> None:
    global _shared
    _become_worker()
    _shared = shared


def _do(work: Callable[..., T], task: Sequence[object]) -> T:
    return work(*_shared, *task)
