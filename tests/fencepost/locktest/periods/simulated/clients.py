"""Runs the black box's adapter in the simulator's event loop, in place of client processes."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bench.black_box.lockd_client import Lockd, NotGrantedError, UnknownOutcomeError
from checker.error_reasons import PROCESS_GONE
from cluster.concurrency import all_of
from cluster.libraries.clients import LibraryClients, Server
from cluster.libraries.runtime.call_dispatch import raised
from cluster.systems.base import Address, System
from fencepost.runs.client_providers import ClientProvider, LibraryProvider, Route
from fencepost.scenario import Scenario, adapters

#: What it takes to fork a period's clients.
START_S = 0.5


class Process:
    """Answers as a `ClientProcess` does. The adapter's own timeout ends every call."""

    def __init__(self, address: Address) -> None:
        self.doomed = False
        self.exiting = False
        self._adapter = Lockd(address)
        self._locks: dict[int, tuple[str, int]] = {}

    @property
    def usable(self) -> bool:
        return not self.doomed

    async def ask(self, limit_s: float, call: str, lock: int, **terms: Any) -> dict[str, Any]:
        # A process that is killed gets no chance to cancel its request.
        return await asyncio.shield(self._answer(call, lock, terms))

    async def _answer(self, call: str, lock: int, terms: Mapping[str, Any]) -> dict[str, Any]:
        try:
            return await (self._acquire(lock, terms) if call == "acquire" else self._release(lock))
        except (OSError, NotGrantedError, UnknownOutcomeError) as error:
            return raised(error, certain=isinstance(error, Lockd.certain))

    async def _acquire(self, number: int, terms: Mapping[str, Any]) -> dict[str, Any]:
        lock = await self._adapter.acquire(terms["key"], terms["lease_s"], terms["wait_s"])
        if lock is None:
            return {"fail": "held"}
        self._locks[number] = lock
        return {"ok": {"token": self._adapter.token(lock)}}

    async def _release(self, number: int) -> dict[str, Any]:
        if number not in self._locks:
            return {"fail": PROCESS_GONE}
        return {"ok": {}} if await self._adapter.release(self._locks[number]) else {"fail": "not-held"}

    async def kill(self) -> None:
        self.doomed = True
        if self._adapter.client is not None:
            await self._adapter.client.close()


class Processes(LibraryClients):
    async def start(self, servers: Mapping[str, Server], *_: object) -> None:
        self._servers = dict(servers)
        await all_of(map(self._start, servers))

    async def _start(self, name: str) -> None:
        await asyncio.sleep(START_S)
        server = self._servers[name]
        self._processes[name] = Process(server.nodes[server.node])

    def process(self, name: str) -> None:
        """Return no process, so that a pause only withholds the client's calls."""

    async def close(self) -> None:
        await self.kill(list(self._processes))


class Provider(LibraryProvider):
    watch_cpu = ClientProvider.watch_cpu

    def __init__(self, scenario: Scenario, system: System, route: Route, folder: Path) -> None:
        ClientProvider.__init__(self, scenario, system, route)  # there is nothing to install
        self.processes = Processes(adapters.for_scenario(scenario), Path(sys.executable), folder)
        self.call_timeout_s = None
