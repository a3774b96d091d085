"""Connections that several clients use at the same time, as the parts of a program do that share a client.

An answer can then be taken for that to another call. And a call that was given up leaves its connection open: what
comes for it later must be nobody's. A client that hangs up in the middle of its own call ends the connection for all.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from cluster.systems.base import KnowsConnection, LockClient, Outcome, TagsRequests

Open = Callable[[str, int], Awaitable[LockClient]]


@dataclass(slots=True)
class _Line:
    """One connection, and how many use it."""

    client: LockClient
    users: int = 0

    @property
    def connected(self) -> bool:
        return not isinstance(self.client, KnowsConnection) or self.client.connected


class Sharing:
    """Has `shared` clients of the same of `nodes` nodes use one connection; `open` makes one."""

    def __init__(self, open: Open, nodes: int, shared: int) -> None:
        self._open, self._nodes, self._shared = open, nodes, shared
        self._lines: dict[tuple[str, int], _Line] = {}

    async def connect(self, node: str, thread: int) -> LockClient:
        """Raises what `open` raises."""
        place = node, thread // self._nodes // self._shared
        line = self._lines.get(place)
        if line is None or not line.users or not line.connected:
            line = self._lines[place] = _Line(await self._open(node, thread))
        line.users += 1
        return Share(line)


@dataclass(slots=True)
class Share:
    """One client's part in a connection."""

    _line: _Line
    #: Of the next call.
    tag: str = ""
    _calls: int = field(default=0, init=False)
    _left: bool = field(default=False, init=False)

    @property
    def connected(self) -> bool:
        return self._line.connected

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        return await self._call(self._line.client.acquire, key, lease_ms, wait_ms)

    async def release(self, key: str, token: int) -> Outcome:
        return await self._call(self._line.client.release, key, token)

    async def inspect(self, key: str) -> Outcome:
        return await self._call(self._line.client.inspect, key)

    async def _call(self, call: Callable[..., Awaitable[Outcome]], *args: object) -> Outcome:
        client = self._line.client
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
        self._line.users -= 1
        if self._calls or not self._line.users:
            await self._line.client.close()
