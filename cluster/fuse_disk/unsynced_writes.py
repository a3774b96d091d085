"""An undo log of unsynced writes.

Writes reach the files immediately, so readers see them, and the bytes that they replace are logged first. A sync
discards its file's log. Losing unsynced data replays the log backwards.
"""

from __future__ import annotations

import os
import random
import threading
from dataclasses import dataclass, field

#: Device and inode, which identify a file across renames.
Key = tuple[int, int]


@dataclass(frozen=True, slots=True)
class _UndoRecord:
    """The data needed to undo one write.

    `before` has the bytes that it overwrote at `offset`, `size` is the earlier file size, and `written` is its length.
    """

    offset: int
    before: bytes
    size: int
    written: int


@dataclass(slots=True)
class _File:
    descriptor: int  # a duplicate owned by the undo log
    notes: list[_UndoRecord] = field(default_factory=list)


class UndoLog:
    """The thread-safe undo log. File errors propagate as OSError."""

    def __init__(self) -> None:
        self._files: dict[Key, _File] = {}
        self._lock = threading.RLock()

    @property
    def total(self) -> int:
        with self._lock:
            return sum(note.written for file in self._files.values() for note in file.notes)

    def write(self, descriptor: int, data: bytes, offset: int) -> int:
        """Write with an undo record. The descriptor must also be readable."""
        with self._lock:
            self._note(descriptor, offset, len(data), len(data))
            return os.pwrite(descriptor, data, offset)

    def truncate(self, descriptor: int, size: int) -> None:
        with self._lock:
            now = os.fstat(descriptor).st_size
            self._note(descriptor, size, max(0, now - size), 0)
            os.ftruncate(descriptor, size)

    def _note(self, descriptor: int, offset: int, replaces: int, written: int) -> None:
        status = os.fstat(descriptor)
        file = self._files.get((status.st_dev, status.st_ino))
        if file is None:
            file = self._files[status.st_dev, status.st_ino] = _File(os.dup(descriptor))
        before = _read(descriptor, replaces, offset) if replaces else b""
        file.notes.append(_UndoRecord(offset, before, status.st_size, written))

    def synced(self, descriptor: int) -> None:
        """Mark the file's writes as durable."""
        status = os.fstat(descriptor)
        with self._lock:
            self._forget((status.st_dev, status.st_ino))

    def _forget(self, key: Key) -> None:
        file = self._files.pop(key, None)
        if file is not None:
            os.close(file.descriptor)

    def keep(self) -> None:
        """Mark the writes to all files as durable."""
        with self._lock:
            for key in tuple(self._files):
                self._forget(key)

    def lose(self, draws: random.Random) -> int:
        """Simulate a power failure. Each file loses all its unsynced data, or everything after a random point, possibly
        within a write. Return the bytes lost, at least one if any were unsynced."""
        lost = 0
        with self._lock:
            for file in self._files.values():
                written = sum(note.written for note in file.notes)
                lost += _undo(file, draws.choice((0, draws.randrange(written))) if written else 0)
            self.keep()
        return lost


def _undo(file: _File, survives: int) -> int:
    """Undo the file's unsynced writes, except for the first `survives` bytes written. Return the bytes lost."""
    ends: list[int] = []
    for note in file.notes:
        ends.append((ends[-1] if ends else 0) + note.written)
    lost = 0
    for note, end in zip(reversed(file.notes), reversed(ends), strict=True):
        begin = end - note.written
        if survives and end <= survives:
            break
        kept = max(0, survives - begin)
        size = max(note.size, note.offset + kept) if kept else note.size
        os.ftruncate(file.descriptor, size)
        if note.before[kept:]:
            os.pwrite(file.descriptor, note.before[kept:], note.offset + kept)
        lost += note.written - kept
    return lost


def _read(descriptor: int, count: int, offset: int) -> bytes:
    pieces = []
    while count > 0 and (piece := os.pread(descriptor, count, offset)):
        pieces.append(piece)
        count -= len(piece)
        offset += len(piece)
    return b"".join(pieces)
