"""The leader's handling of client requests.

A handler lives for one term of leadership and starts with nothing but the log.

Problem. Grants, releases and expiries take a round trip to commit. If decisions used the applied state, two grants for
one key could be in flight at once, and a `Release` (which carries no token) could remove a lock granted meanwhile.

Rules, and why they are correct:

1. **Decide on the projected state**: the lock table after *every* entry of this leader's log, committed or not. Log
   order is apply order, so the projection yields what every node will compute when it applies the entry. A `Release` or
   `Expire` is proposed only if the projected holder has that token.
2. **Refusals are reads.** "held" and "not-held" are sent once all entries they depend on are applied and a majority has
   confirmed this leader in a round that started after the request arrived. The refusal can then be linearized right
   after the last of those entries: no operation that completed before the request arrived can come later in the log.
3. **Strict FIFO per key.** A waiter leaves the queue when it cancels, times out or disconnects. Its lease starts at the
   grant.
4. **Ghost grants are cleaned up safely.** A client must acknowledge its grant, and becomes the holder only when that is
   confirmed. If the client disconnects or does not acknowledge in time, the grant is released immediately under rule 1,
   and a later acknowledgement is not confirmed. An earlier leader's grant that was never confirmed to its client is
   released when the client's node disowns it (`request_outcomes`, rule 2).
5. **Duplicates are dropped.** A session's requests arrive in order on one connection, so an id that does not exceed the
   last one marks a duplicate. A duplicate may arrive after its client or node is gone, so the last id is kept after
   that.
6. **Confirmations survive the leader.** Other nodes know what was confirmed to their clients. For the leader's own
   clients, the confirmation is committed first. A new leader adopts unconfirmed grants as if it had just made them:
   their clients may still acknowledge, and otherwise the lock is released.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import msgspec

from cluster.node.leases import MS, Due, Leases
from cluster.node.lock_table import LockTable
from cluster.node.log_commands import Configure, Confirm, Expire, Grant, Granted, Release, Released, Result
from cluster.node.members import Members
from cluster.node.protocol import (
    Ack,
    Acquire,
    AddMember,
    Answer,
    Cancel,
    Confirmed,
    Done,
    GrantedTo,
    Holder,
    Inspect,
    LockRequest,
    MoveLeadership,
    Refused,
    ReleaseToken,
    RemoveMember,
    Unknown,
)
from cluster.node.raft import Raft
from cluster.node.raftlog import Entry
from cluster.node.request_origins import Origin, Owners, Session
from cluster.node.request_outcomes import ACK_WITHIN

#: After this many ns of silence, the leader treats a node and all its clients as disconnected.
NODE_SILENT_MAX = 1_500 * MS

#: The total number of waiting acquires across a leader's queues.
WAITERS_MAX = 10_000

#: The number of ended sessions whose last request id is kept (rule 5).
ENDED_MAX = 20_000


@dataclass(frozen=True, slots=True)
class Caller:
    """The recipient of a reply: request `id` of `session`. `tag` is the client's label for the request."""

    session: Session
    id: int
    tag: str = field(default="", compare=False)


@dataclass(slots=True)
class Waiter:
    caller: Caller
    key: str
    lease_ms: int
    deadline: int


@dataclass(slots=True)
class Unacknowledged:
    caller: Caller
    key: str
    token: int
    deadline: int


@dataclass(slots=True)
class Read:
    """A read that waits until `index` is applied and a majority has confirmed the leader in heartbeat `round`.

    `answer` then builds the reply.
    """

    caller: Caller
    index: int
    round: int
    answer: Callable[[], Answer]


class Proposed(msgspec.Struct, frozen=True):
    """The index and term of the log entry that was proposed for the request that its client labelled `tag`."""

    index: int
    term: int
    tag: str


@dataclass(frozen=True, slots=True)
class MemberChange:
    """A request that waits until `node` is a voter or, with `gone`, no longer a member."""

    caller: Caller
    node: str
    gone: bool

    def fulfilled(self, members: Members) -> bool:
        return self.node not in members if self.gone else members.votes(self.node)


@dataclass(slots=True)
class RequestHandler:
    raft: Raft
    table: LockTable
    leases: Leases
    counters: dict[str, int]
    owners: Owners

    projected: LockTable = field(init=False)
    _applied: int = 0
    #: Waiters by key, in arrival order. Each queue is a dict so that removal takes constant time.
    _queues: dict[str, dict[Caller, Waiter]] = field(default_factory=dict)
    #: A lower bound on the deadlines of all waiters and unacknowledged grants.
    _alarm: int | None = None
    #: Proposed for a client and not yet applied, by log index; None where the client is gone.
    _grants: dict[int, Caller | None] = field(default_factory=dict)
    _releases: dict[int, Caller] = field(default_factory=dict)
    #: Grants acknowledged by local clients (rule 6), by token, and the tokens whose `Confirm` is not proposed yet.
    _confirming: dict[int, Unacknowledged] = field(default_factory=dict)
    _unproposed: list[int] = field(default_factory=list)
    _unacknowledged: dict[Caller, Unacknowledged] = field(default_factory=dict)
    _reads: deque[Read] = field(default_factory=deque)
    #: Each session's latest request id (rule 5), and the ended sessions, oldest first.
    _last_request: dict[Session, int] = field(default_factory=dict)
    _ended: deque[Session] = field(default_factory=deque)
    _incarnations: dict[str, int] = field(default_factory=dict)
    _changes: list[MemberChange] = field(default_factory=list)
    _answers: list[tuple[Session, Answer]] = field(default_factory=list)
    _proposed: list[Proposed] = field(default_factory=list)

    @classmethod
    def take_over(
        cls, raft: Raft, table: LockTable, leases: Leases, counters: dict[str, int], owners: Owners, applied: int
    ) -> RequestHandler:
        """Create the handler for a new term: apply pending entries to a copy of `table`, and requeue expiries."""
        handler = cls(raft, table, leases, counters, owners)
        handler._applied = applied
        handler.projected = table.copy()
        for entry in raft.log.between(applied + 1, raft.log.last_index):
            handler.projected.apply(entry.command)
        leases.restart_due()
        return handler

    # ---- inputs

    def tick(self, now: int) -> None:
        for due in self.leases.due(now):
            self._expire(now, due)
        if self._alarm is None or now < self._alarm:
            return
        for waiter in [waiter for waiter in self._waiters() if waiter.deadline <= now]:
            self._leave_queue(waiter, Refused(waiter.caller.id, "timeout"))
        for grant in [grant for grant in self._unacknowledged.values() if grant.deadline <= now]:
            self._revoke(grant, now)
            self._answer(grant.caller, Unknown(grant.caller.id, "not acknowledged in time"))
        times = [waiter.deadline for waiter in self._waiters()]
        times += [grant.deadline for grant in self._unacknowledged.values()]
        self._alarm = min(times, default=None)

    def give_up_silent_nodes(self, now: int) -> None:
        for node, peer in self.raft.peers.items():
            if now - peer.heard > NODE_SILENT_MAX:
                self._node_gone(node, now)

    def request(self, now: int, session: Session, request: LockRequest) -> None:
        if isinstance(request, Ack):
            self._acknowledge(now, Caller(session, request.id), request.token)
            return
        if isinstance(request, Cancel):
            self._cancel(Caller(session, request.id))
            return
        if request.id <= self._last_request.get(session, 0):
            return
        if (before := self._incarnations.get(session.node)) != session.incarnation:
            self._incarnations[session.node] = session.incarnation
            ended = set(self._ended)
            for earlier in [s for s in self._last_request if (s.node, s.incarnation) == (session.node, before)]:
                if earlier not in ended:
                    self._end(earlier)
        self._last_request[session] = request.id
        caller = Caller(session, request.id, getattr(request, "tag", ""))
        match request:
            case Acquire() | ReleaseToken() if self.raft.transferring:
                self._answer(caller, Refused(caller.id, "leader-changing"))
            case Acquire():
                self._acquire(now, caller, request)
            case ReleaseToken():
                self._release(now, caller, request)
            case Inspect():
                key, id = request.key, request.id
                self._read(
                    caller,
                    max(self.raft.commit, self.raft.term_start),
                    lambda: Holder(id, self.table.holder(key), local=False),
                )
            case AddMember(member=member) if (peer := self.raft.peers.get(member.id)) is not None and peer.replaced:
                reason = f"{member.id} has lost its data: remove it, and then add it again"
                self._answer(caller, Refused(caller.id, f"bad-request: {reason}"))
            case AddMember(member=member):
                self._change(caller, member.id, self.raft.members.with_learner(member), gone=False)
            case RemoveMember(node=node) if node not in self.raft.members and not self.raft.changing:
                self._answer(caller, Refused(caller.id, f"bad-request: {node} is no member of this cluster"))
            case RemoveMember(node=node):
                self._change(caller, node, self.raft.members.without(node), gone=True)
            case MoveLeadership(node=node):
                self._move_leadership(caller, node)

    def gone(self, now: int, session: Session) -> None:
        """Drop the requests and revoke the unconfirmed grants of a disconnected client."""
        if session in self._last_request:
            self._end(session)
        for waiter in [waiter for waiter in self._waiters() if waiter.caller.session == session]:
            self._leave_queue(waiter, None)
        for index, caller in self._grants.items():
            if caller is not None and caller.session == session:
                self._grants[index] = None
        for grant in [g for g in self._unacknowledged.values() if g.caller.session == session]:
            self._revoke(grant, now)
        for grant in [g for g in self._confirming.values() if g.caller.session == session]:
            del self._confirming[grant.token]
            self._clean_up(grant.key, grant.token, now)
        self._reads = deque(read for read in self._reads if read.caller.session != session)

    def _end(self, session: Session) -> None:
        self._ended.append(session)
        if len(self._ended) > ENDED_MAX:
            self._last_request.pop(self._ended.popleft(), None)

    def disown(self, now: int, node: str, token: int) -> None:
        """Release the grant `token`, because its client's `node` will never pass the confirmation on."""
        owned = self.owners.by_token.get(token)
        if owned is not None and owned.origin.session.node == node:
            self._clean_up(owned.key, token, now)

    def applied(self, now: int, entry: Entry, result: Result) -> None:
        """Handle an applied entry of this or an earlier term."""
        self._applied = entry.index
        if entry.index == self.raft.term_start:
            self._take_over_grants(now)
        if entry.index in self._grants:
            self._granted(now, self._grants.pop(entry.index), entry, result)
        elif entry.index in self._releases:
            caller = self._releases.pop(entry.index)
            released = isinstance(result, Released)
            self._answer(caller, Done(caller.id) if released else Refused(caller.id, "not-held"))
        elif isinstance(entry.command, Confirm):
            for token in entry.command.tokens:
                if token in self._confirming:
                    self._confirm(self._confirming.pop(token))
        elif isinstance(entry.command, Configure):
            fulfilled = [change for change in self._changes if change.fulfilled(entry.command.members)]
            for change in fulfilled:
                self._changes.remove(change)
                self._answer(change.caller, Done(change.caller.id))

    def propose_confirmations(self) -> None:
        """Propose one `Confirm` entry for all grants that clients have acknowledged since the last call."""
        unproposed, self._unproposed = self._unproposed, []
        if tokens := tuple(token for token in unproposed if token in self._confirming):
            self._propose(Confirm(tokens))

    @property
    def has_output(self) -> bool:
        """Whether there may be output. Pending reads count, because `take_answers` is what serves them."""
        return bool(self._answers or self._reads or self._proposed)

    def take_answers(self) -> list[tuple[Session, Answer]]:
        """Serve pending reads and return the answers that are ready. Call this after every input."""
        if self._reads:
            self._serve_reads()
        answers, self._answers = self._answers, []
        return answers

    def take_proposed(self) -> list[Proposed]:
        """Return the proposals for tagged requests since the last call."""
        proposed, self._proposed = self._proposed, []
        return proposed

    def resign(self) -> list[tuple[Session, Answer]]:
        """Step down, and return the answers to the requests that have no log entry.

        A request that has an entry is resolved by the node that its client is connected to (`request_outcomes`, rule
        1).
        """
        for waiter in self._waiters():
            self._answer(waiter.caller, Refused(waiter.caller.id, "leader-changed"))
        for read in self._reads:
            self._answer(read.caller, Refused(read.caller.id, "leader-changed"))
        for change in self._changes:
            self._answer(change.caller, Unknown(change.caller.id, "leader-changed"))
        return self._answers

    def deadline(self) -> int | None:
        """Return when the next `tick` is due in ns, or None if nothing is pending."""
        lease = self.leases.deadline()
        if lease is None or self._alarm is None:
            return lease or self._alarm
        return lease if lease < self._alarm else self._alarm

    def waiting(self) -> int:
        return sum(map(len, self._queues.values()))

    def _waiters(self) -> Iterator[Waiter]:
        return (waiter for queue in self._queues.values() for waiter in queue.values())

    def _wake_at(self, deadline: int) -> None:
        if self._alarm is None or deadline < self._alarm:
            self._alarm = deadline

    # ---- requests

    def holder(self, key: str) -> int | None:
        """Return the token that will hold `key` once the whole log, including uncommitted entries, is applied."""
        return self.projected.holder(key)

    def _acquire(self, now: int, caller: Caller, request: Acquire) -> None:
        if self.holder(request.key) is None and request.key not in self._queues:
            self._grant(now, request.key, request.lease_ms, caller)
        elif request.wait_ms == 0:
            self._refuse(caller, "held")
        elif self.waiting() >= WAITERS_MAX:
            self._answer(caller, Refused(caller.id, "too-many-waiters"))
        else:
            waiter = Waiter(caller, request.key, request.lease_ms, now + request.wait_ms * MS)
            self._queues.setdefault(request.key, {})[caller] = waiter
            self._wake_at(waiter.deadline)

    def _release(self, now: int, caller: Caller, request: ReleaseToken) -> None:
        if self._may_release(request.key, request.token):
            self._releases[self._propose_for(caller, Release(request.key))] = caller
            self._serve_queue(now, request.key)
        else:
            self._refuse(caller, "not-held")

    def _may_release(self, key: str, token: int) -> bool:
        return self.holder(key) == token

    def _refuse(self, caller: Caller, error: str) -> None:
        """Refuse a request with `error`, once the log entries that justify the refusal are committed.

        This is a linearizable read of the whole log.
        """
        self._read(caller, self.raft.log.last_index, lambda: Refused(caller.id, error))

    def _cancel(self, caller: Caller) -> None:
        for queue in self._queues.values():
            if caller in queue:
                self._leave_queue(queue[caller], Refused(caller.id, "cancelled"))
                return
        in_flight = (
            caller in self._grants.values()
            or caller in self._unacknowledged
            or any(read.caller == caller for read in self._reads)
        )
        if not in_flight:
            self._answer(caller, Unknown(caller.id, "not waiting"))

    def _acknowledge(self, now: int, caller: Caller, token: int) -> None:
        grant = self._unacknowledged.get(caller)
        if grant is None or grant.token != token:
            owned = self.owners.by_token.get(token)
            if owned is None or self.holder(owned.key) != token:
                self._answer(caller, Unknown(caller.id, "the grant was revoked, or its lease has expired"))
            return  # otherwise it is an earlier leader's grant, and the client's node decides
        del self._unacknowledged[caller]
        if self.owners.is_open(token) and self.holder(grant.key) == token:
            self._confirming[token] = grant
            self._unproposed.append(token)
        else:
            self._confirm(grant)

    def _confirm(self, grant: Unacknowledged) -> None:
        """Confirm the grant to the client if it still holds the lock."""
        id = grant.caller.id
        holds = self.holder(grant.key) == grant.token
        why = "the grant was revoked, or its lease has expired"
        self._answer(grant.caller, Confirmed(id) if holds else Unknown(id, why))

    def _change(self, caller: Caller, node: str, members: Members, *, gone: bool) -> None:
        """Propose a membership change unless it is already in the log. Report success only once it is committed."""
        change = MemberChange(caller, node, gone)
        if change.fulfilled(self.raft.members) and members == self.raft.members and not self.raft.changing:
            self._answer(caller, Done(caller.id))
        elif not members.voters:
            self._answer(caller, Refused(caller.id, "bad-request: the last voter can't be removed"))
        elif members != self.raft.members and self.raft.propose_members(members) is None:
            self._answer(caller, Refused(caller.id, "busy: another membership change is not committed yet"))
        else:
            self._changes.append(change)

    def _move_leadership(self, caller: Caller, node: str) -> None:
        if not self.raft.members.votes(node):
            self._answer(caller, Refused(caller.id, f"bad-request: {node} is not a voter of this cluster"))
            return
        if node != self.raft.id:
            self.raft.transfer(node)
        self._answer(caller, Done(caller.id))

    # ---- grants

    def _propose(self, command: Grant | Release | Expire | Confirm, origin: Origin | None = None) -> int:
        entry = self.raft.propose(command, origin)
        self.projected.apply(command)
        return entry.index

    def _propose_for(self, caller: Caller, command: Grant | Release) -> int:
        direct = caller.session.node == self.raft.id
        index = self._propose(command, Origin(caller.session, caller.id, direct))
        if caller.tag:
            self._proposed.append(Proposed(index, self.raft.term, caller.tag))
        return index

    def _grant(self, now: int, key: str, lease_ms: int, caller: Caller) -> None:
        self._grants[self._propose_for(caller, Grant(key, lease_ms))] = caller

    def _expire(self, now: int, due: Due) -> None:
        if self._may_release(due.key, due.token):
            self._propose(Expire(due.key, due.token))
            self._serve_queue(now, due.key)

    def _serve_queue(self, now: int, key: str) -> None:
        """Grant the key to its first waiter if it will be free once the whole log is applied."""
        queue = self._queues.get(key)
        if queue and self.holder(key) is None:
            waiter = queue.pop(next(iter(queue)))
            self._grant(now, key, waiter.lease_ms, waiter.caller)
        if not queue:
            self._queues.pop(key, None)

    def _leave_queue(self, waiter: Waiter, answer: Answer | None) -> None:
        queue = self._queues[waiter.key]
        del queue[waiter.caller]
        if not queue:
            del self._queues[waiter.key]
        if answer is not None:
            self._answer(waiter.caller, answer)

    def _granted(self, now: int, caller: Caller | None, entry: Entry, result: Result) -> None:
        assert isinstance(entry.command, Grant)
        key = entry.command.key
        if not isinstance(result, Granted):
            if caller is not None:
                self._answer(caller, Refused(caller.id, "held"))
        elif caller is None:
            self._clean_up(key, result.token, now)
        else:
            self._announce(now, caller, key, result.token)

    def _announce(self, now: int, caller: Caller, key: str, token: int) -> None:
        """Tell the client of its grant, and expect it to acknowledge."""
        self._unacknowledged[caller] = Unacknowledged(caller, key, token, now + ACK_WITHIN)
        self._wake_at(now + ACK_WITHIN)
        self._answer(caller, GrantedTo(caller.id, token))

    def _take_over_grants(self, now: int) -> None:
        """Announce again each unconfirmed grant that an earlier leader made to a client connected directly to it."""
        for token, owned in list(self.owners.open()):
            if self.holder(owned.key) == token:
                self._announce(now, Caller(owned.origin.session, owned.origin.id), owned.key, token)

    def _revoke(self, grant: Unacknowledged, now: int) -> None:
        del self._unacknowledged[grant.caller]
        self._clean_up(grant.key, grant.token, now)

    def _clean_up(self, key: str, token: int, now: int) -> None:
        """Release a ghost grant: one that no client believes it holds."""
        if self._may_release(key, token):
            self.counters["ghosts"] += 1
            self._propose(Release(key))
            self._serve_queue(now, key)

    def _node_gone(self, node: str, now: int) -> None:
        """Drop the queued acquires and unacknowledged grants of the clients of a node that has stopped responding.

        Those clients get their answers when the node is reachable again.
        """
        for waiter in [waiter for waiter in self._waiters() if waiter.caller.session.node == node]:
            self._leave_queue(waiter, Refused(waiter.caller.id, "node-silent"))
        for grant in [g for g in self._unacknowledged.values() if g.caller.session.node == node]:
            self._revoke(grant, now)
            self._answer(grant.caller, Unknown(grant.caller.id, "node-silent"))

    # ---- reads and answers

    def _read(self, caller: Caller, index: int, answer: Callable[[], Answer]) -> None:
        self._reads.append(Read(caller, index, self.raft.next_round(), answer))

    def _serve_reads(self) -> None:
        if self._reads[-1].round > self.raft.round:
            self.raft.begin_round()
        confirmed = self.raft.confirmed_round()
        while self._reads and self._reads[0].round <= confirmed and self._reads[0].index <= self._applied:
            read = self._reads.popleft()
            self._answer(read.caller, read.answer())

    def _answer(self, caller: Caller, answer: Answer) -> None:
        self._answers.append((caller.session, answer))
