"""Ways of clients to nodes through proxies, for what a packet filter can't do: it knows packets, not answers."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from cluster.errors import PlaceError
from cluster.places.proxies.links import Links
from cluster.systems.base import Address


class ClientProxies:
    """One for each node, in front of where it is found at `targets`."""

    def __init__(self, targets: Mapping[str, Address]) -> None:
        self._links = Links(targets, doors=True)

    async def open(self) -> None:
        try:
            await self._links.open(sources=())
        except OSError as problem:
            raise PlaceError(f"there can be no proxies between clients and nodes: {problem}") from problem

    def address(self, node: str) -> Address:
        found = self._links.door(node)
        assert found is not None, "opened before it is asked for"
        return found

    def shut(self, nodes: Collection[str]) -> None:
        """Cut clients off from exactly these nodes, in both directions."""
        self._links.shut_doors(nodes)

    def lose_reply(self, node: str, lose: bool = True) -> None:
        """Lose the node's next answer to a client, with the connection that it comes by; or lose none any more."""
        self._links.lose_reply(node, lose)

    def replies_lost(self, node: str) -> int:
        return self._links.replies_lost(node)

    def close(self) -> None:
        self._links.close()
