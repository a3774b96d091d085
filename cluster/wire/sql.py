"""Labels for the PostgreSQL and MySQL protocols: a statement's verb and the lock function that it calls."""

from __future__ import annotations

import re
from collections.abc import Iterator

from cluster.wire.decoder_interface import NO_CHANGE, DecodeError, FrameBuffer, Message

_VERB = re.compile(
    rb"\s*(alter|begin|call|commit|create|deallocate|delete|discard|do|drop|insert|listen|lock|notify|release|replace"
    rb"|reset|rollback|savepoint|select|set|show|start|unlock|update|with)\b",
    re.IGNORECASE,
)
_FUNCTION = re.compile(
    rb"\b(pg_(try_)?advisory_(xact_)?(un)?lock(_shared|_all)?|pg_locks|set_config"
    rb"|(get|release|is_used|is_free)_lock|release_all_locks)\b",
    re.IGNORECASE,
)
#: Blanks and line comments. MySQL executes what follows `/*!VERSION`.
_FILLER = re.compile(rb"(?:[\s;]|(?:--|#).*|/\*M?!\d*)*+")
_COMMENT_EDGE = re.compile(rb"/\*|\*/")
_INFALLIBLE = re.compile(
    rb"\Z|(abort|begin|commit|deallocate|discard|end|prepare\s+transaction|release|reset|rollback|savepoint|set|start"
    rb"|use|xa)\b",
    re.IGNORECASE,
)
#: The statements whose replies count the affected rows, and PostgreSQL's command tags if there were none.
_WRITES = ("INSERT", "UPDATE", "DELETE")
_NO_ROWS = (b"INSERT 0 0\0", b"UPDATE 0\0", b"DELETE 0\0")
#: PostgreSQL's requests for TLS and for GSSAPI, each answered by a single byte.
NEGOTIATIONS = (b"\x04\xd2\x16\x2f", b"\x04\xd2\x16\x30")
_MYSQL_COMMANDS = {1: "quit", 2: "use", 14: "ping", 24: "long data", 25: "close"}
_MYSQL_PREPARE, _MYSQL_EXECUTE = 22, 23
_MYSQL_QUERY, _MYSQL_UNANSWERED, _MYSQL_TLS_REQUEST_BYTES = 3, (1, 24, 25), 36


def _statement(text: bytes) -> str:
    verb, function = _VERB.match(text), _FUNCTION.search(text)
    return (verb[1].decode().upper() if verb else "SQL") + (f" {function[1].decode().lower()}" if function else "")


def _is_infallible(text: bytes, *, nested_comments: bool) -> bool:
    """Return whether a statement is empty, or controls the transaction or the session."""
    start = 0
    while (filler := _FILLER.match(text, start)) and text.startswith(b"/*", start := filler.end()):
        depth = 0
        for edge in _COMMENT_EDGE.finditer(text, start):
            depth = depth * nested_comments + (1 if edge[0] == b"/*" else -1)
            if depth <= 0:
                start = edge.end()
                break
        else:
            return True  # only a syntax error can answer it
    return _INFALLIBLE.match(text, start) is not None


def _postgresql_statement(text: bytes) -> tuple[str, bool]:
    return _statement(text), _is_infallible(text, nested_comments=True)


class PostgreSQL:
    """The decoder for the PostgreSQL protocol.

    A request is a simple query or an extended one up to its Sync; its reply ends with ReadyForQuery.
    """

    def __init__(self) -> None:
        self._requests, self._replies = FrameBuffer(_postgresql_length), FrameBuffer(_postgresql_length)
        self._prepared: dict[bytes, tuple[str, bool]] = {}
        self._negotiating = False
        self._label, self._infallible, self._result = "sync", False, "ok"
        #: The command tags of the current reply.
        self._tags: list[bytes] = []

    def requests(self, chunk: bytes) -> Iterator[Message]:
        start = 0
        for offset, frame in self._requests.feed(chunk):
            kind, fields = frame[:1], frame[5:].split(b"\0", 2)
            if kind == b"\0":
                self._negotiating = frame[4:8] in NEGOTIATIONS
                yield Message("negotiate" if self._negotiating else "login", offset)
            elif kind == b"P":
                self._prepared[fields[0]], self._label = _postgresql_statement(fields[1]), "prepare"
            elif kind == b"B":
                self._label, self._infallible = self._prepared.get(fields[1], ("execute", False))
            elif kind == b"X":
                yield Message("quit", offset, None)
            elif kind in (b"Q", b"S"):
                if kind == b"Q":
                    self._label, self._infallible = _postgresql_statement(fields[0])
                yield Message(self._label, start, infallible=self._infallible)
                start, self._label = min(offset + len(frame), len(chunk) - 1), "sync"

    def replies(self, chunk: bytes) -> Iterator[Message]:
        if self._negotiating:
            self._negotiating = False
            if chunk != b"N":
                raise DecodeError("encrypted")
            yield Message("no")
            return
        for _, frame in self._replies.feed(chunk):
            if frame[:1] == b"E":
                code = re.search(rb"\0C([0-9A-Z]{5})\0", frame)
                self._result = f"error {code[1].decode()}" if code else "error"
            elif frame[:1] == b"D":
                self._result = {b"t": "true", b"f": "false"}.get(frame[11:], "rows")
            elif frame[:1] == b"C":
                self._tags.append(frame[5:])
            elif frame[:1] == b"Z":
                unchanged = self._result == "ok" and self._tags and all(tag in _NO_ROWS for tag in self._tags)
                yield Message(NO_CHANGE if unchanged else self._result)
                self._result = "ok"
                self._tags = []


def _postgresql_length(buffer: bytes) -> int | None:
    if len(buffer) < 5:
        return None
    # Start-up messages have no type byte.
    return int.from_bytes(buffer[:4]) if buffer[0] == 0 else 1 + int.from_bytes(buffer[1:5])


class MySQL:
    """The decoder for the MySQL protocol.

    A command is a packet with sequence number 0; its reply is labelled by the first packet that follows.
    """

    def __init__(self) -> None:
        self._requests, self._replies = FrameBuffer(_mysql_length), FrameBuffer(_mysql_length)
        self._waiting = False
        #: Whether the next reply counts the rows that a write affected.
        self._counts_rows = False
        #: The IDs of the prepared statements that cannot fail, and whether the next reply names another.
        self._infallible: set[bytes] = set()
        self._prepares_infallible = False

    def requests(self, chunk: bytes) -> Iterator[Message]:
        for offset, frame in self._requests.feed(chunk):
            self._waiting = True
            self._counts_rows = False
            if frame[3] == 1 and len(frame) == _MYSQL_TLS_REQUEST_BYTES:
                raise DecodeError("encrypted")
            if frame[3]:
                yield Message("login", offset)
            elif frame[4] == _MYSQL_QUERY:
                text = frame[5:].lstrip(b"\0\1")
                self._counts_rows = _statement(text) in _WRITES and b";" not in text.rstrip(b"; \n")
                yield Message(_statement(text), offset, infallible=_is_infallible(text, nested_comments=False))
            elif frame[4] == _MYSQL_PREPARE:
                self._prepares_infallible = _is_infallible(frame[5:], nested_comments=False)
                yield Message("prepare", offset)
            elif frame[4] == _MYSQL_EXECUTE:
                yield Message("execute", offset, infallible=frame[5:9] in self._infallible)
            else:
                label = _MYSQL_COMMANDS.get(frame[4], "command")
                yield Message(label, offset, None if frame[4] in _MYSQL_UNANSWERED else 0)

    def replies(self, chunk: bytes) -> Iterator[Message]:
        for offset, frame in self._replies.feed(chunk):
            if self._waiting:
                if self._prepares_infallible and frame[4] == 0:
                    self._infallible.add(frame[5:9])
                self._waiting = self._prepares_infallible = False
                error = f"error {int.from_bytes(frame[5:7], 'little')}"
                success = NO_CHANGE if self._counts_rows and frame[5:6] == b"\0" else "ok"
                yield Message({0: success, 255: error}.get(frame[4], "rows"), offset)


def _mysql_length(buffer: bytes) -> int | None:
    return 4 + int.from_bytes(buffer[:3], "little") if len(buffer) >= 3 else None
