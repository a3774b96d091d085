"""Proxied links for nodes with several ports, which can be cut per port or all together."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping

from cluster.address import MAIN_PORT, Address
from cluster.places.fault_values import Link, LinkCounts, PortCut, Shaping
from cluster.places.proxies.links import Links


class PortLinks:
    """One set of `Links` per port. `targets` maps port names, including MAIN_PORT, to the nodes' addresses.

    The other arguments are those of `Links`; client proxies exist only for the main port.
    """

    def __init__(
        self,
        targets: Mapping[str, Mapping[str, Address]],
        *,
        framed: bool = False,
        doors: bool = False,
        sockets: Callable[[str], Awaitable[socket.socket]] | None = None,
    ) -> None:
        self._ports = {
            port: Links(addresses, framed=framed, doors=doors and port == MAIN_PORT, sockets=sockets)
            for port, addresses in targets.items()
        }
        self._cuts: frozenset[Link] = frozenset()
        self._port_cuts: frozenset[PortCut] = frozenset()

    @property
    def main(self) -> Links:
        return self._ports[MAIN_PORT]

    async def open(self, sources: Collection[str] | None = None) -> None:
        """Start listening. With `sources`, open only the links from those nodes. Raises OSError."""
        for links in self._ports.values():
            await links.open(sources)

    async def add_source(self, name: str) -> None:
        """Add links between the nodes and a host that only opens connections, such as a client. Raises OSError."""
        for links in self._ports.values():
            await links.add_source(name)

    def peers(self, node: str, port: str = MAIN_PORT) -> dict[str, Address]:
        """Return the addresses at which `node` reaches this port of the other nodes."""
        return self._ports[port].peers(node)

    def set_cuts(self, links: Iterable[Link]) -> None:
        """Cut exactly these links, on all ports. Raises KeyError for an unknown link."""
        self._cut(frozenset(links), self._port_cuts)

    def cut_ports(self, cuts: Iterable[PortCut]) -> None:
        """Cut exactly these ports of links. Links cut by `set_cuts` stay cut.

        Raises KeyError for an unknown link or port.
        """
        self._cut(self._cuts, frozenset(cuts))

    def _cut(self, cuts: frozenset[Link], port_cuts: frozenset[PortCut]) -> None:
        if unknown := {cut.port for cut in port_cuts} - self._ports.keys():
            raise KeyError(min(unknown))
        for port, links in self._ports.items():
            links.set_cuts(cuts | {cut.link for cut in port_cuts if cut.port == port})
        self._cuts, self._port_cuts = cuts, port_cuts

    def shape(self, shapings: Mapping[Link, Shaping]) -> None:
        """Shape exactly these links, on all ports. Raises KeyError for an unknown link."""
        for links in self._ports.values():
            links.shape(shapings)

    def reset(self, links: Collection[Link]) -> int:
        """Reset every connection that the links' sources opened, and return the count."""
        return sum(one.reset(links) for one in self._ports.values())

    def counts(self, link: Link) -> LinkCounts:
        """Return the link's counters, summed over all ports."""
        counts = [links.counts(link) for links in self._ports.values()]
        return LinkCounts(*map(sum, zip(*counts, strict=True)))

    def probe_address(
        self, link: Link, via: Address | None = None, port: str = MAIN_PORT
    ) -> contextlib.AbstractAsyncContextManager[Address]:
        """Open a probe address for one port; see `Links.probe_address`. Raises KeyError for an unknown port."""
        return self._ports[port].probe_address(link, via)

    def client_proxy(self, node: str) -> Address | None:
        """Return the address of the node's client proxy, or None if it has none."""
        return self.main.client_proxy(node)

    def cut_clients(self, nodes: Collection[str]) -> None:
        """Cut clients off from exactly these nodes, in both directions. Raises KeyError if one has no client proxy."""
        self.main.cut_clients(nodes)

    def close(self) -> None:
        for links in self._ports.values():
            links.close()
