"""Proxied TCP connections that can be cut, shaped and reset in each direction, without root.

Problem. Nodes on one machine talk over loopback. A partition must stop that traffic like a firewall's DROP rule: data
waits silently, and flows again when the rule is removed. Closing the connections would be a different fault, because
the peers would notice immediately.

Rules.

1. Node i reaches node j only through the listener of link i->j. On such a connection, data from i to j is subject to
   link i->j and data from j to i to link j->i, so a one-way cut is one-way on every connection.
2. The proxy does not read from a cut link. Unread data fills the kernel's bounded buffers and then blocks the sender,
   as under DROP, where the sender keeps unacknowledged data. Nothing is lost, reordered or altered, and the proxy
   buffers nothing unless the link is shaped.
3. An EOF or a reset travels like data: it is forwarded only while the link in its direction is not cut. A half-closed
   connection stays open in the other direction.
4. A connection opened while link i->j is cut is accepted by the kernel, but j sees it only when the link heals. If i
   has disconnected by then, j never sees it, as after a dropped SYN. For clients, see `client_listener`.
5. If j is not listening, the connection is reset. That is how "connection refused" appears through a proxy. Between
   nodes, the proxy first redials for a moment, since i never sees a refusal: a ZooKeeper follower retries a refused
   connection to its new leader, but gives up the election after a reset.

Difference from DROP: a stream in the opposite direction of a one-way cut keeps flowing, where DROP would stall it for
lack of acknowledgements. This is deliberate, because "A hears B, but B does not hear A" is the state that breaks
protocols.

On a shaped link (`cluster.places.proxies.shaping`) the proxy does queue data, and rules 1 to 3 apply to what leaves the
queue.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import random
import select
import socket
import ssl
import struct
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Protocol

from cluster.address import LOOPBACK, Address
from cluster.places.fault_values import Shaping
from cluster.places.proxies.shaping import PLAIN, Flow, LinkCounters
from cluster.places.proxies.tls import Session

with contextlib.suppress(ImportError):  # POSIX only; checks and simulations do not use it
    import fcntl
    import termios


#: The kernel's receive buffer per direction. A larger one would let a node send into a cut link for too long before it
#: notices; a smaller one would slow down healthy links.
RECEIVE_BUFFER_BYTES = 256 * 1024

#: asyncio reads 256 KiB at a time, for which malloc maps, shrinks and unmaps memory on every read.
READ_BYTES = 64 * 1024

#: The most connections that may wait behind one cut link; beyond it the oldest is reset. Nodes reconnect about once a
#: second and cuts last seconds, so only a tight reconnect loop reaches this.
WAITING_CONNECTIONS_MAX = 64

#: A loopback connect completes immediately, unless the target's backlog is full because it is paused.
DIAL_TIMEOUT_S = 5.0

#: How often, and how far apart, a link between nodes repeats a refused connection.
REDIALS, REDIAL_S = 6, 0.05

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)

#: From linux/netfilter_ipv4.h; the value is a sockaddr_in.
_SO_ORIGINAL_DST = 80

_now = time.monotonic


class Observer(Protocol):
    """A callback that sees every chunk of data on one proxied connection before it is forwarded."""

    def __call__(self, chunk: bytes, *, from_client: bool) -> int:
        """Return how many of the chunk's bytes to forward now: all of them, or those before a message to hold back."""


class Closable(Protocol):
    def close(self) -> None: ...


@dataclass(slots=True, eq=False)
class Gate:
    """The fault state of one direction of a link: whether it is cut, how it is shaped, and the sockets affected.

    `framed` means that the data consists of length-prefixed frames (see Feature.FRAMES).
    """

    draws: random.Random
    framed: bool = False
    cut: bool = False
    #: Whether to drop the next chunk and reset its connection.
    loses_next: bool = False
    shaping: Shaping = PLAIN
    tally: LinkCounters = field(default_factory=LinkCounters)
    readers: set[_End] = field(default_factory=set)
    waiting: dict[Connection, None] = field(default_factory=dict)
    #: Called whenever `cut` has changed.
    on_change: list[Callable[[], None]] = field(default_factory=list)

    def held_bytes(self) -> int:
        """Return the bytes that are waiting in this direction of the link, excluding the sender's own buffer."""
        ends = self.readers | {connection.front for connection in self.waiting}
        return sum(end.queued_bytes() + (end.unread_bytes() if end.halted else 0) for end in ends)

    def shape(self, shaping: Shaping) -> None:
        if shaping == self.shaping:
            return
        stalls = shaping.stall and not self.shaping.stall
        self.shaping = shaping
        for end in tuple(self.readers):
            end.shaping_changed(stalls=stalls)

    def set(self, cut: bool) -> None:
        if cut == self.cut:
            return
        self.cut = cut
        for notify in self.on_change:
            notify()
        for end in tuple(self.readers):
            end.gate_changed()
        if not cut:
            for connection in tuple(self.waiting):
                connection.dial()


class _End(asyncio.Protocol):
    """One of a proxied connection's two sockets. Its incoming data goes through `gate` to the other one."""

    def __init__(self, connection: Connection, gate: Gate) -> None:
        self._connection = connection
        self._gate = gate
        self.other: _End | None = None
        self.tls: Session | None = None
        self._transport: asyncio.Transport | None = None
        self._other_full = False
        self._ended = False  # EOF was read
        self._finished = False  # EOF was forwarded
        self._flow = Flow(gate.draws, gate.tally, framed=gate.framed)
        self._timer: asyncio.TimerHandle | None = None
        self._stalled = False
        self._holds = 0
        self.gone = False  # the socket is closed; the other end is notified when the gate allows
        self._abrupt = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        transport.max_size = READ_BYTES  # type: ignore[attr-defined]
        sock = transport.get_extra_info("socket")
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._gate.readers.add(self)
        # Deferred, because in older Pythons such as 3.11.2 a transport starts reading after this call even if paused.
        asyncio.get_running_loop().call_soon(self.steer)
        self._connection.end_made(self)

    def join(self, other: _End) -> None:
        """Start forwarding this socket's data to `other`."""
        self.other = other
        self.steer()

    def data_received(self, data: bytes) -> None:
        if self.tls is None:
            self._forward(data)
            return
        try:
            content = self.tls.decrypt(data)
        except ssl.SSLError:
            self._connection.close()
            return
        self._send(self.tls.outgoing())
        if content:
            self._forward(content)
        if self.tls.ended:
            self.eof_received()

    def _forward(self, data: bytes) -> None:
        assert self.other is not None
        gate = self._gate
        assert not gate.cut
        if gate.loses_next:
            gate.loses_next = False
            gate.tally.lost += 1
            self._connection.close()
            return
        if (observer := self._connection.observer) is not None:
            passing = observer(data, from_client=self is self._connection.front)
            if self._holds:
                self.other.write(data[:passing])
                self._flow.push(_now(), data[passing:], gate.shaping)
                return
        if gate.shaping is PLAIN and self._flow.empty and not gate.framed:
            gate.tally.forwarded_bytes += len(data)
            self.other.write(data)
        else:
            self._flow.push(_now(), data, gate.shaping)
            self._pump()

    def hold(self) -> None:
        """Forward nothing from this socket until `resume`."""
        self._holds += 1
        self.steer()

    def resume(self) -> None:
        self._holds -= 1
        self.gate_changed()

    def discard_held(self) -> None:
        """Forget the data that has waited since `hold`."""
        self._flow.pop(math.inf)

    def _pump(self) -> None:
        """Forward the chunks that are due, schedule the next ones, and forward a pending EOF or close."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self.halted or self.other is None:
            return
        now = _now()
        for piece in self._flow.pop(now):
            self._gate.tally.forwarded_bytes += len(piece)
            self.other.write(piece)
        due = self._flow.next_due()
        if due is not None:
            self._timer = asyncio.get_running_loop().call_later(max(0.0, due - now), self._pump)
        elif self._ended and not self._finished and self._flow.empty:
            self._finished = True
            self.other.finish()
        if self.gone:
            self._leave()
        else:
            self.steer()

    def write(self, data: bytes) -> None:
        if self.tls is not None:
            self.tls.encrypt(data)
            data = self.tls.outgoing()
        self._send(data)

    def _send(self, data: bytes) -> None:
        if data and self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)

    def pause_writing(self) -> None:
        if self.other is not None:
            self.other.set_other_full(True)

    def resume_writing(self) -> None:
        if self.other is not None:
            self.other.set_other_full(False)

    def set_other_full(self, full: bool) -> None:
        self._other_full = full
        self.steer()

    def eof_received(self) -> bool:
        self._ended = True
        self._pump()
        return True

    def finish(self) -> None:
        """Forward the other side's EOF to this socket."""
        if self._transport is None or self._transport.is_closing():
            return
        if self.tls is not None:
            self.tls.finish()
            self._send(self.tls.outgoing())
        with contextlib.suppress(OSError):  # the peer has reset the connection; reading reports that later
            self._transport.write_eof()
        if self._finished:
            self._transport.close()

    def connection_lost(self, problem: Exception | None) -> None:
        self.gone = True
        self._abrupt = problem is not None
        if self.other is not None:
            self.other.steer()
        self.gate_changed()

    def gate_changed(self) -> None:
        if not self.gone or not self._flow.empty:
            self.steer()
            self._pump()
        if self.gone:
            self._leave()

    def shaping_changed(self, *, stalls: bool) -> None:
        self._stalled = stalls or (self._stalled and self._gate.shaping.stall)
        self._flow.make_all_due(_now())
        self.gate_changed()

    def _leave(self) -> None:
        """Report this socket's close to its connection, unless data from it is still waiting to be forwarded."""
        if self._connection.closed or (not self.halted and self._flow.empty) or self.other is None:
            if self._timer is not None:
                self._timer.cancel()
            self._gate.readers.discard(self)
            self._connection.end_lost(self, self._abrupt)

    @property
    def halted(self) -> bool:
        """Whether forwarding is blocked: by a cut or stalled link, by `hold`, or by a chunk over the size limit."""
        return self._gate.cut or self._stalled or self._holds > 0 or self._flow.stuck

    def queued_bytes(self) -> int:
        return self._flow.waiting_bytes

    def steer(self) -> None:
        """Pause reading from this socket while its data cannot be forwarded, and resume when it can."""
        transport = self._transport
        if transport is None or transport.is_closing() or self._ended:
            return
        flows = not self.halted and not self._flow.full and not self._other_full
        flows = flows and self.other is not None and not self.other.gone
        if flows and not transport.is_reading():
            transport.resume_reading()
        elif not flows and transport.is_reading():
            transport.pause_reading()

    def close(self, abrupt: bool) -> None:
        if self._transport is None:
            return
        if abrupt:
            if not self._transport.is_closing():
                sock = self._transport.get_extra_info("socket")
                with contextlib.suppress(OSError):
                    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
            self._transport.abort()
        else:
            self._transport.close()

    def unread_bytes(self) -> int:
        if self._transport is None or self._transport.is_closing():
            return 0
        answer = bytearray(4)
        with contextlib.suppress(OSError):
            fcntl.ioctl(self._transport.get_extra_info("socket").fileno(), termios.FIONREAD, answer)
        return int.from_bytes(answer, "little")

    def dialled_port(self) -> int:
        """Return the port that the peer connected to before the packet filter redirected it. Raises OSError."""
        assert self._transport is not None
        original = self._transport.get_extra_info("socket").getsockopt(socket.SOL_IP, _SO_ORIGINAL_DST, 16)
        return int.from_bytes(original[2:4], "big")

    def hung_up(self) -> bool:
        """Return whether the peer has closed the socket, which a read cannot reveal while data is pending."""
        if self._transport is None or self._transport.is_closing():
            return True
        poll = select.poll()
        poll.register(self._transport.get_extra_info("socket"), select.POLLRDHUP)
        return bool(poll.poll(0))


class Connection:
    """A proxied connection: `front` is the socket that the proxy accepted, and `back` the one to the target."""

    def __init__(self, listener: ProxyListener) -> None:
        self._listener = listener
        self.front = _End(self, listener.there)
        self.back = _End(self, listener.back)
        self._dialling: asyncio.Task[None] | None = None
        self.closed = False
        self.observer = None if listener.observe is None else listener.observe(self)

    def end_made(self, end: _End) -> None:
        if end is not self.front:
            return
        self._listener.connections.add(self)
        gate = self._listener.there
        if self._listener.refusing:
            self.close()
        elif gate.cut:
            self._wait(gate)
        else:
            self.dial()

    def _wait(self, gate: Gate) -> None:
        for connection in [connection for connection in gate.waiting if connection.front.hung_up()]:
            connection.close()
        if len(gate.waiting) >= WAITING_CONNECTIONS_MAX:
            next(iter(gate.waiting)).close()
        gate.waiting[self] = None

    def dial(self) -> None:
        waited = self in self._listener.there.waiting
        self._listener.there.waiting.pop(self, None)
        if waited and self.front.hung_up():
            self.close()
        else:
            self._dialling = asyncio.get_running_loop().create_task(self._dial())

    async def _dial(self) -> None:
        try:
            async with asyncio.timeout(DIAL_TIMEOUT_S):
                sock = await self._listener.dial(self.front.dialled_port() if self._listener.transparent else None)
            if self._listener.decrypts:
                await self._start_tls(sock)
            await asyncio.get_running_loop().create_connection(lambda: self.back, sock=sock)
        except OSError:  # includes TimeoutError
            self.close()
            return
        if self.front.gone:
            self.close()
            return
        self.back.join(self.front)
        self.front.join(self.back)

    async def _start_tls(self, sock: socket.socket) -> None:
        """Shake hands with the target first, so that a paused one keeps the client's handshake waiting too."""
        try:
            self.front.tls = Session(server_side=True)
            self.back.tls = Session(server_side=False)
            await self.back.tls.connect(sock)
        except BaseException:
            sock.close()
            raise

    def end_lost(self, end: _End, abrupt: bool) -> None:
        """Propagate the close of the socket `end` to the opposite one, once no cut or queued data delays it."""
        other = self.back if end is self.front else self.front
        if end is self.front and self._dialling is not None and not self._dialling.done():
            self._dialling.cancel()
        other.close(abrupt)
        self._forget()

    def close(self) -> None:
        """Reset both sides, regardless of cuts."""
        self.closed = True
        if self._dialling is not None and self._dialling is not asyncio.current_task():
            self._dialling.cancel()
        self.front.close(abrupt=True)
        self.back.close(abrupt=True)
        self._forget()

    def _forget(self) -> None:
        self._listener.there.waiting.pop(self, None)
        self._listener.connections.discard(self)


class ProxyListener:
    """Accepts connections and forwards them to `target` through the gates `there` and `back`.

    `make` creates its sockets, if they belong in another network namespace.
    """

    def __init__(
        self,
        target: Address,
        there: Gate,
        back: Gate,
        make: Callable[[], Awaitable[socket.socket]] | None = None,
        observe: Callable[[Connection], Observer] | None = None,
        redials: int = 0,
    ) -> None:
        self.target = target
        self._redials = redials
        #: Whether the packet filter redirects connections here, to be forwarded to their original port.
        self.transparent = False
        #: Whether its connections use TLS, and the gates and the observer get their content.
        self.decrypts = False
        self._make = make
        self.observe = observe
        self.refusing = False
        self.there = there
        self.back = back
        self.connections: set[Connection] = set()
        self._server: Closable | None = None

    async def open(self, listener: socket.socket | None = None) -> Address:
        """Listen on the bound socket `listener`, or else on a free loopback port, and return the address."""
        if listener is None:
            listener = await self._socket()
            listener.bind((LOOPBACK, 0))
        self._server = await self.serve(listener)
        return Address(*listener.getsockname()[:2])

    async def serve(self, listener: socket.socket) -> Closable:
        """Accept connections on a bound socket, until the caller closes the returned server."""
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)  # accepted sockets inherit it
        return await asyncio.get_running_loop().create_server(lambda: Connection(self).front, sock=listener)

    async def dial(self, port: int | None = None) -> socket.socket:
        """Connect to the target, on `port` if given. Raises OSError."""
        for _ in range(self._redials):
            with contextlib.suppress(ConnectionRefusedError):
                return await self._connect(port)
            await asyncio.sleep(REDIAL_S)
        return await self._connect(port)

    async def _connect(self, port: int | None) -> socket.socket:
        sock = await self._socket()
        try:
            sock.setblocking(False)
            await asyncio.get_running_loop().sock_connect(sock, (self.target.host, port or self.target.port))
        except BaseException:
            sock.close()
            raise
        return sock

    def refuse(self, refusing: bool) -> None:
        """Set whether the listener refuses traffic. While it does, existing and new connections are reset."""
        self.refusing = refusing
        for connection in tuple(self.connections) if refusing else ():
            connection.close()

    async def _socket(self) -> socket.socket:
        return socket.socket(socket.AF_INET, socket.SOCK_STREAM) if self._make is None else await self._make()

    def close(self) -> None:
        if self._server is not None:
            self._server.close()
        for connection in tuple(self.connections):
            connection.close()
