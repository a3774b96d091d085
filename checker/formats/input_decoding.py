"""Turns compressed, UTF-16 or piped input into a plain UTF-8 file that can be read repeatedly."""

from __future__ import annotations

import bz2
import codecs
import gzip
import lzma
import os
import sys
import tempfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import IO, Any

from checker.events import HistoryError
from checker.formats import code_pages
from checker.history import short_lines


def _gzip(file: IO[bytes]) -> Any:
    return gzip.GzipFile(fileobj=file)


#: Readers of compressed files, by signature.
_COMPRESSED: dict[bytes, Callable[[IO[bytes]], Any]] = {
    b"\x1f\x8b": _gzip,
    b"BZh": bz2.BZ2File,
    b"\xfd7zXZ\0": lzma.LZMAFile,
}

#: Commands for unsupported compression formats, by signature.
_OTHERS = {b"\x28\xb5\x2f\xfd": "zstd -dc", b"PK\x03\x04": "unzip -p", b"\x04\x22\x4d\x18": "lz4 -dc"}

#: Encodings by byte order mark, longest first.
_WIDE = {
    codecs.BOM_UTF32_LE: "utf-32",
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}

#: The Markdown fence around pasted text.
_FENCE = b"```"

#: The start of a JSON line that a spreadsheet has quoted.
_IN_A_CELL = b'"{""'

PROC = Path("/proc")

#: Bytes that are copied at a time.
PIECE_BYTES = 1 << 20

#: Larger files do not come from an editor, and are not scanned for its changes.
EDITED_BYTES_MAX = 1 << 24


@contextmanager
def plain(path: Path) -> Iterator[Path]:
    """Yield `path`, or standard input for `-`, as a regular UTF-8 file. Directories are yielded unchanged.

    Raises HistoryError. Errors about a temporary copy are reported under the original name.
    """
    source = sys.stdin.buffer if str(path) == "-" else None
    if path.is_dir() or (source is None and path.is_file() and _is_plain(path)):
        yield path
        return

    def write(copy: IO[bytes]) -> None:
        with path.open("rb") if source is None else nullcontext(source) as file:
            _copy(file, copy)

    with _copied(write, _name(path)) as place:
        yield place


@contextmanager
def plain_text(path: Path) -> Iterator[Path]:
    """Like `plain`, but also undo code pages, CR line ends, a DOS end-of-file mark and a spreadsheet's quotes."""
    with plain(path) as file:
        repaired = _repaired(file, _name(path))
        with (
            nullcontext(file) if repaired is None else _copied(lambda copy: copy.write(repaired), _name(path)) as place
        ):
            yield place


def _name(path: Path) -> str:
    return "standard input" if str(path) == "-" else str(path)


def _repaired(file: Path, name: str) -> bytes | None:
    """Return the file's content with the conversions of `plain_text` applied.

    Return None if they change nothing, or if the file is too large or unreadable.
    """
    try:
        if file.stat().st_size > EDITED_BYTES_MAX:
            return None
        found = file.read_bytes()
    except OSError:
        return None
    data = (found if b"\n" in found else found.replace(b"\r", b"\n")).removesuffix(b"\x1a")
    if data.removeprefix(codecs.BOM_UTF8).lstrip().startswith(_IN_A_CELL):
        data = b"\n".join(map(_out_of_its_cell, data.removeprefix(codecs.BOM_UTF8).split(b"\n")))
    try:
        codecs.getincrementaldecoder("utf-8")().decode(data)  # its writer may have been killed within a character
    except UnicodeDecodeError:
        if (text := code_pages.decode(data, name)) is not None:
            data = text.encode()
    return None if data == found else data


def _out_of_its_cell(line: bytes) -> bytes:
    cell = line.rstrip(b",;\t\r")  # empty cells beside it
    return cell[1:-1].replace(b'""', b'"') if cell.startswith(_IN_A_CELL) and cell.endswith(b'"') else cell


@contextmanager
def _temporary() -> Iterator[tuple[IO[bytes], Path]]:
    """Yield a temporary file and its path. With /proc it needs no name, so a killed process leaves nothing behind."""
    descriptors = PROC / str(os.getpid()) / "fd"
    if descriptors.is_dir():
        with tempfile.TemporaryFile(prefix="fencepost-") as file:
            yield file, descriptors / str(file.fileno())
    else:
        with tempfile.TemporaryDirectory(prefix="fencepost-") as folder, Path(folder, "copy").open("wb") as named:
            yield named, Path(named.name)


@contextmanager
def _copied(write: Callable[[IO[bytes]], object], name: str) -> Iterator[Path]:
    with _temporary() as (copy, place):
        try:
            write(copy)
        except HistoryError as problem:
            raise HistoryError(problem.problem, line=problem.line, path=name) from None
        except (OSError, EOFError, zlib.error, lzma.LZMAError) as problem:
            raise HistoryError(f"cannot be read: {getattr(problem, 'strerror', None) or problem}", path=name) from None
        copy.flush()
        try:
            yield place
        except HistoryError as problem:
            if problem.path != str(place):
                raise
            raise HistoryError(problem.problem, line=problem.line, path=name) from None


def _is_plain(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            start = file.read(8)
    except OSError:
        return True
    return encoding_of(start) is None and not any(start.startswith(magic) for magic in (*_COMPRESSED, *_OTHERS, _FENCE))


def encoding_of(start: bytes) -> str | None:
    """Return the UTF-16 or UTF-32 encoding that the first bytes indicate, or None."""
    for mark, name in _WIDE.items():
        if start.startswith(mark):
            return name
    if len(start) >= 4 and start[0] and not start[1] and start[2] and not start[3]:
        return "utf-16-le"
    if len(start) >= 4 and not start[0] and start[1] and not start[2] and start[3]:
        return "utf-16-be"
    return None


def _copy(file: Any, copy: IO[bytes]) -> None:
    start: bytes = file.peek(8)[:8]
    for magic, command in _OTHERS.items():
        if start.startswith(magic):
            raise HistoryError(f"unsupported compression; use: {command} FILE | fencepost check -")
    for magic, opened in _COMPRESSED.items():
        if start.startswith(magic):
            with opened(file) as unpacked:
                _copy(unpacked, copy)
            return
    encoding = encoding_of(start)
    if start.startswith(_FENCE):
        lines = file.read().rstrip().removesuffix(_FENCE)
        copy.write(lines[lines.find(b"\n") :] if b"\n" in lines else b"")  # each line keeps its number
        return
    if encoding is None:
        copy.writelines(short_lines(iter(lambda: file.read(PIECE_BYTES), b"")))  # a small archive may never end
        return
    decoder = codecs.getincrementaldecoder(encoding)()
    try:
        while data := file.read(PIECE_BYTES):
            copy.write(decoder.decode(data).encode())
        copy.write(decoder.decode(b"", final=True).encode())
    except UnicodeError as problem:
        raise HistoryError(f"the file starts like {encoding.upper()} but cannot be decoded: {problem}") from None
