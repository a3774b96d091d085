"""Runs tasks in parallel processes, with the same results in the same order as a serial run.

The processes are forked, so they share existing memory, such as the columns of a history, and only results are pickled.
Without fork, or with a single job, the tasks run in the calling process.
"""

from __future__ import annotations

import multiprocessing
import os
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from typing import TypeVar

T = TypeVar("T")


def usable_cpus() -> int:
    """Return the number of CPUs available to this process."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def in_processes(
    work: Callable[..., T], tasks: Sequence[Sequence[object]], jobs: int, shared: Sequence[object] = ()
) -> list[T]:
    """Return `work(*shared, *task)` for each task. `shared` is inherited, not pickled. Exceptions propagate."""
    jobs = min(jobs, len(tasks))
    if jobs < 2 or "fork" not in multiprocessing.get_all_start_methods():
        return [work(*shared, *task) for task in tasks]
    context = multiprocessing.get_context("fork")
    with ProcessPoolExecutor(jobs, context, _begin, (shared,)) as pool:
        return [future.result() for future in [pool.submit(_do, work, task) for task in tasks]]


def end_with_parent() -> None:
    """Make this `multiprocessing` child exit when its parent does, even if the parent is killed."""
    parent = multiprocessing.parent_process()
    assert parent is not None

    def wait() -> None:
        parent.join()
        os._exit(1)

    threading.Thread(target=wait, daemon=True).start()


_shared: Sequence[object] = ()


def _begin(shared: Sequence[object]) -> None:
    global _shared
    end_with_parent()
    _shared = shared


def _do(work: Callable[..., T], task: Sequence[object]) -> T:
    return work(*_shared, *task)
