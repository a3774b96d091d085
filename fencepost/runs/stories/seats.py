"""Connects a story's clients to the nodes that its steps name, and observes which node a client really uses."""

from __future__ import annotations

import asyncio
from collections import defaultdict

from cluster.errors import PlaceError
from cluster.readiness import await_ready
from cluster.systems.base import client_nodes
from fencepost.runs import lock_readiness
from fencepost.runs.service_under_test import Service
from nemesis.faults.clients import client_name
from workloads.interpreter import Interpreter

#: Between probes of a node that is down, and between starts of a client that cannot reach its node.
RETRY_S = 0.2
#: For each node of the cluster: how often a client that chooses its node at random is started to get the right one.
DRAWS = 5


class Seats:
    """The caller limits every wait."""

    def __init__(self, service: Service, clients: Interpreter, lease_ms: int) -> None:
        self._service = service
        self._processes = service.clients.processes
        self._clients = clients
        self._lease_ms = lease_ms
        #: The nodes that clients can be connected to.
        self.nodes = client_nodes(service.system, service.place.nodes)
        self._in_use: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._seated: dict[int, str] = {}

    async def move(self, client: int, node: str) -> None:
        """Connect an idle client to the node. A library's client gets a new process, unless it is there already."""
        name = client_name(client)
        async with self._in_use[name]:
            if self._seated.get(client) == node:
                return  # if it has left that node since, it has failed over with its locks
            while client in self._clients.frozen():  # a new process would end its pause or kill
                await asyncio.sleep(RETRY_S)
            if self._processes is None:
                self._clients.move(client, node)
            for _ in range(DRAWS * len(self.nodes)):
                if self._clients.node(client) == node and self._connected_node(name) in (None, node):
                    break
                await self._restart(client, node)
            self._seated[client] = node

    def forget(self) -> None:
        """Begin a round, in which each client's node is verified again."""
        self._seated.clear()

    async def _restart(self, client: int, node: str) -> None:
        assert self._processes is not None
        self._clients.reconnect(client)
        self._clients.move(client, node)
        while True:
            try:
                return await self._processes.move(client_name(client), node)
            except PlaceError:  # an adapter that connects when it is created
                await asyncio.sleep(RETRY_S)

    def served_by(self, client: int, *, inspect: bool = True) -> str | None:
        """Return the node that got a library's latest request; None if unknown.

        With `inspect`, fall back on its only connection, which takes time to look up.
        """
        name = client_name(client)
        asked = self._service.wiretap.log.latest_nodes.get(name)
        if asked in self._service.place.nodes:
            return asked
        return self._connected_node(name) if inspect else None

    def _connected_node(self, name: str) -> str | None:
        nodes = [] if self._processes is None else self._processes.connected_nodes(name)
        return nodes[0] if len(nodes) == 1 else None

    async def await_service(self, node: str, budget_s: float) -> None:
        """Return once the node serves. A container's open port does not show that, so it must also grant a lock."""
        while not (await await_ready(self._service.place, [node], budget_s)).complete:
            await asyncio.sleep(RETRY_S)
        if self._processes is not None and (prober := self._service.clients.probers.get(node)):
            async with self._in_use[prober]:
                await lock_readiness.await_grant(self._processes, prober, self._lease_ms)
