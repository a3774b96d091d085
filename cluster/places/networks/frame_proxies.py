"""Duplicates and reorders frames between namespaced hosts.

TCP hides both faults, so proxies inject them (`cluster.places.proxies`), one per directed link on the sender's host.
While such a fault is active, NAT rules redirect the host's new connections to the proxies, so nodes keep their
addresses. Established connections cannot be redirected, so all connections between nodes are reset when the first such
fault starts and when the last one ends.
"""

from __future__ import annotations

import socket
from collections.abc import Awaitable, Callable, Mapping

from cluster.errors import PlaceError
from cluster.places.agents.packet_filter import PROBE_PORTS, Step
from cluster.places.base import Link, LinkCounts, Shaping
from cluster.places.networks.virtual_hosts import Host, Hosts
from cluster.places.proxies.port_links import PortLinks
from cluster.systems.base import Address

#: Marks the proxies' own connections, so that they are not redirected again.
MARK = 0xFE
_TABLE = "table ip frames\ndelete table ip frames\n"


class FrameProxies:
    """The proxies that duplicate and reorder messages between nodes, while such a fault is active.

    `run` executes a tool in a host's network; `reset` resets all connections between nodes. Methods raise PlaceError.
    """

    def __init__(
        self, hosts: Hosts, run: Callable[[Host, Step], Awaitable[str]], reset: Callable[[], Awaitable[int]]
    ) -> None:
        self._hosts = hosts
        self._run = run
        self._reset = reset
        self._proxies: PortLinks | None = None

    async def shape(self, shapings: Mapping[Link, Shaping], nodes: Mapping[str, Mapping[str, Address]]) -> None:
        """Replace the frame faults of all links. `nodes` gives each node's addresses by port name."""
        wanted = {
            link: Shaping(duplicate=shaping.duplicate, reorder=shaping.reorder)
            for link, shaping in shapings.items()
            if shaping.duplicate or shaping.reorder
        }
        if wanted and self._proxies is None:
            await self._begin(nodes)
        if self._proxies is not None:
            self._proxies.shape(wanted)
        if not wanted and self._proxies is not None:
            await self._end()

    async def _begin(self, nodes: Mapping[str, Mapping[str, Address]]) -> None:
        ports = {name for listens in nodes.values() for name in listens}
        targets = {port: {node: listens[port] for node, listens in nodes.items()} for port in ports}
        self._proxies = proxies = PortLinks(targets, framed=True, sockets=self._socket)
        try:
            await proxies.open()
        except OSError as problem:
            raise PlaceError(f"cannot start the frame proxies: {problem}") from problem
        for node in nodes:
            ways = [(targets[port][to], proxy) for port in ports for to, proxy in proxies.peers(node, port).items()]
            rules = "".join(
                f"    ip daddr {there.host} tcp dport {there.port} redirect to :{proxy.port}\n" for there, proxy in ways
            )
            chain = (
                "  chain output {\n    type nat hook output priority -100; policy accept;\n"
                f"    meta mark {MARK} accept\n    tcp sport {PROBE_PORTS[0]}-{PROBE_PORTS[-1]} accept\n{rules}  }}\n"
            )
            await self._run(self._hosts[node], Step(("nft", "-f", "-"), f"{_TABLE}table ip frames {{\n{chain}}}\n"))
        await self._reset()

    async def _socket(self, node: str) -> socket.socket:
        sock = await self._hosts[node].socket(socket.AF_INET, socket.SOCK_STREAM)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, MARK)
        return sock

    async def _end(self) -> None:
        assert self._proxies is not None
        for host in self._hosts.values():
            await self._run(host, Step(("nft", "-f", "-"), _TABLE))
        proxies, self._proxies = self._proxies, None
        proxies.close()  # resets their connections

    def counts(self, link: Link) -> LinkCounts:
        """Return the counts of the currently active frame faults."""
        return LinkCounts(0, 0, 0, 0, 0, 0) if self._proxies is None else self._proxies.counts(link)

    def close(self) -> None:
        if self._proxies is not None:
            self._proxies.close()
