from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from cluster.systems.base import NodeStatus
from nemesis.cluster_monitor import INTERVAL_S, ClockSamples, Monitor
from nemesis.targets import Leader
from tests.nemesis.arena import Arena, open_arena
from tests.patience import PATIENCE_S, eventually

NODES = ("n1", "n2", "n3")


@pytest.fixture
async def arena(tmp_path: Path) -> AsyncIterator[Arena]:
    arena = await open_arena(tmp_path, NODES)
    try:
        yield arena
    finally:
        await arena.place.close()


@pytest.fixture
async def monitor(arena: Arena) -> AsyncIterator[Monitor]:
    monitor = Monitor(arena.place, record=arena.record)
    running = asyncio.create_task(monitor.run())
    yield monitor
    running.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await running


async def until_leader(monitor: Monitor, leader: Leader) -> None:
    await eventually(lambda: monitor.leader == leader, f"{leader} is seen")


async def test_changes_of_leader_are_recorded_once_each(arena: Arena, monitor: Monitor) -> None:
    for node, term in (("n1", 1), ("n2", 2), ("n1", 5)):
        arena.lead(node, term)
        await until_leader(monitor, Leader(node, term))
    arena.lead("n1", 5, n3={"leads": True, "term": 4})
    await asyncio.sleep(2 * INTERVAL_S)
    assert [event for event in arena.events if event["f"] == "leader"] == [
        {"f": "leader", "node": "n1", "term": 1},
        {"f": "leader", "node": "n2", "term": 2},
        {"f": "leader", "node": "n1", "term": 5},
    ]
    assert len(monitor.leaders) == 3


async def test_a_restarted_node_is_recorded_when_it_answers_again(arena: Arena, monitor: Monitor) -> None:
    await eventually(lambda: monitor.latest["n2"] is not None, "n2 answers")
    await arena.place.kill_node("n2")
    await eventually(lambda: monitor.latest["n2"] is None, "n2 is silent")
    await arena.place.start_node("n2")
    await eventually(
        lambda: any((one["f"], one.get("node")) == ("answers-again", "n2") for one in arena.events), "n2 is back"
    )


async def test_two_leaders_of_one_term_are_both_seen(arena: Arena, monitor: Monitor) -> None:
    arena.lead("n1", 3, n2={"leads": True, "leader": "n2"})
    await eventually(lambda: set(monitor.leaders) == {Leader("n1", 3), Leader("n2", 3)}, "both are seen")


async def test_a_paused_node_delays_no_other(arena: Arena, monitor: Monitor, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nemesis.cluster_monitor.TIMEOUT_S", 10 * PATIENCE_S)
    arena.lead("n1", 1)
    await until_leader(monitor, Leader("n1", 1))
    await arena.place.pause_node("n1")
    for term in (2, 3, 4):
        arena.lead("n2", term)
        await until_leader(monitor, Leader("n2", term))


async def test_a_paused_node_has_said_nothing_lately(arena: Arena, monitor: Monitor) -> None:
    await eventually(lambda: monitor.latest["n1"], "n1 answers")
    await arena.place.pause_node("n1")
    await eventually(lambda: monitor.latest["n1"] is None, "n1 is silent")
    await arena.place.resume_node("n1")
    await eventually(lambda: monitor.latest["n1"], "n1 answers again")


async def test_counters_of_the_log_are_shared_and_others_add_up(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nemesis.cluster_monitor.TIMEOUT_S", PATIENCE_S)
    monitor = Monitor(arena.place, record=arena.record)
    arena.lead(
        "n1",
        1,
        n1={"counters": {"grants": 10, "expiries": 2, "ghosts": 3, "elections": 1}},
        n2={"counters": {"grants": 9, "expiries": 2, "ghosts": 0, "elections": 0}},
        n3={"counters": {"grants": 4, "expiries": 1, "ghosts": 1, "elections": 4}},
    )
    await monitor.ask_once()
    await arena.place.kill_node("n3")
    await arena.place.start_node("n3")
    arena.lead("n1", 1, n3={"counters": {"grants": 12, "expiries": 2, "ghosts": 2, "elections": 0}})
    async with asyncio.timeout(PATIENCE_S):
        while monitor.totals().get("grants") != 12:
            await monitor.ask_once()
    assert monitor.totals() == {"elections": 4, "expiries": 2, "ghosts": 3, "grants": 12}
    monitor.record_counters()
    assert arena.events[-1] == {"f": "counters"} | monitor.totals()


def say(now_ms: float, **clocks: float) -> NodeStatus:
    """A node whose clocks are so many milliseconds ahead of ours."""
    ahead = {name: int((now_ms + ms) * 1e6) for name, ms in clocks.items()}
    return NodeStatus("n1", 1, 1, True, "n1", **ahead)  # type: ignore[arg-type]


def test_of_a_clock_counts_how_far_it_moves_as_the_quickest_answer_tells_it() -> None:
    samples = ClockSamples()
    for now_ms, ahead_ms, error_ms in ((10, 470, 40), (200, 500, 1.5), (400, 530, 30)):
        samples.see("n1", say(now_ms, lease_ns=ahead_ms), int(now_ms * 1e6), int(error_ms * 1e6))
    assert samples.take() == {"lease_ms": {"n1": 0.0}, "error_ms": {"n1": 3.0}}
    for now_ms, ahead_ms, error_ms in ((1200, 2500, 0.5), (1400, 2600, 200)):
        samples.see("n1", say(now_ms, lease_ns=ahead_ms, wall_ns=0), int(now_ms * 1e6), int(error_ms * 1e6))
    assert samples.take() == {"lease_ms": {"n1": 2000.0}, "wall_ms": {"n1": 0.0}, "error_ms": {"n1": 2.0}}
    assert samples.take() == {}


@pytest.mark.usefixtures("monitor")
async def test_clocks_are_sampled_through_the_run(arena: Arena) -> None:
    now = time.monotonic_ns()
    arena.lead("n1", 1, n1={"lease_ns": now}, n2={"wall_ns": now})

    def sampled() -> set[tuple[str, str]]:
        samples = [event for event in arena.events if event["f"] == "clocks"]
        return {
            (clock, node) for sample in samples for clock in ("lease_ms", "wall_ms") for node in sample.get(clock, ())
        }

    await eventually(lambda: len(sampled()) == 2, "two clocks are sampled")
    assert sampled() == {("lease_ms", "n1"), ("wall_ms", "n2")}
