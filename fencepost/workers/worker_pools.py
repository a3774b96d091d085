"""Executors that run work in local processes or on a Dask cluster.

    engine = worker_pools.named("dask://10.0.0.7:8786")  # None: this machine
    with engine.open() as pool:                       # a concurrent.futures.Executor
        futures = [pool.submit(function, argument) for argument in arguments]

Submitted functions must be importable by the workers, and pure, because work that is lost with its worker is repeated.
Dask repeats it automatically; a broken local pool (`LOST`) must be opened again. Either way each future has one result.
`open` refuses a cluster whose workers have another build of Fencepost, and one that joins later gets no work. Work that
needs the user's files goes through `fencepost.workers.remote`.
"""

from __future__ import annotations

import contextlib
import importlib
import logging
import pickle
import signal
import sys
import threading
import time
from collections.abc import Callable, Collection
from concurrent.futures import BrokenExecutor, CancelledError, Executor, Future, InvalidStateError, ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial
from multiprocessing import active_children, get_context
from typing import Any, Protocol

from checker.parallel import end_with_parent, usable_cpus
from cluster import own_version
from cluster.optional_dependencies import install_command
from fencepost.basics.terminal_escaping import escape_controls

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

    def width(self, pool: object) -> int:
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

    def width(self, pool: object) -> int:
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
        except TimeoutError:
            client.close()
            raise EngineError(
                f"the Dask scheduler at {self.address} has no workers: start some with `dask worker {self.address}`"
            ) from None
        pool = DaskPool(client)
        if problems := pool.count():
            pool.shutdown()
            raise EngineError(problems[0])
        return pool

    def width(self, pool: object) -> int:
        assert isinstance(pool, DaskPool)
        return pool.threads()


def _first_line(problem: BaseException | None) -> str:
    return next(iter(str(problem).splitlines()), type(problem).__name__)


class DaskPool(Executor):
    """Runs work only on the workers that have this build of Fencepost, also if they join later. It is thread-safe.

    It closes the client on shutdown, and raises WorkerCrashError for a KilledWorker.
    """

    def __init__(self, client: Any) -> None:
        self.client = client
        #: The threads of each worker that has the right Fencepost, and the problem of each other one, as last counted.
        self.workers: dict[str, int] = {}
        self.refused: dict[str, str] = {}
        #: Whether there was no such worker when one was last required.
        self.is_deserted = False
        self._counted_at = -WIDTH_S
        self._counting = threading.Lock()

    @staticmethod
    def warn(text: str) -> None:
        print(escape_controls(f"warning: {text}"), file=sys.stderr)

    def count(self) -> list[str]:
        """Update `workers` and `refused`, and return the problems of the workers that are new among those."""
        with self._counting:
            alive = self.client.nthreads() if self.client.status == "running" else {}
            new = [address for address in alive if address not in self.workers and address not in self.refused]
            versions = self.client.run(own_version.version, workers=new, on_error="return") if new else {}
            # A worker that has just left raises OSError.
            problems = {
                one: _objection(one, found) for one, found in versions.items() if not isinstance(found, OSError)
            }
            fit = self.workers.keys() | {address for address, problem in problems.items() if not problem}
            self.workers = {address: threads for address, threads in alive.items() if address in fit}
            self.refused = {one: why for one, why in (self.refused | problems).items() if why and one in alive}
            self._counted_at = time.monotonic()
        return sorted(filter(None, problems.values()))

    def threads(self) -> int:
        if time.monotonic() - self._counted_at >= WIDTH_S:
            with contextlib.suppress(OSError):  # the tasks report a lost scheduler
                for problem in self.count():
                    self.warn(f"{problem}; it gets no work")
        return max(1, sum(self.workers.values()))

    def require_worker(self) -> None:
        """Raise EngineError if no worker has the right Fencepost. Only the first such call waits for one to restart."""
        deadline_s = time.monotonic() + (0 if self.is_deserted else CONNECT_S)
        self.threads()
        while not self.workers and time.monotonic() < deadline_s:
            time.sleep(WIDTH_S)
            self.threads()
        self.is_deserted = not self.workers
        if self.is_deserted:
            raise EngineError("; ".join(["the Dask scheduler has no usable workers left", *self.refused.values()]))

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        return self.submit_avoiding((), partial(fn, *args, **kwargs))

    def submit_avoiding(self, avoided: Collection[str], fn: Callable[..., Any], /, *args: Any) -> Future[Any]:
        """Submit work that must not run on the workers at these addresses."""
        checked = _Call(_run_if_fit, own_version.version(), avoided, pickle.dumps(partial(fn, *args)))
        self._start(ours := Future[Any](), pickle.dumps(checked), avoided)
        return ours

    def _start(self, ours: Future[Any], call: bytes, avoided: Collection[str]) -> None:
        # As bytes, a task needs no Fencepost on the scheduler, and merely fails on a worker with another release. With
        # a strict choice of workers, it would wait for ever once those have left.
        wanted = [address for address in self.workers if address not in avoided] or None
        theirs = self.client.submit(pickle.loads, call, pure=False, workers=wanted, allow_other_workers=bool(wanted))
        ours.add_done_callback(lambda _: theirs.cancel() if ours.cancelled() else None)
        theirs.add_done_callback(lambda _: self._finish(theirs, ours, call, avoided))

    def _finish(self, theirs: Any, ours: Future[Any], call: bytes, avoided: Collection[str]) -> None:
        """Pass on the outcome of a task, or submit it again if its worker was unfit."""
        if ours.done() or theirs.status == "cancelled":
            ours.cancel()
            return
        with contextlib.suppress(InvalidStateError):  # it has just been cancelled
            try:
                if type(problem := theirs.exception()).__name__ == "KilledWorker":
                    raise WorkerCrashError(_first_line(problem))
                if problem is not None and not isinstance(problem, AttributeError | ImportError):  # of another release
                    raise problem
                if problem is None and (outcome := theirs.result()) is not None:
                    ours.set_result(_unwrapped(outcome))
                    return
                self.require_worker()
                self._start(ours, call, avoided)
            except Exception as failure:
                ours.set_exception(failure)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self.client.close()


def _objection(worker: str, version: str | BaseException) -> str | None:
    here = own_version.version()
    if isinstance(version, BaseException):
        return f"the Dask worker {worker} has no fencepost, or an older one; install {here} there"
    return None if version == here else f"the Dask worker {worker} has fencepost {version}; this machine has {here}"


class _Call:
    """Calls a function when it is unpickled."""

    def __init__(self, function: Callable[..., object], *arguments: object) -> None:
        self._call = function, arguments

    def __reduce__(self) -> tuple[Callable[..., object], tuple[object, ...]]:
        return self._call


def _run_if_fit(version: str, avoided: Collection[str], work: bytes) -> bytes | None:
    """Do pickled work on a Dask worker, and return its pickled result and exception; None if the worker is unfit."""
    if own_version.version() != version or importlib.import_module("distributed").get_worker().address in avoided:
        return None
    try:
        return pickle.dumps((pickle.loads(work)(), None))
    except Exception as problem:
        return pickle.dumps((None, problem))


def _unwrapped(outcome: bytes) -> Any:
    result, problem = pickle.loads(outcome)
    if problem is not None:
        raise problem
    return result
