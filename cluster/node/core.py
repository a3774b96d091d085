"""The sans-IO core of a lock node, which maps the current time and an input to outputs.

A `Core` is pure and deterministic, so the asyncio server and the simulator drive the same code. It combines

- `Raft`, which replicates the log,
- the applied `LockTable` and the `Leases` timers, on every node,
- the `RequestHandler`, while this node leads,
- the clients' sessions at this node: requests are answered by the local handler or forwarded, once, to the leader.

Every input is a method that takes the time in nanoseconds. Due timers fire first, so that a node that was paused
notices the delay before it acts. After any number of inputs, `collect` returns the outputs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, ClassVar

import msgspec

from cluster.node.follower_progress import DEFAULT_SIZES, Sizes
from cluster.node.leader_requests import Proposed, RequestHandler
from cluster.node.leases import Leases
from cluster.node.lock_table import LockTable
from cluster.node.log_commands import Command, Expire, Expired, Grant, Granted, Release, Released, Result
from cluster.node.members import Members
from cluster.node.messages import Append, AppendReply, Batch
from cluster.node.protocol import (
    Ack,
    Answer,
    Cancel,
    Deliver,
    Disown,
    Forward,
    Gone,
    GrantedTo,
    Holder,
    Inspect,
    LockRequest,
    PeerMessage,
    Refused,
    Unknown,
    problem,
)
from cluster.node.raft import LEADER, PersistentState, Raft, Timing
from cluster.node.raftlog import Entry
from cluster.node.request_origins import Owners, Session
from cluster.node.request_outcomes import Client, Sessions
from cluster.node.snapshots import SNAPSHOT_EVERY, pack_state, unpack_owners, unpack_state

LOG_COUNTERS = ("grants", "releases", "expiries")

#: The most frequent messages by far.
REPLICATION = (Append, AppendReply)

#: Commands that change the lock of a key.
KEY_COMMANDS = (Grant, Release, Expire)


class Applied(msgspec.Struct, frozen=True):
    """A log entry and its result, which is the same on every node."""

    index: int
    term: int
    command: Command
    result: Result


class Outputs(msgspec.Struct, frozen=True):
    """The I/O that the server or simulator must perform for the state machine.

    Send `after_persist` only once `persist` and all earlier batches are on disk; send the rest immediately. `answers`
    are for this node's clients, by session number.
    """

    persist: Batch | None
    now: list[tuple[str, PeerMessage]]
    after_persist: list[tuple[str, PeerMessage]]
    answers: list[tuple[int, Answer]]
    applied: list[Applied]
    proposed: list[Proposed] = []  # msgspec copies it


class Core:
    """The state machine of one node.

    `members` is the initial configuration, empty for a joining node. `incarnation` is a new random number at every
    start. `draw(n)` returns a random integer from 0 to n-1. `found` is the state recovered from disk. A snapshot is
    taken every `snapshot_every` entries.
    """

    raft_type: ClassVar[type[Raft]] = Raft
    table_type: ClassVar[type[LockTable]] = LockTable
    leases_type: ClassVar[type[Leases]] = Leases
    handler_type: ClassVar[type[RequestHandler]] = RequestHandler

    def __init__(
        self,
        *,
        id: str,
        members: Members,
        incarnation: int,
        draw: Callable[[int], int],
        now: int,
        found: PersistentState | None = None,
        timing: Timing | None = None,
        sizes: Sizes = DEFAULT_SIZES,
        snapshot_every: int = SNAPSHOT_EVERY,
    ) -> None:
        self.id = id
        self.incarnation = incarnation
        self.raft = self.raft_type(id, members, draw, now, found or PersistentState(), timing or Timing(), sizes)
        self.table = self.table_type()
        self.leases = self.leases_type()
        self.owners = Owners()
        self.sessions = Sessions(id, incarnation)
        self.handler: RequestHandler | None = None
        self.applied = 0
        self.counters = dict.fromkeys(("grants", "releases", "expiries", "ghosts", "elections", "snapshots"), 0)
        self._handler_term = 0
        self._term_seen = self._term_applied = 0
        self._sends: list[tuple[str, PeerMessage]] = []
        self._applied: list[Applied] = []
        self._proposed: list[Proposed] = []
        self._snapshot_every = snapshot_every
        self._restore(now)

    # ---- inputs

    def tick(self, now: int) -> None:
        if now >= self.raft.deadline:
            self.raft.tick(now)
            self._follow_role()
            if self.handler is not None:
                self.handler.give_up_silent_nodes(now)
        if self.handler is not None:
            self.handler.tick(now)
        if self.sessions.deadline is not None and self.sessions.tick(now, self.table):
            self._disown(now)

    def receive(self, now: int, sender: str, message: PeerMessage) -> None:
        """Handle a message from another node."""
        self.tick(now)
        if isinstance(message, REPLICATION):
            self.raft.receive(now, sender, message)
            self._follow_role()
            return
        match message:
            case Forward():
                self._on_forward(now, sender, message)
            case Gone():
                if self.handler is not None and message.session.node == sender:
                    self.handler.gone(now, message.session)
            case Disown():
                if self.handler is not None:
                    self.handler.disown(now, sender, message.token)
            case Deliver():
                self.sessions.deliver(message.session, message.answer)
                if isinstance(message.answer, GrantedTo) and not self.sessions.knows(message.session):
                    self._sends.append((sender, Gone(message.session)))
            case _:
                self.raft.receive(now, sender, message)
                self._follow_role()

    def persisted(self, now: int, batch: Batch) -> None:
        """Record that `batch` and all earlier batches are on disk."""
        self.raft.persisted(now, batch)
        self._follow_role()

    def request(self, now: int, number: int, request: LockRequest) -> None:
        """Handle a request from local client `number`. A new number starts a session."""
        self.tick(now)
        sessions = self.sessions
        client = sessions.open(number)
        trouble = problem(request)
        if trouble is not None:
            sessions.reply(client, Refused(request.id, f"bad-request: {trouble}"))
        elif isinstance(request, Inspect) and request.local:
            sessions.reply(client, Holder(request.id, self.table.holder(request.key), local=True))
        elif isinstance(request, Ack | Cancel):
            self._on_ack_or_cancel(now, client, request)
        elif self.handler is not None:
            sessions.ask(client, request, self.raft.term)
            self.handler.request(now, client.session, request)
        elif not request.forward:
            sessions.reply(client, Refused(request.id, "not-leader", self.raft.leader))
        elif self.raft.leader is None:
            sessions.reply(client, Refused(request.id, "no-leader"))
        else:
            sessions.ask(client, request, self.raft.term)
            self._forward(client, request)

    def _on_ack_or_cancel(self, now: int, client: Client, word: Ack | Cancel) -> None:
        """Handle an Ack or Cancel for an earlier acquire."""
        asked = client.asked.get(word.id)
        if asked is None:
            if isinstance(word, Ack):
                self.sessions.reply(client, Unknown(word.id, "the acknowledged acquire is no longer pending"))
            # A Cancel needs no reply: the acquire's final answer is already in flight.
        elif isinstance(word, Ack) and self.sessions.acknowledge(client, word, self.table):
            self.sessions.plan(now)
        elif self.handler is not None:
            self.handler.request(now, client.session, word)
        elif self.raft.leader is not None:
            self._forward(client, word)
        elif isinstance(word, Cancel):
            # The acquire was sent to a leader, and may still be committed.
            self.sessions.deliver(client.session, Unknown(word.id, "leader-lost"))

    def _forward(self, client: Client, request: LockRequest) -> None:
        assert self.raft.leader is not None
        self._sends.append((self.raft.leader, Forward(client.session, request, self.raft.term)))

    def gone(self, now: int, number: int) -> None:
        """Handle the disconnection of local client `number`."""
        self.tick(now)
        session = self.sessions.gone(number)
        if session is None:
            return
        self.sessions.plan(now)
        if self.handler is not None:
            self.handler.gone(now, session)
        elif self.raft.leader is not None:
            self._sends.append((self.raft.leader, Gone(session)))

    def leave(self, now: int) -> bool:
        """Prepare to shut down by transferring leadership to the most up-to-date voter.

        Return False if this node is not the leader or is the only voter. Otherwise it may stop once `leads` is false.
        """
        self.tick(now)
        others = [(peer.match, name) for name, peer in self.raft.peers.items() if self.raft.members.votes(name)]
        if not self.leads or not others:
            return False
        self.raft.transfer(max(others)[1])
        return True

    @property
    def leads(self) -> bool:
        return self.raft.role is LEADER

    # ---- outputs

    def collect(self, now: int) -> Outputs:
        if self.raft.commit != self.raft.handed_out or self.raft.restored is not None:
            self._catch_up(now)
        if self.handler is not None:
            self.handler.propose_confirmations()
            if self.handler.has_output:
                self._route(self.handler.take_answers())
                self._proposed += self.handler.take_proposed()
        if self.sessions.disowned:
            self.sessions.plan(now)
        raft = self.raft.collect()
        outputs = Outputs(
            raft.persist,
            [*raft.now, *self._sends],
            [*raft.after_persist],
            self.sessions.answers,
            self._applied,
            self._proposed,
        )
        self._sends, self.sessions.answers, self._applied, self._proposed = [], [], [], []
        return outputs

    def deadline(self) -> int:
        """Return when the next `tick` is due, in ns."""
        deadline = self.raft.deadline
        waiting = self.handler.deadline() if self.handler is not None else None
        if waiting is not None and waiting < deadline:
            deadline = waiting
        own = self.sessions.deadline
        return deadline if own is None or deadline < own else own

    def status(self) -> Mapping[str, Any]:
        """Return this node's Raft state, lock counts and counters. They are local, and may be stale."""
        return {
            "id": self.id,
            "incarnation": self.incarnation,
            "term": self.raft.term,
            "role": self.raft.role.value,
            "leader": self.raft.leader,
            "commit": self.raft.commit,
            "applied": self.applied,
            "last": self.raft.log.last_index,
            "snapshot": self.raft.snapshot.index if self.raft.snapshot else 0,
            "members": [
                {"id": member.id, "address": member.address, "voter": member.voter} for member in self.raft.members.all
            ],
            "held": len(self.table.held),
            "waiters": self.handler.waiting() if self.handler is not None else 0,
            "counters": dict(self.counters),
        }

    # ---- applying

    def _catch_up(self, now: int) -> None:
        """Apply newly committed entries, and compact the log if a snapshot is due."""
        raft = self.raft
        if raft.restored is not None:
            self._restore(now)
        for entry in raft.take_committed():
            self._applied.append(self._apply(entry, now))
        behind = raft.snapshot.index if raft.snapshot else 0
        if self.applied - behind >= self._snapshot_every:
            counters = {name: self.counters[name] for name in LOG_COUNTERS}
            state = pack_state(self.table, counters, self.owners)
            self.raft.compact(self.applied, state, keep=self._snapshot_every // 2)
            self.counters["snapshots"] += 1

    def _restore(self, now: int) -> None:
        """Replace the state with the restored snapshot, without merging. Every lease in it restarts in full."""
        snapshot = self.raft.take_restored()
        if snapshot is None:
            return
        self.table, counters = unpack_state(snapshot.data, self.table_type)
        self.counters |= counters
        self.owners = unpack_owners(snapshot.data)
        self.applied = snapshot.index
        self.leases = self.leases_type()
        for key, hold in self.table.held.items():
            self.leases.start(key, hold.token, hold.lease_ms, now)
        self.sessions.restored(self.table, self.owners)
        self._enter_term(snapshot.term, now)

    def _apply(self, entry: Entry, now: int) -> Applied:
        command = entry.command
        held_before = self.table.holder(command.key) if isinstance(command, KEY_COMMANDS) else None
        result = self.table.apply(command)
        self.applied = entry.index
        removed = isinstance(result, Released) or (isinstance(result, Expired) and result.existed)
        ended = held_before if removed else None
        self.owners.applied(command, entry.origin, result, ended)
        self.sessions.applied(entry, result, ended)
        if entry.term != self._term_applied:
            self._enter_term(entry.term, now)
        self._count_down(command, held_before, result, now)
        if self.handler is not None:
            self.handler.applied(now, entry, result)
        return Applied(entry.index, entry.term, command, result)

    def _enter_term(self, term: int, now: int) -> None:
        """Resolve the client requests of terms before `term`, since no more of their entries will be applied."""
        self._term_applied = term
        self.sessions.settle(term, self.table, self.owners, now)
        self.sessions.plan(now)

    def _count_down(self, command: Command, held_before: int | None, result: Result, now: int) -> None:
        if isinstance(command, Grant) and isinstance(result, Granted):
            self.counters["grants"] += 1
            self.leases.start(command.key, result.token, command.lease_ms, now)
            return
        if isinstance(result, Released):
            self.counters["releases"] += 1
        elif isinstance(result, Expired) and result.existed:
            self.counters["expiries"] += 1
        else:
            return
        if held_before is not None:
            self.leases.end(held_before)

    # ---- leadership

    def _follow_role(self) -> None:
        """Create the request handler when this node becomes leader, and drop it when it steps down.

        When the term changes, also finish the pending requests whose outcome cannot be learned from the log.
        """
        term, leads = self.raft.term, self.raft.role is LEADER
        if self.handler is not None and (not leads or self._handler_term != term):
            self._route(self.handler.resign())
            self._proposed += self.handler.take_proposed()
            self.handler = None
        if leads and self.handler is None:
            self.counters["elections"] += 1
            self._handler_term = term
            self.handler = self.handler_type.take_over(
                self.raft, self.table, self.leases, self.counters, self.owners, self.applied
            )
        if self._term_seen != term:
            self._term_seen = term
            self.sessions.fail_untracked_requests(term)

    # ---- sessions

    def _on_forward(self, now: int, sender: str, forward: Forward) -> None:
        session, request = forward.session, forward.request
        if session.node != sender:
            return
        if self.handler is not None and self._handler_term == forward.term:
            self.handler.request(now, session, request)
        elif isinstance(request, Inspect):
            self._sends.append((sender, Deliver(session, Refused(request.id, "not-leader", self.raft.leader))))
        # Other requests are not refused, because a duplicate may already have been served. The sender learns the
        # outcome from the log.

    def _route(self, answers: Iterable[tuple[Session, Answer]]) -> None:
        for session, answer in answers:
            if session.node != self.id:
                self._sends.append((session.node, Deliver(session, answer)))
                continue
            self.sessions.deliver(session, answer)
            if isinstance(answer, GrantedTo) and self.handler is not None and not self.sessions.knows(session):
                self.handler.gone(self.raft.now, session)

    def _disown(self, now: int) -> None:
        for token in self.sessions.disowned:
            if self.handler is not None:
                self.handler.disown(now, self.id, token)
            elif self.raft.leader is not None:
                self._sends.append((self.raft.leader, Disown(token)))
