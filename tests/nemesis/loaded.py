"""Faults on real nodes of lockd while clients work."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

from cluster.places.base import Capability
from cluster.readiness import await_ready
from cluster.systems.base import NodeUnreachable
from cluster.systems.lockd import Lockd
from nemesis.faults.clocks import ClockBound
from nemesis.spec import FaultSpec
from tests.nemesis.arena import Arena, open_arena
from tests.patience import PATIENCE_S

NODES = ("n1", "n2", "n3")


@contextlib.asynccontextmanager
async def under_load(folder: Path, *equipment: Capability) -> AsyncIterator[Arena]:
    """Three nodes, and a client on each that acquires and releases without end."""
    arena = await open_arena(folder, NODES, Lockd(), equipment)
    clients = [asyncio.create_task(_use(arena, node)) for node in NODES]
    try:
        yield arena
        readiness = await await_ready(arena.place, NODES, PATIENCE_S)
        assert readiness.complete, readiness.describe()
    finally:
        for client in clients:
            client.cancel()
        await asyncio.wait(clients)
        await arena.place.close()


async def _use(arena: Arena, node: str) -> None:
    while True:
        try:
            client = await arena.place.system.connect(arena.place.address(node), 0.5)
        except NodeUnreachable:
            await asyncio.sleep(0.05)
            continue
        outcome = await client.acquire(node, 500, 0)
        while outcome.type == "ok" and outcome.value is not None:
            await client.release(node, outcome.value["token"])
            await asyncio.sleep(0.005)
            outcome = await client.acquire(node, 500, 0)
        await client.close()
        await asyncio.sleep(0.02)


async def one_after_the_other(
    arena: Arena, specs: Sequence[tuple[FaultSpec, str]], bound: ClockBound | None = None
) -> None:
    """Each fault takes effect with evidence that matches, and is healed."""
    for number, (spec, evidence) in enumerate(specs):
        arena.events.clear()
        await arena.nemesis([spec], seed=number, clock_bound=bound or ClockBound()).run()
        assert arena.actions("f1") == ["inject", "injected", "heal", "healed"], (spec, arena.events)
        found = arena.event("f1", "injected")["evidence"]
        assert re.search(evidence, found), (spec, found)
        assert "undone, but" not in arena.event("f1", "healed")["evidence"], arena.events
        readiness = await await_ready(arena.place, NODES, PATIENCE_S)
        assert readiness.complete, readiness.describe()
