"""One client of a library under test: takes a call a line, and gives an answer a line.

It runs in the library's environment, so it imports nothing but the standard library, and in a process of its own:
`python driver.py FD ROOT FILE MODULE CLASS`. Calls and answers go over the socket FD. Standard output and error belong
to the library, which may print there.

Calls are made in the main thread, where libraries may expect to be. An adapter with asynchronous calls gets an event
loop, which goes on between calls, so that renewals in the background do; one without has none, as some libraries refuse
to work inside one.
"""

from __future__ import annotations

import asyncio
import importlib
import importlib.util
import inspect
import json
import os
import socket
import sys
import time
import traceback
from collections import OrderedDict
from collections.abc import Callable, Coroutine, Iterator, Sequence
from functools import partial
from types import SimpleNamespace
from typing import Any

Call = dict[str, Any]
Answer = dict[str, Any]

CALLS = ("acquire", "acquire_shared", "release", "renew", "held", "token", "open", "close")
#: Locks that were given back can be released once more; more of them than this are forgotten.
RELEASED_MAX = 100

#: Of a lock that an earlier process had.
FORGOTTEN = "its process is gone"
#: Of a call that the adapter doesn't have.
UNABLE = "unable"


class Client:
    """The user's adapter, and the locks that it has handed out, by the numbers that the testbed gave them."""

    def __init__(self, factory: Callable[[SimpleNamespace], Any]) -> None:
        self.factory = factory
        self.adapter: Any = None
        self.locks: dict[int, Any] = {}
        self.released: OrderedDict[int, Any] = OrderedDict()

    async def answer(self, ask: Call) -> Answer:
        """What came of a call: `ok`, `fail` or `raised`, each with more about it."""
        call = ask["call"]
        try:
            if call == "open":
                return await self.open(ask["server"])
            if not hasattr(self.adapter, call):
                return {"fail": UNABLE}
            answer: Answer = await getattr(self, call)(ask)
            return answer
        except (Exception, SystemExit, KeyboardInterrupt, GeneratorExit, asyncio.CancelledError) as problem:
            traceback.print_exc()
            certain = isinstance(problem, tuple(_listed(getattr(self.adapter, "certain", ()))))
            return {"raised": type(problem).__name__, "says": str(problem)[:500], "certain": certain}

    async def open(self, server: dict[str, Any]) -> Answer:
        if self.adapter is None:
            nodes = [SimpleNamespace(**node) for node in server.pop("nodes")]
            adapter = self.factory(SimpleNamespace(**server, nodes=nodes))
            if hasattr(adapter, "open"):
                await settled(adapter.open())
            self.adapter = adapter
        return {"ok": {"can": [call for call in CALLS if hasattr(self.adapter, call)]}}

    async def acquire(self, ask: Call) -> Answer:
        return await self.keep(ask, self.adapter.acquire(ask["key"], ask["lease_s"], ask["wait_s"]))

    async def acquire_shared(self, ask: Call) -> Answer:
        return await self.keep(ask, self.adapter.acquire_shared(ask["key"], ask["lease_s"], ask["wait_s"]))

    async def keep(self, ask: Call, acquired: Any) -> Answer:
        lock = await settled(acquired)
        if lock is None or lock is False:
            return {"fail": "refused"}
        self.locks[ask["lock"]] = lock
        if not hasattr(self.adapter, "token"):
            return {"ok": {}}
        token = await settled(self.adapter.token(lock))
        if token is not None and type(token) is not int:
            raise TypeError(f"token() has to give a whole number, or None; it gave {token!r}")
        return {"ok": {} if token is None else {"token": token}}

    async def release(self, ask: Call) -> Answer:
        number = ask["lock"]
        if number not in self.locks and number not in self.released:
            return {"fail": FORGOTTEN}
        lock = self.locks[number] if number in self.locks else self.released[number]
        if await settled(self.adapter.release(lock)) is False:
            return {"fail": "not-held"}
        self.locks.pop(number, None)
        self.released[number] = lock
        if len(self.released) > RELEASED_MAX:
            self.released.popitem(last=False)
        return {"ok": {}}

    async def renew(self, ask: Call) -> Answer:
        if ask["lock"] not in self.locks:
            return {"fail": FORGOTTEN}
        renewed = await settled(self.adapter.renew(self.locks[ask["lock"]]))
        return {"fail": "not-held"} if renewed is False else {"ok": {}}

    async def held(self, ask: Call) -> Answer:
        if ask["lock"] not in self.locks:
            return {"fail": FORGOTTEN}
        return {"ok": {"held": bool(await settled(self.adapter.held(self.locks[ask["lock"]])))}}


async def settled(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


def _listed(certain: Any) -> Sequence[type[BaseException]]:
    return certain if isinstance(certain, tuple | list) else (certain,)


class Maker:
    """The adapter of a function: `make(server, key, lease_s)` answers with a lock that has `acquire` and `release`."""

    def __init__(self, make: Callable[[Any, str, float], Any], server: Any) -> None:
        self.make, self.server = make, server

    def acquire(self, key: str, lease_s: float, _: float) -> Any:
        lock = self.make(self.server, key, lease_s)
        answer = lock.acquire()
        if inspect.isawaitable(answer):
            raise TypeError("this lock is asynchronous: write an adapter with `async def acquire` and `release`")
        return None if answer is False else lock

    def release(self, lock: Any) -> Any:
        return lock.release()


def load(root: str, file: str, module: str, name: str) -> Any:
    """What makes an adapter. Its folder comes last where modules are looked for, and its file is loaded under a name of
    its own: an adapter called redis.py must not hide the library."""
    sys.path.append(root)
    if "." in module:
        return factory(getattr(importlib.import_module(module), name))
    spec = importlib.util.spec_from_file_location(f"{module}_adapter", file)
    assert spec is not None
    assert spec.loader is not None
    loaded = importlib.util.module_from_spec(spec)
    sys.modules[spec.name] = loaded
    spec.loader.exec_module(loaded)
    return factory(getattr(loaded, name))


def factory(found: Any) -> Any:
    return partial(Maker, found) if inspect.isfunction(found) else found


def finished(coroutine: Coroutine[Any, Any, Answer]) -> Answer:
    """The result of a coroutine in which nothing waits."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        answer: Answer = end.value
        return answer
    raise RuntimeError("an asynchronous call of an adapter that has no asynchronous methods")


class Channel:
    """The testbed's end of the conversation is a line a call; ours is a line an answer."""

    def __init__(self, fd: int) -> None:
        self.socket = socket.socket(fileno=fd)
        self.socket.set_inheritable(False)  # programs that the library starts have nothing to do with it
        self.owner = os.getpid()
        self.pending = b""

    def calls(self) -> Iterator[Call]:
        while True:
            try:
                while b"\n" not in self.pending:
                    # An interrupt by another thread is raised when this wait ends, and would take the call with it.
                    self.socket.recv(1, socket.MSG_PEEK)
                    piece = self.socket.recv(65536)
                    if not piece:
                        return
                    self.pending += piece
                line, _, self.pending = self.pending.partition(b"\n")
                yield json.loads(line)
            except KeyboardInterrupt:  # how some libraries tell the main thread of a lost lock
                traceback.print_exc()

    def answer(self, ask: Call, answer: Answer) -> None:
        if os.getpid() != self.owner:
            os._exit(0)  # a copy of this process that the library has made: the client is the other one
        self.socket.sendall(json.dumps({"id": ask["id"], "time_ns": time.time_ns(), **answer}).encode() + b"\n")


async def converse(client: Client, channel: Channel) -> None:
    loop = asyncio.get_running_loop()
    calls = channel.calls()
    while (ask := await loop.run_in_executor(None, next, calls, None)) is not None:
        channel.answer(ask, await client.answer(ask))


def go_on(talk: Coroutine[Any, Any, None]) -> None:
    """Run an event loop until the talk is over, whatever interrupts the main thread."""
    with asyncio.Runner() as runner:
        task = runner.get_loop().create_task(talk)
        while not task.done():
            try:
                runner.get_loop().run_until_complete(task)
            except KeyboardInterrupt:
                traceback.print_exc()


def main(fd: str, root: str, file: str, module: str, name: str) -> None:
    channel = Channel(int(fd))
    try:
        factory = load(root, file, module, name)
    except BaseException as problem:
        traceback.print_exc()
        channel.answer({"id": 0}, {"raised": type(problem).__name__, "says": str(problem)[:500]})
        raise
    client = Client(factory)
    channel.answer({"id": 0}, {"ok": {}})
    if any(inspect.iscoroutinefunction(getattr(factory, call, None)) for call in CALLS):
        go_on(converse(client, channel))
    else:
        for ask in channel.calls():
            channel.answer(ask, finished(client.answer(ask)))
    os._exit(0)  # whatever threads the library has left


if __name__ == "__main__":
    main(*sys.argv[1:])
