"""Client library mutants, which return wrong results or send wrong requests to correct nodes."""

from __future__ import annotations

import asyncio
import math
from typing import Any

from msgspec.structs import replace

from cluster.node.client import Client, Reply, _Call
from cluster.node.protocol import Ack, LockRequest

#: How long a "held" reply is cached.
REFUSAL_LASTS_S = 0.1


def _now() -> float:
    return asyncio.get_running_loop().time()


class AsksItsNode(Client):
    """Reads its node's local state instead of asking the leader."""

    async def inspect(self, key: str, *, local: bool = False, forward: bool = True) -> Reply:
        return await super().inspect(key, local=True, forward=forward)


class AnswersByKey(Client):
    """Matches replies to calls by request type and key instead of by id."""

    def __init__(self, *parts: Any) -> None:
        super().__init__(*parts)
        self._asked: dict[int, tuple[type, str]] = {}

    def _send(self, request: LockRequest) -> _Call:
        self._asked[request.id] = type(request), getattr(request, "key", "")
        return super()._send(request)

    def _reply(self, id: int, reply: Reply) -> None:
        asked = self._asked.get(id)
        super()._reply(next((call for call in self._calls if self._asked[call] == asked), id), reply)


class OneTokenForAll(Client):
    """Uses the most recently announced token for every pending call."""

    def _on_granted(self, id: int, token: int) -> None:
        super()._on_granted(id, token)
        self._tokens = dict.fromkeys(self._tokens, token)


class RepeatsReleases(Client):
    """Retries a release as a new request after half the timeout, and reports the retry's result."""

    def __init__(self, timeout_s: float, *parts: Any) -> None:
        super().__init__(timeout_s / 2, *parts)

    async def release(self, key: str, token: int, *, forward: bool = True) -> Reply:
        reply = await super().release(key, token, forward=forward)
        if reply.type == "info" and self.connected:
            reply = await super().release(key, token, forward=forward)
        return reply


class SilenceIsRefusal(Client):
    """Reports unknown outcomes as definite failures."""

    async def acquire(self, key: str, lease_ms: int, wait_ms: int = 0, *, forward: bool = True) -> Reply:
        return self._definite(await super().acquire(key, lease_ms, wait_ms, forward=forward))

    async def release(self, key: str, token: int, *, forward: bool = True) -> Reply:
        return self._definite(await super().release(key, token, forward=forward))

    @staticmethod
    def _definite(reply: Reply) -> Reply:
        return reply if reply.type != "info" else Reply("fail", error=reply.error)


class AcknowledgesLate(Client):
    """Acknowledges a grant even if its call has already returned."""

    def _on_granted(self, id: int, token: int) -> None:
        if id in self._calls:
            super()._on_granted(id, token)
        else:
            self._transport.write(self._channel.seal(Ack(id, token)))


class DropsToken(Client):
    """Omits the token when an acquire's outcome is unknown, although that token may hold the lock."""

    async def acquire(self, key: str, lease_ms: int, wait_ms: int = 0, *, forward: bool = True) -> Reply:
        reply = await super().acquire(key, lease_ms, wait_ms, forward=forward)
        return reply if reply.type != "info" else replace(reply, token=None)


class CountsWhatItWaited(Client):
    """Counts the lease from the start of the call, including the wait, and reports the lock lost too early."""

    def __init__(self, *parts: Any) -> None:
        super().__init__(*parts)
        self._ends: dict[int | None, float] = {}

    async def acquire(self, key: str, lease_ms: int, wait_ms: int = 0, *, forward: bool = True) -> Reply:
        ends = _now() + lease_ms / 1000
        reply = await super().acquire(key, lease_ms, wait_ms, forward=forward)
        self._ends[reply.token] = ends
        return reply

    async def release(self, key: str, token: int, *, forward: bool = True) -> Reply:
        if self._ends.get(token, math.inf) <= _now():
            return Reply("fail", error="not-held")
        return await super().release(key, token, forward=forward)


class WholeSeconds(Client):
    """Rounds leases down to whole seconds, with a minimum of one."""

    async def acquire(self, key: str, lease_ms: int, wait_ms: int = 0, *, forward: bool = True) -> Reply:
        return await super().acquire(key, max(1, lease_ms // 1000) * 1000, wait_ms, forward=forward)


class RemembersRefusals(Client):
    """Caches "held" replies."""

    def __init__(self, *parts: Any) -> None:
        super().__init__(*parts)
        self._held: dict[str, float] = {}

    async def acquire(self, key: str, lease_ms: int, wait_ms: int = 0, *, forward: bool = True) -> Reply:
        if wait_ms == 0 and _now() < self._held.get(key, 0.0):
            return Reply("fail", error="held")
        reply = await super().acquire(key, lease_ms, wait_ms, forward=forward)
        if reply.error == "held":
            self._held[key] = _now() + REFUSAL_LASTS_S
        return reply
