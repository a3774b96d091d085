"""Faults of links, processes and clients on real processes that do nothing: what takes effect, ends, and is refused."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Collection
from itertools import pairwise
from pathlib import Path

import pytest

from cluster.places.base import Capability, Link, ProcessState
from nemesis.faults import processes
from nemesis.faults.clients import ClientPauses
from nemesis.spec import Trigger, validate
from nemesis.targets import ask_all
from tests.nemesis.arena import LIMIT_NS, Arena, fault, open_arena
from tests.patience import PATIENCE_S, eventually

pytestmark = pytest.mark.usefixtures("long_budgets")

NODES = ("n1", "n2", "n3")

FULL = ["inject", "injected", "heal", "healed"]


@pytest.fixture
async def arena(tmp_path: Path) -> AsyncIterator[Arena]:
    arena = await open_arena(tmp_path, NODES, equipment=[Capability.CUT_CLIENTS])
    try:
        yield arena
    finally:
        await arena.place.close()


async def taken(arena: Arena, link: Link) -> float:
    started = time.monotonic()
    assert await arena.place.probe_link(link, PATIENCE_S)
    return time.monotonic() - started


def process_id(arena: Arena, node: str) -> int | None:
    return arena.place._node(node).process.pid


async def quick(arena: Arena, link: Link, seconds: float) -> None:
    """Once at least: a busy machine may be slow at times."""
    deadline = time.monotonic() + PATIENCE_S
    while await taken(arena, link) >= seconds:
        assert time.monotonic() < deadline


async def test_a_delay_takes_effect_on_the_links_of_its_target_and_ends(arena: Arena) -> None:
    nemesis = arena.nemesis([fault("delay", ("n1",), lasts=1500, delay=(300, 320))])
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f1") as injected:
        assert await taken(arena, Link("n1", "n2")) >= 0.3
        assert await taken(arena, Link("n3", "n1")) >= 0.3
        await quick(arena, Link("n2", "n3"), 0.3)
        assert injected["detail"]["delay"] == [300, 320]
        assert "the fastest probe" in injected["evidence"]
    await running
    await quick(arena, Link("n1", "n2"), 0.3)
    assert arena.actions("f1") == FULL
    (again,) = nemesis.resolved()
    assert validate(again, NODES, LIMIT_NS) == []
    assert again.cuts == (("n1", "n2"), ("n1", "n3"), ("n2", "n1"), ("n3", "n1"))
    assert again.options == (("delay", (300, 320)),)


@pytest.mark.live
@pytest.mark.slow
async def test_two_delays_add_up_and_each_ends_for_itself(arena: Arena) -> None:
    cuts = (("n1", "n2"),)
    specs = [
        fault("delay", cuts=cuts, lasts=4000, delay=(200, 200)),
        fault("delay", cuts=cuts, at=600, lasts=1800, delay=(250, 250)),
    ]
    running = asyncio.create_task(arena.nemesis(specs).run())
    async with arena.at("f2"):
        assert await taken(arena, Link("n1", "n2")) >= 0.45
    async with arena.at("f2", "healed"):
        assert await taken(arena, Link("n1", "n2")) >= 0.2
        await quick(arena, Link("n1", "n2"), 0.45)
    await running


@pytest.mark.live
@pytest.mark.slow
async def test_a_link_that_nobody_talks_over_cannot_be_shown_to_be_narrow(
    arena: Arena, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.undo()  # its usual budget, which is waited for in full
    await arena.nemesis([fault("throttle", ("n1",), lasts=600, rate=1000)]).run()
    assert arena.actions("f1") == ["inject", "skipped", "heal", "healed"]
    assert "no traffic was affected" in arena.event("f1", "skipped")["reason"]
    await arena.assert_passing(arena.all_links())


async def test_links_without_connections_cannot_be_reset(arena: Arena) -> None:
    await arena.nemesis([fault("reset", "all")]).run()
    assert "no connection" in arena.event("f1", "skipped")["reason"]


@pytest.mark.live
@pytest.mark.slow
async def test_flapping_links_are_cut_on_and_off_and_whole_in_the_end(arena: Arena) -> None:
    nemesis = arena.nemesis([fault("flapping", ("n1",), shape="one", lasts=1600, down=(100, 100), up=(100, 100))])
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f1"):
        deadline, seen = time.monotonic() + PATIENCE_S, set()
        while seen != {True, False}:
            seen.add(await arena.place.probe_link(Link("n1", "n2"), 0.05))
            assert time.monotonic() < deadline, seen
    await running
    await arena.assert_passing(arena.all_links())
    assert arena.actions("f1") == FULL


@pytest.mark.live
@pytest.mark.slow
async def test_a_flapping_link_stays_cut_while_a_partition_cuts_it(arena: Arena) -> None:
    cuts = (("n1", "n2"),)
    specs = [
        fault("flapping", cuts=cuts, lasts=2000, down=(50, 50), up=(200, 200)),
        fault("partition", cuts=(("n1", "n2"), ("n3", "n2")), at=500, lasts=1000),
    ]
    running = asyncio.create_task(arena.nemesis(specs).run())
    async with arena.at("f2"):
        for _ in range(10):
            assert not await arena.place.probe_link(Link("n1", "n2"), 0.05)
    await running


async def test_a_stop_is_a_clean_end(arena: Arena) -> None:
    running = asyncio.create_task(arena.nemesis([fault("stop", ("n2",))]).run())
    async with arena.at("f1") as injected:
        assert await arena.place.state("n2") is ProcessState.DEAD
        assert "SIGTERM" in injected["evidence"], "the stand-in has no handler; a node would exit with a code"
    await running
    assert await arena.place.state("n2") is ProcessState.RUNNING
    assert arena.actions("f1") == FULL


@pytest.mark.live
@pytest.mark.slow
async def test_a_crash_loop_kills_again_and_again_and_leaves_the_node_running(arena: Arena) -> None:
    spec = fault("crash-loop", ("n3",), down=(50, 100), up=(150, 250))
    running, processes = asyncio.create_task(arena.nemesis([spec]).run()), set()
    async with arena.at("f1"):
        await eventually(lambda: processes.add(process_id(arena, "n3")) or len(processes) > 3, "three more processes")
    await running
    assert await arena.place.state("n3") is ProcessState.RUNNING
    kills, _, rest = arena.event("f1", "healed")["evidence"].partition(" kills")
    assert int(kills) >= 3
    assert "n3 is running again" in rest


async def test_a_kill_in_a_crash_loop_takes_the_node_over(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    up, rest = asyncio.Event(), processes.sleep_random

    async def up_until_it_is_killed(span_ms, draws):
        if span_ms == (700, 700):
            up.set()
            await arena.until("f2", "injected")
        await rest(span_ms, draws)

    monkeypatch.setattr(processes, "sleep_random", up_until_it_is_killed)
    specs = [
        fault("crash-loop", ("n3",), lasts=3000, down=(50, 50), up=(700, 700)),
        fault("kill", ("n3",), at=400, lasts=1500),
    ]
    running = asyncio.create_task(arena.nemesis(specs).run())
    async with arena.at("f1"):
        await eventually(up.is_set, "the loop has started the node again")
    async with arena.at("f2"):
        for _ in range(12):
            assert await arena.place.state("n3") is ProcessState.DEAD, "the loop does not start it again"
            await asyncio.sleep(0.1)
    await running
    assert await arena.place.state("n3") is ProcessState.RUNNING
    assert arena.actions("f1") == arena.actions("f2") == FULL


async def test_a_staggered_kill_starts_one_node_after_the_other(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    start_node, times = arena.place.start_node, []

    async def timed(node: str) -> None:
        times.append(time.monotonic())
        await start_node(node)

    monkeypatch.setattr(arena.place, "start_node", timed)
    await arena.nemesis([fault("kill", "all", stagger=(400, 400))]).run()
    assert len(times) == len(NODES)
    assert all(later - earlier > 0.39 for earlier, later in pairwise(times))
    assert [await arena.place.state(node) for node in NODES] == [ProcessState.RUNNING] * 3


async def test_clients_are_cut_off_and_nodes_are_not(arena: Arena) -> None:
    running = asyncio.create_task(arena.nemesis([fault("client-partition", ("n1",), lasts=900)]).run())
    async with arena.at("f1"):
        system, place = arena.place.system, arena.place
        assert not await system.probe(place.client_address("n1"), 0.2)
        assert await system.probe(place.client_address("n2"), PATIENCE_S)
        assert await system.probe(place.address("n1"), PATIENCE_S), "whoever watches asks past the fault"
        await arena.assert_passing(arena.all_links())
    await running
    assert await system.probe(place.client_address("n1"), PATIENCE_S)
    assert arena.actions("f1") == FULL


class Clients:
    """Stands in for a run's clients."""

    threads = range(4)

    def __init__(self, holding: Collection[int] = ()) -> None:
        self._holding = holding
        self._frozen: set[int] = set()

    def holding(self) -> Collection[int]:
        return self._holding

    def freeze(self, threads: Collection[int]) -> None:
        self._frozen |= set(threads)

    def thaw(self, threads: Collection[int]) -> None:
        self._frozen -= set(threads)

    def frozen(self) -> Collection[int]:
        return self._frozen


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("target", "count"), [("one", 1), ("minority", 1), ("majority", 3), ("all", 4)])
async def test_so_many_clients_freeze_and_thaw(arena: Arena, target: str, count: int) -> None:
    clients = Clients()
    nemesis = arena.nemesis([fault("client-pause", target)], injectors=[ClientPauses(clients)])
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f1"):
        assert len(clients.frozen()) == count
    await running
    assert not clients.frozen()
    (again,) = nemesis.resolved()
    assert len(again.target or ()) == count
    assert validate(again, NODES, LIMIT_NS, clients=4) == []


async def test_a_holder_freezes(arena: Arena) -> None:
    clients = Clients(holding=[2])
    running = asyncio.create_task(
        arena.nemesis([fault("client-pause", "holder")], injectors=[ClientPauses(clients)]).run()
    )
    async with arena.at("f1") as injected:
        assert injected["targets"] == ["client-2"]
        assert "client-2 held a lock" in injected["evidence"]
    await running


async def test_without_a_holder_nobody_freezes(arena: Arena) -> None:
    clients = Clients()
    await arena.nemesis([fault("client-pause", "holder")], injectors=[ClientPauses(clients)]).run()
    assert "no client held a lock" in arena.event("f1", "skipped")["reason"]
    assert not clients.frozen()


@pytest.mark.live
@pytest.mark.slow
async def test_a_kill_waits_for_its_counter_and_still_lasts_as_long(
    arena: Arena, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = set()

    async def noted(*about):
        answers = await ask_all(*about)
        seen.update(answer.counters["grants"] for answer in answers)
        return answers

    monkeypatch.setattr("nemesis.triggers.ask_all", noted)
    arena.lead("n1", 1, **{name: {"counters": {"grants": 7}} for name in NODES})
    spec = fault("kill", ("n2",), lasts=600, when=Trigger(counter="grants", grows=2))
    nemesis = arena.nemesis([spec])
    running = asyncio.create_task(nemesis.run())
    await eventually(lambda: 7 in seen, "it knows where the counter began")
    arena.lead("n1", 1, **{name: {"counters": {"grants": 8}} for name in NODES})
    await eventually(lambda: 8 in seen, "it has seen it grow by one")
    await asyncio.sleep(0.8)
    assert arena.actions("f1") == []
    arena.lead("n1", 1, **{name: {"counters": {"grants": 9}} for name in NODES})
    async with arena.at("f1") as injected:
        assert "grew to 9" in injected["detail"]["when"]
        began = time.monotonic()
    await running
    assert time.monotonic() - began > 0.4
    (again,) = nemesis.resolved()
    assert again.when is None
    assert again.at_ns is not None
    assert again.at_ns >= 800_000_000


async def test_a_kill_waits_for_a_line_in_a_log(arena: Arena) -> None:
    specs = [
        fault("kill", ("n2",), when=Trigger(log=r"n1 listens as \d+", after_ns=300_000_000)),
        fault("kill", ("n1",), at=500, lasts=500),
    ]
    nemesis = arena.nemesis(specs)
    await nemesis.run()
    killed_again, killed_late = nemesis.resolved()
    assert (killed_late.at_ns or 0) - (killed_again.at_ns or 0) > 300_000_000
    assert "n1 logged n1 listens" in arena.event("f1", "injected")["detail"]["when"]
    order = [(event["fault"], event["action"]) for event in arena.events if event.get("action") == "injected"]
    assert order == [("f2", "injected"), ("f1", "injected")]


async def test_a_counter_that_there_is_not_is_said(arena: Arena) -> None:
    arena.lead("n1", 1, **{name: {"counters": {"grants": 7}} for name in NODES})
    await arena.nemesis([fault("kill", ("n2",), when=Trigger(counter="grunts"))]).run()
    assert "no counter grunts; its counters are: grants" in arena.event("f1", "skipped")["reason"]
