"""Which network the nodes of the place `local` get."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from cluster.errors import PlaceError
from cluster.places.base import Capability
from cluster.places.networks import privileges
from cluster.places.networks.base import Network
from cluster.places.networks.namespaced import HostNetwork
from cluster.places.networks.proxied import ProxiedNetwork
from cluster.systems.base import Address

NAMESPACES, PROXIES = "namespaces", "proxies"
NAMES = (NAMESPACES, PROXIES)


class Choice(NamedTuple):
    """`why`: what speaks against the other network, and what would help; None when it was asked for, or is the better
    one."""

    name: str
    why: str | None = None

    def describe(self) -> str:
        if self.name == NAMESPACES:
            return f"{self.name}: each node has an address of its own, and links are cut in the kernel"
        return f"{self.name}: links are cut by proxies between ports of this machine" + (
            "" if self.why is None else f", as there can be no namespaces: {self.why}"
        )

    def make(self, ports: Sequence[str], equipment: Collection[Capability], outside: Collection[Address]) -> Network:
        """`ports` are those of the system beside the main one, `equipment` is what the run is going to need, `outside`
        are servers that nodes have to reach; with proxies they reach all that this machine does."""
        return HostNetwork(ports, equipment, outside) if self.name == NAMESPACES else ProxiedNetwork(ports, equipment)


def choose(wanted: str | None = None) -> Choice:
    """None: namespaces, where this process may make them. Raises PlaceError when it can't have what is wanted."""
    if wanted == PROXIES:
        return Choice(PROXIES)
    why = privileges.unsupported()
    if why is None and not privileges.held():
        why = "this process has no right to make them; root has, and `fencepost run`"
    if why is None:
        return Choice(NAMESPACES)
    if wanted == NAMESPACES:
        raise PlaceError(f"there can be no namespaces here: {why}")
    return Choice(PROXIES, why)
