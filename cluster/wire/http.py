"""Decodes HTTP/1 and HTTP/2 traffic, including gRPC, into requests and replies with short labels."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator

import h11
import hpack

from cluster.wire.decoder_interface import FrameBuffer, Message
from cluster.wire.fallback_decoder import VOCABULARY

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _CONTINUATION = 0, 1, 9
_END_HEADERS, _PADDED, _PRIORITY = 0x4, 0x8, 0x20


def _route(method: str, target: str) -> str:
    """Return the method and target with `*` for everything that could be a name or a secret."""
    path, _, query = target.partition("?")
    segments = [part if VOCABULARY.fullmatch(part) else "*" for part in path.split("/")[1:8]]
    names = [name for part in query.split("&") if VOCABULARY.fullmatch(name := part.partition("=")[0])]
    return f"{method[:8]} /{'/'.join(segments)}{'?' if names else ''}{'&'.join(names[:3])}"


class Http1:
    """The decoder for HTTP/1.

    It uses a new h11 parser per message, because an observer takes neither side of h11's state machine.
    """

    def __init__(self) -> None:
        self._request = h11.Connection(h11.SERVER)
        self._reply: h11.Connection | None = None
        self._methods: deque[bytes] = deque()

    def requests(self, chunk: bytes) -> Iterator[Message]:
        rest = chunk
        while rest:
            offset = len(chunk) - len(rest)
            self._request.receive_data(rest)
            while not isinstance(event := self._request.next_event(), h11.EndOfMessage):
                if not isinstance(event, h11.Event):
                    return
                if isinstance(event, h11.Request):
                    self._methods.append(event.method)
                    yield Message(_route(event.method.decode(), event.target.decode("latin-1")), offset)
            rest, self._request = self._request.trailing_data[0], h11.Connection(h11.SERVER)

    def replies(self, chunk: bytes) -> Iterator[Message]:
        rest = chunk
        while rest:
            offset = len(chunk) - len(rest)
            if self._reply is None:
                self._reply = h11.Connection(h11.CLIENT)
                self._reply.send(h11.Request(method=self._methods.popleft(), target="/", headers=[("host", "-")]))
            self._reply.receive_data(rest)
            while not isinstance(event := self._reply.next_event(), h11.EndOfMessage):
                if not isinstance(event, h11.Event):
                    return
                if isinstance(event, h11.Response):
                    yield Message(str(event.status_code), offset)
            rest, self._reply = self._reply.trailing_data[0], None


class Http2:
    """The decoder for HTTP/2 and gRPC.

    In gRPC each DATA frame is a message, so every keep-alive on a long-lived stream is a request of its own.
    """

    def __init__(self) -> None:
        self._requests, self._replies = _Frames(), _Frames()
        self._methods: dict[int, str] = {}
        self._responding: set[int] = set()

    def requests(self, chunk: bytes) -> Iterator[Message]:
        for offset, stream, headers in self._requests.feed(chunk):
            if headers is None:
                if stream in self._methods:
                    yield Message(self._methods[stream], offset, stream, mid_stream=stream in self._responding)
            elif headers.get("content-type", "").startswith("application/grpc"):
                method = re.search(r"\w{1,32}/\w{1,32}$", headers[":path"], re.ASCII)
                self._methods[stream] = method[0] if method else "gRPC"
            elif ":path" in headers:
                yield Message(_route(headers[":method"], headers[":path"]), offset, stream)

    def replies(self, chunk: bytes) -> Iterator[Message]:
        for offset, stream, headers in self._replies.feed(chunk):
            if headers is None:
                if stream in self._methods:
                    yield Message("message", offset, stream)
            elif "grpc-status" in headers:
                self._methods.pop(stream, None)
                self._responding.discard(stream)
                if status := int(headers["grpc-status"]):
                    yield Message(f"error {status}", offset, stream)
            elif stream in self._methods:
                self._responding.add(stream)
            elif ":status" in headers:
                yield Message(str(int(headers[":status"])), offset, stream)


class _Frames:
    """One direction of an HTTP/2 connection."""

    def __init__(self) -> None:
        self._buffer = FrameBuffer(_frame_length)
        self._hpack = hpack.Decoder()
        self._hpack.max_allowed_table_size = 1 << 20  # the peers negotiate it in SETTINGS, which are not read here
        self._block = b""

    def feed(self, chunk: bytes) -> Iterator[tuple[int, int, dict[str, str] | None]]:
        """Parse more bytes, and yield (byte offset, stream ID, headers) for each complete header block or DATA frame.

        For a DATA frame, the headers are None.
        """
        for offset, frame in self._buffer.feed(chunk):
            kind, flags, stream, payload = frame[3], frame[4], int.from_bytes(frame[5:9]), frame[9:]
            if kind == _DATA and payload:
                yield offset, stream, None
            elif kind in (_HEADERS, _CONTINUATION):
                if flags & _PADDED:
                    payload = payload[1 : len(payload) - payload[0]]
                self._block += payload[5:] if flags & _PRIORITY else payload
                if flags & _END_HEADERS:
                    block, self._block = self._block, b""
                    yield offset, stream, {str(name): str(value) for name, value in self._hpack.decode(block)}


def _frame_length(buffer: bytes) -> int | None:
    if len(buffer) < 3:
        return None
    return len(PREFACE) if buffer.startswith(b"PRI") else 9 + int.from_bytes(buffer[:3])
