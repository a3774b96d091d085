"""Routes each call to the thread, task or forked child that is to make it.

Calls and answers are JSON lines on a socket; standard output and error belong to the library. A reader thread only
routes, so a blocked call holds up no other thread's call. Thread 0 is the main thread, where libraries may expect to
run. For an asynchronous adapter the main thread runs an event loop, also between calls, and each "thread" is one
long-lived task, because some locks belong to the task that acquired them.

Most clients of a test make one call at a time. If `open` says so with `serial`, the main thread reads its own calls.
"""

from __future__ import annotations

import asyncio
import io
import json
import os
import socket
import threading
import traceback
from collections import deque
from queue import SimpleQueue
from typing import Any, Iterator, NoReturn

from . import blocking_calls
from .adapter_forms import NeedsEventLoopError
from .call_dispatch import UNABLE, Client, Message, is_asynchronous
from .file_operations import reporter


def send(channel: socket.socket, message: Message) -> None:
    """Write one short line in one system call, so that threads and forked children need no lock."""
    channel.sendall(json.dumps(message).encode() + b"\n")


class Inbox:
    """The queue of calls for one thread.

    Some libraries report a lost lock by raising KeyboardInterrupt in the main thread. It can arrive just as a blocking
    `get` returns, which would lose the item. So the thread waits on one queue and takes its calls from another.
    """

    def __init__(self) -> None:
        self._calls: deque[Message | None] = deque()
        self._wakeups: SimpleQueue[None] = SimpleQueue()

    def put(self, call: Message | None) -> None:
        self._calls.append(call)
        self._wakeups.put(None)

    def calls(self) -> Iterator[Message]:
        """Yield the queued calls, blocking while there are none. `put(None)` ends the iteration."""
        while True:
            try:
                while not self._calls:
                    self._wakeups.get()
                if (call := self._calls.popleft()) is None:
                    return
                yield call
            except KeyboardInterrupt:
                traceback.print_exc()


class Scheduler:
    def __init__(self, channel: socket.socket, factory: Any) -> None:
        self._channel = channel
        self._pid = os.getpid()
        self._client = Client(factory, self._send)
        self._forks = hasattr(factory, "campaign")
        self._threads = {0: Inbox()}
        self._children: dict[int, socket.socket] = {}
        self._tasks: dict[int, tuple[asyncio.Task[None], asyncio.Queue[Message]]] = {}
        self._running: dict[int, Message] = {}
        self._loop: asyncio.AbstractEventLoop | None = None
        self._routing = threading.Lock()
        self._exiting = False
        if is_asynchronous(factory):
            self._switch_to_event_loop()

    def run(self) -> NoReturn:
        self._serve_serially()
        threading.Thread(target=self._read, name="fencepost-calls", daemon=True).start()
        self._serve_thread(self._threads[0])
        assert self._loop is not None
        asyncio.set_event_loop(self._loop)
        self._client.in_event_loop = True
        blocking_calls.watch(lambda line: self._send({"blocked": line}))
        while not self._exiting:
            try:
                self._loop.run_forever()
            except KeyboardInterrupt:
                traceback.print_exc()
        self._loop.run_until_complete(self._shut_down())
        raise SystemExit

    async def _shut_down(self) -> None:
        """End the program's tasks as `asyncio.run` does."""
        self._client.leave()
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await asyncio.get_running_loop().shutdown_asyncgens()

    def _send(self, message: Message) -> None:
        if os.getpid() != self._pid:
            os._exit(0)  # the library forked, and this copy is not the client
        send(self._channel, {**message, "forks": self._forks})

    def _serve_serially(self) -> None:
        """Make the calls without a reader thread. Leave the first that needs it, or is incomplete, in the channel."""
        while self._loop is None:
            try:
                # A wait that consumed the call would lose it to an interrupt; see `Inbox`.
                line, newline, _ = self._channel.recv(io.DEFAULT_BUFFER_SIZE, socket.MSG_PEEK).partition(b"\n")
                if not newline or not (call := json.loads(line)).get("serial", True):
                    return
            except KeyboardInterrupt:
                traceback.print_exc()
                continue
            except OSError:
                return
            self._channel.recv(len(line) + 1)
            if call["call"] != "cancel":
                self._serve(call)

    def _read(self) -> NoReturn:
        try:
            for line in self._channel.makefile("rb"):
                self._route(json.loads(line))
        except Exception:
            traceback.print_exc()
        os._exit(0)  # without waiting for the library's threads

    def _route(self, call: Message) -> None:
        if call["call"] == "proceed":
            reporter.proceed(call["operation"], call["error"])
            return
        if call.get("stops") is not None:
            reporter.start(self._channel.fileno(), call["server"]["folder"], call["stops"])
        if "key" in call and call["key"] not in reporter.keys:
            reporter.keys.append(call["key"])
        with self._routing:
            if self._loop is not None:
                self._loop.call_soon_threadsafe(self._route_to_task, call)
            elif call.get("child") in self._children:
                send(self._children[call["child"]], call)
            elif call["call"] != "cancel":
                number = 0 if call.get("child") else call.get("thread", 0)
                if number not in self._threads:
                    inbox = self._threads[number] = Inbox()
                    threading.Thread(target=self._serve_thread, args=(inbox,), daemon=True).start()
                self._threads[number].put(call)

    def _switch_to_event_loop(self) -> None:
        with self._routing:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                self._threads[0].put(None)

    def _serve_thread(self, inbox: Inbox) -> None:
        for call in inbox.calls():
            if call.get("child"):
                self._fork(call)
            else:
                self._serve(call)

    def _serve(self, call: Message) -> None:
        if call["call"] == "exit":
            self._client.leave()
            raise SystemExit
        try:
            self._execute(call)
        except NeedsEventLoopError:
            self._switch_to_event_loop()
            self._route(call)

    def _execute(self, call: Message) -> None:
        coroutine = self._client.answer(call)
        try:
            coroutine.send(None)
            coroutine.throw(TypeError("the call returned an awaitable: declare the adapter's method with `async def`"))
        except StopIteration as end:
            self._send({"id": call["id"], **end.value})

    def _fork(self, first: Message) -> None:
        """Fork a child process that makes this call and all later calls addressed to the same child number."""
        self._children[first["child"]], theirs = socket.socketpair()
        if os.fork() != 0:
            theirs.close()
            return
        try:
            self._pid = os.getpid()
            self._children[first["child"]].close()
            self._execute(first)
            for line in theirs.makefile("rb"):
                self._execute(json.loads(line))
        except NeedsEventLoopError:
            self._send({"id": first["id"], "fail": UNABLE})
        finally:
            os._exit(0)

    def _route_to_task(self, call: Message) -> None:
        number = call.get("thread", 0)
        if call["call"] == "cancel":
            for running in self._running.values():
                self._cancel(running)
        elif call["call"] == "exit":
            self._exiting = True
            asyncio.get_running_loop().stop()
        elif call.get("child"):
            self._send({"id": call["id"], "fail": UNABLE})  # an event loop does not survive a fork
        else:
            if number not in self._tasks:
                self._tasks[number] = asyncio.create_task(self._serve_task(number)), asyncio.Queue()
            self._tasks[number][1].put_nowait(call)

    async def _serve_task(self, number: int) -> None:
        task, queue = self._tasks[number]
        while not self._exiting:
            try:
                call = self._running[number] = await queue.get()
            except asyncio.CancelledError:  # some libraries cancel the holder's task when its lock is lost
                if self._exiting:
                    return
                traceback.print_exc()
            else:
                if "cancel_ms" in call:
                    task.get_loop().call_later(call["cancel_ms"] / 1000, self._cancel, call)
                self._send({"id": call["id"], **await self._client.answer(call)})
                del self._running[number]
            if hasattr(task, "uncancel"):  # since Python 3.11
                task.uncancel()

    def _cancel(self, call: Message) -> None:
        """Cancel the call's task, unless the lock has already been granted.

        After the grant, only the adapter's `token` is still running, and cancelling that would make the harness leak
        the lock.
        """
        number = call.get("thread", 0)
        if self._running.get(number) is call and not call.get("granted") and not call.get("cancelled"):
            call["cancelled"] = True
            self._tasks[number][0].cancel()
