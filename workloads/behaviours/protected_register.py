"""The resource that a lock protects: one register per key, which writes reach after a delay.

It belongs to the testbed, so it is always available and its outcomes are never unknown. Each write is delayed at
random, so if two clients both believe that they hold the lock, either write may arrive first. The guarded register
refuses a token lower than the highest that it has accepted; the unguarded twin accepts everything.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from cluster.systems.base import Outcome
from workloads.generators.generator import Op
from workloads.generators.seeds import Seed

STALE_TOKEN = "stale-token"


@dataclass(slots=True)
class Register:
    """One value, and the token under which it was written; both None before the first write."""

    guarded: bool
    data: int | None = None
    token: int | None = None
    highest: int = 0

    def write(self, token: int | None, data: int) -> bool:
        """Write `data`, and return whether it was accepted. A guarded register requires a token."""
        if self.guarded and (token is None or token < self.highest):
            return False
        self.data, self.token, self.highest = data, token, max(self.highest, token or 0)
        return True


class Resource:
    """The guarded and unguarded registers of each key, behind a simulated network.

    `delay_ms` is the range of a write's random delay. `sleep` takes seconds.
    """

    def __init__(
        self, seed: Seed, delay_ms: tuple[int, int], sleep: Callable[[float], Awaitable[None]] = asyncio.sleep
    ) -> None:
        self._seed = seed
        self._delay_ms = delay_ms
        self._sleep = sleep
        self._registers: dict[tuple[str, bool], Register] = {}

    async def write(self, op: Op) -> Outcome:
        value = op.value or {}
        delay_ms = self._seed.split(op.thread).split(value["data"]).between(*self._delay_ms)
        await self._sleep(delay_ms / 1000)
        if self._register(op).write(value.get("token"), value["data"]):
            return Outcome("ok")
        return Outcome("fail", error=STALE_TOKEN)

    async def read(self, op: Op) -> Outcome:
        register = self._register(op)
        return Outcome("ok", {"data": register.data, "token": register.token})

    def _register(self, op: Op) -> Register:
        guarded = bool((op.value or {}).get("guarded", True))
        return self._registers.setdefault((op.key or "", guarded), Register(guarded))
