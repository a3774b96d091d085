"""Probe connections. They use reserved source ports, so that replies pass every cut (`packet_filter`, rule 4), and are
reset when closed."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import socket
import struct
from collections.abc import AsyncIterator, Awaitable, Callable

from cluster.address import LOOPBACK, Address
from cluster.places.agents.packet_filter import PROBE_PORTS

#: An upper bound for connecting; callers time out earlier.
CONNECT_BUDGET_S = 10.0
PIECE_BYTES = 64 * 1024

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class ProbePorts:
    """Connects from the probe ports. `make` creates a socket in the source's network (default: this thread's)."""

    def __init__(
        self, make: Callable[[int, int], Awaitable[socket.socket]] | None = None, ports: range = PROBE_PORTS
    ) -> None:
        self._make = make
        self._count = len(ports)
        self._ports = itertools.cycle(ports)

    async def dial(self, host: str, port: int) -> Streams:
        """Connect from a free probe port. Raises OSError."""
        async with asyncio.timeout(CONNECT_BUDGET_S):
            return await asyncio.open_connection(sock=await self._connected(host, port))

    async def _connected(self, host: str, port: int) -> socket.socket:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        for source in itertools.islice(self._ports, self._count):
            kind = family, socket.SOCK_STREAM
            sock = socket.socket(*kind) if self._make is None else await self._make(*kind)
            sock.setblocking(False)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            # Reset on close, so that no probe data is delivered after the link heals.
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
            try:
                try:
                    sock.bind(("", source))
                except OSError:
                    sock.close()
                    continue
                await asyncio.get_running_loop().sock_connect(sock, (host, port))
            except BaseException:
                sock.close()
                raise
            return sock
        raise OSError("all source ports reserved for probes are in use")


@contextlib.asynccontextmanager
async def relay(dial: Callable[[], Awaitable[Streams]]) -> AsyncIterator[Address]:
    """Yield a loopback address that relays each connection to `dial()`, until the context exits."""
    tasks: set[asyncio.Task[object]] = set()

    async def lead_on(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        tasks.add(task)
        try:
            # Python 3.11's streams log an error if a handler is cancelled.
            with contextlib.suppress(OSError, asyncio.CancelledError):
                await pipe((reader, writer), await dial())
        finally:
            tasks.discard(task)
            writer.close()

    server = await asyncio.start_server(lead_on, LOOPBACK, 0)
    try:
        yield Address(*server.sockets[0].getsockname()[:2])
    finally:
        server.close()
        if remaining := tuple(tasks):
            for task in remaining:
                task.cancel()
            await asyncio.wait(remaining)


async def pipe(here: Streams, there: Streams) -> None:
    """Relay data in both directions until either side closes, then reset the outgoing connection `there`."""
    ways = [asyncio.create_task(_copy(*way)) for way in ((here[0], there[1]), (there[0], here[1]))]
    try:
        await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for way in ways:
            way.cancel()
        there[1].transport.abort()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        while piece := await reader.read(PIECE_BYTES):
            writer.write(piece)
            await writer.drain()
