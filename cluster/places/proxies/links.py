"""Proxied links between local nodes, which can be cut and shaped in each direction.

There is one TCP proxy per directed link, and optionally one for each node's clients. `cluster.places.proxies.streams`
describes the effect of a cut on a connection.

A probe (`Links.probe_address`) gets its own listener, on which only the forward direction is subject to the link. A
reply, or its absence, is therefore evidence about that one direction.
"""

from __future__ import annotations

import contextlib
import random
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from functools import partial

from cluster.address import Address
from cluster.places.fault_values import Link, LinkCounts, Shaping
from cluster.places.proxies.client_listener import ClientListener
from cluster.places.proxies.shaping import PLAIN
from cluster.places.proxies.streams import REDIALS, Gate, ProxyListener


class Links:
    """The directed links between the nodes that listen at `targets`.

    `doors` adds a client proxy for each node. `framed` means that nodes exchange length-prefixed frames. `sockets`
    creates the sockets for a node's proxies, if they belong in another network namespace.
    """

    def __init__(
        self,
        targets: Mapping[str, Address],
        *,
        framed: bool = False,
        doors: bool = False,
        sockets: Callable[[str], Awaitable[socket.socket]] | None = None,
    ) -> None:
        self._targets = targets
        pairs = [Link(source, target) for source in targets for target in targets if source != target]
        self._gates = {link: Gate(_draws(link), framed) for link in pairs}
        self._client_proxies = {
            node: ClientListener(target, Gate(_draws(node)), Gate(_draws(node)))
            for node, target in targets.items()
            if doors
        }
        self._client_proxy_addresses: dict[str, Address] = {}
        self._listeners = {
            link: ProxyListener(
                targets[link.target],
                self._gates[link],
                self._gates[link.reverse],
                None if sockets is None else partial(sockets, link.source),
                redials=REDIALS,
            )
            for link in pairs
        }
        self._addresses: dict[Link, Address] = {}

    async def open(self, sources: Collection[str] | None = None) -> None:
        """Start listening. With `sources`, open only the links from those nodes. Raises OSError."""
        for link, listener in self._listeners.items():
            if sources is None or link.source in sources:
                self._addresses[link] = await listener.open()
        for node, proxy in self._client_proxies.items():
            self._client_proxy_addresses[node] = await proxy.open()

    def make_transparent(self) -> None:
        """Forward each connection between nodes to the port that it was redirected from."""
        for listener in self._listeners.values():
            listener.transparent = True

    async def add_source(self, name: str) -> None:
        """Add links between the nodes and a host that only opens connections, such as a client. Raises OSError."""
        for node, target in self._targets.items():
            if (there := Link(name, node)) in self._addresses:
                continue
            self._gates[there], self._gates[there.reverse] = Gate(_draws(there)), Gate(_draws(there.reverse))
            self._listeners[there] = ClientListener(target, self._gates[there], self._gates[there.reverse])
            self._addresses[there] = await self._listeners[there].open()

    def listeners(self) -> dict[Address, ProxyListener]:
        return {address: self._listeners[link] for link, address in self._addresses.items()}

    def client_proxy(self, node: str) -> Address | None:
        """Return the address of the node's client proxy, or None if it has none."""
        return self._client_proxy_addresses.get(node)

    def cut_clients(self, nodes: Collection[str]) -> None:
        """Cut clients off from exactly these nodes, in both directions. Raises KeyError if one has no client proxy."""
        shut = {node: self._client_proxies[node] for node in nodes}
        for node, proxy in self._client_proxies.items():
            proxy.there.set(node in shut)
            proxy.back.set(node in shut)

    def lose_reply(self, node: str, lose: bool) -> None:
        """Set whether to drop the node's next reply through its client proxy and reset that connection."""
        self._client_proxies[node].back.loses_next = lose

    def replies_lost(self, node: str) -> int:
        return self._client_proxies[node].back.tally.lost

    def shape(self, shapings: Mapping[Link, Shaping]) -> None:
        """Shape exactly these links. Raises KeyError for an unknown link."""
        wanted = {link: shaping for link, shaping in shapings.items() if self._gates[link] and shaping != PLAIN}
        for link, gate in self._gates.items():
            gate.shape(wanted.get(link, PLAIN))

    def reset(self, links: Collection[Link]) -> int:
        """Reset the connections opened over `links`, each from its source to its target. Return how many there were."""
        opened = [self._listeners[link].connections for link in links if self._gates[link] and link in self._listeners]
        connections = [connection for one in opened for connection in tuple(one)]
        for connection in connections:
            connection.close()
        return len(connections)

    def counts(self, link: Link) -> LinkCounts:
        gate = self._gates[link]
        tally = gate.tally
        changed = tally.duplicated, tally.reordered, tally.corrupted, tally.lost
        return LinkCounts(tally.forwarded_bytes, gate.held_bytes(), *changed)

    def peers(self, node: str) -> dict[str, Address]:
        """Return the address at which `node` reaches each other node."""
        return {link.target: address for link, address in self._addresses.items() if link.source == node}

    def set_cuts(self, links: Iterable[Link]) -> None:
        """Cut exactly these links, immediately. Raises KeyError for an unknown link."""
        cuts = {link: self._gates[link] for link in links}
        for link, gate in self._gates.items():
            gate.set(link in cuts)

    def cuts(self) -> Sequence[Link]:
        return [link for link, gate in self._gates.items() if gate.cut]

    @contextlib.asynccontextmanager
    async def probe_address(self, link: Link, via: Address | None = None) -> AsyncIterator[Address]:
        """Yield a temporary proxy address for probing `link`. The link's faults affect requests, but not replies.

        The proxy forwards to the link's target node, or to the address `via` if given.
        """
        target = via or self._targets[link.target]
        listener = ProxyListener(target, self._gates[link], Gate(random.Random(0)))
        try:
            yield await listener.open()
        finally:
            listener.close()

    def close(self) -> None:
        for listener in (*self._listeners.values(), *self._client_proxies.values()):
            listener.close()


def _draws(name: Link | str) -> random.Random:
    """Return a link's own random generator. It ignores the run's seed, since timing makes its draws unrepeatable."""
    return random.Random(str(name))
