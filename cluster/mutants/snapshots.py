"""Mutants that lose state when transferring or restoring a snapshot."""

from __future__ import annotations

from cluster.node.core import Core
from cluster.node.messages import SnapshotChunk
from cluster.node.raft import Raft
from cluster.node.snapshots import SnapshotAssembly

#: Locks on the first page of a snapshot.
PAGE = 1_000


class FirstPageOnly(Core):
    """Restores only the first thousand locks of a snapshot."""

    def _restore(self, now: int) -> None:
        before = self.applied
        super()._restore(now)
        if self.applied != before:
            for key in list(self.table.held)[PAGE:]:
                del self.table.held[key]


class OwnersNotInSnapshot(Core):
    """Does not restore lock owners from a snapshot, so orphaned grants are not released."""

    def _restore(self, now: int) -> None:
        before = self.applied
        super()._restore(now)
        if self.applied != before:
            self.owners.by_token.clear()


class AnySnapshot(SnapshotAssembly):
    """Appends a chunk to a partial snapshot without checking that it belongs to that snapshot."""

    def continues(self, leader: str, chunk: SnapshotChunk) -> bool:
        self._size = chunk.size
        return True


class MixesSnapshots(Core):
    """Completes one leader's partial snapshot with chunks from another leader."""

    class raft_type(Raft):
        def _on_snapshot_chunk(self, sender: str, chunk: SnapshotChunk) -> None:
            self._assembly = self._assembly or AnySnapshot(sender, chunk.term, chunk.index, chunk.size)
            super()._on_snapshot_chunk(sender, chunk)
