"""A network in which each node has its own network namespace. Peers and clients reach a node at the same address."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from cluster.errors import PlaceError
from cluster.places.agents.packet_filter import NODE_PORT
from cluster.places.base import Capability, Link, Process
from cluster.places.networks.async_process import PipedProcess
from cluster.places.networks.egress_proxies import EgressProxies
from cluster.places.networks.namespace_links import HostLinks
from cluster.places.networks.virtual_hosts import HostError, Hosts
from cluster.systems.base import MAIN_PORT, Address, Port

T = TypeVar("T")
P = ParamSpec("P")


class HostNetwork:
    """A `cluster.places.networks.base.Network` in which each node has its own network namespace.

    `ports` names the system's additional ports, and `outside` the reachable external servers.
    """

    def __init__(
        self, ports: Sequence[str], equipment: Collection[Capability], outside: Collection[Address] = ()
    ) -> None:
        self._numbers = {name: NODE_PORT + position for position, name in enumerate((MAIN_PORT, *ports))}
        self._equipment = equipment
        self._outside = EgressProxies(outside)
        self._hosts = Hosts(self._outside.names)
        self.links = HostLinks(self._hosts, NODE_PORT)
        self._nodes: tuple[str, ...] = ()
        self._bypasses = contextlib.AsyncExitStack()
        self._asked_at: dict[str, Address] = {}

    async def open(self, nodes: Mapping[str, Path]) -> None:
        self._nodes = tuple(nodes)
        try:
            await self._hosts.open(nodes)
        except HostError as problem:
            raise PlaceError(str(problem)) from problem
        for node in nodes:
            self.links.add(node, {name: self._listen(node, name) for name in self._numbers})
            await self._outside.expose_to(self._hosts[node])
        if Capability.CUT_CLIENTS in self._equipment:
            # Connections from a node's own host bypass client partitions.
            for node in nodes:
                self._asked_at[node] = await self._bypasses.enter_async_context(self.links.bypass_address(node))

    def _listen(self, node: str, name: str = MAIN_PORT) -> Address:
        return Address(self._hosts[node].address, self._numbers[name])

    async def add_client(self, client: str, home: Path) -> Mapping[str, Address]:
        if client not in self._hosts:
            try:
                await self._hosts.add({client: home})
            except HostError as problem:
                raise PlaceError(str(problem)) from problem
            self.links.add(client, {MAIN_PORT: self._listen(client)}, node=False)
            await self._outside.expose_to(self._hosts[client])
        return {node: self._listen(node) for node in self._nodes}

    def port(self, node: str, name: str = MAIN_PORT) -> Port:
        return Port(self._listen(node, name), {peer: self._listen(peer, name) for peer in self._nodes if peer != node})

    def address(self, node: str) -> Address:
        return self._asked_at.get(node) or self._listen(node)

    def client_address(self, node: str) -> Address:
        return self._listen(node)

    async def start(self, host: str, *argv: str, **options: Any) -> Process:
        return await self._hosts[host].start(*argv, **options)

    async def mounter(self, host: str, *argv: str, **options: Any) -> PipedProcess:
        return await self._hosts[host].start_piped(*argv, mounts=True, **options)

    async def do(self, host: str, work: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
        return await self._hosts[host].do(work, *arguments, **options)

    async def ways_around(self, links: Iterable[Link]) -> Collection[Link]:
        return ()  # cuts apply to a host's only address, so nothing can bypass them

    async def cut_clients(self, nodes: Collection[str]) -> None:
        if strangers := [node for node in nodes if node not in self._asked_at]:
            raise PlaceError(f"cannot partition the clients of {', '.join(strangers)}: they have no separate route")
        await self.links.cut_clients(nodes, self._hosts.keys() - set(self._nodes))

    async def close(self) -> None:
        await self._bypasses.aclose()
        self._outside.close()
        self.links.close()
        await self._hosts.close()
