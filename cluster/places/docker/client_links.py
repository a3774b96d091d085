"""The links between a Docker run's nodes and its client processes.

Clients run on this machine and share one address, so the agents cannot tell them apart. Each client therefore gets its
own loopback proxy to each node. Without its own network (`cluster.libraries.client_network`), a client that learns a
node's real address bypasses them, which `ways_around` detects.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping
from contextlib import AbstractAsyncContextManager

import psutil

from cluster.address import is_loopback
from cluster.errors import PlaceError
from cluster.places.base import Link, LinkCounts, PortCut, Shaping, SupportsPromptCuts
from cluster.places.link_interface import Links
from cluster.places.networks.proxied import ProxyLinks, connections
from cluster.places.proxies.port_links import PortLinks
from cluster.places.proxies.streams import ProxyListener
from cluster.systems.base import MAIN_PORT, Address


class ClientLinks:
    """A `Links` that proxies the links of clients and delegates the others to `between_nodes`.

    `targets` maps port names, including MAIN_PORT, to the addresses at which this machine reaches the nodes.
    """

    def __init__(self, between_nodes: Links, targets: Mapping[str, Mapping[str, Address]]) -> None:
        self._between_nodes = between_nodes
        self._nodes = targets[MAIN_PORT]
        self._proxies = PortLinks(targets)
        self._of_clients = ProxyLinks(self._proxies)
        self._clients: set[str] = set()
        #: Each client's latest process.
        self.processes: dict[str, psutil.Process] = {}

    async def add_client(self, client: str) -> Mapping[str, Address]:
        """Open the client's proxies and return their addresses by node. Raises PlaceError."""
        try:
            await self._proxies.add_source(client)
        except OSError as problem:
            raise PlaceError(f"the proxies for {client} could not listen: {problem}") from problem
        self._clients.add(client)
        return self._proxies.peers(client)

    def listeners(self) -> Mapping[Address, ProxyListener]:
        return self._proxies.main.listeners()

    def _owner(self, link: Link) -> Links:
        return self._between_nodes if self._clients.isdisjoint(link) else self._of_clients

    def probe_address(self, link: Link, port: str = MAIN_PORT) -> AbstractAsyncContextManager[Address]:
        return self._owner(link).probe_address(link, port)

    async def set_cuts(self, links: Iterable[Link]) -> None:
        wanted = list(links)
        for owner in (self._of_clients, self._between_nodes):
            await owner.set_cuts(link for link in wanted if self._owner(link) is owner)

    def set_prompt(self, links: Iterable[Link]) -> None:
        if isinstance(self._between_nodes, SupportsPromptCuts):
            self._between_nodes.set_prompt(links)

    async def cut_ports(self, cuts: Iterable[PortCut]) -> None:
        wanted = list(cuts)
        for owner in (self._of_clients, self._between_nodes):
            await owner.cut_ports(cut for cut in wanted if self._owner(cut.link) is owner)

    async def shape_links(self, shapings: Mapping[Link, Shaping]) -> None:
        for owner in (self._of_clients, self._between_nodes):
            await owner.shape_links({link: how for link, how in shapings.items() if self._owner(link) is owner})

    async def reset_links(self, links: Collection[Link]) -> int:
        count = 0
        for owner in (self._of_clients, self._between_nodes):
            count += await owner.reset_links([link for link in links if self._owner(link) is owner])
        return count

    async def link_counts(self, link: Link) -> LinkCounts:
        return await self._owner(link).link_counts(link)

    async def ways_around(self, links: Iterable[Link]) -> Collection[Link]:
        """Return the links of the clients that bypass their proxies. A client that bypasses one may bypass them all."""
        wanted = list(links)
        hosts = {address.host for address in self._nodes.values() if not is_loopback(address.host)}
        direct = set()
        for client in self.processes.keys() & {end for link in wanted for end in link}:
            if any(remote.ip in hosts for _, remote in await asyncio.to_thread(connections, self.processes[client])):
                direct.add(client)
        return [link for link in wanted if direct.intersection(link)]

    def close(self) -> None:
        self._proxies.close()
