"""Links between local nodes that can be cut and shaped in either direction: one TCP proxy per directed link, and one
for the clients of each node. What a cut does to a connection, `cluster.places.proxies.streams` says.

Probes (`Links.probe_address`) enter a link by a listener of their own, on which only the way there obeys the link and
the way back is always whole: so an answer, or none, tells about one direction.
"""

from __future__ import annotations

import contextlib
import random
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from functools import partial

from cluster.places.base import Link, LinkCounts, Shaping
from cluster.places.proxies.shaping import PLAIN
from cluster.places.proxies.streams import Gate, ProxyListener
from cluster.systems.base import Address


class Links:
    """All directed links between the nodes that listen at `targets`, and where wanted (`doors`) a proxied way in for
    the clients of each. `framed`: nodes send each other frames. `sockets` makes those of a node's proxies, if they
    aren't to be of this thread's network."""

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
        self._doors = {
            node: ProxyListener(target, Gate(_draws(node)), Gate(_draws(node)))
            for node, target in targets.items()
            if doors
        }
        self._door_addresses: dict[str, Address] = {}
        self._entrances = {
            link: ProxyListener(
                targets[link.target],
                self._gates[link],
                self._gates[link.reverse],
                None if sockets is None else partial(sockets, link.source),
            )
            for link in pairs
        }
        self._addresses: dict[Link, Address] = {}

    async def open(self, sources: Collection[str] | None = None) -> None:
        """Start to listen; for these sources alone, where each has proxies of its own. Raises OSError."""
        for link, entrance in self._entrances.items():
            if sources is None or link.source in sources:
                self._addresses[link] = await entrance.open()
        for node, door in self._doors.items():
            self._door_addresses[node] = await door.open()

    def make_transparent(self) -> None:
        """Forward each connection between nodes to the port that it was redirected from."""
        for listener in self._entrances.values():
            listener.transparent = True

    async def add_source(self, name: str) -> None:
        """Links between the nodes and somebody who only opens connections. Raises OSError."""
        for node, target in self._targets.items():
            there = Link(name, node)
            self._gates[there], self._gates[there.reverse] = Gate(_draws(there)), Gate(_draws(there.reverse))
            self._entrances[there] = ProxyListener(target, self._gates[there], self._gates[there.reverse])
            self._addresses[there] = await self._entrances[there].open()

    def door(self, node: str) -> Address | None:
        """Where clients of the node come in, if they have a way of their own."""
        return self._door_addresses.get(node)

    def shut_doors(self, nodes: Collection[str]) -> None:
        """Cut clients off from exactly these nodes, in both directions. Raises KeyError for one without a door."""
        shut = {node: self._doors[node] for node in nodes}
        for node, door in self._doors.items():
            door.there.set(node in shut)
            door.back.set(node in shut)

    def lose_reply(self, node: str, lose: bool) -> None:
        """Whether to lose what the node says next to a client that came in by its door, and that connection."""
        self._doors[node].back.loses_next = lose

    def replies_lost(self, node: str) -> int:
        return self._doors[node].back.tally.lost

    def shape(self, shapings: Mapping[Link, Shaping]) -> None:
        """Shape exactly these links. Raises KeyError for a link that there isn't."""
        wanted = {link: shaping for link, shaping in shapings.items() if self._gates[link] and shaping != PLAIN}
        for link, gate in self._gates.items():
            gate.shape(wanted.get(link, PLAIN))

    def reset(self, links: Collection[Link]) -> int:
        """Reset every connection that the links' sources opened; says how many."""
        opened = [self._entrances[link].connections for link in links if self._gates[link] and link in self._entrances]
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
        """Under which address `node` reaches each other node."""
        return {link.target: address for link, address in self._addresses.items() if link.source == node}

    def set_cuts(self, links: Iterable[Link]) -> None:
        """Cut exactly these links, at once. Raises KeyError for a link that there isn't."""
        cuts = {link: self._gates[link] for link in links}
        for link, gate in self._gates.items():
            gate.set(link in cuts)

    def cuts(self) -> Sequence[Link]:
        return [link for link, gate in self._gates.items() if gate.cut]

    def forwarded_bytes(self, link: Link) -> int:
        return self._gates[link].tally.forwarded_bytes

    def held_bytes(self, link: Link) -> int:
        return self._gates[link].held_bytes()

    @contextlib.asynccontextmanager
    async def probe_address(self, link: Link, via: Address | None = None) -> AsyncIterator[Address]:
        """An address that leads to the link's target, or to `via`, through this link alone; gone when the context
        ends."""
        target = via or self._targets[link.target]
        entrance = ProxyListener(target, self._gates[link], Gate(random.Random(0)))
        try:
            yield await entrance.open()
        finally:
            entrance.close()

    def close(self) -> None:
        for entrance in (*self._entrances.values(), *self._doors.values()):
            entrance.close()


def _draws(name: Link | str) -> random.Random:
    """A stream of its own for each link; what it is drawn for depends on timing, so the run's seed would not help."""
    return random.Random(str(name))
