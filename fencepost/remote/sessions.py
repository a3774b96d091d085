"""Exchanges messages with a Dask task that has the user's project, on a worker that is fit for it.

The task occupies one thread of a worker, and messages pass through two queues on the scheduler.

- Dask runs a task again if its worker dies. That second run returns at once, and the caller gets a LostError.
- Dask cannot stop a running task. So the caller sends heartbeats, and the task ends by itself when they cease.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import math
import os
import pickle
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import AsyncIterator, Collection, Coroutine
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

from cluster import own_version
from cluster.errors import PlaceError
from cluster.redaction import redact
from fencepost.command_hints import CALLED
from fencepost.remote import requirements, task
from fencepost.remote.project import Project
from fencepost.remote.results import Inbox
from fencepost.remote.task import Offer, Serve
from fencepost.scenario import Scenario
from fencepost.worker_pools import DaskPool, EngineError

HEARTBEAT_S, SILENCE_S_MAX = 2.0, 60.0
#: What the task takes for itself from the queue. No pickle is that short.
_HEARTBEAT, _INTERRUPT, _LEAVE = b"", b"i", b"l"


class LostError(EngineError):
    """A task ended before its work was done, as when its worker is killed. Another task may succeed."""


class Channel:
    """This machine's end of a session with the worker at `address`."""

    def __init__(self, outgoing: Any) -> None:
        self.address: str | None = None
        #: The secret files that were not sent, and of which the worker has no copy.
        self.missing: list[Path] = []
        self.inbox: Inbox | None = None
        self._outgoing = outgoing
        self._received: asyncio.Queue[Any] = asyncio.Queue()

    async def send(self, message: object) -> None:
        """Send a message. `receive` reports a failure."""
        await self.guarded(asyncio.to_thread(self._outgoing.put, pickle.dumps(message)))

    async def receive(self) -> Any:
        """Return the next message, after storing its files. Raises LostError, for good once it has, and OSError."""
        if isinstance(message := await self._received.get(), LostError):
            self._received = asyncio.Queue()
            self._received.put_nowait(message)
            raise message
        return message if self.inbox is None else await asyncio.to_thread(self.inbox.open, message)

    async def read(self, incoming: Any) -> None:
        """Pass messages on to `receive`, until the task has ended."""
        while not isinstance(message := pickle.loads(await asyncio.to_thread(incoming.get)), LostError):
            self._received.put_nowait(message)
        raise message

    async def guarded(self, work: Coroutine[Any, Any, object]) -> None:
        try:
            await work
        except Exception as problem:  # Dask reports a lost scheduler with many types
            self._received.put_nowait(LostError(redact(str(problem)) or type(problem).__name__))

    def explained(self, failure: str) -> str:
        """Return the description of a failure on this worker, with the secret files that it may have needed."""
        return failure + _without(self.missing)


class Workers:
    """The workers of a pool that can run one scenario's project, which is read once. Raises EngineError."""

    def __init__(self, pool: DaskPool, scenario: Scenario) -> None:
        self._pool, self._scenario = pool, scenario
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

    @contextlib.asynccontextmanager
    async def session(
        self, serve: Serve, store: Path, *, wait_s: float = math.inf, interrupted: threading.Event | None = None
    ) -> AsyncIterator[Channel]:
        """Run `serve` on a worker, whose results go to `store`. Wait up to `wait_s` for a free thread.

        Once `interrupted` is set, the work gets a signal. Raises LostError, and EngineError if no worker is fit.
        """
        while True:
            await asyncio.to_thread(self._require_worker)
            async with _connected(self._pool, list(self._refused), wait_s, interrupted or threading.Event()) as channel:
                await channel.send((self._project, self._scenario, store))
                offer = await channel.receive()
                if problem := self._objection(offer):
                    self._refuse(str(channel.address), problem)
                    continue
                channel.inbox, channel.missing = Inbox(store, offer.root, offer.shipped), offer.missing
                await channel.send(serve)
                yield channel
                return

    def _objection(self, offer: Offer | str) -> str | None:
        if isinstance(offer, str):
            return offer
        problems = offer.problems or requirements.differences(self._expected, offer.found)
        unmentioned = [file for file in offer.missing if file not in self._project.required_secrets]
        return "; ".join(problems) + _without(unmentioned) if problems else None

    def _refuse(self, address: str, problem: str) -> None:
        if address not in self._refused:
            self._refused[address] = problem
            self._pool.warn(f"the Dask worker {address} cannot run {self._scenario.name}: {problem}")

    def _require_worker(self) -> None:
        self._pool.require_worker()
        if (addresses := self._pool.workers.keys()) <= self._refused.keys():
            reasons = dict.fromkeys(self._refused[address] for address in addresses)
            raise EngineError(f"no Dask worker can run this: {'; '.join(reasons)}")


def _without(secrets: list[Path]) -> str:
    names = ", ".join(map(str, secrets[:3])) + ", ..." * (len(secrets) > 3)
    return f" (files with secrets are not sent, and the worker has no {names})" if secrets else ""


@contextlib.asynccontextmanager
async def _connected(
    pool: DaskPool, avoided: Collection[str], wait_s: float, interrupted: threading.Event
) -> AsyncIterator[Channel]:
    """Start a task's process on a worker, and yield a channel to it. Raises LostError."""
    client, queue = pool.client, importlib.import_module("distributed").Queue
    try:
        there, back, ticket = queues = [await asyncio.to_thread(queue, client=client) for _ in range(3)]
        await asyncio.to_thread(ticket.put, True)
        names = (one.name for one in queues)
        future = await asyncio.to_thread(pool.submit_avoiding, avoided, _relay, own_version.version(), *names)
    except Exception as problem:
        raise LostError(f"no task could be started: {problem}") from problem

    def beat() -> None:
        if channel.address is not None and channel.address not in client.nthreads():
            raise LostError(f"the worker {channel.address} is gone")
        if future.done() and not future.result():
            raise LostError("its worker is gone")
        if channel.address is None:
            pool.require_worker()
            if time.monotonic() > deadline_s or interrupted.is_set() or pool.workers.keys() <= set(avoided):
                raise LostError("no worker had a free thread")
        pool.threads()
        there.put(_INTERRUPT if interrupted.is_set() else _HEARTBEAT)

    async def watch() -> None:
        while True:
            await asyncio.sleep(HEARTBEAT_S)
            await asyncio.to_thread(beat)

    def leave() -> None:
        with contextlib.suppress(Exception):
            there.put(_LEAVE)
            future.result(HEARTBEAT_S)  # until the thread is free, the next task might be put behind a busy one
        future.cancel()
        with contextlib.suppress(Exception):
            back.put(_LEAVE)  # the thread that reads it would keep its connection to the scheduler
        for one in queues:
            with contextlib.suppress(Exception):
                one.close()

    channel, deadline_s = Channel(there), time.monotonic() + wait_s
    tasks = [asyncio.create_task(channel.guarded(one)) for one in (channel.read(back), watch())]
    try:
        channel.address = await channel.receive()
        yield channel
    finally:
        for one in tasks:
            one.cancel()
        await asyncio.to_thread(leave)


def _relay(version: str, *names: str) -> bool:
    """Run a task's process on this worker, and return True; False if an earlier run of this task has done that."""
    distributed = importlib.import_module("distributed")
    with contextlib.ExitStack() as stack:
        there, back, ticket = (stack.enter_context(contextlib.closing(distributed.Queue(name))) for name in names)
        if not ticket.get(batch=True):
            return False
        back.put(pickle.dumps(distributed.get_worker().address))
        errors = stack.enter_context(tempfile.TemporaryFile())
        ours, theirs = map(stack.enter_context, socket.socketpair())
        with subprocess.Popen(
            [*task.COMMAND, str(theirs.fileno()), version],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=errors,
            pass_fds=(theirs.fileno(),),
            env={**os.environ, CALLED: "1"},  # a run heals and stops when its standard input is closed
            start_new_session=True,
        ) as process:
            theirs.close()
            threading.Thread(target=_pass_in, args=(there, ours.dup(), process), daemon=True).start()
            with contextlib.suppress(EOFError, ConnectionError), Connection(os.dup(ours.fileno())) as connection:
                while True:
                    back.put(connection.recv_bytes())
        errors.seek(0)
        last_line = errors.read().decode(errors="replace").strip().rpartition("\n")[2]
        back.put(pickle.dumps(LostError(f"its process exited with code {process.returncode} {last_line}".strip())))
    return True


def _pass_in(queue: Any, sock: socket.socket, process: subprocess.Popen[bytes]) -> None:
    """Pass a queue's messages to a task's process, and end that process once the other machine has left."""
    assert process.stdin is not None
    with sock, Connection(os.dup(sock.fileno())) as connection:
        with contextlib.suppress(Exception):  # Dask reports silence and a lost scheduler with many types
            while (data := queue.get(SILENCE_S_MAX)) != _LEAVE:
                if data == _INTERRUPT:
                    process.stdin.close()
                elif data != _HEARTBEAT:
                    connection.send_bytes(data)
        with contextlib.suppress(OSError):
            sock.shutdown(socket.SHUT_WR)
        with contextlib.suppress(subprocess.TimeoutExpired):  # a signal would interrupt its own cleaning up
            process.wait(HEARTBEAT_S)
        process.stdin.close()
