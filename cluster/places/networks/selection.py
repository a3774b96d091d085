"""Chooses the network for the place `local`."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from cluster.errors import PlaceError
from cluster.places.base import Capability
from cluster.places.networks import privileges
from cluster.places.networks.base import Network
from cluster.places.networks.namespaced import HostNetwork
from cluster.places.networks.proxied import ProxiedNetwork
from cluster.systems.base import Address, System

NAMESPACES, PROXIES = "namespaces", "proxies"
NAMES = (NAMESPACES, PROXIES)


class Choice(NamedTuple):
    """The chosen network. If it is a fallback, `why` gives the reason and a remedy."""

    name: str
    why: str | None = None

    def describe(self) -> str:
        if self.name == NAMESPACES:
            return f"{self.name}: each node has an address of its own, and links are cut in the kernel"
        return f"{self.name}: links are cut by proxies between ports of this machine" + (
            "" if self.why is None else f", because namespaces are unavailable: {self.why}"
        )

    def refusal(self, system: System, nodes: int) -> str | None:
        """Return why that many nodes of the system cannot run on this network; None if they can."""
        if self.name == NAMESPACES or nodes == 1 or not getattr(system, "tells_addresses", False):
            return None
        return (
            f"nodes of {system.name} need addresses of their own, but this machine uses {self.describe()};"
            " use `place: docker`"
        )

    def make(self, ports: Sequence[str], equipment: Collection[Capability], outside: Collection[Address]) -> Network:
        """Create the network. `ports` names the system's additional ports, and `equipment` the capabilities that the
        run needs. `outside` lists the external servers that nodes must reach; with proxies, they reach whatever this
        machine can."""
        return HostNetwork(ports, equipment, outside) if self.name == NAMESPACES else ProxiedNetwork(ports, equipment)


def choose(wanted: str | None = None) -> Choice:
    """Return the `wanted` network, by default namespaces if permitted. Raises PlaceError if it is unavailable."""
    if wanted == PROXIES:
        return Choice(PROXIES)
    why = privileges.unsupported()
    if why is None and not privileges.held():
        why = "this process lacks the privileges to create them; run as root or use `fencepost run`"
    if why is None:
        return Choice(NAMESPACES)
    if wanted == NAMESPACES:
        raise PlaceError(f"namespaces are unavailable: {why}")
    return Choice(PROXIES, why)
