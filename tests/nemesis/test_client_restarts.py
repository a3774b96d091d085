"""A killed client whose constructor waits for its server holds up no other fault."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from nemesis.faults.client_processes import ClientKills
from tests.nemesis.arena import fault, open_arena

pytestmark = pytest.mark.usefixtures("long_budgets")


class SlowClients:
    """Two clients, whose restarts finish once `started` is set."""

    def __init__(self):
        self.started = asyncio.Event()
        frozen = set()
        control = SimpleNamespace(
            frozen=lambda: frozen, freeze=frozen.update, thaw=frozen.difference_update, holding=set, mark_killed=list
        )
        self.kills = ClientKills(control, self)

    def process(self, name): ...

    def has_peers(self, name): ...

    async def kill(self, names): ...

    async def restart(self, names):
        await self.started.wait()


@pytest.fixture
async def arena(tmp_path):
    arena = await open_arena(tmp_path, ("n1",))
    yield arena
    await arena.place.close()


async def test_only_a_fault_of_the_same_client_waits_for_its_restart(arena):
    clients = SlowClients()
    specs = [
        fault("client-kill", ("client-0",), lasts=100),
        fault("pause", ("n1",), at=50, lasts=100),
        fault("client-kill", ("client-0",), at=200, lasts=100),
        fault("client-kill", ("client-1",), at=250, lasts=100),
    ]
    running = asyncio.create_task(arena.nemesis(specs, injectors=[clients.kills]).run())
    await arena.until("f2", "healed")
    await arena.until("f4", "heal")
    assert arena.actions("f1") == ["inject", "injected", "heal"]
    assert arena.actions("f3") == []
    clients.started.set()
    await running
    assert arena.actions("f1") == arena.actions("f3") == ["inject", "injected", "heal", "healed"]


async def test_the_kill_of_a_client_that_the_plan_has_already_ended_does_not_apply(arena):
    clients = SlowClients()
    clients.started.set()
    specs = [fault("client-kill", ("client-0",), lasts=25_000), fault("client-kill", ("client-0",), at=50, lasts=100)]
    running = asyncio.create_task(arena.nemesis(specs, injectors=[clients.kills]).run())
    await arena.until("f2", "skipped")
    running.cancel()
    await asyncio.wait([running])
    assert arena.event("f2", "skipped")["inapplicable"]


@pytest.mark.parametrize(("lasts", "last_action"), [(100, "heal"), (20_000, "injected")])
async def test_an_interrupted_run_heals_its_nodes_without_waiting_for_a_client(arena, lasts, last_action):
    clients = SlowClients()
    specs = [fault("pause", ("n1",), lasts=25_000), fault("client-kill", ("client-0",), at=50, lasts=lasts)]
    running = asyncio.create_task(arena.nemesis(specs, injectors=[clients.kills]).run())
    await arena.until("f2", last_action)
    running.cancel()
    await arena.until("f1", "healed")
    clients.started.set()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert arena.actions("f2") == ["inject", "injected", "heal", "healed"]
