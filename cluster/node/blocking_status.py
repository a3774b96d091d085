"""A node's status, asked for without an event loop: asyncio takes longer to load than a health check may take."""

from __future__ import annotations

import socket
from typing import Any

import msgspec

from cluster.node.protocol import Refused, StatusReply, StatusRequest, ToClient
from cluster.node.secure import Channel
from cluster.node.wire import FRAME_BYTES_MAX, FrameError


def status(host: str, port: int, timeout_s: float, secret: bytes | None) -> dict[str, Any]:
    """As `Client.status`, on a connection of its own. Raises OSError."""
    channel = Channel(secret, opens=True, limit=FRAME_BYTES_MAX)
    with socket.create_connection((host, port), timeout_s) as connection:
        connection.sendall(channel.take_reply() + channel.seal(StatusRequest(1)))
        try:
            while data := connection.recv(1 << 16):
                for body in channel.receive(data):
                    match msgspec.msgpack.decode(body, type=ToClient):
                        case StatusReply(_, found):
                            return found
                        case Refused(error=why):
                            raise ConnectionError(why.removeprefix("bad-request: "))
                connection.sendall(channel.take_reply())
        except (FrameError, msgspec.DecodeError) as error:
            raise ConnectionError(str(error)) from error
    raise ConnectionError("connection-lost")
