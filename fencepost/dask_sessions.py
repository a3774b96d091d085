"""Exchanges messages with a Dask task, for work that has state and so must not be repeated from its beginning.

The task occupies one thread of a worker, and messages pass through two queues on the scheduler.

- Dask runs a task again if its worker dies. That second run returns at once, and the caller gets an EngineError.
- Dask cannot stop a running task. So the caller sends heartbeats, and the task ends by itself when they cease.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import pickle
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

from fencepost.runs import event_loop
from fencepost.worker_pools import DaskPool, EngineError

HEARTBEAT_S, SILENCE_S_MAX = 2.0, 60.0


class Channel:
    """One end of a session. The message None ends it."""

    def __init__(self, outgoing: Any) -> None:
        self._outgoing = outgoing
        self._received: asyncio.Queue[Any] = asyncio.Queue()

    async def send(self, message: object) -> None:
        """Send a message. `receive` reports a failure."""
        await self.guarded(asyncio.to_thread(self._outgoing.put, pickle.dumps(message)))

    async def receive(self) -> Any:
        """Return the next message. Raises EngineError, and does so for good, once the other end is lost."""
        if isinstance(message := await self._received.get(), EngineError):
            self._received = asyncio.Queue()
            self._received.put_nowait(message)
            raise message
        return message

    async def read(self, incoming: Any, timeout_s: float | None = None) -> None:
        """Pass messages on to `receive`, which can then be cancelled without losing one."""
        while True:
            if data := await asyncio.to_thread(incoming.get, timeout_s):  # a heartbeat is empty
                self._received.put_nowait(message := pickle.loads(data))
                if message is None:
                    return

    async def guarded(self, work: Coroutine[Any, Any, object]) -> None:
        try:
            await work
        except Exception as problem:  # Dask reports a lost scheduler with many types
            self._received.put_nowait(EngineError(str(problem) or type(problem).__name__))


Serve = Callable[[Channel], Coroutine[Any, Any, None]]


@contextlib.asynccontextmanager
async def session(pool: DaskPool, serve: Serve) -> AsyncIterator[tuple[str, Channel]]:
    """Run `serve` on a free thread of a worker. Yield that worker's address and a channel. Raises EngineError."""
    client, queue, address = pool.client, importlib.import_module("distributed").Queue, None
    try:
        await asyncio.to_thread(pool.require_worker)
        there, back, ticket = queues = [await asyncio.to_thread(queue, client=client) for _ in range(3)]
        await asyncio.to_thread(ticket.put, True)
        future = client.submit(_run_task, serve, *(one.name for one in queues), pure=False)
    except Exception as problem:
        raise EngineError(f"no task could be started: {problem}") from problem

    def beat() -> None:
        if address is not None and address not in client.nthreads():
            raise EngineError(f"the worker {address} is gone")
        if future.done() and not future.result():
            raise EngineError("its worker is gone")
        if address is None and time.monotonic() > deadline_s:  # two callers may each hold what the other waits for
            raise EngineError(f"no worker had a free thread within {SILENCE_S_MAX:g} s")
        pool.threads()
        there.put(b"")

    async def watch() -> None:
        while True:
            await asyncio.sleep(HEARTBEAT_S)
            await asyncio.to_thread(beat)

    channel, deadline_s = Channel(there), time.monotonic() + SILENCE_S_MAX
    tasks = [asyncio.create_task(channel.guarded(one)) for one in (channel.read(back), watch())]
    try:
        address = await channel.receive()
        yield address, channel
        with contextlib.suppress(Exception):  # until the thread is free, the next task might be put behind a busy one
            await asyncio.to_thread(future.result, HEARTBEAT_S)
    finally:
        for task in tasks:
            task.cancel()
        future.release()
        for one in queues:
            one.close()


def _run_task(serve: Serve, *names: str) -> bool:
    """Serve a session, and return True. Return False if an earlier run of this task has taken its ticket."""
    distributed = importlib.import_module("distributed")

    async def converse() -> None:
        channel = Channel(back)
        await channel.send(distributed.get_worker().address)
        await asyncio.gather(channel.guarded(channel.read(there, SILENCE_S_MAX)), serve(channel))
        await channel.send(None)

    with contextlib.ExitStack() as stack:
        there, back, ticket = (stack.enter_context(contextlib.closing(distributed.Queue(name))) for name in names)
        if first := bool(ticket.get(batch=True)):
            event_loop.run(converse())
        return first
