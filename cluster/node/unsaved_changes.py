"""Tracks the state changes that have not been submitted to the disk yet."""

from __future__ import annotations

from cluster.node.messages import Batch, Compaction, HardState, Snapshot
from cluster.node.raftlog import Entry, RaftLog


class UnsavedChanges:
    """Collects changes to the Raft state until `take` combines them into one disk write."""

    def __init__(self) -> None:
        self._from: int | None = None
        self._state = False
        self._whole_log = False
        #: Whether there are pending changes.
        self.any = False

    def entry(self, index: int) -> None:
        """Mark the entries from `index` on as unsaved."""
        if self._from is None or index < self._from:
            self._from = index
        self.any = True

    def hard_state(self) -> None:
        self._state = self.any = True

    def whole_log(self) -> None:
        """Mark the whole log for rewriting after a snapshot."""
        self._whole_log = self.any = True

    def take(self, state: HardState, snapshot: Snapshot | None, log: RaftLog) -> Batch | None:
        """Return a batch of the changes since the last call, or None if there are none."""
        if not self.any:
            return None
        compaction: Compaction | None = None
        entries: tuple[Entry, ...] = ()
        if self._whole_log:
            assert snapshot is not None
            kept = tuple(log.between(log.base_index + 1, log.last_index))
            compaction = Compaction(snapshot, log.base_index, log.base_term, kept)
        elif self._from is not None:
            entries = tuple(log.between(self._from, log.last_index))
        batch = Batch(state if self._state else None, entries, compaction)
        self._from, self._state, self._whole_log, self.any = None, False, False, False
        return batch
