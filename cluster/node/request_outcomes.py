"""Tracks the outcomes of one node's client requests across leader changes.

Problem. When a leader dies, its knowledge of which client each entry belongs to, and which grants were acknowledged, is
lost. Clients could then not learn the outcomes of their requests, and orphaned locks would stay until their leases
expire.

Rules, and why they are correct:

1. **The log decides.** Each entry names its request, so a node recognises its own clients' entries. Once it has applied
   an entry of a later term than the one in which it sent a request, it has applied every entry of that term that will
   ever commit. A missing request had no effect and never will, because a leader ignores requests sent in another term.
2. **The client's node knows what the client was told.** A client holds a grant only once its node has relayed the
   confirmation. Only that node can be certain that it never will, because the client disconnected or gave up. Such a
   grant is *disowned*: the node keeps asking the current leader to release it.
3. After a leader change, the client's node confirms grants itself. The previous leader's revocations have been applied
   by then, and the new leader revokes those grants only on request.
4. If a leader dies, no other node knows what its own clients were told. Their confirmations are therefore log entries,
   and the next leader adopts any grant that lacks one (`leader_requests`, rule 6).
"""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.node.leases import MS
from cluster.node.lock_table import LockTable
from cluster.node.log_commands import Granted, GrantRejected, Released, Result
from cluster.node.protocol import (
    Ack,
    Acquire,
    Answer,
    Confirmed,
    Done,
    GrantedTo,
    Inspect,
    LockRequest,
    Refused,
    ReleaseToken,
    Unknown,
)
from cluster.node.raftlog import Entry
from cluster.node.request_origins import Owners, Session

#: How long a client may take to acknowledge a grant, in ns. Several times a healthy round trip, but short compared with
#: the timeouts of clients queued behind a dead one.
ACK_WITHIN = 2_000 * MS

#: The interval between requests to release disowned grants, in ns. The leader usually releases them before the first.
DISOWN_EVERY = 500 * MS


@dataclass(slots=True)
class PendingRequest:
    """A client's request that has not been answered yet.

    `term` is the term of the leader that received it. `result` is set once this node has applied the request's log
    entry. `token` is the token that was announced to the client, which must acknowledge it to this node by `deadline`.
    `unsure` means that this node installed a snapshot that may include the entry, so it may never see the result.
    """

    request: LockRequest
    term: int
    result: Result | None = None
    token: int | None = None
    deadline: int | None = None
    unsure: bool = False


@dataclass(slots=True)
class Client:
    session: Session
    asked: dict[int, PendingRequest] = field(default_factory=dict)


@dataclass(slots=True)
class Sessions:
    """The sessions of this node's clients. `answers` collects their replies, by client number."""

    node: str
    incarnation: int
    clients: dict[int, Client] = field(default_factory=dict)
    answers: list[tuple[int, Answer]] = field(default_factory=list)
    #: Grants that were confirmed to their clients and are still held or not yet applied.
    _told: set[int] = field(default_factory=set)
    #: Held grants that will never be confirmed to a client, with their keys (rule 2).
    disowned: dict[int, str] = field(default_factory=dict)
    _disown_at: int | None = None
    #: A lower bound on the time of the next timeout.
    deadline: int | None = None

    def open(self, number: int) -> Client:
        """Return the client with this number, starting a session if it is new."""
        client = self.clients.get(number)
        if client is None:
            client = self.clients[number] = Client(Session(self.node, self.incarnation, number))
        return client

    def ask(self, client: Client, request: LockRequest, term: int) -> None:
        """Record that the request is being sent to the leader of `term`."""
        client.asked.setdefault(request.id, PendingRequest(request, term))

    def knows(self, session: Session) -> bool:
        client = self.clients.get(session.number)
        return client is not None and client.session == session

    def gone(self, number: int) -> Session | None:
        """Close and return the session of a disconnected client, if it had one."""
        client = self.clients.pop(number, None)
        if client is None:
            return None
        for id in list(client.asked):
            self._close(client, id)
        return client.session

    def reply(self, client: Client, answer: Answer) -> None:
        self.answers.append((client.session.number, answer))

    # ---- replies from the leader

    def deliver(self, session: Session, answer: Answer) -> None:
        """Pass an answer on to the client, if it is still there and still waits for one."""
        if not self.knows(session):
            return
        client = self.clients[session.number]
        asked = client.asked.get(answer.id)
        if asked is None:
            return
        if isinstance(answer, GrantedTo):
            asked.token = answer.token
            self.reply(client, answer)
        else:
            self._finish(client, answer)

    def fail_untracked_requests(self, term: int) -> None:
        """Fail the requests that were sent before `term`, except acquires and releases.

        The log will show the outcome of those two. An inspect is refused; any other request gets an unknown outcome.
        """
        for client, id, asked in self._asked(before=term):
            if not isinstance(asked.request, Acquire | ReleaseToken):
                lost = Refused if isinstance(asked.request, Inspect) else Unknown
                self._finish(client, lost(id, "leader-changed"))

    def _asked(self, before: int | None = None) -> list[tuple[Client, int, PendingRequest]]:
        """Return the pending requests, optionally only those sent in terms before `before`."""
        return [
            (client, id, asked)
            for client in self.clients.values()
            for id, asked in client.asked.items()
            if before is None or asked.term < before
        ]

    # ---- outcomes from the log

    def applied(self, entry: Entry, result: Result, ended: int | None) -> None:
        """Record the result of an applied log entry, if a client of this node requested it.

        `ended` is the token of the grant that the entry released or expired, if any.
        """
        if ended is not None:
            self._told.discard(ended)
            self.disowned.pop(ended, None)
        origin = entry.origin
        if origin is None or origin.session.node != self.node or origin.session.incarnation != self.incarnation:
            return
        client = self.clients.get(origin.session.number)
        asked = client.asked.get(origin.id) if client is not None else None
        if asked is not None:
            asked.result = result
        elif isinstance(result, Granted) and result.token not in self._told:
            self.disowned[result.token] = entry.command.key  # type: ignore[union-attr]

    def restored(self, table: LockTable, owners: Owners) -> None:
        """Update the sessions after a snapshot replaced entries that this node never saw."""
        self._told = {token for token in self._told if token > table.last_token or token in owners.by_token}
        self.disowned.clear()
        waiting = {
            (client.session, id): asked for client in self.clients.values() for id, asked in client.asked.items()
        }
        for asked in waiting.values():
            asked.unsure = asked.result is None
        for token, owned in owners.by_token.items():
            session = owned.origin.session
            if (session.node, session.incarnation) == (self.node, self.incarnation) and token not in self._told:
                waits = waiting.get((session, owned.origin.id))
                if waits is None:
                    self.disowned[token] = owned.key
                else:
                    waits.result = Granted(token)

    def settle(self, term: int, table: LockTable, owners: Owners, now: int) -> None:
        """Resolve the requests of earlier terms, none of which can commit now that an entry of `term` is applied."""
        for client, id, asked in self._asked(before=term):
            match asked.result:
                case None if asked.unsure:
                    self._finish(client, Unknown(id, "leader-changed"))
                case None:
                    self._finish(client, Refused(id, "leader-changed"))
                case Granted(token) if owners.is_open(token):
                    asked.term = term  # the new leader has taken it over
                case Granted(token) if table.holder(asked.request.key) == token:  # type: ignore[union-attr]
                    asked.term, asked.token, asked.deadline = term, token, now + ACK_WITHIN
                    self._wake_at(asked.deadline)
                    self.reply(client, GrantedTo(id, token))
                case Granted():
                    self._finish(client, Unknown(id, "the grant was revoked, or its lease has expired"))
                case Released():
                    self._finish(client, Done(id))
                case GrantRejected():
                    self._finish(client, Refused(id, "held"))
                case _:
                    self._finish(client, Refused(id, "not-held"))

    def acknowledge(self, client: Client, ack: Ack, table: LockTable) -> bool:
        """Answer a client's `Ack` if the grant was made by a previous leader, and return True.

        Otherwise return False: the current leader must answer it.
        """
        asked = client.asked[ack.id]
        if asked.deadline is None:
            return False
        holds = asked.token == ack.token == table.holder(asked.request.key)  # type: ignore[union-attr]
        why = "the grant was revoked, or its lease has expired"
        self._finish(client, Confirmed(ack.id) if holds else Unknown(ack.id, why))
        return True

    # ---- time

    def tick(self, now: int, table: LockTable) -> bool:
        """Time out unacknowledged grants. Return whether it is time to ask the leader to release orphaned grants."""
        if self.deadline is None or now < self.deadline:
            return False
        for client, id, asked in self._asked():
            if asked.deadline is not None and asked.deadline <= now:
                self._finish(client, Unknown(id, "not acknowledged in time"))
        self.disowned = {token: key for token, key in self.disowned.items() if table.holder(key) == token}
        ask = self._disown_at is not None and self._disown_at <= now
        if ask:
            self._disown_at = now + DISOWN_EVERY if self.disowned else None
        times = [asked.deadline for _, _, asked in self._asked() if asked.deadline is not None]
        times += [] if self._disown_at is None else [self._disown_at]
        self.deadline = min(times, default=None)
        return ask

    def plan(self, now: int) -> None:
        """Schedule the release of grants that no client will receive. Call this after any event that may orphan one."""
        if self.disowned and self._disown_at is None:
            self._disown_at = now + DISOWN_EVERY
            self._wake_at(self._disown_at)

    def _wake_at(self, deadline: int) -> None:
        if self.deadline is None or deadline < self.deadline:
            self.deadline = deadline

    # ---- completion

    def _finish(self, client: Client, answer: Answer) -> None:
        self.reply(client, answer)
        self._close(client, answer.id, confirmed=isinstance(answer, Confirmed))

    def _close(self, client: Client, id: int, *, confirmed: bool = False) -> None:
        asked = client.asked.pop(id)
        if confirmed and asked.token is not None:
            self._told.add(asked.token)
        elif isinstance(asked.result, Granted):
            self.disowned[asked.result.token] = asked.request.key  # type: ignore[union-attr]
