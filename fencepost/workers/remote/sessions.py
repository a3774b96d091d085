"""Exchanges messages with a Dask task that has the user's project, on a worker that is fit for it.

The task occupies one thread of a worker, and messages pass through two queues on the scheduler.

- Dask runs a task again if its worker dies. That second run returns at once, and the caller gets a LostError.
- Dask cannot stop a running task. So the caller sends heartbeats, and the task ends by itself when they cease.
"""

from __future__ import annotations

import contextlib
import importlib
import logging
import math
import os
import pickle
import socket
import threading
import time
from collections.abc import Callable, Collection, Iterator
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any

from cluster import own_version
from cluster.errors import PlaceError
from cluster.redaction import redact
from fencepost.scenario import Scenario
from fencepost.workers.calls import Channel, Interrupter, LostError, Task, Workers
from fencepost.workers.remote import requirements
from fencepost.workers.remote.project import Project
from fencepost.workers.remote.results import Inbox, Parcel
from fencepost.workers.remote.task import AtHome, Offer, serve, without
from fencepost.workers.warm_process import WarmProcess
from fencepost.workers.worker_pools import DaskPool, EngineError

HEARTBEAT_S, SILENCE_S_MAX = 2.0, 60.0
#: What the task takes for itself from the queue. No pickle is that short.
_HEARTBEAT, _INTERRUPT, _LEAVE = b"", b"i", b"l"

logger = logging.getLogger(__name__)


class _Session:
    """A `Channel` to a new task's process, on a worker that is not `avoided`. Raises LostError."""

    def __init__(self, pool: DaskPool, avoided: Collection[str], wait_s: float) -> None:
        self.address: str | None = None
        self.inbox: Inbox | None = None
        self._pool, self._avoided = pool, avoided
        self._deadline_s = time.monotonic() + wait_s
        self._received = SimpleQueue[Any]()
        #: What to send in place of the next heartbeat, at once.
        self._signals = SimpleQueue[bytes]()
        try:
            self._queues = [importlib.import_module("distributed").Queue(client=pool.client) for _ in range(3)]
            self._there, self._back, ticket = self._queues
            ticket.put(True)
            self._future = pool.submit_avoiding(avoided, _relay, *(one.name for one in self._queues))
        except Exception as problem:
            raise LostError(f"no task could be started: {problem}") from problem
        for work in (self._read, self._watch):
            threading.Thread(target=self._guarded, args=(work,), daemon=True).start()

    def send(self, message: object) -> None:
        self._guarded(self._there.put, pickle.dumps(message))

    def receive(self) -> Any:
        """Return the next message for the caller, and serve the worker until then. Raises LostError, OSError."""
        while not isinstance(message := self._received.get(), LostError):
            if self.inbox is None:
                return message
            answer = None
            if isinstance(message, Parcel):
                self.inbox.open(message)
            elif isinstance(message, AtHome):
                with contextlib.suppress(OSError):
                    answer = self.inbox.localized(message).call()
            else:
                return self.inbox.localized(message)
            self.send(answer)
        raise message

    def interrupt(self) -> None:
        self._signals.put(_INTERRUPT)

    def close(self) -> None:
        self._signals.put(_LEAVE)
        with contextlib.suppress(Exception):
            self._there.put(_LEAVE)
            self._future.result(HEARTBEAT_S)  # until the thread is free, the next task might be put behind a busy one
        self._future.cancel()
        with contextlib.suppress(Exception):
            self._back.put(_LEAVE)  # the thread that reads it would keep its connection to the scheduler
        for one in self._queues:
            with contextlib.suppress(Exception):
                one.close()

    def _guarded(self, work: Callable[..., object], *arguments: object) -> None:
        try:
            work(*arguments)
        except Exception as problem:  # Dask reports a lost scheduler with many types
            self._received.put(LostError(redact(str(problem)) or type(problem).__name__))

    def _read(self) -> None:
        while (data := self._back.get()) != _LEAVE:
            self._received.put(pickle.loads(data))

    def _watch(self) -> None:
        """Send heartbeats until the session is closed. Raises LostError."""
        pool = self._pool
        while (signal := self._next_signal()) != _LEAVE:
            if self.address is None:
                pool.require_worker()
                is_late = time.monotonic() > self._deadline_s
                if is_late or signal == _INTERRUPT or pool.workers.keys() <= set(self._avoided):
                    raise LostError("no Dask worker had a free thread")
            elif self.address not in pool.client.nthreads():
                raise LostError(f"the Dask worker {self.address} is gone")
            if self._future.done() and not self._future.result():
                raise LostError("its Dask worker is gone")
            pool.threads()
            self._there.put(signal)

    def _next_signal(self) -> bytes:
        with contextlib.suppress(Empty):
            return self._signals.get(timeout=HEARTBEAT_S)
        return _HEARTBEAT


class DaskWorkers(Workers):
    """The workers of a pool that can run one scenario's project, which is read once. Raises EngineError.

    Their results go to the directory `store`. A call waits up to `wait_s` for a free thread.
    """

    def __init__(self, pool: DaskPool, scenario: Scenario, store: Path, wait_s: float = math.inf) -> None:
        self._pool, self._scenario = pool, scenario
        self.store = store
        self._wait_s = wait_s
        try:
            self._project = Project.of(scenario)
            self._expected = requirements.of(scenario)
        except (PlaceError, OSError) as problem:
            raise EngineError(f"the project cannot be sent: {problem}") from problem
        #: Why each worker cannot run the project.
        self._refused: dict[str, str] = {}

    @property
    def latest_threads(self) -> int:
        return max(1, sum(count for address, count in self._pool.workers.items() if address not in self._refused))

    @contextlib.contextmanager
    def _started(self, task: Task, interrupter: Interrupter) -> Iterator[Channel]:
        while True:
            self._require_worker()
            session = _Session(self._pool, list(self._refused), self._wait_s)
            with contextlib.closing(session), interrupter.reaching(session):
                session.address = address = session.receive()
                session.send((self._project, self._scenario, self.store))
                offer = session.receive()
                if problem := self._objection(offer):
                    self._refuse(address, problem)
                    continue
                logger.info("%s runs on the Dask worker %s", task.scenario.name, address)
                session.inbox = Inbox(self.store, offer.root, offer.shipped)
                session.send(task)
                yield session
                return

    def _objection(self, offer: Offer | str) -> str | None:
        if isinstance(offer, str):
            return offer
        problems = offer.problems or requirements.differences(self._expected, offer.found)
        is_explained = not self._project.required_secrets.keys().isdisjoint(offer.missing)
        return "; ".join(problems) + without([] if is_explained else offer.missing) if problems else None

    def _refuse(self, address: str, problem: str) -> None:
        if address not in self._refused:
            self._refused[address] = problem
            self._pool.warn(f"the Dask worker {address} cannot run {self._scenario.name}: {problem}")

    def _require_worker(self) -> None:
        self._pool.require_worker()
        if (addresses := self._pool.workers.keys()) <= self._refused.keys():
            reasons = dict.fromkeys(self._refused[address] for address in addresses)
            raise EngineError(f"no Dask worker can run this: {'; '.join(reasons)}")


def _relay(*names: str) -> bool:
    """Run a task's process on this worker, and return True; False if an earlier run of this task has done that."""
    distributed = importlib.import_module("distributed")
    with contextlib.ExitStack() as stack:
        there, back, ticket = (stack.enter_context(contextlib.closing(distributed.Queue(name))) for name in names)
        if not ticket.get(batch=True):
            return False
        back.put(pickle.dumps(distributed.get_worker().address))
        warm = stack.enter_context(contextlib.closing(WarmProcess()))
        child = stack.enter_context(warm.child(own_version.version))
        child.send(partial(serve, own_version.version()))
        sock = socket.socket(fileno=os.dup(child.connection.fileno()))
        threading.Thread(target=_pass_in, args=(there, sock, warm.close), daemon=True).start()
        with contextlib.suppress(EOFError, ConnectionError):
            while True:
                back.put(child.connection.recv_bytes())
        back.put(pickle.dumps(child.lost()))
    return True


def _pass_in(queue: Any, sock: socket.socket, interrupt: Callable[[], None]) -> None:
    """Pass a queue's messages to a task's process, and end that process once the other machine has left."""
    with sock, Connection(os.dup(sock.fileno())) as connection:
        with contextlib.suppress(Exception):  # Dask reports silence and a lost scheduler with many types
            while (data := queue.get(SILENCE_S_MAX)) != _LEAVE:
                if data == _INTERRUPT:
                    interrupt()
                elif data != _HEARTBEAT:
                    connection.send_bytes(data)
        with contextlib.suppress(OSError):
            sock.shutdown(socket.SHUT_WR)
    time.sleep(HEARTBEAT_S)  # a signal would interrupt its own cleaning up
    interrupt()
