"""The clients of one run that has a library under test: a process each, which a `LockClient` speaks to.

What an adapter's call came to is put into the testbed's words here:

- a lock, or None from `acquire`: `ok`, or `fail` with "held". A waiter that gave up may have had the lock for a moment,
  so there it is an `info` with "gave up";
- an exception: `info`, since nobody knows what has happened; `fail` where the adapter calls it certain;
- no answer in time, or a process that ended: `info`, and a new process for the next call.

After an `info` the testbed closes its client and opens another one. The process goes on then, as a program does that
has caught an exception, with all that the library keeps in it.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import psutil

from cluster import requirements, venvs
from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.libraries.adapter import Adapter
from cluster.libraries.process import ClientGoneError, ClientProcess
from cluster.places import ownership
from cluster.places.base import HostsClients, Place
from cluster.places.processes.reaper import MARK_VARIABLE, Reaper
from cluster.systems.base import UNABLE, Address, NodeUnreachable, Outcome

#: What an adapter may take to connect, on a busy machine.
OPEN_BUDGET_S = 60.0

HELD, NOT_HELD, GAVE_UP = "held", "not-held", "gave up"
#: How the error of a call begins that ended in an exception of the library.
RAISED = "raised "

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Server:
    """Where one client finds the service: its own node, and all of them. `lease_s` is for libraries that take one
    lease for all locks of a client."""

    node: str
    nodes: Mapping[str, Address]
    lease_s: float

    def plain(self, client: str, clients: Collection[str], run: Path) -> dict[str, Any]:
        """As the adapter gets it; `run` is the run's folder."""
        nodes = [{"name": name, "host": at.host, "port": at.port} for name, at in self.nodes.items()]
        own = self.nodes[self.node]
        folder = str(run / "nodes" / self.node / "data")
        where = {"host": own.host, "port": own.port, "nodes": nodes, "folder": folder}
        return {**where, "client": client, "clients": list(clients), "lease_s": self.lease_s}


class LibraryClients:
    """`python` is that of the library's environment, `folder` the run's."""

    def __init__(self, library: Adapter, python: Path, folder: Path) -> None:
        self.adapter = library
        self._python = python
        self._folder = folder.resolve()
        self._servers: dict[str, Server] = {}
        self._hosts: HostsClients | None = None
        self._processes: dict[str, ClientProcess] = {}
        self._starting: dict[str, asyncio.Task[None]] = {}
        self._down: set[str] = set()
        self._reaper = Reaper()
        self._numbers = itertools.count(1)

    def version(self) -> str | None:
        """Of the library's first package, as it is installed; None: it has none, or is a folder, which may change."""
        if not self.adapter.packages or requirements.is_folder(self.adapter.packages[0]):
            return None
        return venvs.installed(self._python).get(requirements.bare(self.adapter.packages[0]))

    async def start(self, servers: Mapping[str, Server], place: Place | None = None) -> None:
        """Have a process for every client, by name; on a host of its own where the place has some for clients. Raises
        PlaceError, also where the adapter can't be made."""
        self._servers = dict(servers)
        if isinstance(place, HostsClients):
            self._hosts = place
            for name, server in servers.items():
                reached = await place.add_client(name)
                self._servers[name] = replace(server, nodes={node: reached[node] for node in server.nodes})
        (self._folder / "clients").mkdir(exist_ok=True)
        try:
            await self._reaper.start()
        except OSError as problem:
            raise PlaceError(f"the clients' processes could outlive the harness: {problem}") from problem
        await all_of(self._start(name) for name in servers)

    async def connect(self, name: str, timeout: float) -> LibraryClient:
        """Raises NodeUnreachable while there is no process. One that has ended is replaced meanwhile: a start takes
        long, and is no part of a call."""
        process = self._processes.get(name)
        if name not in self._starting and process is not None and process.usable:
            return LibraryClient(process, self._numbers, timeout)
        if name not in self._starting and name not in self._down:
            task = self._starting[name] = asyncio.create_task(self._start(name), name=f"start of {name}")
            task.add_done_callback(lambda done: self._started(name, done))
        raise NodeUnreachable(f"{name} has no process")

    def _started(self, name: str, task: asyncio.Task[None]) -> None:
        self._starting.pop(name, None)
        if not task.cancelled() and (problem := task.exception()) is not None:
            logger.warning("%s", problem)

    async def _start(self, name: str) -> None:
        spawn = asyncio.create_subprocess_exec if self._hosts is None else partial(self._hosts.start_client, name)
        process = self._processes[name] = ClientProcess(name, self._folder / "clients", spawn)
        try:
            await process.start(self._python, self.adapter, self._environment(), self._watch)
            server = self._servers[name].plain(name, self._servers, self._folder)
            answer = await process.ask(OPEN_BUDGET_S, "open", server=server)
        except ClientGoneError as gone:
            await process.kill()
            raise PlaceError(f"{name}: {self.adapter.class_name}(server): {gone}; {process.last_words()}") from gone
        except BaseException:
            await process.kill()
            raise
        if "raised" in answer:
            await process.kill()
            raise PlaceError(f"{name}: {self.adapter.class_name}(server) {_words(answer)}; {process.last_words()}")
        process.opened = True

    def _environment(self) -> dict[str, str]:
        inherited = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "PYTHONHOME")}
        if venvs.is_own(self._python) and (path := os.environ.get(venvs.PATH_VARIABLE)):
            inherited["PYTHONPATH"] = path
        return {**inherited, **ownership.environment(self._folder), MARK_VARIABLE: self._reaper.mark}

    def _watch(self, process: psutil.Process) -> None:
        try:
            self._reaper.watch(process)
        except OSError as problem:
            raise PlaceError(f"the reaper is gone: a client could outlive the harness ({problem})") from problem

    def process(self, name: str) -> ClientProcess | None:
        """The client's current process."""
        return self._processes.get(name)

    def pids(self) -> list[int]:
        """Of the clients that are at work."""
        return [one.pid for one in self._processes.values() if one.opened and not one.doomed and one.pid is not None]

    async def kill(self, names: Collection[str]) -> None:
        """End these clients, which stay down until `restart`."""
        self._down |= set(names)
        for name in names:
            if (task := self._starting.get(name)) is not None:
                task.cancel()
        await all_of(self._processes[name].kill() for name in names)

    async def restart(self, names: Collection[str]) -> None:
        """Have a new process for each. Raises PlaceError."""
        self._down -= set(names)
        await all_of(self._start(name) for name in names)

    async def close(self) -> None:
        """End every process, and what they have started."""
        for task in tuple(self._starting.values()):
            task.cancel()
        try:
            await all_of(process.kill() for process in self._processes.values())
        finally:
            await self._reaper.stop()


class LibraryClient:
    """A `LockClient` of one process. Grants are known by numbers of the testbed's own."""

    def __init__(self, process: ClientProcess, numbers: itertools.count[int], timeout: float) -> None:
        self._process = process
        self._numbers = numbers
        self._timeout = timeout
        #: In the middle of a call of its own. The process may already be in one of the next client.
        self._busy = False

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        return await self._acquire("acquire", key, lease_ms, wait_ms)

    async def acquire_shared(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        return await self._acquire("acquire_shared", key, lease_ms, wait_ms)

    async def _acquire(self, call: str, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        lock = next(self._numbers)
        limit_s = self._timeout + wait_ms / 1000
        answer = await self._ask(limit_s, call, key=key, lease_s=lease_ms / 1000, wait_s=wait_ms / 1000, lock=lock)
        if isinstance(answer, Outcome):
            return answer
        if answer.get("fail") == UNABLE:
            return Outcome("fail", error=UNABLE)
        if "fail" in answer:
            return Outcome("info", error=GAVE_UP) if wait_ms > 0 else Outcome("fail", error=HELD)
        return Outcome("ok", {**answer["ok"], "grant": lock})

    async def release(self, key: str, token: int) -> Outcome:
        return await self._about("release", token)

    async def renew(self, key: str, token: int, lease_ms: int | None) -> Outcome:
        return await self._about("renew", token)

    async def lost(self, key: str, token: int) -> Outcome:
        answer = await self._ask(self._timeout, "held", lock=token)
        if isinstance(answer, Outcome) or "fail" in answer:
            return answer if isinstance(answer, Outcome) else Outcome("fail", error=answer["fail"])
        return Outcome("fail", error=HELD) if answer["ok"]["held"] else Outcome("ok")

    async def inspect(self, key: str) -> Outcome:
        return Outcome("fail", error=UNABLE)

    @property
    def gone(self) -> bool:
        """Whether its process has ended, or will when this is closed."""
        return not self._process.usable

    def doom(self) -> None:
        """Have the process end when this is closed."""
        self._process.doomed = True

    async def close(self) -> None:
        """Whoever closes a client in the middle of a call wants it to be gone."""
        if self._busy or self._process.doomed:
            await self._process.kill()

    async def _about(self, call: str, lock: int) -> Outcome:
        answer = await self._ask(self._timeout, call, lock=lock)
        if isinstance(answer, Outcome):
            return answer
        return Outcome("fail", error=answer["fail"]) if "fail" in answer else Outcome("ok")

    async def _ask(self, limit_s: float, call: str, **more: Any) -> dict[str, Any] | Outcome:
        self._busy = True
        try:
            answer = await self._process.ask(limit_s, call, **more)
        except ClientGoneError as gone:
            return Outcome("info", error=str(gone))
        except asyncio.CancelledError:
            # The library is still in that call. The next one would wait behind it, and be blamed for the time.
            self._process.doomed = True
            raise
        finally:
            self._busy = False
        if "raised" not in answer:
            return answer
        if answer["certain"]:
            return Outcome("fail", error=_words(answer) if call.startswith("acquire") else NOT_HELD)
        return Outcome("info", error=_words(answer))


def _words(answer: Mapping[str, Any]) -> str:
    return f"{RAISED}{answer['raised']}: {answer['says']}"
