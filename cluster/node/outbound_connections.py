"""The outbound, one-way connection to a peer.

Raft tolerates message loss, so messages for an unreachable or slow peer are dropped. The leader notices from the
replies.

However, a client request is forwarded only once, and a node may learn of a leader before it has connected to it. A
message is therefore dropped as undeliverable only after a connection attempt that started later has failed.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable, Sequence

import msgspec

from cluster.node.authentication import Channel
from cluster.node.protocol import Hello, PeerMessage, Refused, ToClient, ToNode
from cluster.node.wire import REQUEST_BYTES_MAX, FrameError

log = logging.getLogger("lockd")

#: The send buffer limit for a slow peer. New messages beyond it are dropped.
UNSENT_BYTES_MAX = 4 << 20
#: How many messages may wait for the next attempt to connect.
WAITING_MAX = 256

RECONNECT_S_MIN = 0.02
RECONNECT_S_MAX = 0.5
CONNECT_S_MAX = 2.0
#: A longer handshake is waiting for lost or corrupted data, while messages pile up.
HANDSHAKE_S_MAX = 5.0

#: The kernel drops a connection after this long without a TCP acknowledgement.
UNACKNOWLEDGED_MS_MAX = 10_000

_decoder = msgspec.msgpack.Decoder(ToClient)


class Outbound(asyncio.Protocol):
    """An outbound connection to a peer. The peer sends back only handshake messages or a refusal."""

    def __init__(self, secret: bytes | None) -> None:
        self.lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.refused: str | None = None
        self._channel = Channel(secret, opens=True, limit=REQUEST_BYTES_MAX)
        self._transport: asyncio.Transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        tune(transport)
        transport.write(self._channel.take_reply())

    def data_received(self, data: bytes) -> None:
        try:
            for body in self._channel.receive(data):
                message = _decoder.decode(body)
                if isinstance(message, Refused):
                    raise FrameError(message.error)
            self._transport.write(self._channel.take_reply())
        except (FrameError, msgspec.DecodeError) as error:
            self.refused = str(error)
            self._transport.abort()

    def send(self, messages: Sequence[ToNode]) -> None:
        self._transport.write(b"".join(map(self._channel.seal, messages)))

    def has_buffer_space(self) -> bool:
        return self._transport.get_write_buffer_size() < UNSENT_BYTES_MAX

    def expect_proof(self) -> None:
        """Abort the connection if the peer has not authenticated yet."""
        if not self._channel.proved:
            self._transport.abort()

    def abort(self) -> None:
        self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.lost.done():
            self.lost.set_result(None)


class PeerLink:
    """Keeps reconnecting to `peer` until closed. Calls `lost` whenever the connection breaks."""

    def __init__(
        self, hello: Hello, peer: str, host: str, port: int, secret: bytes | None, lost: Callable[[], None]
    ) -> None:
        self._hello, self._secret = hello, secret
        self._peer, self._host, self._port = peer, host, port
        self._lost = lost
        self._connection: Outbound | None = None
        self._waiting: list[PeerMessage] = []
        self._refusal_logged: str | None = None
        self._task = asyncio.create_task(self._keep_connected(), name=f"link to {peer}")

    @property
    def connected(self) -> bool:
        return self._connection is not None

    def send(self, messages: Sequence[PeerMessage]) -> None:
        """Send the messages in order, in a single write."""
        connection = self._connection
        if connection is None:
            self._waiting += messages[: WAITING_MAX - len(self._waiting)]
        elif connection.has_buffer_space():
            connection.send(messages)

    async def close(self) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)
        if self._connection is not None:
            self._connection.abort()

    async def _keep_connected(self) -> None:
        loop = asyncio.get_running_loop()
        pause = RECONNECT_S_MIN
        while True:
            tried_for = len(self._waiting)
            try:
                async with asyncio.timeout(CONNECT_S_MAX):
                    _, connection = await loop.create_connection(lambda: Outbound(self._secret), self._host, self._port)
            except OSError:
                del self._waiting[:tried_for]
                await asyncio.sleep(pause)
                pause = min(2 * pause, RECONNECT_S_MAX)
                continue
            log.info("peer=%s event=connected", self._peer)
            connection.send([self._hello, *self._waiting])
            self._waiting.clear()
            self._connection = connection
            connected_at = loop.time()
            if self._secret is not None:
                loop.call_later(HANDSHAKE_S_MAX, connection.expect_proof)
            await connection.lost
            self._connection = None
            self._lost()
            self._log_loss(connection.refused)
            if loop.time() - connected_at > RECONNECT_S_MAX:
                pause = RECONNECT_S_MIN
            await asyncio.sleep(pause)
            pause = min(2 * pause, RECONNECT_S_MAX)

    def _log_loss(self, refused: str | None) -> None:
        if refused is None:
            log.info("peer=%s event=disconnected", self._peer)
        elif refused != self._refusal_logged:
            self._refusal_logged = refused
            log.error("peer=%s event=refused reason=%r", self._peer, refused)


def tune(transport: asyncio.BaseTransport) -> None:
    """Disable Nagle's algorithm, and time out connections to peers that have vanished."""
    sock = transport.get_extra_info("socket")
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if hasattr(socket, "TCP_USER_TIMEOUT"):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNACKNOWLEDGED_MS_MAX)
