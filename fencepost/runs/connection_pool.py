"""`workload.shared`: several clients use one connection concurrently, like threads that share a client object.

This exposes replies that are matched to the wrong call. An abandoned call leaves the connection open, so its late reply
must be discarded. A client that disconnects during its own call closes the connection for all its users.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from cluster.systems.base import KnowsConnection, LockClient, Outcome, TagsRequests

Open = Callable[[str, int], Awaitable[LockClient]]


@dataclass(slots=True)
class _Connection:
    """A connection and its number of users."""

    client: LockClient
    users: int = 0

    @property
    def connected(self) -> bool:
        return not isinstance(self.client, KnowsConnection) or self.client.connected


class ConnectionPool:
    """A connection pool in which each group of `shared` clients of one node uses the same connection.

    `open` creates a connection.
    """

    def __init__(self, open: Open, nodes: int, shared: int) -> None:
        self._open, self._nodes, self._shared = open, nodes, shared
        self._connections: dict[tuple[str, int], _Connection] = {}

    async def connect(self, node: str, thread: int) -> LockClient:
        """Return a handle on the thread's shared connection. Exceptions from `open` propagate."""
        group = node, thread // self._nodes // self._shared
        connection = self._connections.get(group)
        if connection is None or not connection.users or not connection.connected:
            connection = self._connections[group] = _Connection(await self._open(node, thread))
        connection.users += 1
        return PooledClient(connection)


@dataclass(slots=True)
class PooledClient:
    """One client's handle on a shared connection."""

    _connection: _Connection
    #: The tag for the next call.
    tag: str = ""
    _calls: int = field(default=0, init=False)
    _left: bool = field(default=False, init=False)

    @property
    def connected(self) -> bool:
        return self._connection.connected

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        return await self._call(self._connection.client.acquire, key, lease_ms, wait_ms)

    async def release(self, key: str, token: int) -> Outcome:
        return await self._call(self._connection.client.release, key, token)

    async def inspect(self, key: str) -> Outcome:
        return await self._call(self._connection.client.inspect, key)

    async def _call(self, call: Callable[..., Awaitable[Outcome]], *args: object) -> Outcome:
        client = self._connection.client
        if isinstance(client, TagsRequests):
            client.tag = self.tag
        self._calls += 1
        try:
            return await call(*args)
        finally:
            self._calls -= 1

    async def close(self) -> None:
        if self._left:
            return
        self._left = True
        self._connection.users -= 1
        if self._calls or not self._connection.users:
            await self._connection.client.close()
