"""Files as people have them: compressed, in UTF-16, from a pipe. Readers get plain UTF-8 that can be read again."""

from __future__ import annotations

import bz2
import codecs
import gzip
import lzma
import os
import shutil
import sys
import tempfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import IO, Any

from checker.events import HistoryError
from checker.formats import code_pages


def _gzip(file: IO[bytes]) -> Any:
    return gzip.GzipFile(fileobj=file)


#: What compressed files begin with, and what reads them.
_COMPRESSED: dict[bytes, Callable[[IO[bytes]], Any]] = {
    b"\x1f\x8b": _gzip,
    b"BZh": bz2.BZ2File,
    b"\xfd7zXZ\0": lzma.LZMAFile,
}

#: What can be told but not read, and what reads it.
_OTHERS = {b"\x28\xb5\x2f\xfd": "zstd -dc", b"PK\x03\x04": "unzip -p", b"\x04\x22\x4d\x18": "lz4 -dc"}

#: By the bytes at the start of a text, longest first; without a mark, JSON and EDN show it by their first character.
_WIDE = {
    codecs.BOM_UTF32_LE: "utf-32",
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}

#: Around what was copied from a page or a chat.
_FENCE = b"```"

#: How a line of JSON begins that a spreadsheet has saved.
_IN_A_CELL = b'"{""'

#: Bytes that are copied at a time.
PIECE_BYTES = 1 << 20

#: Longer files come from no editor, and are not read one more time to find out.
EDITED_BYTES_MAX = 1 << 24


@contextmanager
def plain(path: Path) -> Iterator[Path]:
    """The file `path`, or standard input for `-`, as a regular one in UTF-8; a copy is gone at the end. Folders are
    left as they are. Raises HistoryError; what is raised about the copy meanwhile names the file itself."""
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
    """As `plain`, and without what editors do to a text: code pages, line ends of old Macs, the end of a DOS file,
    the quotes of a spreadsheet."""
    with plain(path) as file:
        mended = _mended(file, _name(path))
        with nullcontext(file) if mended is None else _copied(lambda copy: copy.write(mended), _name(path)) as place:
            yield place


def _name(path: Path) -> str:
    return "standard input" if str(path) == "-" else str(path)


def _mended(file: Path, name: str) -> bytes | None:
    """None where there is nothing to mend, or it can't be: readers say what is wrong, and where."""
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
        codecs.getincrementaldecoder("utf-8")().decode(data)  # its writer may have been killed within a letter
    except UnicodeDecodeError:
        if (text := code_pages.decoded(data, name)) is not None:
            data = text.encode()
    return None if data == found else data


def _out_of_its_cell(line: bytes) -> bytes:
    cell = line.rstrip(b",;\t\r")  # empty cells beside it
    return cell[1:-1].replace(b'""', b'"') if cell.startswith(_IN_A_CELL) and cell.endswith(b'"') else cell


@contextmanager
def _copied(write: Callable[[IO[bytes]], object], name: str) -> Iterator[Path]:
    with tempfile.TemporaryFile(prefix="fencepost-") as copy:
        try:
            write(copy)
        except HistoryError as problem:
            raise HistoryError(problem.problem, path=name) from None
        except (OSError, EOFError, zlib.error, lzma.LZMAError) as problem:
            raise HistoryError(f"cannot be read: {getattr(problem, 'strerror', None) or problem}", path=name) from None
        copy.flush()
        # It has no name of its own, so that nothing is left of it whoever is killed.
        place = Path(f"/proc/{os.getpid()}/fd/{copy.fileno()}")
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
    """None for UTF-8, or what is none of the wide ones."""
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
            raise HistoryError(f"compressed in a way that is not known here: {command} FILE | fencepost check -")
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
        shutil.copyfileobj(file, copy, PIECE_BYTES)
        return
    decoder = codecs.getincrementaldecoder(encoding)()
    try:
        while data := file.read(PIECE_BYTES):
            copy.write(decoder.decode(data).encode())
        copy.write(decoder.decode(b"", final=True).encode())
    except UnicodeError as problem:
        raise HistoryError(f"not {encoding.upper()}, as its first bytes say: {problem}") from None
