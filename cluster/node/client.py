"""The asyncio client library. A client connects to one node, which forwards requests to the leader.

Every call returns a `Reply`: `ok` (it took effect), `fail` (it definitely did not) or `info` (the outcome is unknown).
The caller holds a lock only after `acquire` returns `ok`: the library has then acknowledged the grant and the leader
has confirmed it. The lease starts no earlier than the call.
"""

from __future__ import annotations

import asyncio
from typing import Any, Literal

import msgspec
from msgspec.structs import replace

from cluster.node.authentication import Channel
from cluster.node.members import Member
from cluster.node.outbound_connections import tune
from cluster.node.protocol import (
    Ack,
    Acquire,
    AddMember,
    Cancel,
    Confirmed,
    Done,
    GrantedTo,
    Holder,
    Inspect,
    LockRequest,
    MoveLeadership,
    Ping,
    Pong,
    Refused,
    ReleaseToken,
    RemoveMember,
    StatusReply,
    StatusRequest,
    ToClient,
    Unknown,
    problem,
)
from cluster.node.wire import FRAME_BYTES_MAX, FrameError

#: The fraction of the timeout that an acquire reserves for cancelling itself.
CANCEL_SHARE = 1 / 3

_decoder = msgspec.msgpack.Decoder(ToClient)


class Reply(msgspec.Struct, frozen=True):
    """The outcome of a call.

    `token` is the token that an acquire was granted, or the holder's token that an inspect found (None if the key is
    free). If an acquire has the outcome `info`, `token` is a grant that was announced but not confirmed; it may hold
    the lock until it is released. `leader` is the node to try instead.
    """

    type: Literal["ok", "fail", "info"]
    token: int | None = None
    error: str | None = None
    leader: str | None = None


async def connect(
    host: str, port: int, *, timeout_s: float, secret: bytes | None = None, client_type: type[Client] | None = None
) -> Client:
    """Connect to a node. Each call on the client returns within `timeout_s` plus its requested wait. `secret` is the
    cluster secret, if any. Raises OSError, including TimeoutError."""
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(timeout_s):
        _, client = await loop.create_connection(lambda: (client_type or Client)(timeout_s, secret), host, port)
    return client


class _Call:
    """A pending request and, once it arrives, its reply."""

    __slots__ = ("_wakeup", "reply")

    def __init__(self, reply: Reply | None = None) -> None:
        self.reply = reply
        self._wakeup: asyncio.Future[None] | None = None

    def answer(self, reply: Reply) -> None:
        """Set the reply, unless there already is one."""
        if self.reply is None:
            self.reply = reply
            self._wake()

    async def within(self, seconds: float) -> Reply | None:
        """Wait for the reply. Return None on timeout; the reply may still arrive later."""
        if self.reply is None:
            loop = asyncio.get_running_loop()
            self._wakeup = loop.create_future()
            timer = loop.call_later(seconds, self._wake)
            try:
                await self._wakeup
            finally:
                timer.cancel()
        return self.reply

    def _wake(self) -> None:
        if self._wakeup is not None and not self._wakeup.done():
            self._wakeup.set_result(None)


class Client(asyncio.Protocol):
    """A connection to one node, created by `connect`. Calls may overlap."""

    def __init__(self, timeout_s: float, secret: bytes | None = None) -> None:
        self._timeout_s = timeout_s
        self._channel = Channel(secret, opens=True, limit=FRAME_BYTES_MAX)
        self._transport: asyncio.Transport
        self._next_id = 0
        self._calls: dict[int, _Call] = {}
        self._tokens: dict[int, int] = {}
        self._statuses: dict[int, asyncio.Future[dict[str, Any]]] = {}
        self._pongs: list[asyncio.Future[None]] = []
        self._lost: str | None = None
        #: Labels subsequent acquires and releases in the nodes' applied logs (see `applied_log`).
        self.tag = ""
        #: The connection was rejected from the start, so none of its requests can have been served.
        self._rejected = False
        self._served = False

    # ---- calls

    async def acquire(self, key: str, lease_ms: int, wait_ms: int = 0, *, forward: bool = True) -> Reply:
        """Acquire `key` for `lease_ms`, waiting up to `wait_ms`. Fails with "held", "timeout" (the wait ran out), or an
        error that implies nothing about the lock."""
        request = Acquire(self._new_id(), key, lease_ms, wait_ms, forward, self.tag)
        call = self._send(request)
        patience_s = wait_ms / 1000 + self._timeout_s * (1 - CANCEL_SHARE)
        try:
            answer = await call.within(patience_s)
            if answer is None and self._lost is None:
                self._transport.write(self._channel.seal(Cancel(request.id)))
                answer = await call.within(self._timeout_s * CANCEL_SHARE)
        except asyncio.CancelledError:
            # The caller can no longer receive the grant, so cancel the request before dropping its reply.
            if self._lost is None:
                self._transport.write(self._channel.seal(Cancel(request.id)))
            raise
        finally:
            announced = self._tokens.get(request.id)
            self._forget(request.id)
        answer = answer or Reply("info", error="timeout")
        return answer if answer.type != "info" else replace(answer, token=announced)

    async def release(self, key: str, token: int, *, forward: bool = True) -> Reply:
        """Release the grant `token`. Fails with "not-held", or an error that implies nothing about the lock."""
        return await self._call(ReleaseToken(self._new_id(), key, token, forward, self.tag))

    async def inspect(self, key: str, *, local: bool = False, forward: bool = True) -> Reply:
        """Read the token that holds `key`. Linearizable, unless `local` asks for this node's possibly stale state."""
        return await self._call(Inspect(self._new_id(), key, local, forward))

    async def add_member(self, node: str, address: str, *, forward: bool = True) -> Reply:
        """Add the server at `address` ("HOST:PORT"). Succeeds once its promotion to voter is committed."""
        return await self._call(AddMember(self._new_id(), Member(node, address, False), forward))

    async def remove_member(self, node: str, *, forward: bool = True) -> Reply:
        """Remove a server. Succeeds once the removal is committed."""
        return await self._call(RemoveMember(self._new_id(), node, forward))

    async def move_leadership(self, node: str, *, forward: bool = True) -> Reply:
        """Transfer leadership to `node`. Succeeds once the transfer has started."""
        return await self._call(MoveLeadership(self._new_id(), node, forward))

    async def status(self, *, digest: bool = False) -> dict[str, Any]:
        """Return the node's status (see `Core.status`). Raises ConnectionError, TimeoutError."""
        id = self._new_id()
        self._check_connected()
        reply = self._statuses[id] = asyncio.get_running_loop().create_future()
        self._transport.write(self._channel.seal(StatusRequest(id, digest)))
        try:
            async with asyncio.timeout(self._timeout_s):
                status: dict[str, Any] = await reply
        finally:
            del self._statuses[id]
        return status

    async def ping(self) -> None:
        """Wait for the node to answer a ping. Raises ConnectionError, TimeoutError."""
        self._check_connected()
        pong: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._pongs.append(pong)
        self._transport.write(self._channel.seal(Ping()))
        async with asyncio.timeout(self._timeout_s):
            await pong

    @property
    def connected(self) -> bool:
        return self._lost is None

    async def close(self) -> None:
        """Close immediately. Pending calls return `info`."""
        self._transport.abort()

    # ---- the connection

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        tune(transport)
        transport.write(self._channel.take_reply())

    def connection_lost(self, exc: Exception | None) -> None:
        self._lost = self._lost or "connection-lost"
        self._rejected |= self._channel.is_buffering
        for call in self._calls.values():
            call.answer(Reply("fail" if self._rejected else "info", error=self._lost))
        waiting: list[asyncio.Future[Any]] = [*self._statuses.values(), *self._pongs]
        for future in waiting:
            if not future.done():
                future.set_exception(ConnectionError(self._lost))

    def data_received(self, data: bytes) -> None:
        try:
            for body in self._channel.receive(data):
                self._take(_decoder.decode(body))
            if reply := self._channel.take_reply():
                self._transport.write(reply)
        except (FrameError, msgspec.DecodeError) as error:
            self._on_refused(str(error))
            self._transport.abort()

    def _take(self, message: ToClient) -> None:
        if not self._served:
            self._served = not isinstance(message, Pong | Refused)
        match message:
            case GrantedTo(id, token):
                self._on_granted(id, token)
            case Confirmed(id):
                self._reply(id, Reply("ok", token=self._tokens.get(id)))
            case Done(id):
                self._reply(id, Reply("ok"))
            case Refused(id=0, error=error):
                self._on_refused(error.removeprefix("bad-request: "))
            case Refused(id, error, leader):
                self._reply(id, Reply("fail", error=error, leader=leader))
            case Holder(id, token):
                self._reply(id, Reply("ok", token=token))
            case Unknown(id, error):
                self._reply(id, Reply("info", error=error))
            case StatusReply(id, status):
                if id in self._statuses and not self._statuses[id].done():
                    self._statuses[id].set_result(status)
            case Pong():
                for pong in self._pongs:
                    if not pong.done():
                        pong.set_result(None)
                self._pongs.clear()

    def _on_refused(self, why: str) -> None:
        """Handle a refusal of the whole connection. If the node has neither authenticated nor answered a request yet,
        all requests on the connection definitely failed."""
        self._lost = self._lost or why
        self._rejected = not self._channel.proved and not self._served

    def _on_granted(self, id: int, token: int) -> None:
        """Acknowledge a grant if its acquire call is still waiting. The leader revokes an unacknowledged grant."""
        if id in self._calls:
            self._tokens[id] = token
            self._transport.write(self._channel.seal(Ack(id, token)))

    # ---- calls in progress

    def _new_id(self) -> int:
        self._next_id += 1
        return self._next_id

    def _check_connected(self) -> None:
        if self._lost is not None:
            raise ConnectionError(self._lost)

    def _send(self, request: LockRequest) -> _Call:
        trouble = problem(request)
        if trouble is not None:
            return _Call(Reply("fail", error=f"bad-request: {trouble}"))
        if self._lost is not None:
            return _Call(Reply("fail", error=self._lost if self._rejected else "not-connected"))
        call = self._calls[request.id] = _Call()
        self._transport.write(self._channel.seal(request))
        return call

    async def _call(self, request: LockRequest) -> Reply:
        try:
            answer = await self._send(request).within(self._timeout_s)
        finally:
            self._forget(request.id)
        return answer or Reply("info", error="timeout")

    def _reply(self, id: int, reply: Reply) -> None:
        if id in self._calls:
            self._calls[id].answer(reply)

    def _forget(self, id: int) -> None:
        self._calls.pop(id, None)
        self._tokens.pop(id, None)
