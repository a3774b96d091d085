"""Labels for the MongoDB wire protocol: command names and error codes."""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator

from cluster.wire.decoder_interface import NO_CHANGE, FrameBuffer, Message

_OP_QUERY, _OP_MSG = 2004, 2013
_MORE_TO_COME, _DOCUMENT_SEQUENCE = 0x2, 1
#: The length, the request's ID, the ID of the request that is answered, the opcode, and the flags.
_HEADER = struct.Struct("<iiiiI")
#: A command's name is the first key of its BSON document, after the document's length and the value's type.
_NAME = re.compile(rb".{5}([A-Za-z]{1,32})\0", re.DOTALL)
_CODE = re.compile(rb"\x10code\0(.{4})", re.DOTALL)
#: A write's count of documents is 0. It is the first field of the reply, or of findAndModify's `lastErrorObject`.
_NO_DOCUMENTS = re.compile(rb"\0.{4}(\x03lastErrorObject\0.{4})?\x10n\0\0\0\0\0", re.DOTALL)


class MongoDB:
    def __init__(self) -> None:
        self._requests, self._replies = FrameBuffer(_length), FrameBuffer(_length)

    def requests(self, chunk: bytes) -> Iterator[Message]:
        for offset, frame in self._requests.feed(chunk):
            _, number, _, opcode, flags = _HEADER.unpack_from(frame)
            unanswered = opcode == _OP_MSG and flags & _MORE_TO_COME
            yield Message(_command(opcode, frame[_HEADER.size :]), offset, None if unanswered else number)

    def replies(self, chunk: bytes) -> Iterator[Message]:
        for offset, frame in self._replies.feed(chunk):
            code = _CODE.search(frame) if b"\x02errmsg\0" in frame else None
            success = NO_CHANGE if _NO_DOCUMENTS.match(frame, _HEADER.size) else "ok"
            label = f"error {int.from_bytes(code[1], 'little')}" if code else success
            yield Message(label, offset, _HEADER.unpack_from(frame)[2])


def _command(opcode: int, body: bytes) -> str:
    if opcode == _OP_QUERY:  # drivers use it only for their first `hello`
        document = body.partition(b"\0")[2][8:]
    elif opcode == _OP_MSG:
        while body[0] == _DOCUMENT_SEQUENCE:
            body = body[1 + int.from_bytes(body[1:5], "little") :]
        document = body[1:]
    else:
        return "compressed"
    name = found[1].decode() if (found := _NAME.match(document)) else "command"
    return "hello" if name.lower() == "ismaster" else name


def _length(buffer: bytes) -> int | None:
    return int.from_bytes(buffer[:4], "little") if len(buffer) >= 4 else None
