"""A simulated disk that holds a node's log. Only synced bytes are certain to survive a crash.

It uses the real log format, so recovery sees what it would on a real disk: an unsynced write may be intact, missing, or
torn at any byte and followed by zeros or noise.

Most bytes are never read, so they are encoded lazily.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from cluster.node.messages import Batch, HardState
from cluster.node.raft import PersistentState
from cluster.node.storage import FORMAT, LOG_NAME, MARK, TRAILING_ZEROS, Identity, Storage, pack, rewritten_log

#: The maximum bytes of noise or zeros after a torn write.
TAIL_MAX = 64


class _Write(NamedTuple):
    """An unsynced write. With `rewrites`, it replaces the whole file by a rename."""

    data: bytes
    rewrites: bool


class SimDisk:
    """One node's disk. `draws` decides what survives a crash."""

    def __init__(self, node: str, storage_type: type[Storage], draws: random.Random) -> None:
        self._node, self._storage_type, self._draws = node, storage_type, draws
        #: Writes that are not encoded yet, with None for each sync.
        self._pending: list[Sequence[Batch] | None] = []
        self._image = bytearray()
        self._unsynced: list[_Write] = []
        self._hard_state = HardState(0, None)
        self._truncated = False
        self.torn_bytes = 0

    def recover(self) -> PersistentState:
        """Return the state that a starting node recovers. Raises StorageError."""
        data = self.read()
        contents, end = self._storage_type.recover(data, Path(self._node) / LOG_NAME)
        self.torn_bytes = len(data[end:].rstrip(b"\0"))
        del self._image[self._storage_type.append_offset(data, end) :]
        if not self._image:
            self._image += pack(Identity(FORMAT, self._node))
        self._hard_state = contents.hard_state
        return contents.persistent()

    def write(self, batches: Sequence[Batch]) -> None:
        """Write the batches without syncing."""
        self._pending.append(batches)

    def sync(self) -> None:
        self._pending.append(None)

    def _encode_pending(self) -> None:
        for batches in self._pending:
            if batches is None:
                for write in self._unsynced:
                    self._put(write)
                self._unsynced.clear()
            else:
                self._write(batches)
        self._pending.clear()

    def _write(self, batches: Sequence[Batch]) -> None:
        records: list[bytes] = []
        for batch in batches:
            if batch.hard_state is not None:
                self._hard_state = batch.hard_state
                records.append(pack(batch.hard_state))
            if batch.compaction is not None:
                rewritten = rewritten_log(self._node, self._hard_state, batch.compaction)
                self._unsynced.append(_Write(b"".join(map(pack, rewritten)), True))
                records.clear()
            records.extend(map(pack, batch.entries))
        if records:
            self._unsynced.append(_Write(b"".join((MARK, *records)), False))

    @property
    def unsynced_bytes(self) -> int:
        self._encode_pending()
        return sum(len(write.data) for write in self._unsynced)

    def read(self) -> bytes:
        """Return the log file's bytes, followed by `TRAILING_ZEROS` zeros unless it is empty or was truncated."""
        self._encode_pending()
        return bytes(self._image) + bytes(0 if self._truncated or not self._image else TRAILING_ZEROS)

    def replace(self, data: bytes) -> None:
        """Replace the log with arbitrary bytes."""
        self._pending.clear()
        self._truncated = data != b"" and not data.endswith(bytes(TRAILING_ZEROS))
        self._image = bytearray(data if self._truncated else data[:-TRAILING_ZEROS])
        self._unsynced.clear()

    def crash(self, *, keep_nothing: bool = False) -> None:
        """Keep, tear or drop each unsynced write. Everything after a torn or dropped write is lost."""
        self._encode_pending()
        for write in self._unsynced:
            fate = 1.0 if keep_nothing else self._draws.random()
            if fate < 0.4:
                self._put(write)
                continue
            if fate < 0.8 and not write.rewrites:
                self._image += write.data[: self._draws.randrange(len(write.data))]
                tail = self._draws.randrange(TAIL_MAX)
                self._image += self._draws.randbytes(tail) if self._draws.random() < 0.3 else bytes(tail)
            break
        self._unsynced.clear()

    def _put(self, write: _Write) -> None:
        if write.rewrites:
            self._image.clear()
        self._image += write.data
