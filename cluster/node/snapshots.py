"""Snapshot encoding, and reassembly from chunks."""

from __future__ import annotations

import msgspec

from cluster.node.lock_table import Hold, LockTable
from cluster.node.message_base import Message
from cluster.node.messages import Snapshot, SnapshotChunk
from cluster.node.request_origins import Owned, Owners

#: The largest snapshot that is accepted from a leader: some millions of locks.
SNAPSHOT_BYTES_MAX = 1 << 28

#: Default number of entries between snapshots: about a second of replay at a restart.
SNAPSHOT_EVERY = 10_000


class LockState(Message, frozen=True):
    """The full state of the lock state machine. The token counter is stored, never derived."""

    last_token: int
    held: tuple[tuple[str, int, int], ...]
    counters: dict[str, int]
    owners: tuple[tuple[int, Owned], ...] = ()


_encode = msgspec.msgpack.Encoder().encode
_state_decoder = msgspec.msgpack.Decoder(LockState)
_snapshot_decoder = msgspec.msgpack.Decoder(Snapshot)


def pack_state(table: LockTable, counters: dict[str, int], owners: Owners) -> bytes:
    """Encode a snapshot's data. It includes the log-derived `counters`, so that they survive a restart."""
    held = tuple((key, hold.token, hold.lease_ms) for key, hold in table.held.items())
    return _encode(LockState(table.last_token, held, counters, tuple(owners.by_token.items())))


def unpack_state(data: bytes, table_type: type[LockTable]) -> tuple[LockTable, dict[str, int]]:
    state = _state_decoder.decode(data)
    held = {key: Hold(token, lease_ms) for key, token, lease_ms in state.held}
    return table_type(held, state.last_token), state.counters


def unpack_owners(data: bytes) -> Owners:
    return Owners(dict(_state_decoder.decode(data).owners))


class SnapshotAssembly:
    """The chunks of one snapshot that have arrived so far from one leader."""

    def __init__(self, leader: str, term: int, index: int, size: int) -> None:
        self._source = (leader, term, index, size)
        self._size = size
        self._data = bytearray()

    def continues(self, leader: str, chunk: SnapshotChunk) -> bool:
        return self._source == (leader, chunk.term, chunk.index, chunk.size)

    def take(self, chunk: SnapshotChunk) -> int:
        """Append the chunk and return the bytes received so far. An out-of-order chunk is ignored and will be
        resent."""
        if chunk.offset == len(self._data) and len(self._data) + len(chunk.data) <= min(self._size, SNAPSHOT_BYTES_MAX):
            self._data += chunk.data
        return len(self._data)

    @property
    def complete(self) -> bool:
        return len(self._data) == self._size

    def snapshot(self) -> Snapshot:
        """Decode the snapshot once all its chunks have arrived. Raises msgspec.DecodeError if it is invalid."""
        return _snapshot_decoder.decode(self._data)
