"""What a leader knows of one follower, and what it should send next (Ongaro 2014, sections 3.5, 5.3 and 10.2.1).

A follower is in one of three states. *Probing*: one append at a time, until it is known where the logs agree.
*Replicating*: appends are sent ahead of the answers, as far as the window allows; a lost append shows up as a
rejection, which returns the follower to probing. *Installing*: the entries that it needs are no longer in the log, so
it receives the snapshot, one chunk at a time.
"""

from __future__ import annotations

from dataclasses import dataclass

import msgspec

from cluster.node.messages import Append, AppendReply, Snapshot, SnapshotChunk, SnapshotReply
from cluster.node.raftlog import RaftLog

#: Unanswered appends per follower. Enough to fill the pipeline, while bounding the backlog in a paused follower's
#: socket.
APPENDS_IN_FLIGHT_MAX = 64

_encode = msgspec.msgpack.Encoder().encode


@dataclass(frozen=True, slots=True)
class Sizes:
    """Size limits for appends and snapshot chunks, which keep each message far below the frame limit."""

    append_entries: int = 512
    chunk_bytes: int = 256 * 1024


DEFAULT_SIZES = Sizes()


@dataclass(slots=True)
class SnapshotTransfer:
    """A snapshot transfer. `sent_at` is when the chunk at `offset` was sent (ns); `received` is the byte count that the
    follower last reported."""

    snapshot: Snapshot
    data: bytes
    offset: int = 0
    received: int = 0
    sent_at: int | None = None


@dataclass(slots=True)
class Progress:
    """The leader's view of one follower.

    `next` is the next index to send and `match` the last one known to be replicated. `round` is the latest read round
    answered, and `heard` the time of the last reply (ns). `instance_id` is None until the follower reports it.
    `replaced` means that a different instance replies under its name.
    """

    next: int
    heard: int
    instance_id: int | None
    replaced: bool = False
    match: int = 0
    probing: bool = True
    in_flight: int = 0
    round: int = 0
    install: SnapshotTransfer | None = None

    # ---- sending

    def appends(self, term: int, log: RaftLog, commit: int, round: int, entries_max: int) -> list[Append]:
        """Return the appends that carry the follower's missing entries, up to the limit on entries in flight.

        Do not call this during a snapshot transfer.
        """
        appends = []
        window = 1 if self.probing else APPENDS_IN_FLIGHT_MAX
        while self.next <= log.last_index and self.in_flight < window:
            last = min(log.last_index, self.next + entries_max - 1)
            appends.append(self._append(term, log, commit, round, last))
            self.in_flight += 1
            if self.probing:
                break
            self.next = last + 1
        return appends

    def heartbeat(self, term: int, log: RaftLog, commit: int, round: int) -> Append:
        """Return an AppendEntries without entries. During a snapshot transfer it is built to match any follower log."""
        if self.install is not None:
            return Append(term, 0, 0, (), 0, round)
        return self._append(term, log, commit, round, self.next - 1)

    def _append(self, term: int, log: RaftLog, commit: int, round: int, last: int) -> Append:
        prev_term = log.term_at(self.next - 1)
        assert prev_term is not None
        return Append(term, self.next - 1, prev_term, tuple(log.between(self.next, last)), commit, round)

    def lacks(self, log: RaftLog) -> bool:
        """Return whether the follower needs entries that are no longer in the log."""
        return self.install is None and self.next <= log.base_index

    def begin_install(self, snapshot: Snapshot) -> None:
        self.install = SnapshotTransfer(snapshot, _encode(snapshot))

    def chunk(self, term: int, round: int, now: int, again_after: int, bytes_max: int) -> SnapshotChunk | None:
        """Return the chunk to send now, if any: the next one, or a retry after `again_after` ns without progress."""
        install = self.install
        if install is None or (install.sent_at is not None and now - install.sent_at < again_after):
            return None
        install.offset, install.sent_at = install.received, now
        data = install.data[install.offset : install.offset + bytes_max]
        return SnapshotChunk(term, install.snapshot.index, install.offset, len(install.data), data, round)

    # ---- answers

    def on_append_reply(self, reply: AppendReply) -> bool:
        """Process the follower's reply to an append, and return whether its match index advanced."""
        if self.in_flight:
            self.in_flight -= 1
        if not reply.ok:
            self._on_reject(reply)
            return False
        return self._on_match(reply.index)

    def on_snapshot_reply(self, reply: SnapshotReply) -> bool:
        """Process the follower's reply to a snapshot chunk, and return whether its match index advanced."""
        install = self.install
        if install is None or reply.index != install.snapshot.index:
            return False
        if reply.received < len(install.data):
            # Send immediately only if the reply is new. Otherwise duplicate replies and duplicate chunks would amplify
            # each other indefinitely.
            if reply.received > install.offset or reply.received == 0 < install.offset:
                install.sent_at = None
            install.received = reply.received
            return False
        self.install = None
        self.next = max(self.next, reply.index + 1)
        return self._on_match(reply.index)

    def _on_match(self, index: int) -> bool:
        if self.probing and index >= self.next - 1:
            self.probing, self.in_flight = False, 0
        grown = index > self.match
        if grown:
            self.match = index
            self.next = max(self.next, index + 1)
        if self.match == self.next - 1:
            self.in_flight = 0
        return grown

    def _on_reject(self, reply: AppendReply) -> None:
        """Step back to where the logs may agree. A follower that rejects entries it once acknowledged has lost its
        disk, so those acknowledgements no longer count."""
        lost = reply.index < self.match
        if lost:
            self.match = reply.index
        elif reply.rejected <= self.match or (self.probing and reply.rejected != self.next - 1):
            return  # stale: the index is known to match or is no longer being probed
        self.next = max(self.match, min(reply.index, reply.rejected - 1)) + 1
        self.probing, self.in_flight = True, 0
