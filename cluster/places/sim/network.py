"""The simulated network between nodes, and between clients and nodes.

Rules.

1. A link is a one-way, TCP-like stream between two nodes. Messages arrive in order, each with its own latency. Faults
   that TCP prevents (`duplicate`, `reorder`) occur only on request.
2. Each cut randomly either buffers messages until it is healed, or drops them, as a reconnect would. Messages already
   in flight arrive.
3. Messages to a dead node are lost. A paused node does its own buffering.
4. A client connection is a two-way stream. A dead node refuses the handshake; a paused node's kernel completes it. When
   one side closes, the other notices one latency later.
5. Optionally (`cluster.places.simulation_options`), duplicates arrive late and outside any connection, at whichever
   incarnation of the receiver is running by then.
"""

from __future__ import annotations

import asyncio
import random
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Protocol, TypeVarTuple, Unpack

import msgspec

from cluster.node.protocol import LockRequest, Ping, StatusRequest, ToClient, ToNode, encode
from cluster.node.wire import frame
from cluster.places.base import LinkCounts, Shaping
from cluster.places.proxies.shaping import RETRANSMISSION_S, RETRANSMISSION_S_MAX
from cluster.places.sim.coverage import idle
from cluster.places.sim.loop import VirtualLoop
from cluster.places.sim.random_streams import SplitMix64

Ts = TypeVarTuple("Ts")

US = 1_000
MS = 1_000_000

#: Clients are close to their nodes.
CLIENT_LATENCY_NS = (50 * US, 500 * US)

#: The number of messages that a cut link buffers before it drops new ones.
HELD_MAX = 4_096

#: The time to reconnect after a reset.
RECONNECT_NS = 20 * MS

#: TCP's initial and maximum retransmission timeouts.
RETRANSMISSION_NS = int(RETRANSMISSION_S * 1_000) * MS
RETRANSMISSION_NS_MAX = int(RETRANSMISSION_S_MAX * 1_000) * MS

#: The range of delays for late duplicates.
LATE_NS = (10 * MS, 10_000 * MS)

PLAIN = Shaping()

_decoder = msgspec.msgpack.Decoder(ToNode)
_HEADER = 4


@dataclass(frozen=True, slots=True)
class Latency:
    """A latency distribution: uniform from `low` to `high` ns, but a fraction `slow_share` is up to `slow`."""

    low: int
    high: int
    slow: int
    slow_share: float

    def draw(self, draws: random.Random) -> int:
        random = draws.random
        if self.slow_share and random() < self.slow_share:
            return self.high + int(random() * (self.slow - self.high))
        return self.low + int(random() * (self.high - self.low))


@dataclass(frozen=True, slots=True)
class Duplication:
    """Duplicates a fraction `share` of the messages, excluding heartbeats, and delivers the copies late."""

    share: float
    draws: random.Random

    def later(self, message: Any) -> int | None:
        """Decide whether to duplicate `message`. Return the copy's delay in ns (log-uniform), or None for no copy."""
        if idle(message) or self.draws.random() >= self.share:
            return None
        return int(LATE_NS[0] * (LATE_NS[1] / LATE_NS[0]) ** self.draws.random())


class Receiver(Protocol):
    """A node, as the network sees it."""

    id: str
    life: int

    def receive(self, sender: str, message: Any) -> None: ...
    def client_message(self, connection: Connection, message: LockRequest | Ping | StatusRequest) -> None: ...
    def client_gone(self, connection: Connection) -> None: ...
    def accept(self, connection: Connection) -> bool: ...


class SimLink:
    """A one-way, TCP-like link between two nodes, which can be cut and shaped."""

    def __init__(
        self,
        loop: VirtualLoop,
        source: str,
        target: Receiver,
        latency: Latency,
        draws: random.Random,
        copies: Duplication | None = None,
    ) -> None:
        self._loop, self.source, self._target, self._copies = loop, source, target, copies
        self._latency, self._draws = latency, draws
        self._last = 0
        self._reset_at = -RECONNECT_NS
        self._cut = self._drops = False
        self._held: deque[tuple[Any, Callable[[], None] | None]] = deque()
        self._shaping = PLAIN
        self._stalled = self._stuck = False
        self._busy_until = 0
        self._missing = 0  # the id of the loss whose retransmission blocks later messages, or 0
        self._sent = self._duplicated = self._reordered = self._corrupted = self._lost = 0

    def send(self, message: Any) -> None:
        if self._cut or self._stalled or self._stuck:
            if not self._drops and len(self._held) < HELD_MAX:
                self._held.append((message, None))
        elif self._missing:
            self._held.append((message, None))
        elif self._shaping.loss and self._draws.random() < self._shaping.loss:
            self._held.append((message, None))
            self._lost += 1
            self._missing = self._lost
            self._loop.after(RETRANSMISSION_NS, self._retransmit, self._missing, 2 * RETRANSMISSION_NS)
        else:
            self._transmit(message)

    def _retransmit(self, missing: int, wait_ns: int) -> None:
        """Retransmit with exponential backoff, like TCP. The backoff is capped so that a link recovers soon after a
        long cut."""
        if missing != self._missing:
            return  # the connection was reset
        if self._cut or self._draws.random() < self._shaping.loss:
            self._lost += 1
            self._loop.after(wait_ns, self._retransmit, missing, min(2 * wait_ns, RETRANSMISSION_NS_MAX))
            return
        self._missing = 0
        self._flush_held()

    def probe(self, arrived: Callable[[], None]) -> None:
        """Send a probe that calls `arrived` on delivery, whatever the node's state. A probe has its own connection, so
        a cut always buffers it and a stall does not affect it."""
        if self._cut:
            self._held.append((None, arrived))
        else:
            self._loop.after(self._latency.draw(self._draws) + self._delay(), arrived)

    def set_cut(self, cut: bool) -> None:
        if cut and not self._cut:
            self._drops = self._draws.random() < 0.5
        elif self._cut and not cut:
            self._cut = False
            self._flush_held()
        self._cut = cut

    def shape(self, shaping: Shaping) -> None:
        """Change the link's traffic shaping.

        If this ends a stall, the buffered messages are delivered. If a message over the size limit was blocking the
        link, the connection is reset and the messages queued behind it are lost.
        """
        if self._stuck:
            self._stuck = False
            self.reset()
        if shaping.stall != self._stalled:
            self._stalled = shaping.stall
            if not shaping.stall and not self._cut:
                self._flush_held()
        self._shaping = shaping

    def reset(self) -> None:
        """Drop the messages in flight. Reconnecting takes RECONNECT_NS."""
        self._reset_at = self._loop.now
        self._held = deque(item for item in self._held if item[1] is not None)
        self._missing = 0

    def measure(self) -> LinkCounts:
        """Return the link's counters, in messages. Only the backlog of a rate limit is in bytes."""
        waiting_ns = max(0, self._busy_until - self._loop.now) if self._shaping.rate is not None else 0
        waiting = len(self._held) + waiting_ns * (self._shaping.rate or 0) // (1_000 * MS)
        return LinkCounts(self._sent, waiting, self._duplicated, self._reordered, self._corrupted, self._lost)

    def _flush_held(self) -> None:
        if self._missing:
            return
        held, self._held = self._held, deque()
        for message, arrived in held:
            if arrived is not None:
                self._loop.after(self._latency.draw(self._draws), arrived)
            else:
                self._transmit(message)

    def _delay(self) -> int:
        low, high = self._shaping.delay_ms
        return 0 if high == 0 else int((low + self._draws.random() * (high - low)) * MS)

    def _transmit(self, message: Any) -> None:
        now = self._loop.now
        if now < self._reset_at + RECONNECT_NS:
            return
        arrival = now + self._latency.draw(self._draws)
        if self._shaping is not PLAIN:
            arrival, copies = self._shaped(message, arrival)
            for _ in range(copies - 1):
                self._loop.at(arrival, self._arrive, self._target.life, now, message)
            if not copies:
                self._sent += 1
                return
        else:
            if arrival < self._last:
                arrival = self._last
            self._last = arrival
        self._sent += 1
        self._loop.at(arrival, self._arrive, self._target.life, now, message)
        if self._copies is not None and (later := self._copies.later(message)) is not None:
            self._loop.at(arrival + later, self._target.receive, self.source, message)

    def _shaped(self, message: Any, arrival: int) -> tuple[int, int]:
        shaping, draws = self._shaping, self._draws
        if shaping.corrupt and draws.random() < shaping.corrupt:
            # The receiver would detect the bad MAC and drop the connection.
            self._corrupted += 1
            self.reset()
            return arrival, 0
        arrival += self._delay()
        size = len(encode(message)) if shaping.rate is not None or shaping.largest is not None else 0
        if shaping.largest is not None and size > shaping.largest:
            self._stuck = True
            self._held.append((message, None))
            return arrival, 0
        if shaping.rate is not None:
            self._busy_until = max(self._busy_until, self._loop.now) + size * 1_000 * MS // shaping.rate
            arrival = max(arrival, self._busy_until)
        copies = 1
        if shaping.duplicate and draws.random() < shaping.duplicate:
            copies = 2
            self._duplicated += 1
        if shaping.reorder and draws.random() < shaping.reorder:
            self._reordered += 1
            return arrival + int(draws.random() * 20 * MS), copies  # later messages may overtake it
        arrival = self._last = max(arrival, self._last)
        return arrival, copies

    def _arrive(self, life: int, sent: int, message: Any) -> None:
        if life == self._target.life and sent >= self._reset_at:
            self._target.receive(self.source, message)


@dataclass(slots=True, eq=False)
class Gateway:
    """The route between a node and its clients. While `cut`, it buffers traffic in both directions."""

    cut: bool = False
    held: deque[Callable[[], object]] = field(default_factory=deque)

    def through(self, step: Callable[[Unpack[Ts]], object], *args: *Ts) -> None:
        if self.cut:
            self.held.append(partial(step, *args))
        else:
            step(*args)

    def set_cut(self, cut: bool) -> None:
        self.cut = cut
        while self.held and not self.cut:
            self.held.popleft()()


class _NoSocket:
    """A stand-in socket that ignores socket options."""

    def setsockopt(self, *_: object) -> None: ...


class Connection(asyncio.Transport):
    """A simulated client connection: the client's transport and the node's reply channel.

    The node assigns `number`.
    """

    def __init__(
        self,
        loop: VirtualLoop,
        node: Receiver,
        gateway: Gateway,
        protocol: asyncio.Protocol,
        draws: SplitMix64,
    ) -> None:
        super().__init__()
        self.number = 0
        self._loop, self._node, self._gateway = loop, node, gateway
        self._protocol, self._draws = protocol, draws
        self._life = node.life
        self._open = True  # as the client sees it
        self._served = True  # as the node sees it
        self._up = self._down = 0

    # ---- the client's end

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return _NoSocket() if name == "socket" else default

    def is_closing(self) -> bool:
        return not self._open

    def get_write_buffer_size(self) -> int:
        return 0

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send `data`, which must consist of whole frames."""
        data = bytes(data)
        while data and self._open:
            end = _HEADER + int.from_bytes(data[:_HEADER], "big")
            self._to_node(self._ask, _decoder.decode(data[_HEADER:end]))
            data = data[end:]

    def abort(self) -> None:
        if self._open:
            self._open = False
            self._loop.call_soon(self._protocol.connection_lost, None)
            self._to_node(self._hang_up)

    def close(self) -> None:
        self.abort()

    # ---- the node's end

    def answer(self, message: ToClient) -> None:
        if self._served:
            self._to_client(self._deliver, message)

    def drop(self) -> None:
        """Close the connection from the node's side."""
        if self._served:
            self._served = False
            self._to_client(self._lost)

    # ---- in transit

    def _to_node(self, step: Callable[[Unpack[Ts]], None], *args: *Ts) -> None:
        arrival = self._loop.now + self._draws.between(*CLIENT_LATENCY_NS)
        self._up = arrival if arrival > self._up else self._up
        self._loop.at(self._up, self._gateway.through, step, *args)

    def _to_client(self, step: Callable[[Unpack[Ts]], None], *args: *Ts) -> None:
        arrival = self._loop.now + self._draws.between(*CLIENT_LATENCY_NS)
        self._down = arrival if arrival > self._down else self._down
        self._loop.at(self._down, self._gateway.through, step, *args)

    # ---- delivery, if the receiving end is still open

    def _ask(self, message: Any) -> None:
        if self._served and self._life == self._node.life:
            self._node.client_message(self, message)

    def _hang_up(self) -> None:
        if self._served and self._life == self._node.life:
            self._served = False
            self._node.client_gone(self)

    def _deliver(self, message: ToClient) -> None:
        if self._open:
            self._protocol.data_received(frame(message))

    def _lost(self) -> None:
        if self._open:
            self._open = False
            self._protocol.connection_lost(ConnectionResetError("connection reset by the node"))


async def connect(
    loop: VirtualLoop, node: Receiver, gateway: Gateway, protocol: asyncio.Protocol, draws: SplitMix64
) -> Connection:
    """Open a client connection. Raises ConnectionRefusedError if the node is not listening."""
    answered: asyncio.Future[Connection] = loop.create_future()

    def arrive() -> None:
        connection = Connection(loop, node, gateway, protocol, draws)
        accepted = node.accept(connection)
        loop.after(draws.between(*CLIENT_LATENCY_NS), back, connection, accepted)

    def back(connection: Connection, accepted: bool) -> None:
        if answered.done():
            if accepted:
                connection.abort()
        elif accepted:
            answered.set_result(connection)
        else:
            answered.set_exception(ConnectionRefusedError(f"{node.id} refuses connections"))

    loop.after(draws.between(*CLIENT_LATENCY_NS), gateway.through, arrive)
    connection = await answered
    protocol.connection_made(connection)
    return connection
