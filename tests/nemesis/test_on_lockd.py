"""The nemesis and the monitor on five real lockd nodes."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from cluster.readiness import await_ready
from cluster.systems.base import Outcome
from cluster.systems.lockd import Lockd
from nemesis.cluster_monitor import Monitor
from tests.nemesis.arena import fault, open_arena
from tests.patience import HOUR_MS, PATIENCE_S, eventually

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("long_budgets")]

NODES = ("n1", "n2", "n3", "n4", "n5")


async def served(call: Callable[[], Awaitable[Outcome]]) -> Outcome:
    """Between two leaders a request is refused, and has no effect."""
    async with asyncio.timeout(PATIENCE_S):
        while (outcome := await call()).type == "fail":
            await asyncio.sleep(0.05)
    return outcome


@pytest.mark.slow
async def test_every_kind_of_fault_and_the_cluster_serves_again(tmp_path: Path) -> None:
    arena = await open_arena(tmp_path, NODES, Lockd())
    try:
        monitor = Monitor(arena.place, record=arena.record)
        watching = asyncio.create_task(monitor.run())
        client = await arena.place.system.connect(arena.place.address("n1"), PATIENCE_S)
        granted = await served(lambda: client.acquire("a", HOUR_MS, 0))
        assert granted.value is not None
        specs = [
            fault("kill", "leader", at=200, lasts=1000),
            fault("partition", shape="isolated-leader", at=700, lasts=1000),
            fault("pause", "leader", at=2000, lasts=500),
            fault("partition", shape="majorities-ring", at=2700, lasts=1500),
            fault("partition", shape="bridge", at=3200, lasts=1500),
            fault("partition", shape="one-way", target="leader", at=5200, lasts=1000),
            fault("kill", "all", at=6700, lasts=600),
        ]
        await eventually(lambda: monitor.leader, "the first leader is seen")
        running = asyncio.create_task(arena.nemesis(specs).run())
        for number in (1, 2, 3):
            async with arena.at(f"f{number}"):
                await eventually(lambda lost=number: len(monitor.leaders) > lost, "another leader is seen")
        await running
        readiness = await await_ready(arena.place, NODES, PATIENCE_S)
        assert readiness.complete, readiness.describe()
        for number in range(1, len(specs) + 1):
            assert arena.actions(f"f{number}") == ["inject", "injected", "heal", "healed"], arena.events

        await monitor.ask_once()
        watching.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await watching
        assert len(monitor.leaders) >= 4, "killed, isolated, paused and killed with all: a leader for each, at least"
        assert monitor.totals()["grants"] == 1, "counted once, whatever the number of nodes and restarts"

        again = await arena.place.system.connect(arena.place.address("n2"), PATIENCE_S)
        assert (await served(lambda: again.inspect("a"))).value == granted.value, "the grant has survived all of it"
        await client.close()
        await again.close()
    finally:
        await arena.place.close()
