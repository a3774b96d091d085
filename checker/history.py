"""Reads histories: what the clients and the nemesis did, in one total order.

A history is a JSON Lines file with one event per line. An event's position is its `index`, consecutive from 0. `time`
is in nanoseconds since the start of the run, on the recorder's monotonic clock.

A recorder that is killed may leave an incomplete last line, which is dropped with a warning. Any other defect is an
error that names the line, because guessing what a line meant could produce any verdict. Unknown fields are ignored.
"""

from __future__ import annotations

import codecs
import gc
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

import msgspec

from checker.events import NEMESIS, Event, EventType, HistoryError, HistoryWriter, Recorder
from checker.operations import OPEN, Operation, pair

__all__ = [
    "NEMESIS",
    "OPEN",
    "Event",
    "EventType",
    "History",
    "HistoryError",
    "HistoryWriter",
    "Operation",
    "Recorder",
    "read",
]


@dataclass(frozen=True, slots=True)
class History:
    """A well-formed history; create one with `History.of(events)`.

    `operations` are the clients' operations in invocation order, and `by_key` groups them by key.
    """

    events: Sequence[Event]
    operations: Sequence[Operation]
    by_key: Mapping[str, Sequence[Operation]]
    warnings: tuple[str, ...] = ()

    @classmethod
    def of(cls, events: Iterable[Event], warnings: Sequence[str] = ()) -> History:
        """Pair invocations with their completions, and validate them. Raises HistoryError."""
        listed = list(events)
        if not listed:
            raise HistoryError("the history is empty: there is nothing to check")
        operations, odd = pair(listed)
        by_key: dict[str, list[Operation]] = {}
        for operation in operations:
            of_key = by_key.get(operation.key)
            if of_key is None:
                of_key = by_key[operation.key] = []
            of_key.append(operation)
        return cls(listed, operations, dict(sorted(by_key.items())), (*warnings, *odd))


def read(path: str | os.PathLike[str]) -> History:
    """Read and validate a history file. Raises HistoryError with the file and line."""
    with paused_collector():
        events, warnings = read_events(path)
        try:
            return History.of(events, warnings)
        except HistoryError as error:
            line = None if error.line is None else _line_of(path, error.line)
            raise HistoryError(error.problem, line=line, path=str(path)) from None


def _line_of(path: str | os.PathLike[str], number: int) -> int:
    """Return the line of event `number`, counted from 1, in a file that may have empty lines."""
    with Path(path).open("rb") as file:
        filled = (line for line, text in enumerate(file, 1) if text.strip())
        return next(islice(filled, number - 1, None), number)


def read_events(path: str | os.PathLike[str]) -> tuple[list[Event], list[str]]:
    """Return a file's events, decoded but not yet paired, and any warnings. Raises HistoryError."""
    try:
        data = Path(path).read_bytes()
    except OSError as error:
        raise HistoryError(f"cannot be read: {error.strerror or error}", path=str(path)) from None
    try:
        return _decode(data)
    except HistoryError as error:
        raise HistoryError(error.problem, line=error.line, path=str(path)) from None


@contextmanager
def paused_collector() -> Iterator[None]:
    """Disable cyclic garbage collection within the block.

    Reading a history creates no garbage, and repeated scans of the new objects would triple the reading time.
    """
    enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if enabled:
            gc.enable()


#: Some editors start a file with a byte order mark.
BOM = codecs.BOM_UTF8

#: Comment prefixes. No JSON value begins with one.
REMARKS = (b"#", b"//")

_DECODER = msgspec.json.Decoder(Event)

#: The exceptions for undecodable bytes. RecursionError comes from deeply nested values.
UNREADABLE = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


#: No event comes near this, and reading one takes many times its size in memory.
LINE_BYTES_MAX = 64_000_000


def short_lines(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the consecutive pieces of a file. Raise HistoryError at a line that is longer than LINE_BYTES_MAX.

    A file that is one array may have it all on one line.
    """
    line, length, is_array = 1, 0, None
    for piece in pieces:
        if is_array is None and piece:
            is_array = piece[:1000].removeprefix(BOM).lstrip().startswith((b"[", b"("))
        start = -length
        while not is_array and len(piece) - start > LINE_BYTES_MAX:
            if (end := piece.rfind(b"\n", max(start, 0), start + LINE_BYTES_MAX + 1)) < 0:
                problem = f"the line is longer than {LINE_BYTES_MAX // 10**6} MB; shorten its value"
                raise HistoryError(problem, line=line + piece.count(b"\n", 0, max(start, 0)))
            start = end + 1
        yield piece
        line += piece.count(b"\n")
        length = len(piece) - end - 1 if (end := piece.rfind(b"\n")) >= 0 else length + len(piece)


def require_short_lines(data: bytes) -> None:
    """Raise HistoryError if a file's content has a line that is longer than LINE_BYTES_MAX."""
    next(short_lines([data]))


def _decode(data: bytes) -> tuple[list[Event], list[str]]:
    require_short_lines(data)
    data = data.removeprefix(BOM)
    whole, _, tail = data.rpartition(b"\n")
    warnings: list[str] = []
    count = whole.count(b"\n") + 1 if whole or data[:1] == b"\n" else 0
    try:
        events: list[Event] = _DECODER.decode_lines(whole)
    except UNREADABLE:
        events = []
    if len(events) != count:
        events = [_decode_line(line, number) for number, line in enumerate(whole.split(b"\n"), 1) if _has_content(line)]
    if _has_content(tail):
        try:
            events.append(_DECODER.decode(tail))
        except UNREADABLE:
            if not events:
                _decode_line(tail, count + 1)  # raises the error for the only line
            warnings.append(cut_warning(count + 1, len(tail)))
    return events, warnings


def _has_content(line: bytes) -> bool:
    """Return whether the line is neither empty nor a comment."""
    return bool(line.strip()) and not line.lstrip().startswith(REMARKS)


def cut_warning(line: int, length: int) -> str:
    return (
        f"the last line ({line}) is cut after {length} bytes and was dropped: the recorder was killed while writing it"
    )


def _decode_line(line: bytes, number: int) -> Event:
    try:
        # Decode first, to report a wrong encoding.
        return _DECODER.decode(line.decode() if line.startswith(b"{") else line)
    except UnicodeDecodeError as error:
        raise HistoryError(
            f"not UTF-8: {error.reason} at byte {error.start + 1}; save it as UTF-8", line=number
        ) from None
    except msgspec.ValidationError as error:
        raise HistoryError(f"not an event: {error}; found {_excerpt(line)}", line=number) from None
    except msgspec.DecodeError as error:
        raise HistoryError(f"not JSON: {error}; found {_excerpt(line)}", line=number) from None
    except RecursionError:
        raise HistoryError(f"values are nested too deeply; found {_excerpt(line)}", line=number) from None


def _excerpt(line: bytes) -> str:
    text = line.decode("utf-8", "replace")
    return repr(text if len(text) <= 80 else text[:77] + "...")
