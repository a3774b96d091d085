"""Framing: a four-byte big-endian length, then that many bytes of MessagePack."""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator

from cluster.node.protocol import ToClient, ToNode, encode

#: The largest append that the core makes stays below a third of this.
FRAME_BYTES_MAX = 1 << 20

#: The frame limit until a connection identifies itself as a peer. The largest client request is only slightly larger
#: than the largest key.
REQUEST_BYTES_MAX = 4096

_LENGTH = struct.Struct(">I")


class FrameError(Exception):
    """The remote end sent bytes that violate lockd's wire protocol."""


class FrameReader:
    """Splits a byte stream into frames, buffering one frame of at most `limit` bytes.

    `check` may be set at any time. It receives each frame's length and first `head_bytes` bytes before the rest
    arrives, and raises FrameError if they do not match. Trusting a corrupted length would mean waiting for bytes that
    never come.
    """

    def __init__(self, limit: int = FRAME_BYTES_MAX, head_bytes: int = 0) -> None:
        self.limit = limit
        self.check: Callable[[int, bytes], None] | None = None
        self._head_bytes = head_bytes
        self._checked = False
        self._buffer = bytearray()

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Yield the frame bodies that `data` completes. `limit` may change between frames. Raises FrameError on an
        oversized frame."""
        buffer = self._buffer
        buffer += data
        start = 0
        while len(buffer) - start >= _LENGTH.size:
            (size,) = _LENGTH.unpack_from(buffer, start)
            if size > self.limit:
                raise FrameError(f"received a frame of {size} bytes; the limit is {self.limit}")
            end = start + _LENGTH.size + size
            if self.check is not None and not self._checked:
                head = bytes(buffer[start + _LENGTH.size : start + _LENGTH.size + self._head_bytes])
                if len(head) < self._head_bytes:
                    break
                self.check(size, head)
                self._checked = True
            if len(buffer) < end:
                break
            yield bytes(buffer[start + _LENGTH.size : end])
            start, self._checked = end, False
        del buffer[:start]


def framed(body: bytes) -> bytes:
    return _LENGTH.pack(len(body)) + body


def frame(message: ToNode | ToClient) -> bytes:
    """Encode a message as an unauthenticated frame."""
    return framed(encode(message))
