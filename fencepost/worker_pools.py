"""Executors that run work in local processes or on a Dask cluster.

    engine = worker_pools.named("dask://10.0.0.7:8786")  # None: this machine
    with engine.open() as pool:                       # a concurrent.futures.Executor
        futures = [pool.submit(function, argument) for argument in arguments]

Submitted functions must be importable by the workers, and pure, because work that is lost with its worker is repeated.
Dask repeats it automatically; a broken local pool (`LOST`) must be opened again. Either way each future has one result.
`open` checks that the workers have the same build of Fencepost.
"""

from __future__ import annotations

import contextlib
import importlib
import logging
import signal
import time
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, CancelledError, Executor, Future, ProcessPoolExecutor
from dataclasses import dataclass
from multiprocessing import active_children, get_context
from typing import Any, Protocol

from checker.parallel import end_with_parent, usable_cpus
from cluster import own_version
from cluster.optional_dependencies import install_command

#: Raised by a future whose worker or pool was lost. The work can be submitted to a new pool.
LOST: tuple[type[BaseException], ...] = (BrokenExecutor, CancelledError)

DASK = "dask://"

#: The timeout for reaching the scheduler, and then for its first worker.
CONNECT_S = 10.0

#: The minimum interval between queries for a Dask cluster's size.
WIDTH_S = 2.0


class EngineError(Exception):
    """The worker pool, such as a Dask cluster, cannot be used. The message tells the user what to do."""


class WorkerCrashError(RuntimeError):
    """The same job killed several workers in a row."""


class Engine(Protocol):
    def open(self) -> Executor:
        """Open a new pool, which the caller must shut down. Raises EngineError."""

    def width(self, pool: Executor) -> int:
        """Return how many jobs the pool can run at once."""


def named(text: str | None, jobs: int | None = None) -> Engine:
    """Return the engine for `dask://HOST:PORT` or, for None, `jobs` local processes (default: one per core).

    Raises EngineError.
    """
    if text is None:
        return Processes(jobs or usable_cpus())
    host, colon, port = text.removeprefix(DASK).rpartition(":")
    if not text.startswith(DASK) or not host or not colon or not port.isdigit():
        raise EngineError(f"found {text!r}; expected the address of a Dask scheduler, such as dask://10.0.0.7:8786")
    if jobs is not None:
        raise EngineError("--jobs does not apply to a Dask cluster, whose scheduler manages the workers")
    return Dask(f"tcp://{host}:{port}")


@dataclass(frozen=True, slots=True)
class Processes:
    """A pool of local processes."""

    count: int

    def open(self) -> Executor:
        return _Workers(self.count, mp_context=get_context("spawn"), initializer=_init_worker)

    def width(self, pool: Executor) -> int:
        return self.count


class _Workers(ProcessPoolExecutor):
    """A process pool whose workers never see Ctrl-C: they inherit a signal mask that blocks SIGINT."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        if not hasattr(signal, "pthread_sigmask"):
            return super().submit(fn, *args, **kwargs)
        before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
        try:
            return super().submit(fn, *args, **kwargs)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)


def abandon(pool: Executor) -> None:
    """Shut a pool down, terminating local workers instead of waiting for jobs that may take minutes."""
    for worker in active_children():
        worker.terminate()
    pool.shutdown(cancel_futures=True)


def _init_worker() -> None:
    """Silence a worker's log and make it exit with its parent."""
    end_with_parent()
    logging.disable(logging.CRITICAL)


@dataclass(frozen=True, slots=True)
class Dask:
    """Runs jobs on the workers of the Dask scheduler at `address`."""

    address: str

    def open(self) -> DaskPool:
        try:
            distributed: Any = importlib.import_module("distributed")
        except ModuleNotFoundError as missing:
            raise EngineError(
                f"Dask isn't installed here ({missing.name} is missing): {install_command('distributed')}"
            ) from None
        try:
            client = distributed.Client(self.address, timeout=CONNECT_S, set_as_default=False)
        except (OSError, TimeoutError) as problem:
            raise EngineError(
                f"no Dask scheduler answers at {self.address}: start one with `dask scheduler` ({_first_line(problem)})"
            ) from None
        try:
            client.wait_for_workers(1, timeout=CONNECT_S)
            self._compare(client.run(own_version.version, on_error="return"))
        except TimeoutError:
            client.close()
            raise EngineError(
                f"the Dask scheduler at {self.address} has no workers: start some with `dask worker {self.address}`"
            ) from None
        except EngineError:
            client.close()
            raise
        return DaskPool(client)

    @staticmethod
    def _compare(versions: dict[str, str | BaseException]) -> None:
        here = own_version.version()
        for worker, version in sorted(versions.items()):
            if isinstance(version, BaseException):
                raise EngineError(f"the Dask worker {worker} has no fencepost, or an older one; install {here} there")
            if version != here:
                raise EngineError(f"the Dask worker {worker} has fencepost {version}; this machine has {here}")

    def width(self, pool: Executor) -> int:
        assert isinstance(pool, DaskPool)
        return pool.threads()


def _first_line(problem: BaseException | None) -> str:
    return next(iter(str(problem).splitlines()), type(problem).__name__)


class DaskPool(Executor):
    """Wraps Dask's executor: closes the client on shutdown, and raises WorkerCrashError for a KilledWorker."""

    def __init__(self, client: Any) -> None:
        self.client = client
        self._executor = client.get_executor(pure=False)
        self.latest_threads, self._counted_at = 1, -WIDTH_S
        self.threads()
        self._deserted = False

    def require_worker(self) -> None:
        """Raise EngineError if there is no worker. Only the first such call waits for one to restart."""
        if not self._deserted:
            with contextlib.suppress(TimeoutError):
                self.client.wait_for_workers(1, timeout=CONNECT_S)
        self._deserted = not self.client.nthreads()
        if self._deserted:
            raise EngineError("the Dask scheduler has no workers left")

    def threads(self) -> int:
        if time.monotonic() - self._counted_at >= WIDTH_S:
            self.latest_threads = max(1, sum(self.client.nthreads().values()))
            self._counted_at = time.monotonic()
        return self.latest_threads

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        ours: Future[Any] = Future()
        theirs: Future[Any] = self._executor.submit(fn, *args, **kwargs)
        ours.add_done_callback(lambda _: theirs.cancel())
        theirs.add_done_callback(lambda _: _copy_outcome(theirs, ours))
        return ours

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._executor.shutdown(wait=wait and not cancel_futures)
        self.client.close()


def _copy_outcome(theirs: Future[Any], ours: Future[Any]) -> None:
    if theirs.cancelled():
        ours.cancel()
        return
    if not ours.set_running_or_notify_cancel():
        return
    problem = theirs.exception()
    if type(problem).__name__ == "KilledWorker":
        ours.set_exception(WorkerCrashError(_first_line(problem)))
    elif problem is not None:
        ours.set_exception(problem)
    else:
        ours.set_result(theirs.result())
