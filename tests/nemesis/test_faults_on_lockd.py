"""Every fault that needs a service with traffic, on real lockd nodes under load, one after the other."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.places.base import Capability
from cluster.places.processes import vdso_clock
from cluster.systems.lockd import Lockd
from nemesis.faults.clocks import ClockBound
from nemesis.spec import FaultSpec
from tests.nemesis.arena import MS, fault, open_arena
from tests.nemesis.loaded import NODES, one_after_the_other, under_load

pytestmark = pytest.mark.usefixtures("long_budgets")

S = 1_000 * MS


@pytest.mark.live
@pytest.mark.slow
async def test_faults_of_links(tmp_path: Path) -> None:
    async with under_load(tmp_path, Capability.SHAPE_FRAMES) as arena:
        await one_after_the_other(
            arena,
            [
                (fault("delay", "leader", delay=(20, 40)), r"the fastest probe \(.*\) took \d+\.\d ms"),
                (fault("throttle", "leader", rate=1000), r"\d bytes held up on n"),
                (fault("stall", "leader"), r"\d bytes held up on n"),
                (fault("large-packets", "all", largest=64), r"\d bytes stuck on n"),
                (fault("loss", "all", share=0.2), r"\d packets? lost on n"),
                (fault("duplicate", "all", share=0.5), r"\d frames? sent twice on n"),
                (fault("reorder", "all", share=0.5), r"\d frames? reordered on n"),
                (fault("reset", "all", interval=(100, 200)), r"[1-9]\d* connections? reset"),
            ],
        )
    logs = "".join((tmp_path / "nodes" / node / "node.log").read_text() for node in NODES)
    assert "failed authentication" not in logs, "frames that come twice or out of order reach Raft, on either network"


@pytest.mark.live
@pytest.mark.slow
async def test_faults_of_clocks(tmp_path: Path) -> None:
    specs = [
        (fault("clock", "leader", jump=3600 * S), r"the lease clock moved.* by \+3(600\.0|599\.9)"),
        (fault("clock", "leader", jump=-3600 * S), r"the lease clock over .* by the nodes: n\d at rate 0\.0"),
        (fault("clock", "all", rate=1.5), r"n1 at rate 1\.[45]\d*, n2 at rate 1\.[45]\d*, n3 at rate 1\.[45]"),
        (fault("clock", "one", strobe=500 * MS), r"the lease clock moved.*\+0\.[45]"),
    ]
    if vdso_clock.supported():
        specs.append((fault("clock", "one", clock="wall", jump=-3600 * S), r"the wall clock moved.*-3(600\.0|599\.9)"))
    async with under_load(tmp_path, Capability.TURN_LEASE_CLOCKS) as arena:
        await one_after_the_other(arena, specs)


@pytest.mark.live
@pytest.mark.slow
async def test_faults_of_disks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # The kill waits so long for a sync to be held: in full, where a node is left with nothing to write.
    monkeypatch.setattr("nemesis.faults.disks.STRAGGLER_BUDGET_S", 5.0)
    async with under_load(tmp_path, Capability.BREAK_DISKS) as arena:
        await one_after_the_other(
            arena,
            [
                (fault("disk-stall", "leader"), r"a disk write on n\d is stalled"),
                (fault("disk-slow", "leader"), r"disk syncs on n\d were slowed to \d+ ms"),
                (fault("disk-full", "leader"), r"1 disk write on n\d failed; n\d exited with code 255"),
                (fault("disk-error", "one"), r"1 disk write on n\d failed; n\d exited with code 255"),
                (fault("disk-lose-unsynced", "all"), r"n\d was killed with [1-9]\d* unsynced bytes"),
            ],
        )


@pytest.mark.parametrize(
    ("spec", "breaks"),
    [
        (fault("clock", ("n1",), jump=5 * MS), False),
        (fault("clock", ("n1",), jump=50 * MS), True),
        (fault("clock", ("n1",), rate=1.005), False),
        (fault("clock", ("n1",), rate=1.05), True),
        (fault("clock", ("n1",), rate=0.95), True),
        (fault("clock", ("n1",), strobe=-50 * MS), True),
    ],
)
def test_what_breaks_the_declared_bound(spec: FaultSpec, breaks: bool) -> None:
    assert ClockBound(0.01, 1000 * MS).broken_by(spec) is breaks


@pytest.mark.live
@pytest.mark.slow
async def test_only_the_clock_of_leases_excuses_and_one_that_is_turned_is_left_alone(tmp_path: Path) -> None:
    arena = await open_arena(tmp_path, NODES, Lockd(), [Capability.TURN_LEASE_CLOCKS])
    try:
        specs = [
            fault("clock", ("n1",), lasts=1500, jump=60 * S),
            fault("clock", ("n1", "n2"), at=400, lasts=600, rate=2.0),
        ]
        if vdso_clock.supported():
            specs.append(fault("clock", ("n1",), at=900, lasts=600, clock="wall", jump=60 * S))
        await arena.nemesis(specs, clock_bound=ClockBound(0.01, 1000 * MS)).run()
        assert arena.event("f1", "injected")["breaks"] == ["clock_error"]
        assert arena.event("f2", "injected")["targets"] == ["n2"], "another fault has n1's"
        if vdso_clock.supported():
            assert "breaks" not in arena.event("f3", "injected")
    finally:
        await arena.place.close()
