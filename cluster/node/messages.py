"""Raft messages and persistent state.

Replies that may count towards a majority carry the node's `instance_id` (see `cluster.node.members`).
"""

from __future__ import annotations

from cluster.node.members import Members
from cluster.node.message_base import Message
from cluster.node.raftlog import Entry


class HardState(Message, frozen=True):
    """The Raft state that must survive a crash besides the log, such as the current term and vote."""

    term: int
    vote: str | None
    instance_id: int = 0


class Snapshot(Message, frozen=True):
    """The state after applying every entry up to `index`: the state machine's `data`, and the `members`."""

    index: int
    term: int
    members: Members
    data: bytes


class VoteRequest(Message, frozen=True):
    """RequestVote. With `pre`, it only asks whether a vote would be granted in `term`. With `transfer`, the leader
    requested the election, so a live leader is no reason to refuse."""

    term: int
    last_index: int
    last_term: int
    pre: bool
    transfer: bool = False


class VoteReply(Message, frozen=True):
    term: int
    granted: bool
    pre: bool
    instance_id: int = 0


class Append(Message, frozen=True):
    """Raft's AppendEntries, heartbeats included. `round` numbers the leader's latest leadership check for reads."""

    term: int
    prev_index: int
    prev_term: int
    entries: tuple[Entry, ...]
    commit: int
    round: int


class AppendReply(Message, frozen=True):
    """A follower's reply to `Append`.

    If `ok`, its log matches the leader's up to `index`. Otherwise it refused the `Append` whose `prev_index` was
    `rejected`, and the leader may retry with the entries after `index`.
    """

    term: int
    ok: bool
    index: int
    rejected: int
    round: int
    instance_id: int = 0


class SnapshotChunk(Message, frozen=True):
    """InstallSnapshot: a piece of the encoded snapshot of `index`, from `offset`; `size` is its total size."""

    term: int
    index: int
    offset: int
    size: int
    data: bytes
    round: int


class SnapshotReply(Message, frozen=True):
    """A follower's reply to a snapshot chunk, with the number of bytes that it has received.

    The snapshot's full size means that it is installed and on disk.
    """

    term: int
    index: int
    received: int
    round: int
    instance_id: int = 0


class TimeoutNow(Message, frozen=True):
    """Raft's leadership transfer message, which makes its receiver start an election immediately."""

    term: int


RaftMessage = VoteRequest | VoteReply | Append | AppendReply | SnapshotChunk | SnapshotReply | TimeoutNow


class Compaction(Message, frozen=True):
    """A replacement log: `snapshot`, then the retained entries after `base_index` (of term `base_term`)."""

    snapshot: Snapshot
    base_index: int
    base_term: int
    entries: tuple[Entry, ...]


class Batch(Message, frozen=True):
    """Changes to persist together, in order. Entries overwrite the log from the first one's index on; a compaction
    replaces the whole log."""

    hard_state: HardState | None
    entries: tuple[Entry, ...]
    compaction: Compaction | None = None
