"""The interface of the protocol decoders, and the labelled messages that they produce.

A label names a command or a status and never contains an argument, a header or a payload. Labels are the only content
that is stored, which is how credentials stay out of the run directory.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Protocol

import msgspec

#: A connection with a larger message is no longer decoded.
MESSAGE_BYTES_MAX = 1024 * 1024
#: The label of the reply to a write that affected no row or document.
NO_CHANGE = "no change"


class DecodeError(ValueError):
    """The bytes do not follow the protocol."""


class Message(msgspec.Struct, frozen=True):
    """A decoded request or reply. A decoder returns it when it is fed the chunk with the message's last byte.

    `offset` is where the message starts in that chunk, or 0 if it started in an earlier one. `channel` pairs messages:
    a reply answers the oldest unanswered request with the same channel. It is None for a server notification, and for a
    request that gets no reply.
    """

    label: str
    offset: int = 0
    channel: int | None = 0
    #: Whether it is a Redis command after MULTI, up to and including EXEC.
    in_transaction: bool = False
    #: Whether it is an SQL statement that does not fail on an open connection, or whose failure ends the transaction.
    infallible: bool = False
    #: Whether it is a gRPC message on a stream whose response has begun.
    mid_stream: bool = False


class Decoder(Protocol):
    """Splits both directions of one connection into messages."""

    def requests(self, chunk: bytes) -> Iterator[Message]: ...

    def replies(self, chunk: bytes) -> Iterator[Message]: ...


class FrameBuffer:
    """Reassembles frames. `length` returns the size of the frame that starts a buffer, or None if not yet known."""

    def __init__(self, length: Callable[[bytes], int | None]) -> None:
        self._length = length
        self._buffer = b""

    def feed(self, chunk: bytes) -> Iterator[tuple[int, bytes]]:
        """Yield the offset in `chunk` and the content of each completed frame. Raises DecodeError."""
        offset = -len(self._buffer)
        self._buffer += chunk
        while self._buffer:
            size = self._length(self._buffer)
            if not 0 < (len(self._buffer) if size is None else size) <= MESSAGE_BYTES_MAX:
                raise DecodeError("implausible message size")
            if size is None or size > len(self._buffer):
                return
            frame, self._buffer = self._buffer[:size], self._buffer[size:]
            yield max(offset, 0), frame
            offset += size
