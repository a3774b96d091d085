"""The undo log of one file's unsynced writes.

Writes reach the file immediately, so readers see them. The pages that they replace are saved first, each once per
layer, so the log of a file that is never synced stays about as small as the file. Positions are those of the journal.
"""

from __future__ import annotations

import ctypes
import errno
import os
import random
from dataclasses import dataclass, field

#: The kernel writes whole pages back, so a write is torn only at a multiple of this size.
PAGE_BYTES = 4096
#: The modes of fallocate(2).
KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE = 0x1, 0x2, 0x10


@dataclass(slots=True)
class _Layer:
    """The changes that began at the journal's `position`, with the file's `size` and `pages` before them."""

    position: int
    size: int
    resizes: bool
    pages: dict[int, bytes] = field(default_factory=dict)
    written: int = 0
    #: The offset and data of the first write.
    first: tuple[int, bytes] = (0, b"")


class UndoLog:
    """Writes to a file so that the writes can be undone. File errors propagate as OSError."""

    def __init__(self, descriptor: int) -> None:
        """`descriptor` must be readable and writable. The log keeps a duplicate until `close`."""
        self.descriptor = os.dup(descriptor)
        #: The position of the latest change.
        self.position = 0
        self._layers: list[_Layer] = []

    @property
    def written(self) -> int:
        """The number of bytes in the writes that can be undone."""
        return sum(layer.written for layer in self._layers)

    def write(self, data: bytes, offset: int, position: int, mark: int) -> int:
        """Write data. It stays separable from the changes before the position `mark`."""
        if self._needs_layer(mark):
            self._begin(position, resizes=False).first = offset, data
        self._save(offset, offset + len(data))
        self.position = position
        count = os.pwrite(self.descriptor, data, offset)
        self._layers[-1].written += count
        return count

    def punch(self, offset: int, size: int, position: int, mark: int) -> None:
        if self._needs_layer(mark):
            self._begin(position, resizes=False)
        self._save_data(offset, offset + size)
        self.position = position
        span = ctypes.c_int64(offset), ctypes.c_int64(size)
        if ctypes.CDLL(None, use_errno=True).fallocate(self.descriptor, PUNCH_HOLE | KEEP_SIZE, *span):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        self._layers[-1].written += size

    def truncate(self, size: int, position: int) -> None:
        self._save_data(size, self._begin(position, resizes=True).size)
        self.position = position
        os.ftruncate(self.descriptor, size)

    def keep_before(self, position: int) -> None:
        """Make the changes before `position` durable, which must be that of a mark."""
        self._layers = [layer for layer in self._layers if layer.position >= position]

    def keep_truncation(self, position: int) -> None:
        """Make the truncation at `position` durable, and with it the changes before it."""
        self._layers = [one for one in self._layers if (one.position, not one.resizes) > (position, False)]

    def undo(self, draws: random.Random, torn_before: int) -> int:
        """Undo all changes, and return the bytes lost.

        Half of the time the first pages of the oldest write survive, if its position is below `torn_before`.
        """
        lost, layers, self._layers = self.written, self._layers, []
        for layer in reversed(layers):
            os.ftruncate(self.descriptor, layer.size)
            for number, page in layer.pages.items():
                os.pwrite(self.descriptor, page, number * PAGE_BYTES)
        if layers and layers[0].position < torn_before:
            offset, data = layers[0].first
            tears = range(PAGE_BYTES - offset % PAGE_BYTES, len(data), PAGE_BYTES)
            if tears and draws.random() < 0.5:
                lost -= os.pwrite(self.descriptor, data[: draws.choice(tears)], offset)
        return lost

    def close(self) -> None:
        os.close(self.descriptor)

    def _needs_layer(self, mark: int) -> bool:
        return not self._layers or self._layers[-1].resizes or self._layers[-1].position < mark

    def _begin(self, position: int, *, resizes: bool) -> _Layer:
        self._layers.append(layer := _Layer(position, os.fstat(self.descriptor).st_size, resizes))
        return layer

    def _save_data(self, start: int, end: int) -> None:
        """Save a range that is about to be discarded, without its holes."""
        try:
            while start < end and (data := os.lseek(self.descriptor, start, os.SEEK_DATA)) < end:
                start = os.lseek(self.descriptor, data, os.SEEK_HOLE)
                self._save(data, min(start, end))
        except OSError as problem:
            if problem.errno != errno.ENXIO:  # no more data
                raise

    def _save(self, start: int, end: int) -> None:
        layer = self._layers[-1]
        for number in range(start // PAGE_BYTES, -(-min(end, layer.size) // PAGE_BYTES)):
            if number not in layer.pages:
                offset = number * PAGE_BYTES
                layer.pages[number] = os.pread(self.descriptor, min(PAGE_BYTES, layer.size - offset), offset)
