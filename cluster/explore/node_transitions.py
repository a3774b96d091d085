"""Single-node states and memoized steps for the model checker.

One node state occurs in many cluster states, and the effect of an input depends on nothing else. Node states are
therefore numbered, and each step (state, input) -> (state, outputs) is cached. Copying and comparing a node's state
machine is slow; this way it happens once per distinct step instead of once per cluster state.

A node's clock stays at 0. The model checker chooses when a timeout fires, so all that matters is whether a deadline is
in the future. A timer event moves its own deadline into the past (`_silence` and the functions after it) and leaves the
others alone, as if they had been renewed meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping
from copy import copy
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from cluster.explore.state_copies import InternTable, freeze, pack, unpack
from cluster.node.core import Applied, Core
from cluster.node.members import Members
from cluster.node.messages import Batch
from cluster.node.protocol import Answer, LockRequest, PeerMessage
from cluster.node.raft import Role, Timing
from cluster.node.raftlog import Entry
from cluster.node.request_origins import Owned
from cluster.node.storage import Contents, Record, rewritten_log

#: Only nanoseconds long, so that no lease or wait expires by itself. One heartbeat falls within an election timeout.
TIMING = Timing(heartbeat=1, election=2)

#: The value of a deadline that an event has moved to now.
NOW = 0
LONG_AGO = -TIMING.election


def _longest(below: int) -> int:
    """Choose the longest election timeout, so that elections start only when the model checker fires them."""
    return below - 1


class Step(NamedTuple):
    """The effect of one input on a node. `led` is the term that it started to lead; `failure` is why it crashed."""

    after: int
    sends: tuple[tuple[str, int], ...]
    answers: tuple[tuple[int, Answer], ...]
    applied: tuple[Applied, ...]
    led: int | None = None
    failure: str | None = None


class HeldLock(NamedTuple):
    """A held lock: its token, and the node that its client is connected to.

    `direct` is true if that node was also the leader that granted the lock.
    """

    token: int
    node: str
    life: int
    direct: bool


class NodeSummary(NamedTuple):
    """A summary of one node's state, with the fields that the model checker needs to choose and check events."""

    up: bool
    leads: bool
    term: int
    #: Whether it refuses to vote because it has recently heard from a leader.
    held_back: bool
    votes: bool
    counting: tuple[int, ...]  # tokens whose lease timer is running
    patient: bool  # a queue wait, acknowledgement or disown timer is pending
    writing: int
    log: int  # the number of its log
    life: int
    applied: int
    behind: bool  # it has unapplied entries
    held: tuple[HeldLock, ...]


@dataclass(slots=True)
class Node:
    """One modelled node: its state machine and its disk.

    `writing` holds the unfinished disk writes, each with the messages that must wait for it.
    """

    core: Core | None
    disk: Contents
    life: int = 0
    writing: list[tuple[Batch | None, list[tuple[str, PeerMessage]]]] = field(default_factory=list)


class Nodes:
    """Interns node states and caches their transitions. With `slow_disks`, completing a write is a separate event."""

    def __init__(self, names: tuple[str, ...], core_type: type[Core], *, slow_disks: bool, snapshot_every: int) -> None:
        self._members = Members.of_voters(dict.fromkeys(names, ""))
        self._core_type, self._slow_disks, self._snapshot_every = core_type, slow_disks, snapshot_every
        self._numbers: dict[Hashable, int] = {}
        self._packed: list[bytes] = []
        self.looks: list[NodeSummary] = []
        self._steps: dict[tuple[int, Hashable], Step] = {}
        self._logs: dict[tuple[tuple[int, int], tuple[Entry, ...]], int] = {}
        self.logs: list[tuple[int, tuple[Entry, ...]]] = []  # the index before, and the entries
        self._sent: InternTable[PeerMessage] = InternTable()
        self.messages = self._sent.values

    def first(self, name: str) -> int:
        """Return the state of a node that has never run."""
        return self._number(Node(None, Contents(node=name)))

    # ---- steps

    def start(self, state: int, name: str) -> Step:
        def run(node: Node) -> None:
            node.life += 1
            node.core = self._core_type(
                id=name,
                members=self._members,
                incarnation=node.life,
                draw=_longest,
                now=NOW,
                found=node.disk.persistent(),
                timing=TIMING,
                snapshot_every=self._snapshot_every,
            )

        return self._step(state, "start", run)

    def crash(self, state: int, kept: int) -> Step:
        """Crash the node. Only the disk and the first `kept` pending writes survive."""

        def run(node: Node) -> None:
            for batch, _ in node.writing[:kept]:
                if batch is not None:
                    _save(node, batch)
            node.core, node.writing = None, []

        return self._step(state, ("crash", kept), run)

    def deliver(self, state: int, sender: str, message: int) -> Step:
        return self._input(state, (sender, message), lambda core: core.receive(NOW, sender, self.messages[message]))

    def request(self, state: int, number: int, request: LockRequest) -> Step:
        return self._input(state, (number, request), lambda core: core.request(NOW, number, request))

    def gone(self, state: int, number: int) -> Step:
        return self._input(state, ("gone", number), lambda core: core.gone(NOW, number))

    def silence(self, state: int) -> Step:
        """Make the node's last contact with a leader so old that the node will vote for another candidate."""
        return self._input(state, "silence", _silence)

    def timeout(self, state: int) -> Step:
        """Fire the election timeout."""
        return self._input(state, "timeout", _timeout)

    def beat(self, state: int) -> Step:
        """Fire the leader's heartbeat timer."""
        return self._input(state, "beat", _beat)

    def expire_lease(self, state: int, token: int) -> Step:
        """Fire this node's lease timer for `token`."""
        return self._input(state, ("lease over", token), lambda core: _lease_over(core, token))

    def expire_waits(self, state: int) -> Step:
        """Time out all waiters and unacknowledged grants."""
        return self._input(state, "patience over", _patience_over)

    def sync(self, state: int) -> Step:
        """Complete the oldest pending write."""

        def run(node: Node) -> None:
            batch, sends = node.writing.pop(0)
            self._written(node, batch, sends)

        return self._step(state, "sync", run)

    # ---- how a step is computed

    def _input(self, state: int, name: Hashable, act: Callable[[Core], object]) -> Step:
        def run(node: Node) -> None:
            assert node.core is not None
            act(node.core)

        return self._step(state, name, run)

    def _step(self, state: int, name: Hashable, run: Callable[[Node], None]) -> Step:
        step = self._steps.get((state, name))
        if step is None:
            step = self._steps[state, name] = self._compute(state, run)
        return step

    def _compute(self, state: int, run: Callable[[Node], None]) -> Step:
        node: Node = unpack(self._packed[state])
        self._outbox: list[tuple[str, PeerMessage]] = []
        self._answers: list[tuple[int, Answer]] = []
        self._applied: list[Applied] = []
        before = self.looks[state]
        try:
            run(node)
            self._flush(node)
        except Exception as problem:  # a mutant may raise anything
            return Step(state, (), (), (), failure=f"{type(problem).__name__}: {problem}")
        after = self._number(node)
        look = self.looks[after]
        led = look.term if look.leads and not (before.leads and before.term == look.term) else None
        sends = tuple((target, self._sent.number(message)) for target, message in self._outbox)
        return Step(after, sends, tuple(self._answers), tuple(self._applied), led)

    def _flush(self, node: Node) -> None:
        while node.core is not None:
            out = node.core.collect(NOW)
            self._outbox += out.now
            self._answers += out.answers
            self._applied += out.applied
            if out.persist is None and (not node.writing or not out.after_persist):
                self._outbox += out.after_persist
                return
            if self._slow_disks:
                node.writing.append((out.persist, out.after_persist))
                return
            self._written(node, out.persist, out.after_persist)

    def _written(self, node: Node, batch: Batch | None, sends: list[tuple[str, PeerMessage]]) -> None:
        assert node.core is not None
        if batch is not None:
            _save(node, batch)
            node.core.persisted(NOW, batch)
        self._outbox += sends

    def _number(self, node: Node) -> int:
        if node.core is not None:
            _settle(node.core)
        key = freeze(node)
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = len(self._packed)
            self._packed.append(pack(node))
            self.looks.append(self._look(node))
        return number

    def _look(self, node: Node) -> NodeSummary:
        core = node.core
        if core is None:
            return NodeSummary(False, False, 0, False, False, (), False, 0, self._log_number(0, 0, ()), 0, 0, False, ())
        raft, handler = core.raft, core.handler
        log = raft.log
        return NodeSummary(
            up=True,
            leads=raft.role is Role.LEADER,
            term=raft.term,
            held_back=raft.role is not Role.LEADER and raft._hears_leader(),
            votes=raft.members.votes(raft.id),
            counting=tuple(due.token for due in core.leases._running.values() if due.deadline > NOW),
            patient=core.sessions.deadline is not None
            or (handler is not None and bool(handler._queues or handler._unacknowledged)),
            writing=len(node.writing),
            log=self._log_number(log.base_index, log.base_term, log.between(log.base_index + 1, log.last_index)),
            life=node.life,
            applied=core.applied,
            behind=core.applied < log.last_index,
            held=tuple(_held(token, owned) for token, owned in core.owners.by_token.items()),
        )

    def _log_number(self, base: int, term: int, entries: Any) -> int:
        key = ((base, term), tuple(entries))
        number = self._logs.get(key)
        if number is None:
            number = self._logs[key] = len(self.logs)
            self.logs.append((base, key[1]))
        return number

    @property
    def counts(self) -> Mapping[str, int]:
        return {"node_states": len(self._packed), "node_steps": len(self._steps), "messages": len(self.messages)}


def _held(token: int, owned: Owned) -> HeldLock:
    session = owned.origin.session
    return HeldLock(token, session.node, session.incarnation, owned.origin.direct)


def _save(node: Node, batch: Batch) -> None:
    records: list[Record] = list(batch.entries)
    if batch.hard_state is not None:
        records.insert(0, batch.hard_state)
    if batch.compaction is not None:
        assert node.disk.node is not None
        state = batch.hard_state or node.disk.hard_state
        records = rewritten_log(node.disk.node, state, batch.compaction)
        node.disk = Contents()
    else:
        node.disk = copy(node.disk)
        node.disk.entries = list(node.disk.entries)
    for record in records:
        node.disk.take(record, Path("log"))


# ---- time


def _silence(core: Core) -> None:
    core.raft._heard_leader = LONG_AGO


def _timeout(core: Core) -> None:
    core.raft._heard_leader = None if core.raft._heard_leader is None else LONG_AGO
    core.raft.deadline = NOW
    core.tick(NOW)


def _beat(core: Core) -> None:
    raft = core.raft
    for peer in raft.peers.values():
        peer.heard = max(LONG_AGO, peer.heard - TIMING.heartbeat)
        if peer.install is not None and peer.install.sent_at is not None:
            peer.install.sent_at = max(LONG_AGO, peer.install.sent_at - TIMING.heartbeat)
    raft.deadline = NOW
    core.tick(NOW)


def _lease_over(core: Core, token: int) -> None:
    leases = core.leases
    leases._running[token] = over = leases._running[token]._replace(deadline=NOW)
    leases._heap = sorted(over if due.token == token else due for due in leases._heap)
    core.tick(NOW)


def _patience_over(core: Core) -> None:
    handler, sessions = core.handler, core.sessions
    if handler is not None:
        for waiter in handler._waiters():
            waiter.deadline = NOW
        for grant in handler._unacknowledged.values():
            grant.deadline = NOW
        handler._alarm = NOW
    if sessions.deadline is not None:
        for _, _, asked in sessions._asked():
            asked.deadline = None if asked.deadline is None else NOW
        sessions._disown_at = None if sessions._disown_at is None else NOW
        sessions.deadline = NOW
    core.tick(NOW)


def _settle(core: Core) -> None:
    """Normalize the fields that no longer affect behaviour, so that equivalent states compare equal."""
    raft = core.raft
    if raft.role is not Role.LEADER:
        raft.round = raft.term_start = 0
    if raft.role is not Role.CANDIDATE:
        raft._votes, raft._pre = set(), False
    if raft.role is Role.LEADER or raft.leader is None:
        raft._heard_leader = None
    if core.handler is None:
        core._handler_term = 0
    core.leases._heap = sorted(due for due in core.leases._heap if core.leases._running.get(due.token) == due)
