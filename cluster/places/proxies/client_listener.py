"""A proxy's listener at which a client that is cut off cannot connect.

Many clients take a completed `connect()` for a sign of life: ZooKeeper's restarts its session timer. The kernel
completes it for any listening socket, so the socket itself has to change, without privileges and at the same port:

- To refuse connections, it stops listening, and stays bound.
- To let them hang, it demands a higher TTL than any packet has. The kernel then drops each SYN, as a firewall would.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import sys
from collections.abc import Callable, Mapping
from typing import Protocol, runtime_checkable

from cluster.address import LOOPBACK, Address
from cluster.places.proxies.streams import RECEIVE_BUFFER_BYTES, Closable, Connection, Gate, Observer, ProxyListener

#: From linux/in.h.
_IP_MINTTL, _TTL_MAX = 21, 255


@runtime_checkable
class SupportsClientListeners(Protocol):
    def client_listeners(self) -> Mapping[Address, ProxyListener]:
        """Return a place's proxies for its clients. A relay in front of one would accept connections during a cut."""


class ClientListener(ProxyListener):
    """Connections to it hang while the gate `there` is cut, and are refused after `refuse`. That needs Linux."""

    def __init__(
        self, target: Address, there: Gate, back: Gate, observe: Callable[[Connection], Observer] | None = None
    ) -> None:
        super().__init__(target, there, back, observe=observe)
        self._ports: list[_Port] = []
        self._always_accepts = False
        there.on_change.append(self._update)

    async def open(self, listener: socket.socket | None = None) -> Address:
        if listener is None and sys.platform == "linux":
            # A socket that stops listening keeps its port only if it has asked for that very number.
            with _bound(0) as scout:
                listener = _bound(scout.getsockname()[1])
        return await super().open(listener)

    async def serve(self, listener: socket.socket) -> Closable:
        if sys.platform != "linux":
            return await super().serve(listener)
        port = _Port(listener, lambda: Connection(self).front)
        self._ports.append(port)
        self._update()
        return port

    def refuse(self, refusing: bool, *, always_accepts: bool = False) -> None:
        """With `always_accepts`, connections complete even so, and during a cut, as they do at a load balancer."""
        self.refusing, self._always_accepts = refusing, always_accepts
        self._update()  # first, because a client reconnects as soon as it is reset
        super().refuse(refusing)

    def _update(self) -> None:
        self._ports = [port for port in self._ports if port.is_open]
        for port in self._ports:
            port.drop_packets(self.there.cut and not self._always_accepts)
            port.listen(self._always_accepts or not self.refusing)


class _Port:
    """Accepts connections on a bound socket. Unlike `asyncio.Server`, it can stop listening and start again."""

    def __init__(self, bound: socket.socket, protocol: Callable[[], asyncio.Protocol]) -> None:
        bound.setblocking(False)
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
        self._socket = bound
        self._protocol = protocol
        self._loop = asyncio.get_running_loop()
        self._listens = False
        self._starting: set[asyncio.Task[object]] = set()
        self.listen(True)

    @property
    def is_open(self) -> bool:
        return self._socket.fileno() >= 0

    def drop_packets(self, drops: bool) -> None:
        self._socket.setsockopt(socket.IPPROTO_IP, _IP_MINTTL, _TTL_MAX if drops else 0)

    def listen(self, listens: bool) -> None:
        if listens == self._listens:
            return
        if listens:
            self._socket.listen()
            self._loop.add_reader(self._socket, self._accept)
        else:
            self._loop.remove_reader(self._socket)
            self._socket.shutdown(socket.SHUT_RD)
        self._listens = listens

    def close(self) -> None:
        self.listen(False)
        self._socket.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):  # the client has gone already
            accepted, _ = self._socket.accept()
            accepted.setsockopt(socket.IPPROTO_IP, _IP_MINTTL, 0)  # inherited, if a cut began during the handshake
            task = self._loop.create_task(self._loop.connect_accepted_socket(self._protocol, accepted))
            self._starting.add(task)
            task.add_done_callback(self._starting.discard)


def _bound(port: int) -> socket.socket:
    sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind((LOOPBACK, port))
    return sock
