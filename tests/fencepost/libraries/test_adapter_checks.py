"""Which promise `fencepost try` advises for an unreleased lock, in virtual time."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection
from types import SimpleNamespace

import pytest

from checker import Promises
from cluster.places.sim.loop import VirtualLoop
from cluster.systems.base import UNABLE, Outcome
from fencepost.libraries import adapter_checks


class Clients:
    """All clients and their server. A lock lasts `lasts_s`, or until `outlives_s` after a client is killed."""

    gone = False

    def __init__(self, now: Callable[[], float], lasts_s: float, outlives_s: float) -> None:
        self.now, self.lasts_s, self.outlives_s = now, lasts_s, outlives_s
        self.until: dict[str, float] = {}

    async def connect(self, name: str, timeout: float) -> Clients:
        return self

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        if self.now() < self.until.get(key, 0):
            return Outcome("fail", error="held")
        self.until[key] = self.now() + self.lasts_s
        return Outcome("ok", {"grant": 1})

    async def release(self, key: str, grant: int) -> Outcome:
        self.until[key] = 0
        return Outcome("ok")

    async def lost(self, *_: object) -> Outcome:
        return Outcome("fail", error=UNABLE)

    renew = lost

    async def kill(self, names: Collection[str]) -> None:
        self.until = {key: min(until, self.now() + self.outlives_s) for key, until in self.until.items()}

    async def restart(self, names: Collection[str]) -> None:
        pass


@pytest.mark.parametrize(
    ("promised", "lasts_s", "outlives_s", "advised"),
    [
        ("ends", math.inf, 0.1, "session"),
        ("ends", math.inf, 2, "renewed"),
        ("ends", math.inf, math.inf, "never"),
        ("session", 3, math.inf, "ends"),
        ("ends", 3, math.inf, None),
        ("session", math.inf, 10, None),  # a session that the server times out
    ],
)
def test_the_promise_that_fits_is_advised(
    promised: str, lasts_s: float, outlives_s: float, advised: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    loop = VirtualLoop()
    monkeypatch.setattr(adapter_checks, "time", SimpleNamespace(monotonic=loop.time, time_ns=lambda: loop.now))
    clients = Clients(loop.time, lasts_s, outlives_s)
    clients.adapter = SimpleNamespace(unpromised=(), makes_locks=False, form="calls")
    tried = adapter_checks.AdapterChecks(clients, Promises.of({"lease": promised}))

    async def answers() -> list[adapter_checks.CheckResult]:
        return [one async for one in tried.run() if one.tried.startswith("an unreleased lock")]

    (answer,) = loop.run_until_complete(answers())
    assert answer.mark is (adapter_checks.CheckStatus.WRONG if advised else adapter_checks.CheckStatus.FINE)
    assert answer.found.endswith(f'set `promises = {{"lease": "{advised}"}}`') is bool(advised)
