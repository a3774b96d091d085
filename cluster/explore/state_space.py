"""The cluster's state space: states, enabled events and transitions.

A state is a flat tuple of ids of interned values: one per node, link queue and client, one for the history variables,
and one for how much of each bound is used.

Every source of nondeterminism is an event that the explorer chooses: which link delivers next, what a link or crash
loses, when a timeout, lease or wait expires, when a write completes, and what clients do. Links preserve order, as TCP
does. Replies reach clients immediately, since a late reply is equivalent to a client that acts late.

The clock assumption is the lock service's own: a client that counts its lease from its request stops relying on the
lock before any node's countdown, which starts at the grant, expires.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, NamedTuple

from cluster.explore.invariants import InvariantChecker, InvariantError, logs_match
from cluster.explore.node_transitions import Nodes, Step
from cluster.explore.state_copies import InternTable
from cluster.node.core import Core
from cluster.node.messages import VoteRequest
from cluster.node.protocol import (
    Ack,
    Acquire,
    Answer,
    Confirmed,
    Done,
    GrantedTo,
    Holder,
    Inspect,
    Refused,
    ReleaseToken,
    Unknown,
)
from cluster.node.snapshots import SNAPSHOT_EVERY

KEY = "k"
LEASE_MS = 1_000
WAIT_MS = 1_000

#: A session's number is client * SESSIONS_MAX + the client's number of earlier sessions.
SESSIONS_MAX = 100


#: Ids of interned values; see the module docstring.
State = tuple[int, ...]

#: The event's name and two arguments, such as a link's source and target.
Event = tuple[str, int, int]


@dataclass(frozen=True, slots=True)
class Bounds:
    """The limits of the model checker's search.

    `in_flight` is the maximum number of messages on one link. With `wait`, an acquire waits for a held lock. With
    `slow_disks`, a disk write completes in a separate event. The following fields limit how often an event may occur in
    one trace: `timeouts` (election timeouts), `crashes`, `losses` (lost messages), `beats` (heartbeats), `requests`,
    `leases` (lease expiries), `gone` (client disconnections) and `patience` (acquire timeouts).
    """

    nodes: int = 3
    clients: int = 2
    in_flight: int = 3
    timeouts: int = 1
    crashes: int = 0
    losses: int = 0
    beats: int = 1
    requests: int = 2
    leases: int = 0
    gone: int = 0
    patience: int = 0
    reads: bool = False
    wait: bool = False
    slow_disks: bool = False
    snapshot_every: int = SNAPSHOT_EVERY

    def to_dict(self) -> dict[str, int]:
        return asdict(self)

    def describe(self) -> str:
        return ", ".join(f"{name} {int(value)}" for name, value in self.to_dict().items())

    @staticmethod
    def limits(name: str) -> tuple[int, int]:
        """Return the minimum and maximum of the bound `name`."""
        return _LIMITS.get(name, (0, 1_000))


_LIMITS = {
    "nodes": (1, 5),
    "clients": (0, 5),
    "in_flight": (1, 100),
    "reads": (0, 1),
    "wait": (0, 1),
    "slow_disks": (0, 1),
    "snapshot_every": (2, SNAPSHOT_EVERY),
}

#: The totals, in the order in which a state counts them.
TOTALS = ("timeouts", "crashes", "losses", "beats", "requests", "leases", "gone", "patience")
TIMEOUTS, CRASHES, LOSSES, BEATS, REQUESTS, LEASES, GONE, PATIENCE = range(len(TOTALS))


class Client(NamedTuple):
    """A client's state. `phase` is idle, asked, granted, acknowledged, holds, releasing, reading, or retrying (its
    lease expired or its release has an unknown outcome). `since` is the applied index when it sent its pending
    request."""

    phase: str = "idle"
    last: int = 0
    session: int = 0
    token: int | None = None
    since: int = 0


class _LinkFullError(Exception):
    """A link has more messages in flight than the bounds allow."""


class Space:
    """The state space of a cluster of `core_type` nodes within `bounds`."""

    def __init__(self, bounds: Bounds, core_type: type[Core] = Core) -> None:
        self.bounds = bounds
        self.names = tuple(f"n{number}" for number in range(1, bounds.nodes + 1))
        self.nodes = Nodes(self.names, core_type, slow_disks=bounds.slow_disks, snapshot_every=bounds.snapshot_every)
        self.ledger = InvariantChecker(KEY)
        self.clients: InternTable[Client] = InternTable()
        self.queues: InternTable[tuple[int, ...]] = InternTable()
        self.used: InternTable[tuple[int, ...]] = InternTable()
        self.limits = tuple(int(getattr(bounds, name)) for name in TOTALS)
        self._index = {name: number for number, name in enumerate(self.names)}
        self._pairs = [(a, b) for a in range(bounds.nodes) for b in range(bounds.nodes) if a != b]
        self._link = {pair: bounds.nodes + number for number, pair in enumerate(self._pairs)}
        self._client_at = bounds.nodes + len(self._pairs)
        self._ledger_at = self._client_at + bounds.clients
        self._used_at = self._ledger_at + 1
        self._empty = self.queues.number(())
        self._log_pairs: set[tuple[int, int]] = set()
        self._acts: Mapping[str, Callable[[list[int], int, int], None]] = {
            "deliver": self._deliver,
            "lose": self._lose,
            "start": self._start,
            "crash": self._crash,
            "silence": self._silence,
            "timeout": self._timeout,
            "beat": self._beat,
            "sync": self._sync,
            "lease-over": self._expire_lease,
            "patience-over": self._expire_waits,
            "acquire": self._acquire,
            "acknowledge": self._acknowledge,
            "release": self._release,
            "read": self._read,
            "leave": self._leave,
        }

    def first(self) -> State:
        """Return the initial state: all nodes have just started and all clients are idle."""
        state = [self.nodes.first(name) for name in self.names]
        state += [self.queues.number(())] * len(self._pairs)
        state += [self.clients.number(Client())] * self.bounds.clients
        state += [self.ledger.nothing, self.used.number((0,) * len(TOTALS))]
        for node in range(self.bounds.nodes):
            self._start(state, node, 0)
        return tuple(state)

    def waiting(self, state: State, a: int, b: int) -> tuple[int, ...]:
        """Return the ids of the messages in flight from node `a` to node `b`, in delivery order."""
        return self.queues.values[state[self._link[a, b]]]

    def home(self, client: int) -> int:
        """Return the node that a client is connected to."""
        return client % self.bounds.nodes

    # ---- enabled events

    def events(self, state: State) -> Iterator[Event]:
        used, limits = self.used.values[state[self._used_at]], self.limits
        looks = [self.nodes.looks[state[node]] for node in range(self.bounds.nodes)]
        lossy = used[LOSSES] < limits[LOSSES]
        for a, b in self._pairs:
            if self.waiting(state, a, b):
                yield "deliver", a, b
                if lossy:
                    yield "lose", a, b
        for node, look in enumerate(looks):
            if not look.up:
                yield "start", node, 0
                continue
            if look.writing:
                yield "sync", node, 0
            if look.leads:
                if used[BEATS] < limits[BEATS]:
                    yield "beat", node, 0
            else:
                if look.votes and used[TIMEOUTS] < limits[TIMEOUTS]:
                    yield "timeout", node, 0
                if look.held_back and self._asked_to_vote(state, node):
                    yield "silence", node, 0
            if used[LEASES] < limits[LEASES]:
                for token in look.counting:
                    yield "lease-over", node, token
            if look.patient and used[PATIENCE] < limits[PATIENCE]:
                yield "patience-over", node, 0
            if used[CRASHES] < limits[CRASHES]:
                for kept in range(look.writing + 1):
                    yield "crash", node, kept
        for number in range(self.bounds.clients):
            if looks[self.home(number)].up:
                yield from self._client_events(state, number, used)

    def _asked_to_vote(self, state: State, node: int) -> bool:
        """Return whether the next message on some link to `node` is a vote request.

        Whether a node has recently heard from its leader affects only its answer to a vote request. The explorer can
        therefore ignore that question in all other states without missing any behaviour.
        """
        for other in range(self.bounds.nodes):
            waiting = self.waiting(state, other, node) if other != node else ()
            if waiting and isinstance(self.nodes.messages[waiting[0]], VoteRequest):
                return True
        return False

    def _client_events(self, state: State, number: int, used: tuple[int, ...]) -> Iterator[Event]:
        client = self.clients.values[state[self._client_at + number]]
        may_ask = used[REQUESTS] < self.limits[REQUESTS]
        match client.phase:
            case "idle" if may_ask:
                yield "acquire", number, 0
                if self.bounds.reads:
                    yield "read", number, 0
            case "granted":
                yield "acknowledge", number, 0
            case "holds" | "retrying" if may_ask:
                yield "release", number, 0
        if client.phase not in ("idle", "reading") and used[GONE] < self.limits[GONE]:
            yield "leave", number, 0

    # ---- transitions

    def step(self, state: State, event: Event) -> State | None:
        """Return the state after an event, or None if it would exceed the bound on messages in flight.

        Raises InvariantError.
        """
        after = list(state)
        name, a, b = event
        try:
            self._acts[name](after, a, b)
        except _LinkFullError:
            return None
        self._nothing_orphaned(after)
        return tuple(after)

    def _nothing_orphaned(self, state: Sequence[int]) -> None:
        """Check that every lock held in a quiescent cluster is known to some client. Raises InvariantError.

        A grant is exempt if the client's node forwarded the request to a leader and has died since. Only that leader
        knows whether the grant was acknowledged, and it may have died too.
        """
        if any(state[at] != self._empty for at in self._link.values()):
            return
        looks = [self.nodes.looks[state[node]] for node in range(self.bounds.nodes)]
        leader = max((look for look in looks if look.leads), key=lambda look: look.term, default=None)
        if leader is None or leader.behind:
            return
        if any(look.patient or look.writing or look.applied != leader.applied for look in looks if look.up):
            return
        seen_tokens = self.ledger[state[self._ledger_at]].told
        for token, node, life, direct in leader.held:
            if token not in seen_tokens and (direct or looks[self._index[node]].life == life):
                raise InvariantError("no orphans", f"token {token} holds the key, but no client was ever told of it")

    def _use(self, state: list[int], what: int) -> None:
        used = list(self.used.values[state[self._used_at]])
        used[what] += 1
        state[self._used_at] = self.used.number(tuple(used))

    def _take(self, state: list[int], node: int, step: Step) -> None:
        """Apply one node's step to the cluster state. Raises InvariantError."""
        name = self.names[node]
        if step.failure is not None:
            raise InvariantError("no failure", f"{name} crashed: {step.failure}")
        log_before = self.nodes.looks[state[node]].log
        state[node] = step.after
        look = self.nodes.looks[step.after]
        ledger, nodes = self.ledger, self.nodes
        for one in step.applied:
            state[self._ledger_at] = ledger.applied(state[self._ledger_at], name, look.term, nodes.logs[look.log], one)
        if step.led is not None:
            state[self._ledger_at] = ledger.leads(state[self._ledger_at], name, step.led, nodes.logs[look.log])
        if look.log != log_before:
            self._match_logs(state, node, look.log)
        for target, message in step.sends:
            other = self._index[target]
            if nodes.looks[state[other]].up:
                link = self._link[node, other]
                waiting = self.queues.values[state[link]]
                if len(waiting) == self.bounds.in_flight:
                    raise _LinkFullError
                state[link] = self.queues.number((*waiting, message))
        for number, answer in step.answers:
            self._answer(state, number, answer)

    def _match_logs(self, state: Sequence[int], node: int, log: int) -> None:
        for other in range(self.bounds.nodes):
            other_log = self.nodes.looks[state[other]].log
            if other == node or not self.nodes.looks[state[other]].up or (log, other_log) in self._log_pairs:
                continue
            trouble = logs_match(self.nodes.logs[log], self.nodes.logs[other_log])
            if trouble is not None:
                raise InvariantError("log matching", f"{self.names[node]} and {self.names[other]}: {trouble}")
            self._log_pairs |= {(log, other_log), (other_log, log)}

    # ---- the network

    def _deliver(self, state: list[int], a: int, b: int) -> None:
        link = self._link[a, b]
        first, *rest = self.queues.values[state[link]]
        state[link] = self.queues.number(tuple(rest))
        self._take(state, b, self.nodes.deliver(state[b], self.names[a], first))

    def _lose(self, state: list[int], a: int, b: int) -> None:
        self._use(state, LOSSES)
        link = self._link[a, b]
        state[link] = self.queues.number(self.queues.values[state[link]][1:])

    # ---- nodes

    def _start(self, state: list[int], node: int, _: int) -> None:
        self._take(state, node, self.nodes.start(state[node], self.names[node]))

    def _crash(self, state: list[int], node: int, kept: int) -> None:
        """Crash a node, dropping the messages in flight to it and disconnecting its clients."""
        self._use(state, CRASHES)
        state[node] = self.nodes.crash(state[node], kept).after
        for other in range(self.bounds.nodes):
            if other != node:
                state[self._link[other, node]] = self.queues.number(())
        for number in range(self.bounds.clients):
            if self.home(number) == node:
                self._cut_off(state, number)

    def _silence(self, state: list[int], node: int, _: int) -> None:
        self._take(state, node, self.nodes.silence(state[node]))

    def _timeout(self, state: list[int], node: int, _: int) -> None:
        self._use(state, TIMEOUTS)
        self._take(state, node, self.nodes.timeout(state[node]))

    def _beat(self, state: list[int], node: int, _: int) -> None:
        self._use(state, BEATS)
        self._take(state, node, self.nodes.beat(state[node]))

    def _sync(self, state: list[int], node: int, _: int) -> None:
        self._take(state, node, self.nodes.sync(state[node]))

    def _expire_lease(self, state: list[int], node: int, token: int) -> None:
        """Expire a lease. Its holder has stopped relying on it by now, but may still send a late release."""
        self._use(state, LEASES)
        state[self._ledger_at] = self.ledger.over(state[self._ledger_at], token)
        for number in range(self.bounds.clients):
            client = self._client(state, number)
            if client.token == token and client.phase == "holds":
                self._put(state, number, client._replace(phase="retrying"))
        self._take(state, node, self.nodes.expire_lease(state[node], token))

    def _expire_waits(self, state: list[int], node: int, _: int) -> None:
        self._use(state, PATIENCE)
        self._take(state, node, self.nodes.expire_waits(state[node]))

    # ---- clients

    def _client(self, state: Sequence[int], number: int) -> Client:
        return self.clients.values[state[self._client_at + number]]

    def _put(self, state: list[int], number: int, client: Client) -> None:
        state[self._client_at + number] = self.clients.number(client)

    def _ask(self, state: list[int], number: int, client: Client, request: Any) -> None:
        self._put(state, number, client)
        home = self.home(number)
        session = number * SESSIONS_MAX + client.session
        self._take(state, home, self.nodes.request(state[home], session, request))

    def _new(self, state: list[int], number: int, phase: str, token: int | None = None) -> Client:
        self._use(state, REQUESTS)
        client = self._client(state, number)
        since = len(self.ledger.holders(state[self._ledger_at])) - 1
        return client._replace(phase=phase, last=client.last + 1, token=token, since=since)

    def _acquire(self, state: list[int], number: int, _: int) -> None:
        client = self._new(state, number, "asked")
        wait_ms = WAIT_MS if self.bounds.wait else 0
        self._ask(state, number, client, Acquire(client.last, KEY, LEASE_MS, wait_ms))

    def _read(self, state: list[int], number: int, _: int) -> None:
        client = self._new(state, number, "reading")
        self._ask(state, number, client, Inspect(client.last, KEY))

    def _release(self, state: list[int], number: int, _: int) -> None:
        token = self._client(state, number).token
        assert token is not None
        client = self._new(state, number, "releasing", token)
        state[self._ledger_at] = self.ledger.asked_back(state[self._ledger_at], token)
        self._ask(state, number, client, ReleaseToken(client.last, KEY, token))

    def _acknowledge(self, state: list[int], number: int, _: int) -> None:
        client = self._client(state, number)
        assert client.token is not None
        self._ask(state, number, client._replace(phase="acknowledged"), Ack(client.last, client.token))

    def _leave(self, state: list[int], number: int, _: int) -> None:
        """Disconnect a client. It reconnects with its next request."""
        self._use(state, GONE)
        session = number * SESSIONS_MAX + self._client(state, number).session
        self._cut_off(state, number)
        home = self.home(number)
        self._take(state, home, self.nodes.gone(state[home], session))

    def _cut_off(self, state: list[int], number: int) -> None:
        """Give a disconnected client a new session.

        A pending request's outcome becomes unknown; a held lock stays held.
        """
        client = self._client(state, number)
        reconnected = Client(session=client.session + 1)
        match client.phase:
            case "holds":
                reconnected = reconnected._replace(phase="holds", token=client.token)
            case "releasing" | "retrying":
                reconnected = reconnected._replace(phase="retrying", token=client.token)
        self._put(state, number, reconnected)

    def _answer(self, state: list[int], session: int, answer: Answer) -> None:
        """Deliver a reply to its client. Raises InvariantError."""
        number, which = divmod(session, SESSIONS_MAX)
        client = self._client(state, number)
        if client.session != which or answer.id != client.last or client.phase in ("idle", "holds", "retrying"):
            return
        ledger, at = self.ledger, state[self._ledger_at]
        idle = client._replace(phase="idle", token=None, since=0)
        match answer:
            case GrantedTo(token=token):
                state[self._ledger_at] = ledger.told(at, token)
                if client.phase == "asked":
                    idle = client._replace(phase="granted", token=token, since=0)
                else:
                    return
            case Confirmed():
                assert client.token is not None
                state[self._ledger_at] = ledger.confirmed(at, client.token)
                over = client.token in ledger[at].over
                idle = client._replace(phase="retrying" if over else "holds", since=0)
            case Done():
                assert client.token is not None
                ledger.released(at, client.token)
            case Holder(token=token):
                ledger.read(at, client.since, "holder", token)
            case Refused(error="held"):
                ledger.read(at, client.since, "held", None)
            case Refused(error="not-held"):
                ledger.read(at, client.since, "not", client.token)
            case Refused() | Unknown() if client.phase == "releasing":
                idle = client._replace(phase="retrying", since=0)
        self._put(state, number, idle)
        self._one_holder(state)

    def _one_holder(self, state: Sequence[int]) -> None:
        holding = [n for n in range(self.bounds.clients) if self._client(state, n).phase == "holds"]
        if len(holding) > 1:
            tokens = ", ".join(f"client {n} with token {self._client(state, n).token}" for n in holding)
            raise InvariantError("one holder", f"several clients believe that they hold the key: {tokens}")
