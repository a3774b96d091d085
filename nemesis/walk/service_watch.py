"""Tells from a run's events which nodes serve and which one leads. It sends no request of its own."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Sequence

from checker.claims.node_exits import EXIT
from checker.history import Event


class ServiceWatch:
    """Follows the events of a run whose client i calls `seats[i % len(seats)]`."""

    def __init__(self, seats: Sequence[str], clients: int) -> None:
        self.seats = tuple(seats[:clients])
        self.leader: str | None = None
        #: The nodes that have exited for good, so that waiting for them is futile.
        self.exited: set[str] = set()
        #: The history position of the latest event.
        self.position = 0
        #: How many acquires have ended.
        self._acquires = 0
        self._clients = clients
        #: The history position of each client's latest acquire, and of each node's latest that was granted.
        self._asked: dict[int, int] = {}
        self._granted = dict.fromkeys(self.seats, -1)
        #: The same for each client's latest that was granted.
        self._served: dict[int, int] = {}
        self._changed = asyncio.Event()

    def see(self, event: Event) -> None:
        self.position = event.index
        value = event.value or {}
        if isinstance(event.process, int):
            if event.f == "acquire":
                self._see_acquire(event, event.process % self._clients)
        elif event.f == "leader":
            self.leader = value["node"]
        elif event.f == EXIT and "node" in value and not value.get("restarted"):
            self.exited.add(value["node"])
            self._changed.set()

    def _see_acquire(self, event: Event, client: int) -> None:
        if event.type == "invoke":
            self._asked[client] = event.index
            return
        self._acquires += 1
        if event.type == "ok":
            node = self.seats[client % len(self.seats)]
            self._granted[node] = max(self._granted[node], self._asked[client])
            self._served[client] = self._asked[client]
            self._changed.set()

    def silent_nodes(self, since: int, without: Collection[str]) -> list[str]:
        """Return the other nodes that have granted no lock that was requested after this history position."""
        return [node for node in self.seats if node not in without and self._granted[node] <= since]

    def unserved_clients(self, since: int) -> list[int]:
        """Return the clients that have asked for a lock after this history position, and were granted none."""
        return sorted(client for client, asked in self._asked.items() if asked > since >= self._served.get(client, -1))

    async def await_acquires(self, count: int, within_s: float) -> None:
        """Wait until so many more acquires have ended, or the time is up."""
        target = self._acquires + count
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                while self._acquires < target:
                    self._changed.clear()
                    await self._changed.wait()

    async def any_serves(self, without: Collection[str], within_s: float) -> bool:
        """Return whether one of the other nodes grants a lock in time that is requested from now on."""
        return await self._await_grants(any, without, within_s)

    async def all_serve(self, without: Collection[str], within_s: float) -> bool:
        """Return whether each of the other nodes grants a lock in time that is requested from now on."""
        return await self._await_grants(all, without, within_s)

    async def _await_grants(
        self, enough: Callable[[list[bool]], bool], without: Collection[str], within_s: float
    ) -> bool:
        """Return whether `enough` nodes grant a lock. The exit of one that is not left out ends the wait."""
        since = self.position
        nodes = [node for node in self.seats if node not in without]
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                while self.exited.issubset(without):
                    if enough([self._granted[node] > since for node in nodes]):
                        return True
                    self._changed.clear()
                    await self._changed.wait()
        return False
