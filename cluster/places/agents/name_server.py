"""Makes DNS in an agent's network namespace behave as it does for an ordinary container.

Docker resolves a container's names only while it runs. An agent keeps running, and holds the names of its dead node. So
the packet filter sends the queries for Docker's resolver here. Those for a dead container's names are answered from the
harness's table, and all others are passed on.

Docker forwards names that it does not know to UPSTREAM. Queries for that address come here too and get NXDOMAIN, so no
query leaves the run and none waits for a timeout.

Only UDP is handled. The message format is that of RFC 1035, section 4.1.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from collections.abc import Callable, Mapping, Sequence

from cluster.address import LOOPBACK
from cluster.places.agents.packet_filter import PROXY_MARK

DOCKER_RESOLVER = ("127.0.0.11", 53)
#: An address on which nothing listens. A node may run a DNS server of its own on 127.0.0.1.
UPSTREAM = "127.0.0.153"
#: How long glibc waits before it asks again.
FORWARD_BUDGET_S = 5.0

_HEADER = struct.Struct("!2s5H")
_REPLY, _NO_SUCH_NAME = 0x8180, 3
_TYPE_A = b"\x00\x01"
#: A pointer to the question's name, type A, class IN, Docker's time to live, and the length of an address.
_RECORD = struct.pack("!HHHIH", 0xC000 | _HEADER.size, 1, 1, 600, 4)


def question(query: bytes) -> tuple[str, int]:
    """Return the name that a query asks for, and the offset at which its question ends. Raises IndexError."""
    labels, at = [], _HEADER.size
    while length := query[at]:
        labels.append(query[at + 1 : at + 1 + length].decode("latin-1").lower())
        at += 1 + length
    return ".".join(labels), at + 5


def reply(query: bytes, addresses: Sequence[str]) -> bytes:
    """Return the reply for a name with these IPv4 addresses; NXDOMAIN if it has none. Raises IndexError."""
    asked = query[_HEADER.size : question(query)[1]]
    records = [_RECORD + socket.inet_aton(address) for address in addresses if asked[-4:-2] == _TYPE_A]
    header = _HEADER.pack(query[:2], _REPLY | (0 if addresses else _NO_SUCH_NAME), 1, len(records), 0, 0)
    return b"".join([header, asked, *records])


class NameServer:
    def __init__(self) -> None:
        #: The names that a dead container has, each with the addresses of the running ones that share it.
        self.overrides: Mapping[str, Sequence[str]] = {}

    async def open(self) -> dict[str, int]:
        """Start listening. Return the local port to which the queries for each address must be redirected."""
        lookups = {DOCKER_RESOLVER[0]: lambda name: self.overrides.get(name), UPSTREAM: lambda _: ()}
        return {address: await _Listener(lookup).open() for address, lookup in lookups.items()}


class _Listener(asyncio.DatagramProtocol):
    """Answers with the addresses that `lookup` returns for a name. If that is None, Docker answers."""

    _transport: asyncio.DatagramTransport

    def __init__(self, lookup: Callable[[str], Sequence[str] | None]) -> None:
        self._lookup = lookup
        self._forwards: set[asyncio.Task[None]] = set()

    async def open(self) -> int:
        self._transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(lambda: self, (LOOPBACK, 0))
        return int(self._transport.get_extra_info("sockname")[1])

    def datagram_received(self, query: bytes, client: tuple[str, int]) -> None:
        with contextlib.suppress(IndexError):  # not a query
            if (addresses := self._lookup(question(query)[0])) is not None:
                self._transport.sendto(reply(query, addresses), client)
                return
            self._forwards.add(task := asyncio.create_task(self._forward(query, client)))
            task.add_done_callback(self._forwards.discard)

    async def _forward(self, query: bytes, client: tuple[str, int]) -> None:
        with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as resolver:
            resolver.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, PROXY_MARK)
            resolver.setblocking(False)
            # From the clients' address, a later query with the same port would follow this one's NAT entry to Docker.
            resolver.bind((UPSTREAM, 0))
            resolver.connect(DOCKER_RESOLVER)
            resolver.send(query)
            async with asyncio.timeout(FORWARD_BUDGET_S):
                self._transport.sendto(await asyncio.get_running_loop().sock_recv(resolver, 65535), client)
