"""Proxies between clients and nodes. Unlike a packet filter, they can drop exactly one reply."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from cluster.errors import PlaceError
from cluster.places.proxies.links import Links
from cluster.systems.base import Address


class ClientProxies:
    """One client-facing TCP proxy per node in `targets`, able to block traffic or drop a reply."""

    def __init__(self, targets: Mapping[str, Address]) -> None:
        self._links = Links(targets, doors=True)

    async def open(self) -> None:
        try:
            await self._links.open(sources=())
        except OSError as problem:
            raise PlaceError(f"cannot start the proxies between clients and nodes: {problem}") from problem

    def address(self, node: str) -> Address:
        found = self._links.client_proxy(node)
        assert found is not None, "open() must be called first"
        return found

    def cut(self, nodes: Collection[str]) -> None:
        """Cut clients off from exactly these nodes, in both directions."""
        self._links.cut_clients(nodes)

    def lose_reply(self, node: str, lose: bool = True) -> None:
        """Set whether to drop the node's next reply to a client and reset that connection."""
        self._links.lose_reply(node, lose)

    def replies_lost(self, node: str) -> int:
        return self._links.replies_lost(node)

    def close(self) -> None:
        self._links.close()
