"""One client's proxy, which records its messages and can intercept a chosen request or reply.

A held message blocks its direction of its connection, as a lost TCP segment does. What follows it waits too, including
the end of the stream, so a held request can reach the server after its client has closed the connection.
"""

from __future__ import annotations

import asyncio
import itertools
import math
import random
from collections import deque
from collections.abc import Iterable, Mapping
from functools import partial

from cluster.errors import PlaceError
from cluster.places.base import Shaping
from cluster.places.proxies.client_listener import ClientListener
from cluster.places.proxies.shaping import PLAIN
from cluster.places.proxies.streams import Connection, Gate, ProxyListener
from cluster.systems.base import Address
from cluster.wire.error_replies import Substitute, gateway_page, substitute
from cluster.wire.log import Kind, Record, WireLog
from cluster.wire.protocol_detection import AutoDecoder
from cluster.wire.trap import Trap

#: Older unanswered requests of a connection are forgotten.
OPEN_REQUESTS_MAX = 1000
#: How long a client has to read a reply that ends its connection.
LINGER_S = 5.0


class HeldMessage:
    """A message that waits in the proxy. `request` is the message itself, or the request that it answers.

    `error` is what makes a request fail, if anything does.
    """

    def __init__(
        self, message: Record, request: Record, connection: Connection, log: WireLog, error: Substitute | None = None
    ) -> None:
        self.request = request
        self.error = error
        self._message = message
        self._connection = connection
        self._end = connection.front if message is request else connection.back
        self._log = log
        self._waiting = True
        self._end.hold()
        self._record("held")

    @property
    def abandoned(self) -> bool:
        """Whether the client has closed the connection."""
        return self._connection.front.hung_up()

    def deliver(self) -> None:
        if self._waiting:
            self._waiting = False
            self._record("dropped" if self._connection.closed else "delivered", abandoned=self.abandoned)
            self._end.resume()

    def drop(self) -> None:
        """Discard the message and reset its connection: TCP cannot lose data on a connection that stays open."""
        self._waiting = False
        self._record("dropped")
        self._connection.close()

    def fail_at_gateway(self) -> None:
        """Make `error` a gateway's error page instead of the server's own reply; None if there is no such page."""
        self.error = self.error and gateway_page(self.request.label)

    def reject(self) -> None:
        """Discard the request, and have its client receive an error reply."""
        error, connection = self.error, self._connection
        assert error is not None
        assert connection.observer is not None
        self._waiting = False
        self._record("rejected")
        self._end.discard_held()
        connection.back.write(error.to_server)
        if error.to_client:
            connection.observer(error.to_client, from_client=False)
            connection.front.write(error.to_client)
        if error.last:  # the rest of the request must not reach the server
            asyncio.get_running_loop().call_later(LINGER_S, connection.close)
        else:
            self._end.resume()

    def _record(self, kind: Kind, *, abandoned: bool = False) -> None:
        message = self._message
        route = message.client, message.node, message.connection
        self._log.add(kind, route, message.label, message.index, abandoned=abandoned)


class WireProxy:
    """One client's recording proxy. It listens on loopback, on one port per node."""

    def __init__(self, client: str, nodes: Mapping[str, Address], log: WireLog, latency_ms: int = 0) -> None:
        self.addresses: dict[str, Address] = {}
        self.traps: list[Trap] = []
        self._client = client
        self._log = log
        self._numbers = itertools.count(1)
        self._gate = Gate(random.Random(0))  # the delay is constant, so the seed decides nothing
        if one_way_ms := math.ceil(latency_ms / 2):
            self._gate.shape(Shaping(delay_ms=(one_way_ms, one_way_ms)))
        self._listeners = {
            node: ClientListener(address, self._gate, self._gate, observe=partial(self._observer, node))
            for node, address in nodes.items()
        }
        #: Whether the client has ever connected through this proxy.
        self.used = False

    async def open(self) -> None:
        try:
            self.addresses = {node: await listener.open() for node, listener in self._listeners.items()}
        except OSError as problem:
            raise PlaceError(f"the proxy for {self._client} could not listen: {problem}") from problem

    def decrypt(self, nodes: Iterable[str]) -> None:
        """Read the TLS connections to these nodes. The client must accept any certificate."""
        for node in nodes:
            self._listeners[node].decrypts = True

    def listeners(self) -> dict[Address, ProxyListener]:
        return {address: self._listeners[node] for node, address in self.addresses.items()}

    def disconnect(self, *, silent: bool, reset: bool, accepts: bool = False) -> None:
        """Stop forwarding (`silent`), or reset the connections (`reset`). With neither, forward again.

        A new connection hangs or is refused. With `accepts`, it is established first.
        """
        for listener in self._listeners.values():
            listener.refuse(reset, always_accepts=accepts)
        self._gate.set(silent)

    def end_latency(self) -> None:
        self._gate.shape(PLAIN)

    def close(self) -> None:
        for listener in self._listeners.values():
            listener.close()

    def _observer(self, node: str, connection: Connection) -> _Observer:
        self.used = True
        return _Observer((self._client, node, next(self._numbers)), connection, self._log, self.traps)


class _Observer:
    """Decodes and records one connection; see `cluster.places.proxies.streams.Observer`."""

    def __init__(self, route: tuple[str, str, int], connection: Connection, log: WireLog, traps: list[Trap]) -> None:
        self._route = route
        self._connection = connection
        self._log = log
        self._traps = traps
        self._decoder = AutoDecoder()
        self._open: deque[tuple[int, int]] = deque(maxlen=OPEN_REQUESTS_MAX)

    def __call__(self, chunk: bytes, *, from_client: bool) -> int:
        passing = len(chunk)
        for message in self._decoder.feed(chunk, from_client=from_client):
            error = None
            if from_client:
                if message.channel is not None:
                    data = chunk[message.offset :]
                    error = substitute(self._decoder.detected, message, data, queued=bool(self._open))
                record = self._log.add("request", self._route, message.label, can_fail=error is not None)
                if message.channel is not None:
                    self._open.append((message.channel, record.index))
            else:
                record = self._log.add("reply", self._route, message.label, self._answered(message.channel))
            for trap in self._traps:
                if trap.catches(record):
                    assert trap.request is not None
                    trap.caught.set_result(HeldMessage(record, trap.request, self._connection, self._log, error))
                    passing = min(passing, message.offset)
        return passing

    def _answered(self, channel: int | None) -> int | None:
        """Mark the oldest unanswered request on `channel` as answered, and return its index; None if there is none."""
        for entry in self._open:
            if entry[0] == channel:
                self._open.remove(entry)
                return entry[1]
        return None
