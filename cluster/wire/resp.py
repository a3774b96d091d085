"""Splits Redis traffic (RESP2 and RESP3) into messages, and labels each with its command or status.

The parsers of client libraries cannot be used, because they do not expose message boundaries.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator, Sequence
from functools import lru_cache

from cluster.wire.decoder_interface import DecodeError, FrameBuffer, Message

_STRINGS, _LISTS, _MAPS, _LINES = b"$=!", b"*>~", b"%", b"+-:_#,("
_COMMAND = re.compile(rb"[A-Za-z._]{1,24}")
_STATUS = re.compile(rb"\+(OK|PONG|QUEUED)\r|:(-?\d{1,19})\r")
_ERROR = re.compile(rb"-([A-Z]{1,16})\b")
_PUBLISHED = (b"message", b"pmessage", b"smessage", b"invalidate")


class Resp:
    def __init__(self) -> None:
        self._requests, self._replies = FrameBuffer(length), FrameBuffer(length)
        self._in_transaction = False

    def requests(self, chunk: bytes) -> Iterator[Message]:
        for offset, frame in self._requests.feed(chunk):
            label = _command(*_parse(frame)[1][:2])
            yield Message(label, offset, in_transaction=self._in_transaction)
            if label in ("MULTI", "EXEC", "DISCARD", "RESET"):
                self._in_transaction = label == "MULTI"

    def replies(self, chunk: bytes) -> Iterator[Message]:
        for offset, frame in self._replies.feed(chunk):
            if frame[0] in _LISTS and (strings := _parse(frame)[1]) and strings[0] in _PUBLISHED:
                yield Message("message", offset, None)
            else:
                yield Message(_result(frame), offset)


def length(buffer: bytes) -> int | None:
    """Return the size in bytes of the first value; None if it is not known yet."""
    return _parse(buffer)[0]


@lru_cache(maxsize=32)  # a request is parsed for its size, its label and its error reply, and handshakes are all alike
def _parse(buffer: bytes) -> tuple[int | None, Sequence[bytes]]:
    """Return the size of the first value (None if unknown so far) and the bulk strings in it."""
    position, missing = 0, 1
    strings: list[bytes] = []
    while missing:
        if (end := buffer.find(b"\r\n", position)) < 0:
            return None, strings
        kind, header, position = buffer[position], buffer[position + 1 : end], end + 2
        missing -= 1
        if kind in _STRINGS:
            if (size := int(header)) >= 0:
                strings.append(buffer[position : position + size])
                position += size + 2
        elif kind in _LISTS or kind in _MAPS:
            missing += max(int(header), 0) * (2 if kind in _MAPS else 1)
        elif kind not in _LINES:
            raise DecodeError("unknown RESP type")
    return position, strings


def _command(name: bytes = b"", argument: bytes = b"") -> str:
    """Return the command's name; for a script, with the start of the SHA-1 digest by which Redis knows it."""
    if not _COMMAND.fullmatch(name):
        raise DecodeError("not a command")
    label = name.decode().upper()
    if label == "EVAL":
        return f"EVAL {hashlib.sha1(argument, usedforsecurity=False).hexdigest()[:4]}"
    if label == "EVALSHA" and re.fullmatch(rb"[0-9a-f]{40}", argument):
        return f"EVALSHA {argument[:4].decode()}"
    return label


def _result(frame: bytes) -> str:
    if frame.startswith((b"$-1", b"*-1", b"_")):
        return "nil"
    if status := _STATUS.match(frame):
        return (status[1] or status[2]).decode()
    if error := _ERROR.match(frame):
        return f"error {error[1].decode()}"
    return "list" if frame[0] in _LISTS else "value"
