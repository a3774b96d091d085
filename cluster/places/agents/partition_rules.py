"""Translates cuts between hosts into the addresses that each host's packet filter must block."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping

from cluster.errors import PlaceError
from cluster.places.agents.packet_filter import WHOLE, Blocked
from cluster.places.base import Link, PortCut
from cluster.systems.base import MAIN_PORT, Address


class Cuts:
    """The current cuts of one run. Setters raise PlaceError for an unknown node, link or port."""

    def __init__(self) -> None:
        self._ports: dict[str, Mapping[str, Address]] = {}
        self._links: frozenset[Link] = frozenset()
        self._port_cuts: frozenset[PortCut] = frozenset()
        self._clients: dict[str, frozenset[str]] = {}
        self._losses: dict[Link, float] = {}
        #: The addresses of the other services that nodes may depend on. They stay on the side of the majority.
        self.backends: frozenset[str] = frozenset()
        #: The hosts that are not nodes. Their links can be cut, but they count towards no majority.
        self.other_services: frozenset[str] = frozenset()
        #: The cut links whose connections resume as soon as they are healed.
        self.prompt: frozenset[Link] = frozenset()
        #: All addresses of the hosts that may have several.
        self.assigned: dict[str, frozenset[str]] = {}

    def __bool__(self) -> bool:
        return bool(self._links or self._port_cuts or self._clients or self._losses)

    @property
    def names(self) -> Collection[str]:
        return self._ports.keys()

    def add(self, name: str, ports: Mapping[str, Address]) -> None:
        """Register a host with its node's addresses by port name, including MAIN_PORT."""
        self._ports[name] = ports

    def address(self, name: str) -> str:
        return self._ports[name][MAIN_PORT].host

    def addresses(self, *names: str) -> frozenset[str]:
        """Return the addresses that identify these hosts. One that several have, like Docker's bridge, does not."""
        found = set(map(self.address, names))
        for name in self.assigned.keys() & names:
            taken = ({self.address(other), *self.assigned.get(other, ())} for other in self._ports if other != name)
            found |= self.assigned[name].difference(*taken)
        return frozenset(found)

    def set_links(self, links: Iterable[Link]) -> None:
        """Cut exactly these links, on all ports."""
        cuts = frozenset(links)
        self.check(cuts)
        self._links = cuts

    def set_ports(self, cuts: Iterable[PortCut]) -> None:
        """Replace the per-port cuts, which apply in addition to whole-link cuts."""
        wanted = frozenset(cuts)
        self.check(cut.link for cut in wanted)
        for cut in wanted:
            if cut.port not in self._ports[cut.link.target]:
                raise PlaceError(f"{cut.link.target} has no port named {cut.port}")
        self._port_cuts = wanted

    def set_clients(self, clients: Mapping[str, Collection[str]]) -> None:
        """Cut exactly these nodes off from the given client addresses, in both directions."""
        if strangers := clients.keys() - self._ports.keys():
            raise PlaceError(f"there is no node {', '.join(sorted(strangers))}")
        self._clients = {node: frozenset(addresses) for node, addresses in clients.items()}

    def set_losses(self, losses: Mapping[Link, float]) -> None:
        """Replace the packet loss rates of all links."""
        self.check(losses)
        self._losses = dict(losses)

    def check(self, links: Iterable[Link]) -> None:
        """Raise PlaceError if any of the links does not exist."""
        for link in links:
            if link.source == link.target or not {link.source, link.target} <= self._ports.keys():
                raise PlaceError(f"there is no link {link.source}->{link.target}")

    def blocked_at(self, name: str) -> Blocked:
        silent = {link.source for link in self._links if link.target == name}
        lost = {source for source in silent if Link(name, source) in self._links}
        nodes = self._ports.keys() - self.other_services
        lost_at: set[tuple[str, int]] = set()
        mute_at: set[tuple[str, int]] = set()
        for link, port in self._port_cuts:
            if link.target == name:
                both = link.reverse in self._links or PortCut(link.reverse, port) in self._port_cuts
                # Block the port at both ends, since either may have accepted the connection.
                for node in link:
                    if port in self._ports[node]:
                        number = self._ports[node][port].port
                        (lost_at if both else mute_at).update((one, number) for one in self.addresses(link.source))
        prompt = {end for link in self.prompt & self._links if name in link for end in link if end != name}
        return Blocked(
            self.addresses(*lost),
            self.addresses(*silent - lost),
            self._clients.get(name, frozenset()),
            frozenset(lost_at),
            frozenset(mute_at),
            frozenset(
                (address, math.ceil(share * WHOLE))
                for link, share in self._losses.items()
                if link.target == name
                for address in self.addresses(link.source)
            ),
            self.backends if name in nodes and 2 * len(silent & nodes) >= len(nodes) else frozenset(),
            frozenset(map(self.address, prompt)),
        )
