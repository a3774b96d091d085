"""Reads a history file into columns, in chunks, and in parallel if it is large."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from checker.columns.table import (
    ANY,
    TOO_LARGE,
    Chunk,
    Columns,
    Sink,
    Source,
    UnsupportedHistoryError,
    append_chunk,
    paired,
    require,
)
from checker.events import Event
from checker.history import BOM, UNREADABLE, cut_warning
from checker.parallel import in_processes

#: The parts of the file per process. Several parts each let the processes finish at about the same time.
PARTS_PER_PROCESS = 3

#: Bytes decoded at a time: enough to amortise the call, and few enough to stay in the CPU cache.
PIECE_BYTES = 1 << 18

#: A file with a longer line is left to the general reader: joining its pieces here would take quadratic time.
LINE_BYTES_MAX = 16 * PIECE_BYTES


def read_columns(path: str | os.PathLike[str], jobs: int = 1) -> Columns:
    """Read a history file with `jobs` processes. Raises UnsupportedHistoryError if it is malformed or unusual."""
    try:
        ranges = _ranges(Path(path), jobs)
        parts = in_processes(_read_part, [(Path(path), *where) for where in ranges], jobs)
    except OSError as problem:
        raise UnsupportedHistoryError(str(problem)) from None
    whole, *more = parts
    for part in more:
        require(part.first == whole.first + whole.count or not part.count, "event indexes are not consecutive")
        whole.append(part)
    if not whole.count:
        raise UnsupportedHistoryError("empty")
    require(whole.first == 0, "event indexes are not consecutive")
    return paired(whole.sink, whole.others, whole.count, whole.warnings, Source(Path(path), tuple(whole.pieces)))


@dataclass(slots=True)
class _Part:
    """The content of one part of a history file. `first` is the `index` field of its first event."""

    first: int = 0
    count: int = 0
    sink: Sink = field(default_factory=Sink)
    others: list[Event] = field(default_factory=list)
    pieces: list[Chunk] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    def append(self, part: _Part) -> None:
        """Append the next part of the file."""
        self.sink.append(part.sink)
        self.count += part.count
        self.others += part.others
        self.pieces += part.pieces
        self.warnings += part.warnings


def _read_part(path: Path, start: int, end: int) -> _Part:
    """Read the lines that begin in the byte range from `start` to `end`. Raises UnsupportedHistoryError."""
    part = _Part()
    try:
        for offset, data in _pieces(path, start, end):
            if not data.endswith(b"\n"):
                try:
                    ANY.decode(data)
                except UNREADABLE:
                    part.warnings.append(cut_warning(part.first + part.count + 1, len(data)))
                    continue
            if not part.pieces and start:
                part.first = ANY.decode(data[: data.find(b"\n")]).index
            first = part.first + part.count
            part.pieces.append(Chunk(offset, len(data), first))
            part.count += append_chunk(data, first, part.sink, part.others)
    except OverflowError:
        raise UnsupportedHistoryError(TOO_LARGE) from None
    except (*UNREADABLE, OSError) as problem:
        raise UnsupportedHistoryError(str(problem)) from None
    return part


def _ranges(path: Path, jobs: int) -> list[tuple[int, int]]:
    """Split the file at line ends into byte ranges, several per process."""
    with path.open("rb") as file:
        start = len(BOM) if file.read(len(BOM)) == BOM else 0
        size = file.seek(0, os.SEEK_END)
        cuts = [start]
        for number in range(1, PARTS_PER_PROCESS * jobs if jobs > 1 else 1):
            file.seek(start + (size - start) * number // (PARTS_PER_PROCESS * jobs))
            require(len(file.readline(LINE_BYTES_MAX + 1)) <= LINE_BYTES_MAX, "a line is very long")
            if file.tell() > cuts[-1]:
                cuts.append(file.tell())
    ends = [*cuts[1:], size]
    return [(begin, end) for begin, end in zip(cuts, ends, strict=True) if begin < end] or [(start, size)]


def _pieces(path: Path, start: int, end: int) -> Iterator[tuple[int, bytes]]:
    """Yield chunks of complete lines with their offsets. An unterminated last line is a chunk of its own."""
    rest, offset = b"", start
    with path.open("rb", buffering=0) as file:
        file.seek(start)
        while data := file.read(min(PIECE_BYTES, end - file.tell())):
            require(len(rest) <= LINE_BYTES_MAX, "a line is very long")
            data = rest + data
            cut = data.rfind(b"\n") + 1
            rest = data[cut:]
            if cut:
                yield offset, data[:cut]
                offset += cut
    if rest:
        yield offset, rest
