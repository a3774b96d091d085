"""Mutants that break Raft's assumptions about the log, snapshots or the disk."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from cluster.node.core import Core, Outputs
from cluster.node.messages import Append
from cluster.node.raft import Raft
from cluster.node.raftlog import Entry
from cluster.node.storage import Contents, Storage


class AnswersBeforeFsync(Core):
    def collect(self, now: int) -> Outputs:
        out = super().collect(now)
        return replace(out, now=[*out.now, *out.after_persist], after_persist=[])


class KeepsTornTail(Storage):
    @staticmethod
    def append_offset(data: bytes, end: int) -> int:
        """Return an offset past the torn records, so that they stay in the log instead of being overwritten."""
        return max(end, len(data.rstrip(b"\0")))


class CutsAtDamage(Storage):
    @staticmethod
    def recover(data: bytes, path: Path) -> tuple[Contents, int]:
        return Contents.read(data, path)


class NoConsistencyCheck(Core):
    class raft_type(Raft):
        def _agrees_with(self, append: Append) -> bool:
            return append.prev_index <= self.log.last_index


class KeepsConflicts(Core):
    """Keeps existing entries even if they conflict with the leader's."""

    class raft_type(Raft):
        def _take_entries(self, entries: Iterable[Entry]) -> None:
            super()._take_entries(entry for entry in entries if entry.index > self.log.last_index)


class CutsBehindAppends(Core):
    """Truncates the log after every append, so a late duplicate removes newer entries."""

    class raft_type(Raft):
        def _take_entries(self, entries: Iterable[Entry]) -> None:
            entries = tuple(entries)
            super()._take_entries(entries)
            behind = max(entries[-1].index, self.commit) + 1 if entries else self.log.last_index + 1
            if behind <= self.log.last_index:
                self._cut_conflict(behind)


class MergesSnapshots(Core):
    """Merges a snapshot's locks into the node's table instead of replacing the table."""

    def _restore(self, now: int) -> None:
        held = dict(self.table.held)
        before = self.raft.snapshot.index if self.raft.snapshot else 0
        restored = self.applied
        super()._restore(now)
        if before and self.applied != restored:
            self.table.held = held | self.table.held


class AppliesTwice(Core):
    """Replays the whole log at start-up, including entries that the snapshot covers."""

    def _restore(self, now: int) -> None:
        starts = self.applied == 0
        super()._restore(now)
        if starts and self.applied:
            self.raft.handed_out = self.raft.log.base_index
