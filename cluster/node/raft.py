"""Raft, as a pure state machine: elections, replication, commitment, snapshots, membership, leadership transfer.

Problem. A few nodes must agree on one log, although any of them may crash, pause or be partitioned, and messages may be
lost, delayed, duplicated or reordered.

Source. D. Ongaro, "Consensus: Bridging Theory and Practice" (2014); numbers in parentheses are its sections.

How it is driven. Every input (`tick`, `receive`, `propose`, `persisted`, ...) takes the time in nanoseconds and changes
the state; then

- `take_restored` returns a snapshot that has replaced the state machine's state, and `take_committed` the entries to
  apply after it,
- `collect` returns the outputs. The driver writes each batch's `persist` to disk, in order, before it sends the
  messages in `after_persist`. It then calls `persisted`; only then does the node count itself in a quorum. A leader's
  own appends may be sent before they are on its disk (10.2.1), since it counts itself only afterwards.

Rules on top of the basic algorithm, and why:

1. Pre-vote (9.6): a node asks whether it could win before it raises its term, so that one that was cut off doesn't
   depose a healthy leader when it comes back.
2. For the same reason, a node that hears from a leader refuses to vote (4.2.3), except in a leadership transfer (3.10).
3. Check-quorum (6.2): a leader that has not heard from a majority for an election timeout steps down, so that its
   clients look for a new leader. A leader also makes this check first when it resumes from a pause.
4. A leader commits by counting only entries of its own term (3.6.2); its first is a no-op (6.4).
5. Read rounds (6.4): every append carries a round number and every answer returns it. When a majority has answered
   round r, this node was still the leader at some time after r began.
6. Membership changes one server at a time, each committed before the next is proposed, and none before the leader has
   committed an entry of its own term: without that, two leaders could commit conflicting changes (a bug in the thesis,
   reported in 2015).
7. A node that has lost its state is a different node, whatever its name: see `cluster.node.members`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

import msgspec

from cluster.node.follower_progress import DEFAULT_SIZES, Progress, Sizes
from cluster.node.leases import MS
from cluster.node.log_commands import Command, Configure, Noop
from cluster.node.members import Member, Members
from cluster.node.membership_log import Configurations
from cluster.node.messages import (
    Append,
    AppendReply,
    Batch,
    HardState,
    RaftMessage,
    Snapshot,
    SnapshotChunk,
    SnapshotReply,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from cluster.node.raftlog import Entry, RaftLog
from cluster.node.request_origins import Origin
from cluster.node.snapshots import SnapshotAssembly
from cluster.node.unsaved_changes import UnsavedChanges


class Role(StrEnum):
    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"


#: Large enough that two instances of a node are very unlikely to pick the same id.
INSTANCE_IDS = 2**53 - 1

#: Aliases for the hot path: an enum attribute lookup is as slow as a function call.
FOLLOWER, CANDIDATE, LEADER = Role


@dataclass(frozen=True, slots=True)
class Timing:
    """The heartbeat interval and election timeout in ns. An election starts after one to two timeouts of silence.

    The defaults tolerate a node being descheduled for a few hundred milliseconds on a busy machine.
    """

    heartbeat: int = 75 * MS
    election: int = 500 * MS


@dataclass(frozen=True, slots=True)
class PersistentState:
    """The state recovered from disk at start-up; empty for a new node."""

    hard_state: HardState = field(default_factory=lambda: HardState(0, None))
    snapshot: Snapshot | None = None
    base_index: int = 0
    base_term: int = 0
    entries: Sequence[Entry] = ()

    @property
    def empty(self) -> bool:
        return self.hard_state == HardState(0, None) and self.snapshot is None and not self.entries


class RaftOutput(msgspec.Struct):
    persist: Batch | None
    now: list[tuple[str, RaftMessage]]
    after_persist: list[tuple[str, RaftMessage]]


@dataclass(frozen=True, slots=True)
class Transfer:
    target: str
    deadline: int


class Raft:
    """One node's Raft state. `members` is the initial configuration, empty for a joining node. `draw(n)` returns a
    random integer from 0 to n-1."""

    def __init__(
        self,
        id: str,
        members: Members,
        draw: Callable[[int], int],
        now: int,
        found: PersistentState,
        timing: Timing,
        sizes: Sizes = DEFAULT_SIZES,
    ) -> None:
        self.id = id
        self.draw, self.now, self.timing, self._sizes = draw, now, timing, sizes
        self.hard_state = found.hard_state
        self.term = found.hard_state.term
        self.instance_id = found.hard_state.instance_id
        self.snapshot = found.snapshot
        self.log = RaftLog(found.entries, found.base_index, found.base_term)
        self.role = FOLLOWER
        self.leader: str | None = None
        self.commit = found.snapshot.index if found.snapshot else 0
        #: The index of this leader's no-op; entries before it may not be known to be committed.
        self.term_start = 0
        self.peers: dict[str, Progress] = {}
        self.round = 0
        self._configurations = Configurations(self.commit, found.snapshot.members if found.snapshot else members)
        for entry in found.entries:
            if entry.index > self.commit:
                self._configurations.note(entry)
        #: When the next `tick` is due: the next heartbeat on a leader, otherwise the election timeout.
        self.deadline = 0
        self._heard_leader: int | None = None
        self._votes: set[str] = set()
        self._pre = False
        self._transfer: Transfer | None = None
        self._own_match = self.log.last_index
        #: The last index returned by `take_committed`.
        self.handed_out = self.commit
        self._assembly: SnapshotAssembly | None = None
        #: The snapshot that replaces the state machine's state, until it is taken.
        self.restored: Snapshot | None = found.snapshot
        self._unsaved = UnsavedChanges()
        self._now_box: list[tuple[str, RaftMessage]] = []
        self._after_box: list[tuple[str, RaftMessage]] = []
        if found.empty and not members.all:
            self.instance_id = 1 + self.draw(INSTANCE_IDS)
            self._set_hard_state(HardState(0, None, self.instance_id))
        self._await_election()

    # ---- interface for the driver and the lock service

    @property
    def members(self) -> Members:
        """The configuration in effect: the last in the log, committed or not (4.1)."""
        return self._configurations.newest.members

    def tick(self, now: int) -> None:
        self.now = now
        if self.role is LEADER:
            if not self._quorum_heard() or self._has_no_vote():
                self._become_follower(self.term, None)
                return
            if self._transfer is not None and now >= self._transfer.deadline:
                self._transfer = None
            self._promote_learners()
            if now >= self.deadline:
                self._broadcast()
        elif now >= self.deadline:
            if self._votes_itself() or self._may_be_needed():
                self._campaign(pre=True)
            else:
                self._await_election()

    def campaign_early(self, now: int) -> None:
        """Make a node that is still in term 0 start an election at the next tick, instead of waiting for a timeout.

        If the other nodes do have a leader, the pre-vote is harmless.
        """
        if self.term == 0:
            self.deadline = now

    def propose(self, command: Command, origin: Origin | None = None) -> Entry:
        """Append a command to the leader's log; it is sent with the next `collect`."""
        assert self.role is LEADER
        entry = Entry(self.log.last_index + 1, self.term, command, origin)
        self._append(entry)
        return entry

    @property
    def changing(self) -> bool:
        """Whether the current configuration is not yet known to be committed."""
        return self._configurations.newest.index > self.commit

    def propose_members(self, members: Members) -> Entry | None:
        """Propose a membership change. Return None while another one, or this leader's no-op, is uncommitted."""
        if self.commit < self.term_start or self.changing:
            return None
        entry = self.propose(Configure(members))
        self._follow_members()
        return entry

    def transfer(self, target: str) -> None:
        """Transfer leadership to `target` once it has the whole log (3.10). Give up after an election timeout."""
        self._transfer = Transfer(target, self.now + self.timing.election)
        self._try_transfer()

    @property
    def transferring(self) -> bool:
        """Whether a leadership transfer is in progress. New proposals would keep the target from catching up."""
        return self._transfer is not None

    def next_round(self) -> int:
        """Return the number of the next heartbeat round for reads.

        Once a majority has answered it, this node is proved to have been the leader after this call.
        """
        return self.round + 1

    def begin_round(self) -> None:
        """Start and broadcast the next heartbeat round for reads, unless one is still in flight."""
        if self.confirmed_round() == self.round:
            self.round += 1
            self._broadcast()

    def confirmed_round(self) -> int:
        """Return the latest round that a majority, counting this leader, has answered."""
        rounds = {name: peer.round for name, peer in self.peers.items()}
        rounds[self.id] = self.round
        return self._majority(rounds)

    def persisted(self, now: int, batch: Batch) -> None:
        """Record that `batch` and all earlier batches are on disk."""
        self.now = now
        candidate = self.role is CANDIDATE and not self._pre
        if candidate and self.hard_state.vote == self.id and batch.hard_state == self._state_to_save():
            self._count_vote(self.id)
        entries = batch.entries or (batch.compaction.entries if batch.compaction else ())
        if entries and self.log.term_at(entries[-1].index) == entries[-1].term:
            if entries[-1].index > self._own_match:
                self._own_match = entries[-1].index
            self._advance_commit()

    def take_restored(self) -> Snapshot | None:
        """Return, once, the snapshot that must replace the state machine's state; None if there is none.

        Call this before `take_committed`, whose entries follow the snapshot.
        """
        restored, self.restored = self.restored, None
        return restored

    def take_committed(self) -> Sequence[Entry]:
        """Return the entries to apply, in order, each exactly once."""
        committed = self.log.between(self.handed_out + 1, self.commit)
        self.handed_out = self.commit
        return committed

    def compact(self, snapshot_index: int, data: bytes, keep: int) -> None:
        """Store `data`, the state after `snapshot_index`, as the newest snapshot, and discard the log before it.

        The last `keep` entries are retained for followers that are slightly behind.
        """
        term = self.log.term_at(snapshot_index)
        assert term is not None, snapshot_index
        self.snapshot = Snapshot(snapshot_index, term, self._configurations.at(snapshot_index), data)
        self.log.compact(max(self.log.base_index, snapshot_index - keep))
        self._configurations.forget_before(self.log.base_index)
        self._unsaved.whole_log()

    def collect(self) -> RaftOutput:
        """Return the messages to send and the state to persist that have accumulated since the last call."""
        if self.role is LEADER:
            last = self.log.last_index
            for name, peer in self.peers.items():
                if peer.next <= last or peer.install is not None:
                    self._send_entries(name, peer)
        batch = self._unsaved.take(self._state_to_save(), self.snapshot, self.log) if self._unsaved.any else None
        output = RaftOutput(batch, self._now_box, self._after_box)
        self._now_box, self._after_box = [], []
        return output

    def receive(self, now: int, sender: str, message: RaftMessage) -> None:
        self.now = now
        match message:
            case AppendReply():
                self._on_append_reply(sender, message)
            case Append():
                self._on_append(sender, message)
            case VoteRequest():
                self._on_vote_request(sender, message)
            case VoteReply():
                self._on_vote_reply(sender, message)
            case SnapshotChunk():
                self._on_snapshot_chunk(sender, message)
            case SnapshotReply():
                self._on_snapshot_reply(sender, message)
            case TimeoutNow():
                if message.term == self.term and self.role is FOLLOWER and self._votes_itself():
                    self._campaign(pre=False, transfer=True)

    # ---- elections (3.4, 9.6)

    def _await_election(self) -> None:
        self.deadline = self.now + self.timing.election + self.draw(self.timing.election)

    def _become_follower(self, term: int, leader: str | None) -> None:
        if term > self.term:
            self._set_hard_state(HardState(term, None, self.instance_id))
        if self.role is not FOLLOWER or leader is not None:
            self._await_election()
        self.role = FOLLOWER
        self.leader = leader
        self.peers = {}
        self._transfer = None

    def _campaign(self, *, pre: bool, transfer: bool = False) -> None:
        self.role, self.leader = CANDIDATE, None
        self._pre, self._votes = pre, set()
        self._await_election()
        if not pre:
            self._set_hard_state(HardState(self.term + 1, self.id, self.instance_id))
        request = VoteRequest(self.term + pre, self.log.last_index, self.log.last_term, pre, transfer)
        self._after_box.extend((voter, request) for voter in self.members.voters if voter != self.id)
        if pre:
            self._count_vote(self.id)

    def _count_vote(self, voter: str) -> None:
        self._votes.add(voter)
        if len(self._votes.intersection(self.members.voters)) >= self.members.quorum:
            if self._pre:
                self._campaign(pre=False)
            else:
                self._become_leader()

    def _become_leader(self) -> None:
        self.role, self.leader = LEADER, self.id
        self.round = 0
        self.term_start = self.log.last_index + 1
        self._follow_members()
        self._open_term()
        self._broadcast()

    def _open_term(self) -> None:
        """Propose a no-op in the new term; committing it commits all earlier entries (6.4)."""
        self.propose(Noop())

    def _on_vote_request(self, sender: str, request: VoteRequest) -> None:
        if self._hears_leader() and not request.transfer:
            return
        if not request.pre and request.term > self.term:
            self._become_follower(request.term, None)
        granted = self._may_vote_for(sender, request)
        if granted and not request.pre:
            self._set_hard_state(HardState(self.term, sender, self.instance_id))
            self._await_election()
        self._after_box.append(
            (sender, VoteReply(request.term if granted else self.term, granted, request.pre, self.instance_id)),
        )

    def _may_vote_for(self, sender: str, request: VoteRequest) -> bool:
        """Return whether to grant the vote: one per term, and only for a log that is at least as up to date (3.6.1)."""
        if request.pre:
            free = request.term > self.term
        else:
            free = request.term == self.term and self.hard_state.vote in (None, sender)
        return free and (request.last_term, request.last_index) >= (self.log.last_term, self.log.last_index)

    def _on_vote_reply(self, sender: str, reply: VoteReply) -> None:
        if not reply.granted and reply.term > self.term:
            self._become_follower(reply.term, None)
            return
        expected = self.term + self._pre
        granted = reply.granted and reply.pre == self._pre and reply.term == expected
        if self.role is CANDIDATE and granted and self.members.counts(sender, reply.instance_id):
            self._count_vote(sender)

    def _hears_leader(self) -> bool:
        """Return whether a leader is alive as far as this node knows (4.2.3)."""
        if self.role is LEADER:
            return self._quorum_heard()
        return (
            self.leader is not None
            and self._heard_leader is not None
            and self.now - self._heard_leader < self.timing.election
        )

    def _quorum_heard(self) -> bool:
        heard = {name: peer.heard for name, peer in self.peers.items()}
        heard[self.id] = self.now
        return self.members.majority(heard) > self.now - self.timing.election

    # ---- replication, the follower's side (3.5)

    def _on_append(self, sender: str, append: Append) -> None:
        if append.term < self.term:
            # The answer carries the newer term, which makes a leader that was left behind step down.
            self._answer_append(sender, append, ok=False, index=self.log.last_index)
            return
        self._follow(sender, append.term)
        if not self._agrees_with(append):
            self._answer_append(sender, append, ok=False, index=self._where_to_retry(append.prev_index))
            return
        self._take_entries(append.entries)
        known = append.prev_index + len(append.entries)
        committed = append.commit if append.commit < known else known
        if committed > self.commit:
            self.commit = committed
        self._answer_append(sender, append, ok=True, index=known)

    def _follow(self, leader: str, term: int) -> None:
        if leader == self.leader and term == self.term and self.role is FOLLOWER:
            self._await_election()
        else:
            self._become_follower(term, leader)
        self._heard_leader = self.now

    def _answer_append(self, leader: str, append: Append, *, ok: bool, index: int) -> None:
        self._after_box.append(
            (leader, AppendReply(self.term, ok, index, append.prev_index, append.round, self.instance_id))
        )

    def _agrees_with(self, append: Append) -> bool:
        """Return whether the log matches at `prev_index`. Entries before the base are committed, so they always do."""
        return append.prev_index < self.log.base_index or self.log.term_at(append.prev_index) == append.prev_term

    def _where_to_retry(self, prev_index: int) -> int:
        """Return the last index at which the logs may agree, skipping a whole conflicting term (3.5)."""
        if prev_index > self.log.last_index:
            return self.log.last_index
        return max(self.log.first_of_term_at(prev_index) - 1, self.commit)

    def _take_entries(self, entries: Iterable[Entry]) -> None:
        for entry in entries:
            known = self.log.term_at(entry.index)
            if known == entry.term or entry.index <= self.log.base_index:
                continue
            if known is not None:
                self._cut_conflict(entry.index)
            self._append(entry)

    def _cut_conflict(self, index: int) -> None:
        assert index > self.commit, f"entry {index} is committed and would be overwritten"
        self.log.cut_from(index)
        self._own_match = min(self._own_match, index - 1)
        self._configurations.cut_from(index)

    def _append(self, entry: Entry) -> None:
        self.log.append(entry)
        self._configurations.note(entry)
        self._unsaved.entry(entry.index)

    # ---- replication, the leader's side (3.5, 3.6.2, 10.2.1)

    def _broadcast(self) -> None:
        """Send entries or a heartbeat to every follower."""
        self.deadline = self.now + self.timing.heartbeat
        for name, peer in self.peers.items():
            if not self._send_entries(name, peer):
                self._now_box.append((name, peer.heartbeat(self.term, self.log, self.commit, self.round)))

    def _send_entries(self, name: str, peer: Progress) -> bool:
        """Send the follower's missing entries, up to the in-flight limit. Return whether any append was sent."""
        if peer.lacks(self.log):
            assert self.snapshot is not None
            peer.begin_install(self.snapshot)
        if peer.install is not None:
            chunk = peer.chunk(self.term, self.round, self.now, self.timing.election, self._sizes.chunk_bytes)
            if chunk is not None:
                self._now_box.append((name, chunk))
            return False
        appends = peer.appends(self.term, self.log, self.commit, self.round, self._sizes.append_entries)
        self._now_box.extend((name, append) for append in appends)
        return bool(appends)

    def _on_append_reply(self, sender: str, reply: AppendReply) -> None:
        peer = self._heard_from(sender, reply.term, reply.round, reply.instance_id)
        if peer is not None and peer.on_append_reply(reply):
            if peer.match > self.commit:
                self._advance_commit()
            self._try_transfer()

    def _heard_from(self, sender: str, term: int, round: int, instance_id: int) -> Progress | None:
        """Record a reply and return the follower's progress. Return None if the reply is not for this leader and term,
        or comes from a different instance of a voter."""
        if term > self.term:
            self._become_follower(term, None)
        peer = self.peers.get(sender)
        if self.role is not LEADER or term < self.term or peer is None:
            return None
        if instance_id != peer.instance_id:
            if self.members.votes(sender):
                peer.replaced = True
                return None
            peer = self.peers[sender] = Progress(self.log.last_index + 1, self.now, instance_id)
        peer.heard, peer.replaced = self.now, False  # the other instance's reply may have been a delayed one
        if round > peer.round:
            peer.round = round
        return peer

    def _on_progress(self) -> None:
        self._advance_commit()
        self._try_transfer()

    def _advance_commit(self) -> None:
        if self.role is not LEADER:
            return
        matches = {name: peer.match for name, peer in self.peers.items()}
        matches[self.id] = self._own_match
        index = self._majority(matches)
        if index > self.commit and self._may_commit(index):
            self.commit = index

    def _may_commit(self, index: int) -> bool:
        """Return whether the entry may be committed by counting replicas: only if it is from this term (3.6.2)."""
        return self.log.term_at(index) == self.term

    def _majority(self, reached: dict[str, int]) -> int:
        return self.members.majority(reached)

    # ---- snapshots (5.1, 5.3)

    def _on_snapshot_chunk(self, sender: str, chunk: SnapshotChunk) -> None:
        if chunk.term < self.term:
            self._after_box.append((sender, SnapshotReply(self.term, chunk.index, 0, chunk.round, self.instance_id)))
            return
        self._follow(sender, chunk.term)
        if chunk.index <= self.commit:
            self._answer_chunk(sender, chunk, chunk.size)
            return
        if self._assembly is None or not self._assembly.continues(sender, chunk):
            self._assembly = SnapshotAssembly(sender, chunk.term, chunk.index, chunk.size)
        assembly = self._assembly
        received = assembly.take(chunk)
        if assembly.complete:
            self._assembly = None
            self._install(assembly.snapshot())
        self._answer_chunk(sender, chunk, received)

    def _answer_chunk(self, leader: str, chunk: SnapshotChunk, received: int) -> None:
        self._after_box.append((leader, SnapshotReply(self.term, chunk.index, received, chunk.round, self.instance_id)))

    def _install(self, snapshot: Snapshot) -> None:
        """Replace the state with `snapshot`, keeping only the entries known to follow it (5.3)."""
        follows = self.log.term_at(snapshot.index) == snapshot.term
        if follows:
            self.log.compact(snapshot.index)
        else:
            self.log.start_at(snapshot.index, snapshot.term)
            self._own_match = snapshot.index
        self._configurations.replace(snapshot.index, snapshot.members, keep_later=follows)
        self.snapshot = self.restored = snapshot
        self.commit = self.handed_out = snapshot.index
        self._unsaved.whole_log()

    def _on_snapshot_reply(self, sender: str, reply: SnapshotReply) -> None:
        peer = self._heard_from(sender, reply.term, reply.round, reply.instance_id)
        if peer is not None and peer.on_snapshot_reply(reply):
            self._on_progress()

    # ---- membership and transfer (3.10, 4.1, 4.2)

    def _follow_members(self) -> None:
        """Add and remove entries of `peers` so that they match the current membership."""
        self.peers = {
            member.id: self.peers.get(member.id)
            or Progress(self.log.last_index + 1, self.now, member.instance_id if member.voter else None)
            for member in self.members.all
            if member.id != self.id
        }

    def _has_no_vote(self) -> bool:
        """Return whether a committed configuration has taken away this leader's vote (4.2.2).

        A removed leader keeps leading until its removal is committed. If it was added back immediately, it is now a
        learner, and only another leader can promote it to voter.
        """
        return not self._votes_itself() and not self.changing

    def _votes_itself(self) -> bool:
        return self.members.counts(self.id, self.instance_id)

    def _may_be_needed(self) -> bool:
        """Return whether this removed node should still campaign.

        Until its removal is known to be committed, it may be the only node that can win an election (4.2.2).
        """
        return self.changing and self._configurations.at(self.commit).counts(self.id, self.instance_id)

    def _promote_learners(self) -> None:
        for member in self.members.all:
            peer = self.peers.get(member.id)
            if member.voter or peer is None or peer.instance_id is None:
                continue
            if peer.match >= max(self.commit, self.term_start):
                self.propose_members(
                    self.members.with_member(Member(member.id, member.address, True, peer.instance_id))
                )
                return

    def _try_transfer(self) -> None:
        if self._transfer is None:
            return
        peer = self.peers.get(self._transfer.target)
        if peer is not None and peer.match == self.log.last_index:
            self._now_box.append((self._transfer.target, TimeoutNow(self.term)))

    # ---- persistence

    def _state_to_save(self) -> HardState:
        return self.hard_state

    def _set_hard_state(self, state: HardState) -> None:
        if state != self.hard_state:
            self.hard_state, self.term = state, state.term
            self._unsaved.hard_state()
