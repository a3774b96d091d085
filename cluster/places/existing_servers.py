"""The place `existing`: servers that are already running, and are never started, stopped or modified.

Faults affect only clients and their connections, which then go through our proxies.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from pathlib import Path

from cluster.errors import PlaceError
from cluster.places.base import Capability, Link, ProcessState, usable
from cluster.places.proxies.client_proxies import ClientProxies
from cluster.systems.base import Address, System


class ExistingPlace:
    """A place whose servers are already running. `servers` lists the nodes' addresses in order."""

    name = "existing"
    capabilities = frozenset({Capability.CUT_CLIENTS})
    #: Distinguishes it from places that create their nodes.
    takes_servers = True

    def __init__(self, system: System, nodes: Sequence[str], folder: Path, *, servers: Sequence[Address]) -> None:
        self.system = system
        self.nodes: Sequence[str] = tuple(nodes)
        self._servers = dict(zip(nodes, servers, strict=True))
        self._equipment: frozenset[Capability] = frozenset()
        self._client_proxies: ClientProxies | None = None

    def system_version(self) -> str:
        return f"{self.system.name} at {', '.join(map(str, self._servers.values()))}"

    def equip(self, capabilities: Collection[Capability]) -> None:
        self._equipment = usable(capabilities, self.system)

    async def start(self) -> None:
        if Capability.CUT_CLIENTS in self._equipment:
            self._client_proxies = ClientProxies(self._servers)
            await self._client_proxies.open()

    def address(self, node: str) -> Address:
        return self._servers[node]

    def client_address(self, node: str) -> Address:
        return self.address(node) if self._client_proxies is None else self._client_proxies.address(node)

    async def cut_clients(self, nodes: Collection[str]) -> None:
        if self._client_proxies is None:
            raise PlaceError("cannot partition the clients: they have no separate route")
        self._client_proxies.cut(nodes)

    async def state(self, node: str) -> ProcessState:
        """Assume that the server is running. Readiness probes show whether it serves."""
        return ProcessState.RUNNING

    async def account(self, node: str) -> str:
        return f"{node} is at {self.address(node)}, and did not pass the readiness probe"

    async def close(self) -> None:
        if self._client_proxies is not None:
            self._client_proxies.close()

    # ---- unsupported on external servers

    async def start_node(self, node: str) -> None:
        raise _not_ours(node)

    async def kill_node(self, node: str) -> None:
        raise _not_ours(node)

    async def stop_node(self, node: str) -> None:
        raise _not_ours(node)

    async def pause_node(self, node: str) -> None:
        raise _not_ours(node)

    async def resume_node(self, node: str) -> None:
        raise _not_ours(node)

    async def set_cuts(self, links: Iterable[Link]) -> None:
        for link in links:
            raise _not_ours(link.source)

    async def probe_link(self, link: Link, timeout: float) -> bool:
        raise _not_ours(link.source)


def _not_ours(node: str) -> PlaceError:
    return PlaceError(f"{node} is an existing server, which Fencepost does not start, stop or partition")
