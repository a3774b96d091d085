"""The nemesis on real processes and real links: every fault takes effect and ends, seen from outside."""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import AsyncIterator, Iterable
from pathlib import Path

import pytest

from cluster.errors import PlaceError
from cluster.places.base import Link, ProcessState
from cluster.places.local import LocalPlace
from nemesis.injector import Fault
from nemesis.schedule import PlannedFault
from nemesis.spec import FOR_NS_MIN, validate
from tests.cluster.standin import ask
from tests.nemesis.arena import LIMIT_NS, MS, Arena, fault, open_arena
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.usefixtures("long_budgets")

NODES = ("n1", "n2", "n3", "n4", "n5")

FULL = ["inject", "injected", "heal", "healed"]


@pytest.fixture
async def arena(tmp_path: Path) -> AsyncIterator[Arena]:
    arena = await open_arena(tmp_path, NODES)
    try:
        yield arena
    finally:
        await arena.place.close()


def both_ways(pairs: Iterable[tuple[str, str]]) -> set[Link]:
    return {link for pair in pairs for link in (Link(*pair), Link(*pair).reverse)}


async def test_a_partition_takes_effect_and_ends(arena: Arena) -> None:
    arena.lead("n2", 3)
    nemesis = arena.nemesis([fault("partition", shape="isolated-leader", lasts=1000)])
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f1") as injected:
        cut = both_ways(("n2", other) for other in NODES if other != "n2")
        await arena.assert_passing(arena.all_links() - cut)
        assert [active.fault.id for active in nemesis.active] == ["f1"]
        assert injected["targets"] == ["n2"]
        assert {Link(*pair) for pair in injected["detail"]["cuts"]} == cut
        assert "probes passed" in injected["evidence"]
        assert arena.ledger() == [("f1", "inject")]
    await running
    await arena.assert_passing(arena.all_links())
    assert nemesis.active == ()
    assert "again" in arena.event("f1", "healed")["evidence"]
    assert arena.actions("f1") == FULL
    assert arena.ledger() == [("f1", "inject"), ("f1", "healed")]


@pytest.mark.live
@pytest.mark.slow
async def test_two_partitions_unite_and_each_heals_its_own(arena: Arena) -> None:
    first = (("n1", "n2"), ("n2", "n1"), ("n1", "n3"))
    second = (("n1", "n2"), ("n4", "n5"))
    nemesis = arena.nemesis(
        [fault("partition", cuts=first, lasts=2000), fault("partition", cuts=second, at=800, lasts=2500)]
    )
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f2"):
        everything = arena.all_links()
        await arena.assert_passing(everything - {Link(*pair) for pair in (*first, *second)})
    async with arena.at("f1", "healed"):
        await arena.assert_passing(everything - {Link(*pair) for pair in second})
    await running
    await arena.assert_passing(everything)
    assert arena.actions("f1") == arena.actions("f2") == FULL
    assert "n1->n2" not in arena.event("f2", "injected")["evidence"], "it was cut before: no proof"
    assert "n1->n2" not in arena.event("f1", "healed")["evidence"], "it is still cut"


@pytest.mark.live
@pytest.mark.slow
async def test_a_partition_of_links_that_are_cut_already_is_skipped(arena: Arena) -> None:
    cuts = (("n1", "n2"),)
    nemesis = arena.nemesis([fault("partition", cuts=cuts, lasts=3000), fault("partition", cuts=cuts, at=600)])
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f2", "skipped") as skipped:
        assert "even before the cut" in skipped["reason"]
        await arena.assert_passing(arena.all_links() - {Link("n1", "n2")})
    await running
    assert ("f2", "inject") not in arena.ledger()


async def test_a_partition_that_nodes_have_a_way_around_is_no_partition(tmp_path: Path) -> None:
    """Behind proxies a node that learned another's own address is connected with it whatever the proxies do."""
    arena = await open_arena(tmp_path, ("n1", "n2", "n3"), network="proxies")
    try:
        past, cut = (
            fault("partition", cuts=(("n2", "n1"), ("n1", "n3"))),
            fault("partition", cuts=(("n1", "n3"),), at=900),
        )
        address = arena.place.address("n2")
        assert await ask(arena.place.address("n1"), f"befriend {address.host} {address.port}", PATIENCE_S) == "done"
        await arena.nemesis([past, cut]).run()
        assert arena.event("f1", "skipped")["reason"] == "direct connections bypass the proxies of n2->n1"
        assert arena.actions("f2") == ["inject", "injected", "heal", "healed"]
    finally:
        await arena.place.close()


async def test_kill_takes_effect_and_ends(arena: Arena) -> None:
    nemesis = arena.nemesis([fault("kill", "minority", lasts=800)])
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f1") as injected:
        targets = injected["targets"]
        assert len(targets) == 2
        for node in NODES:
            expected = ProcessState.DEAD if node in targets else ProcessState.RUNNING
            assert await arena.place.state(node) is expected
            assert await arena.place.system.ready(arena.place.address(node), PATIENCE_S) is (node not in targets)
    await running
    for node in NODES:
        assert await arena.place.state(node) is ProcessState.RUNNING
    assert arena.actions("f1") == FULL
    assert "is running again" in arena.event("f1", "healed")["evidence"]


async def test_pause_takes_effect_and_ends(arena: Arena) -> None:
    arena.lead("n4", 7)
    nemesis = arena.nemesis([fault("pause", "leader", lasts=800)])
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f1") as injected:
        assert injected["targets"] == ["n4"]
        assert injected["detail"]["leader"] == {"node": "n4", "term": 7}
        assert "status requests time out after 300 ms" in injected["evidence"]
        assert await arena.place.state("n4") is ProcessState.PAUSED
    await running
    assert await arena.place.system.ready(arena.place.address("n4"), PATIENCE_S)
    assert arena.actions("f1") == FULL


async def test_the_leader_is_the_one_of_the_highest_term(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nemesis.targets.STATUS_TIMEOUT_S", PATIENCE_S)
    arena.lead("n3", 5, n1={"leads": True, "leader": "n1", "term": 4})
    await arena.nemesis([fault("kill", "leader")]).run()
    assert arena.event("f1", "injected")["targets"] == ["n3"]


async def test_no_leader_is_a_reason_to_skip(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.undo()  # its usual budget, which is waited for in full
    await arena.nemesis([fault("kill", "leader")]).run()
    assert arena.actions("f1") == ["skipped"]
    assert "the cluster has no leader" in arena.event("f1", "skipped")["reason"]


@pytest.mark.live
@pytest.mark.slow
async def test_a_kill_takes_a_paused_node_over(arena: Arena) -> None:
    nemesis = arena.nemesis([fault("pause", ("n1", "n2"), lasts=1500), fault("kill", ("n1",), at=600, lasts=2000)])
    running = asyncio.create_task(nemesis.run())
    await arena.until("f2", "injected")
    async with arena.at("f1", "healed"):
        assert await arena.place.state("n1") is ProcessState.DEAD, "healing the pause is not to start the node"
        assert await arena.place.state("n2") is ProcessState.RUNNING
    await running
    assert await arena.place.state("n1") is ProcessState.RUNNING
    assert arena.actions("f1") == arena.actions("f2") == FULL


@pytest.mark.live
@pytest.mark.slow
async def test_a_pause_of_a_killed_node_is_skipped_and_the_kill_heals_alone(arena: Arena) -> None:
    nemesis = arena.nemesis(
        [
            fault("kill", ("n1",), lasts=2500),
            fault("pause", ("n1",), at=500, lasts=500),
            fault("kill", ("n1",), at=600, lasts=500),
            fault("pause", ("n1", "n3"), at=700, lasts=800),
        ]
    )
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f4") as injected:
        assert injected["targets"] == ["n3"]
        assert injected["detail"]["left_out"] == "n1 is dead by f1"
    async with arena.at("f4", "healed"):
        assert await arena.place.state("n1") is ProcessState.DEAD
    await running
    assert arena.event("f2", "skipped")["reason"] == "nothing to pause: n1 is dead by f1"
    assert arena.event("f3", "skipped")["reason"] == "nothing to kill: n1 is dead by f1"
    assert await arena.place.state("n1") is ProcessState.RUNNING


@pytest.mark.live
@pytest.mark.slow
async def test_a_node_that_died_by_itself_is_left_dead(arena: Arena) -> None:
    assert isinstance(arena.place, LocalPlace)
    pid = arena.place._nodes["n5"].process.pid
    assert pid is not None
    os.kill(pid, signal.SIGKILL)
    while await arena.place.state("n5") is not ProcessState.DEAD:
        await asyncio.sleep(0.01)
    await arena.nemesis([fault("kill", ("n5",)), fault("pause", "all")]).run()
    assert arena.event("f1", "skipped")["reason"] == "nothing to kill: n5 is dead"
    assert arena.event("f2", "injected")["targets"] == ["n1", "n2", "n3", "n4"]
    assert await arena.place.state("n5") is ProcessState.DEAD


@pytest.mark.live
@pytest.mark.slow
async def test_partition_kill_and_pause_overlap(arena: Arena) -> None:
    nemesis = arena.nemesis(
        [
            fault("partition", shape="majorities-ring", lasts=3000),
            fault("kill", ("n1",), at=500, lasts=1500),
            fault("pause", ("n2",), at=1000, lasts=1500),
        ]
    )
    running = asyncio.create_task(nemesis.run())
    async with arena.at("f3"):
        assert len(nemesis.active) == 3
        ring = {Link(*pair) for pair in arena.event("f1", "injected")["detail"]["cuts"]}
        down = {link for link in arena.all_links() if link.target in ("n1", "n2")}
        await arena.assert_passing(arena.all_links() - ring - down)
    await running
    await arena.assert_passing(arena.all_links())
    assert [arena.actions(id) for id in ("f1", "f2", "f3")] == [FULL] * 3


async def test_cancelling_heals_everything(arena: Arena) -> None:
    nemesis = arena.nemesis(
        [
            fault("partition", ("n1",), shape="one", lasts=20_000),
            fault("kill", ("n2",), lasts=20_000),
            fault("pause", ("n3",), lasts=20_000),
            fault("kill", ("n4",), at=15_000),
        ]
    )
    running = asyncio.create_task(nemesis.run())
    for id in ("f1", "f2", "f3"):
        await arena.until(id, "injected")
    running.cancel()
    await asyncio.sleep(0)
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert nemesis.active == ()
    assert arena.actions("f4") == []
    states = [await arena.place.state(node) for node in NODES]
    assert states == [ProcessState.RUNNING] * 5
    await arena.assert_passing(arena.all_links())
    assert sorted(arena.ledger()) == [(f"f{n}", action) for n in (1, 2, 3) for action in ("healed", "inject")]


@pytest.mark.live
@pytest.mark.slow
async def test_cancelling_in_the_middle_of_an_injection_leaves_nothing(arena: Arena) -> None:
    nemesis = arena.nemesis([fault("kill", "all", lasts=5000), fault("pause", "all", lasts=5000)])
    running = asyncio.create_task(nemesis.run())
    await arena.until("f1", "inject")
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert [await arena.place.state(node) for node in NODES] == [ProcessState.RUNNING] * 5
    assert arena.actions("f1") == FULL


@pytest.mark.live
@pytest.mark.slow
async def test_an_error_in_one_fault_heals_all(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    async def broken(node: str) -> None:
        raise RuntimeError(f"a bug, at {node}")

    monkeypatch.setattr(arena.place, "pause_node", broken)
    nemesis = arena.nemesis(
        [fault("partition", ("n1",), shape="one", lasts=20_000), fault("pause", ("n2",), at=600, lasts=20_000)]
    )
    with pytest.raises(ExceptionGroup, match="unhandled"):
        await nemesis.run()
    assert nemesis.active == ()
    await arena.assert_passing(arena.all_links())


async def test_what_a_place_cannot_do_is_skipped_and_undone(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refused(node: str) -> None:
        raise PlaceError(f"not permitted to stop {node}")

    monkeypatch.setattr(arena.place, "pause_node", refused)
    await arena.nemesis([fault("pause", ("n2",)), fault("kill", ("n2",), at=700)]).run()
    assert arena.actions("f1") == ["inject", "skipped", "heal", "healed"]
    assert arena.event("f1", "skipped")["reason"] == "not permitted to stop n2"
    assert arena.actions("f2") == FULL, "the skipped fault no longer holds the node"


async def test_a_cut_that_does_not_cut_is_skipped(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also on a machine on which a probe takes longer than usual."""

    async def nothing(links: Iterable[Link]) -> None:
        assert links is not None

    async def slow(link: Link, timeout: float) -> bool:
        assert link.source != link.target
        await asyncio.sleep(min(timeout, 0.4))
        return timeout > 0.4

    monkeypatch.setattr(arena.place, "set_cuts", nothing)
    monkeypatch.setattr(arena.place, "probe_link", slow)
    nemesis = arena.nemesis([fault("partition", ("n1",), shape="one")])
    await nemesis.run()
    assert arena.actions("f1") == ["inject", "skipped", "heal", "healed"]
    assert "a probe still passed" in arena.event("f1", "skipped")["reason"]
    assert nemesis.resolved() == ()


@pytest.mark.live
@pytest.mark.slow
async def test_what_cannot_be_healed_is_said_after_the_rest_was(arena: Arena, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refused(node: str) -> None:
        raise PlaceError(f"{node} could not be started")

    monkeypatch.setattr(arena.place, "start_node", refused)
    nemesis = arena.nemesis([fault("kill", ("n1",)), fault("pause", ("n2",), lasts=1000)])
    with pytest.raises(PlaceError, match="kill n1 could not be healed: n1 could not be started"):
        await nemesis.run()
    assert await arena.place.state("n2") is ProcessState.RUNNING
    assert [active.fault.id for active in nemesis.active] == ["f1"]
    assert ("f1", "healed") not in arena.ledger()


@pytest.mark.live
@pytest.mark.slow
async def test_the_resolved_schedule_does_the_same_again(arena: Arena) -> None:
    arena.lead("n2", 1)
    nemesis = arena.nemesis(
        [
            fault("partition", "leader", shape="majority-minority", at=100, lasts=1200),
            fault("kill", "follower", at=700),
            fault("pause", ("n2", "n3"), at=1500, lasts=700),
        ],
        seed=7,
    )
    await nemesis.run()
    resolved = nemesis.resolved()
    assert [spec.fault for spec in resolved] == ["partition", "kill", "pause"]
    for spec, planned_ms in zip(resolved, (100, 700, 1500), strict=True):
        assert validate(spec, NODES, LIMIT_NS) == []
        assert spec.every_ns is None
        assert spec.at_ns is not None
        assert spec.at_ns >= planned_ms * MS, "and as much later as it took"
        assert spec.for_ns >= FOR_NS_MIN
    partition, kill, pause = resolved
    assert partition.cuts is not None
    assert len(partition.cuts) == 12
    assert (partition.shape, partition.target) == (None, None)
    assert kill.target not in (("n2",), "follower")
    assert pause.target == ("n2", "n3")

    first = {id: arena.event(id, "injected")["targets"] for id in ("f2", "f3")}
    cuts = arena.event("f1", "injected")["detail"]["cuts"]
    arena.events.clear()
    await arena.nemesis(resolved, seed=8).run()
    assert {id: arena.event(id, "injected")["targets"] for id in ("f2", "f3")} == first
    assert arena.event("f1", "injected")["detail"]["cuts"] == cuts


@pytest.mark.live
@pytest.mark.slow
async def test_the_same_seed_hits_the_same(arena: Arena) -> None:
    specs = [fault("pause", "one", lasts=500), fault("partition", shape="bridge", at=1000, lasts=500)]

    async def hits(seed: int) -> list[object]:
        arena.events.clear()
        await arena.nemesis(specs, seed).run()
        return [arena.event("f1", "injected")["targets"], arena.event("f2", "injected")["detail"]]

    assert await hits(3) == await hits(3)


class Waiting:
    """A fault without effect whose evidence comes when it is given."""

    kind = "client-pause"

    def __init__(self, *, patient: bool) -> None:
        self.patient = patient
        self.given = asyncio.Event()

    async def prepare(self, planned: PlannedFault) -> Fault:
        return Fault(planned.id, self.kind, (), {}, planned.spec, "wait")

    async def apply(self, fault: Fault) -> str:
        await self.given.wait()
        return "given"

    async def undo(self, fault: Fault) -> None: ...

    async def confirm(self, fault: Fault) -> str:
        return "over"


@pytest.mark.live
@pytest.mark.slow
async def test_only_a_patient_fault_lets_others_begin_while_it_waits_for_its_evidence(arena: Arena) -> None:
    for patient in (True, False):
        arena.events.clear()
        waiting = Waiting(patient=patient)
        specs = [fault("client-pause", "one", lasts=500), fault("kill", ("n1",), at=20, lasts=500)]
        running = asyncio.create_task(arena.nemesis(specs, injectors=[waiting]).run())
        if patient:
            await arena.until("f2", "healed")
            assert arena.actions("f1") == ["inject"]
        else:
            await asyncio.sleep(0.1)
            assert arena.actions("f2") == []
        waiting.given.set()
        await running
        assert arena.actions("f1") == arena.actions("f2") == FULL
