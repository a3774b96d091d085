"""Inbound client and peer connections: limits, admission and dispatch."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

import msgspec

from cluster.node.authentication import Channel
from cluster.node.config import Config
from cluster.node.handshake_queue import HandshakeQueue
from cluster.node.outbound_connections import tune
from cluster.node.protocol import (
    Hello,
    LockRequest,
    PeerMessage,
    Ping,
    Pong,
    Refused,
    StatusReply,
    StatusRequest,
    ToClient,
    ToNode,
    versioned_cluster_name,
)
from cluster.node.wire import FRAME_BYTES_MAX, REQUEST_BYTES_MAX, FrameError

with contextlib.suppress(ImportError):  # POSIX only; checks and simulations do not use it
    import resource


log = logging.getLogger("lockd")

#: A connection is closed when its client leaves more than this unread.
UNREAD_BYTES_MAX = 1 << 20

#: Client and peer connections combined. With the request size limit, this bounds the memory of idle connections.
CONNECTIONS_MAX = 4096

#: Excess connections that are rejected with a message; any more are aborted. Their input must be drained: closing with
#: unread data would also discard the refusal, and the client could not know that nothing was served.
REJECTED_MAX = 128

#: How long a rejected client has to disconnect.
REJECTION_S_MAX = 2.0

#: File descriptors reserved for everything but admitted connections, with a margin.
OTHER_FILES = 64 + REJECTED_MAX

#: How long a new connection may stay silent. A real client sends its first message immediately.
FIRST_MESSAGE_S_MAX = 10.0

#: A grace period for the first message to arrive. At the connection limit, a connection that has been silent for longer
#: is evicted.
SILENT_S_MIN = 1.0

_decoder = msgspec.msgpack.Decoder(ToNode)


class Node(Protocol):
    """The server interface that connections use."""

    config: Config
    connections: Connections

    def status(self, *, digest: bool = False) -> dict[str, Any]: ...
    def on_request(self, number: int, request: LockRequest) -> None: ...
    def on_peer_message(self, peer: str, message: PeerMessage) -> None: ...
    def client_gone(self, number: int) -> None: ...
    def call_later(self, seconds: float, action: Callable[[], None]) -> asyncio.TimerHandle: ...


class Connections:
    """The open connections by number, and their admission control."""

    def __init__(self, call_soon: Callable[[Callable[[], None]], object]) -> None:
        self.limit = min(CONNECTIONS_MAX, _open_files_max() - OTHER_FILES)
        self.open: dict[int, Connection] = {}
        #: The connections that have not introduced themselves yet, oldest first.
        self.silent: dict[int, Connection] = {}
        self.newcomers = HandshakeQueue(call_soon)
        self._rejected: set[int] = set()

    def admit(self, connection: Connection) -> bool:
        """Try to admit a connection, and return whether it was admitted.

        At the limit, evict the oldest connection that has not introduced itself, so that idle sockets cannot lock
        clients out.
        """
        if len(self.open) >= self.limit:
            oldest = next(iter(self.silent.values()), None)
            if oldest is None or connection.since - oldest.since < SILENT_S_MIN:
                if len(self._rejected) >= REJECTED_MAX:
                    connection.abort()
                self._rejected.add(connection.number)
                return False
            oldest.abort()
            self.forget(oldest)
        self.open[connection.number] = self.silent[connection.number] = connection
        return True

    def forget(self, connection: Connection) -> None:
        self.open.pop(connection.number, None)
        self.silent.pop(connection.number, None)
        self._rejected.discard(connection.number)


class Connection(asyncio.Protocol):
    """An inbound connection from a client, or from a peer. A peer starts with Hello and gets no replies here."""

    def __init__(self, node: Node, number: int) -> None:
        self._node = node
        self._all = node.connections
        self.number = number
        self._channel = Channel(node.config.secret, opens=False, limit=REQUEST_BYTES_MAX)
        self._peer: str | None = None
        self._has_sent = self._rejected = False
        self.since = time.monotonic()
        self._transport: asyncio.Transport
        self._introduction: asyncio.TimerHandle

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        tune(transport)
        if self._all.admit(self):
            self._introduction = self._node.call_later(FIRST_MESSAGE_S_MAX, self._expect_introduction)
        else:
            self._reject(f"the node has reached its limit of {self._all.limit} connections")

    @property
    def introduced(self) -> bool:
        """Whether the other side has authenticated or, if there is no secret, sent any message."""
        return self._has_sent if self._node.config.secret is None else self._channel.proved

    def _expect_introduction(self) -> None:
        if self.waits:
            self._introduction = self._node.call_later(SILENT_S_MIN, self._expect_introduction)
        elif not self.introduced:
            self._refuse(f"no message received within {FIRST_MESSAGE_S_MAX:g} s")

    def connection_lost(self, exc: Exception | None) -> None:
        self._introduction.cancel()
        self._all.forget(self)
        if self._peer is None and not self._rejected:
            self._node.client_gone(self.number)

    def data_received(self, data: bytes) -> None:
        if self._transport.is_closing() or self._rejected:
            return
        if self.introduced:
            self._process(data)
        else:
            self._transport.pause_reading()
            self._all.silent.pop(self.number, None)
            self._all.newcomers.add(partial(self._process_handshake, data))

    def _process_handshake(self, data: bytes) -> None:
        if self._transport.is_closing():
            return
        self._process(data)
        if not self.introduced:
            self._all.silent[self.number] = self
        self._transport.resume_reading()

    @property
    def waits(self) -> bool:
        """Whether received data is waiting in the handshake queue."""
        return not self._transport.is_reading()

    def _process(self, data: bytes) -> None:
        try:
            for body in self._channel.receive(data):
                self._take(_decoder.decode(body))
            self._transport.write(self._channel.take_reply())
        except (FrameError, msgspec.DecodeError, UnicodeDecodeError) as error:
            self._refuse(str(error))

    def send(self, message: ToClient) -> None:
        if self._transport.is_closing():
            return
        self._transport.write(self._channel.seal(message))
        if self._transport.get_write_buffer_size() > UNREAD_BYTES_MAX:
            self._transport.abort()

    def abort(self) -> None:
        self._transport.abort()

    def _take(self, message: ToNode) -> None:
        if self._transport.is_closing():
            return
        self._has_sent = True
        match message:
            case Ping():
                self.send(Pong())
            case StatusRequest():
                self.send(StatusReply(message.id, self._node.status(digest=message.digest)))
            case Hello():
                self._greet(message)
            case _ if isinstance(message, LockRequest):
                if self._peer is None:
                    self._node.on_request(self.number, message)
                else:
                    self._refuse("a client request arrived on a peer connection")
            case _ if self._peer is None:
                self._refuse("a peer message arrived on a connection that did not begin with Hello")
            case _:
                self._node.on_peer_message(self._peer, message)

    def _greet(self, hello: Hello) -> None:
        config = self._node.config
        if hello.cluster == config.cluster:
            self._refuse(
                f"node {hello.node} runs an earlier lockd with an incompatible protocol: upgrade it and keep its data"
            )
        elif hello.cluster != versioned_cluster_name(config.cluster):
            self._refuse(
                f"node {hello.node} belongs to cluster {hello.cluster!r}, "
                f"this one to {versioned_cluster_name(config.cluster)!r}"
            )
        elif hello.node == config.id:
            self._refuse(f"another node is also named {hello.node}")
        else:
            self._peer = hello.node
            self._channel.allow(FRAME_BYTES_MAX)

    def _reject(self, why: str) -> None:
        """Reject the connection and discard its input."""
        self._rejected = True
        self.send(Refused(0, f"bad-request: {why}"))
        self._transport.write_eof()
        self._introduction = self._node.call_later(REJECTION_S_MAX, self.abort)

    def _refuse(self, why: str) -> None:
        log.warning("connection=%d event=refused reason=%r", self.number, why)
        self.send(Refused(0, f"bad-request: {why}"))
        self._transport.close()


def _open_files_max() -> int:
    """Raise the open-file limit as far as needed and allowed. Return the number of usable descriptors."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = CONNECTIONS_MAX + OTHER_FILES
    if hard != resource.RLIM_INFINITY:
        wanted = min(wanted, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
    return wanted
