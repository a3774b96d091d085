"""Tells from a run's events which nodes serve and which one leads. It sends no request of its own."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Sequence
from functools import partial

from checker.claims.node_exits import EXIT
from checker.claims.waits import has_worked
from checker.history import Event

WRITES = "acquire", "release"


class ServiceWatch:
    """Follows the events of a run whose client i calls `seats[i % len(seats)]`."""

    def __init__(self, seats: Sequence[str], clients: int) -> None:
        #: Called with the nodes whose grant is awaited, when the wait begins and whenever the leader changes.
        self.hurry: Callable[[Collection[str]], object] = lambda _: None
        self._awaited: Callable[[], Collection[str]] = tuple
        self.seats = tuple(seats[:clients])
        self.leader: str | None = None
        #: The nodes that have exited for good, so that waiting for them is futile.
        self.exited: set[str] = set()
        #: The history position of the latest event.
        self.position = 0
        self._grants = 0
        self._clients = clients
        #: The history position of each client's latest acquire, and of each node's latest that was granted.
        self._asked: dict[int, int] = {}
        self._granted = dict.fromkeys(self.seats, -1)
        #: The same for each client's latest that was granted.
        self._served: dict[int, int] = {}
        #: By node and kind of call, the position at which one last began, and at which one last worked.
        self._tried: dict[tuple[str, str], int] = {}
        self._worked: dict[tuple[str, str], int] = {}
        #: The node of each client that has a write or a renewal open.
        self._writing: dict[int, str] = {}
        self._changed = asyncio.Event()

    def see(self, event: Event) -> None:
        self.position = event.index
        value = event.value or {}
        if isinstance(event.process, int):
            self._see_call(event, event.process % self._clients)
        elif event.f == "leader":
            self.leader = value["node"]
            self.hurry(self._awaited())
            self._changed.set()
        elif event.f == EXIT and "node" in value and not value.get("restarted"):
            self.exited.add(value["node"])
            self._changed.set()

    def _see_call(self, event: Event, client: int) -> None:
        node = self.seats[client % len(self.seats)]
        if event.type == "invoke":
            self._tried[node, event.f] = event.index
            if event.f == "acquire":
                self._asked[client] = event.index
            if event.f in (*WRITES, "renew"):
                self._writing[client] = node
            return
        self._writing.pop(client, None)
        self._changed.set()
        if has_worked(event):
            self._worked[node, event.f] = event.index
        if (event.f, event.type) == ("acquire", "ok"):
            self._grants += 1
            self._granted[node] = max(self._granted[node], self._asked[client])
            self._served[client] = self._asked[client]

    def serving_nodes(self, since: int, without: Collection[str]) -> list[str]:
        """Return the other nodes that have granted a lock that was requested after this history position."""
        return [node for node in self.seats if node not in without and self._granted[node] > since]

    def silent_nodes(self, since: int, without: Collection[str]) -> list[str]:
        """Return the other nodes that have granted no lock that was requested after this history position."""
        return [node for node in self.seats if node not in without and self._granted[node] <= since]

    def unserved_clients(self, since: int) -> list[int]:
        """Return the clients that have asked for a lock after this history position, and were granted none."""
        return sorted(client for client, asked in self._asked.items() if asked > since >= self._served.get(client, -1))

    def is_in_doubt(self, call: str, nodes: Collection[str]) -> bool:
        """Return whether no such call has worked at these nodes since the latest began."""
        tried = max((self._tried.get((node, call), -1) for node in nodes), default=-1)
        return tried >= 0 and not self._has_worked(call, nodes, tried)

    def _has_worked(self, call: str, nodes: Collection[str], since: int) -> bool:
        return any(self._worked.get((node, call), -1) > since for node in nodes)

    async def call_works(self, call: str, nodes: Collection[str], within_s: float) -> bool:
        since = self.position
        return await self.until(lambda: self._has_worked(call, nodes, since), within_s)

    async def await_grants(self, count: int, within_s: float) -> None:
        target = self._grants + count
        await self.until(lambda: self._grants >= target, within_s)

    async def any_serves(self, without: Collection[str], within_s: float, *, or_leads: bool = False) -> bool:
        """Return whether one of the other nodes grants a lock in time that is requested from now on."""
        since = self.position

        def is_met() -> bool:
            return bool(self.serving_nodes(since, without)) or (or_leads and self.leader not in (None, *without))

        return await self._await_service(is_met, since, without, within_s)

    async def all_serve(self, without: Collection[str], within_s: float, since: int | None = None) -> bool:
        """Return whether each of the other nodes grants a lock in time that is requested from now on, or `since`."""
        since = self.position if since is None else since
        return await self._await_service(lambda: not self.silent_nodes(since, without), since, without, within_s)

    async def _await_service(
        self, is_met: Callable[[], bool], since: int, without: Collection[str], within_s: float
    ) -> bool:
        self._awaited = partial(self.silent_nodes, since, without)
        self.hurry(self._awaited())
        try:
            return await self.until(is_met, within_s, without)
        finally:
            self._awaited = tuple

    def is_idle(self, node: str) -> bool:
        """Return whether no client has a write open at the node."""
        return node not in self._writing.values()

    async def until(self, is_met: Callable[[], bool], within_s: float, without: Collection[str] = ()) -> bool:
        """Return whether a condition on calls is met in time. The exit of a node that is not left out ends the wait."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                while self.exited.issubset(without):
                    if is_met():
                        return True
                    self._changed.clear()
                    await self._changed.wait()
        return False
