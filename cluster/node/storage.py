"""A node's persistent state: term, vote, snapshot and log, in one append-only file.

Each record consists of a length, a CRC-32 and MessagePack data. An entry supersedes all entries from its index on, and
a hard state supersedes the previous one, so nothing is overwritten and one fsync covers both. A snapshot starts a new
file, which is written beside the old one, fsynced, and renamed over it. The space after the last record is preallocated
with zeros, which spares each fsync a metadata update. A length of zero therefore ends the log.

After a crash the last records may be torn. They were never fsynced, so no message that depends on them was sent, and
they are zeroed. A corrupt record earlier in the file is different: it was durable, and other nodes rely on it. Each
write therefore starts with a mark, which states that everything before it was fsynced. A mark after a corrupt record
means that the disk lost data, and the node refuses to start. It also refuses if the file does not end in zeros: space
is allocated and fsynced before each write, so only truncation can cause that. Damage confined to the last write cannot
be distinguished from a crash.

A node without a log votes as if it had never run. The lock file therefore records that a log exists before the log
holds any state, and a node that finds this record but no log also refuses to start.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from cluster.node.file_system import Files
from cluster.node.message_base import Message
from cluster.node.messages import Batch, Compaction, HardState, Snapshot
from cluster.node.raft import PersistentState
from cluster.node.raftlog import Entry

#: The only data file in a node's data directory.
LOG_NAME = "log"

#: Locked while a node runs. Non-empty once a log has been created.
LOCK_NAME = "lock"

#: The preallocation step, enough for tens of thousands of entries.
ALLOCATE_BYTES = 1 << 20

FORMAT = 1

_HEADER = struct.Struct("<II")

#: The file always ends in at least this many zeros.
TRAILING_ZEROS = _HEADER.size


class Identity(Message, frozen=True):
    """The first record, which names the node that owns the file."""

    format: int
    node: str


class Base(Message, frozen=True):
    """A record which states that the log begins after `index`."""

    index: int
    term: int


class Mark(Message, frozen=True):
    """A log record that marks a sync point: everything before it was fsynced before it was written."""


Record = Identity | HardState | Snapshot | Base | Entry | Mark

_encode = msgspec.msgpack.Encoder().encode
_decoder = msgspec.msgpack.Decoder(Record)


class StorageError(Exception):
    """The data directory cannot be used."""


class DamageError(StorageError):
    """The disk has lost or corrupted durable data."""


def pack(record: Record) -> bytes:
    body = _encode(record)
    return _HEADER.pack(len(body), zlib.crc32(body)) + body


def unpack(data: bytes) -> Iterator[tuple[Record, int]]:
    """Yield the intact records at the start of `data`, each with its end offset."""
    offset = 0
    while offset + _HEADER.size <= len(data):
        size, crc = _HEADER.unpack_from(data, offset)
        body = data[offset + _HEADER.size : offset + _HEADER.size + size]
        if size == 0 or len(body) < size or zlib.crc32(body) != crc:
            return
        offset += _HEADER.size + size
        yield _decoder.decode(body), offset


def rewritten_log(node: str, hard_state: HardState, compaction: Compaction) -> list[Record]:
    """Return the records of a log that begins with a snapshot."""
    base = Base(compaction.base_index, compaction.base_term)
    # The file is fsynced before it replaces the log, so it can end with a mark.
    return [Identity(FORMAT, node), hard_state, compaction.snapshot, base, *compaction.entries, Mark()]


MARK = pack(Mark())


@dataclass(slots=True)
class Contents:
    """The term, vote, snapshot and log entries recovered by replaying a log file's records."""

    node: str | None = None
    hard_state: HardState = field(default_factory=lambda: HardState(0, None))
    snapshot: Snapshot | None = None
    base: Base = field(default_factory=lambda: Base(0, 0))
    entries: list[Entry] = field(default_factory=list)

    @classmethod
    def read(cls, data: bytes, path: Path) -> tuple[Contents, int]:
        """Return the contents and the length of the intact prefix of `data`. Raises StorageError."""
        contents, end = cls(), 0
        try:
            for record, behind in unpack(data):
                contents.take(record, path)
                end = behind
        except msgspec.DecodeError as error:
            raise StorageError(f"{path} has a record that this lockd can't read, at byte {end}: {error}") from error
        return contents, end

    def take(self, record: Record, path: Path) -> None:
        if (self.node is None) != isinstance(record, Identity):
            raise StorageError(f"{path} is not a lockd log: it does not begin with a node's name")
        match record:
            case Identity():
                if record.format != FORMAT:
                    raise StorageError(f"{path} has format {record.format}; this lockd reads format {FORMAT}")
                self.node = record.node
            case HardState():
                self.hard_state = record
            case Snapshot():
                self.snapshot = record
            case Base():
                self.base = record
                self.entries.clear()
            case Entry():
                at = record.index - self.base.index
                if not 1 <= at <= len(self.entries) + 1:
                    raise StorageError(
                        f"{path} has missing entries before entry {record.index}; restore or wipe this node"
                    )
                del self.entries[at - 1 :]
                self.entries.append(record)

    @property
    def empty(self) -> bool:
        """Whether the log holds no state besides the node's name."""
        return self.persistent().empty

    def persistent(self) -> PersistentState:
        return PersistentState(self.hard_state, self.snapshot, self.base.index, self.base.term, self.entries)


def _lost(path: Path, node: str) -> str:
    """Return the error message for a missing log, with recovery steps."""
    return (
        f"{path} is missing, and other nodes rely on its contents: without it, {node} could help to grant tokens "
        f"twice. Restore the file unchanged, or remove the node from its cluster (lockd members remove {node}), start "
        f"it with --join, and add it again (lockd members add {node}=HOST:PORT)"
    )


def _lock(folder: Path, files: Files) -> int:
    """Create and lock the directory, and return the lock's descriptor. Raises StorageError."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        lock = files.open(folder / LOCK_NAME)
    except OSError as error:
        raise StorageError(f"cannot use data directory {folder}: {error.strerror}") from error
    try:
        files.lock(lock)
    except OSError as error:
        files.close(lock)
        raise StorageError(f"data directory {folder} is in use by another node; stop that one first") from error
    return lock


class Storage:
    """The exclusive owner of a data directory. `found` is the recovered state. With `joins`, a lost log is accepted,
    because the node is added as a new member."""

    def __init__(self, folder: Path, node: str, files: Files | None = None, *, joins: bool = False) -> None:
        """Open the data directory, creating it if necessary. Raises StorageError."""
        self._node, self._folder, self._joins = node, folder, joins
        self._files = files or Files()
        self._path = folder / LOG_NAME
        self._lock = _lock(folder, self._files)
        try:
            self._file = self._files.open(self._path)
            try:
                self._recover()
            except BaseException:
                self._files.close(self._file)
                raise
        except BaseException as error:
            self._files.close(self._lock)
            if isinstance(error, OSError):
                raise StorageError(f"cannot use data directory {folder}: {error.strerror or error}") from error
            raise

    def _recover(self) -> None:
        data = self._files.read(self._file)
        contents, self._end = self.recover(data, self._path)
        self._check_owner(contents, data)
        had_log = self._files.read(self._lock) != b""
        if had_log and contents.node is None and not self._joins:
            raise DamageError(_lost(self._path, self._node))
        self.found = contents.persistent()
        self._hard_state = contents.hard_state
        self.torn_bytes = len(data[self._end :].rstrip(b"\0"))
        self._end = self.append_offset(data, self._end)
        self._allocate(max(ALLOCATE_BYTES, len(data) - self._end))
        if self._end == 0:
            self._append(pack(Identity(FORMAT, self._node)))
            self._files.sync(self._file)
        self._files.sync_folder(self._folder)
        if not had_log:
            self._files.write(self._lock, f"{self._node} has a log in this folder\n".encode(), 0)
            self._files.sync(self._lock)

    @staticmethod
    def recover(data: bytes, path: Path) -> tuple[Contents, int]:
        """Read the log file. Raises DamageError for corruption that a crash cannot explain."""
        contents, end = Contents.read(data, path)
        remedy = "wipe this node, remove it from its cluster and add it again"
        if data.find(MARK, end) >= 0:
            raise DamageError(f"{path} is damaged at byte {end}, before records that had already been synced; {remedy}")
        if not contents.empty and data[-TRAILING_ZEROS:] != bytes(TRAILING_ZEROS):
            raise DamageError(f"{path} is damaged: it was truncated to {len(data)} bytes; {remedy}")
        return contents, end

    @staticmethod
    def append_offset(data: bytes, end: int) -> int:
        """Return the offset for the next record, given that the intact records in `data` end at `end`."""
        return end

    def write(self, batches: Iterable[Batch]) -> None:
        """Record the batches, in order, with one fsync. After an OSError nothing may be assumed: the node must stop."""
        records: list[bytes] = []
        for batch in batches:
            if batch.hard_state is not None:
                self._hard_state = batch.hard_state
                records.append(pack(batch.hard_state))
            if batch.compaction is not None:
                self._replace_log(batch.compaction)
                records.clear()
            records.extend(map(pack, batch.entries))
        if records:
            self._append(b"".join((MARK, *records)))
            self._files.sync(self._file)

    @property
    def log_bytes(self) -> int:
        """The size of the log, excluding preallocated space."""
        return self._end

    def close(self) -> None:
        self._files.close(self._file)
        self._files.close(self._lock)

    def _check_owner(self, contents: Contents, data: bytes) -> None:
        if contents.node is None and not pack(Identity(FORMAT, self._node)).startswith(data.rstrip(b"\0")):
            raise StorageError(
                f"{self._path} is not a lockd log; choose another data directory, or move that file away"
            )
        if contents.node not in (None, self._node):
            owner = contents.node
            raise StorageError(
                f"{self._path} belongs to node {owner}, not to {self._node}; give each its own directory"
            )

    def _replace_log(self, compaction: Compaction) -> None:
        """Replace the log file atomically: a crash leaves either the old or the new file intact."""
        records = rewritten_log(self._node, self._hard_state, compaction)
        beside = self._folder / f"{LOG_NAME}.new"
        old, self._file = self._file, self._files.open(beside, truncate=True)
        self._files.close(old)
        self._end = self._allocated = 0
        self._append(b"".join(map(pack, records)))
        self._files.sync(self._file)
        self._files.rename(beside, self._path)
        self._files.sync_folder(self._folder)

    def _append(self, data: bytes) -> None:
        if self._end + len(data) + TRAILING_ZEROS > self._allocated:
            self._allocate(len(data) + ALLOCATE_BYTES)
        self._files.write(self._file, data, self._end)
        self._end += len(data)

    def _allocate(self, size: int) -> None:
        """Write and sync `size` zeros after the last record."""
        self._files.write(self._file, bytes(size), self._end)
        self._files.sync(self._file)
        self._allocated = self._end + size
