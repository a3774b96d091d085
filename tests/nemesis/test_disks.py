from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

from cluster.faulty.control import DiskMode
from cluster.places.base import ProcessState
from cluster.places.sim.loop import VirtualLoop
from nemesis.faults.disks import Disks
from nemesis.faults.processes import ProcessOwners
from nemesis.kinds import DISK_LOSE_UNSYNCED
from nemesis.schedule import plan
from tests.nemesis.arena import LIMIT_NS, fault


class Running:
    """A place, as far as choosing targets needs one."""

    async def state(self, node: str) -> ProcessState:
        return ProcessState.RUNNING


async def slow_ms(seed: int, **options: Any) -> int:
    place: Any = Running()
    disks = Disks(DISK_LOSE_UNSYNCED, place, ["n1", "n2"], ProcessOwners(), {})
    (planned,) = plan([fault(DISK_LOSE_UNSYNCED, ("n1",), **options)], seed, LIMIT_NS)
    prepared = await disks.prepare(planned)
    low, high = prepared.explicit.span_ms("slow")
    assert low == high == prepared.detail["slow_ms"]
    return low


async def test_how_slow_a_disk_becomes_is_drawn_from_all_of_the_range() -> None:
    drawn = [await slow_ms(seed, slow=(1, 5)) for seed in range(100)]
    assert set(drawn) == {1, 2, 3, 4, 5}
    assert drawn == [await slow_ms(seed, slow=(1, 5)) for seed in range(100)]
    assert 20 <= await slow_ms(1) <= 60


class SlowToHold(Running):
    """Once its syncs are held, the node takes a second to write again."""

    writes_at = 0.0

    async def break_disk(self, node, mode, slow_ms=0):
        if mode is DiskMode.HELD:
            self.writes_at = asyncio.get_running_loop().time() + 1

    async def disk_report(self, node):
        return SimpleNamespace(unsynced_bytes=7 * (asyncio.get_running_loop().time() >= self.writes_at))

    async def kill_node(self, node): ...


def test_the_first_node_to_be_killed_is_no_straggler() -> None:
    async def evidence() -> str:
        disks = Disks(DISK_LOSE_UNSYNCED, SlowToHold(), ["n1"], ProcessOwners(), {})
        (planned,) = plan([fault(DISK_LOSE_UNSYNCED, ("n1",))], 1, LIMIT_NS)
        return await disks.apply(await disks.prepare(planned))

    assert VirtualLoop().run_until_complete(evidence()) == "n1 was killed with 7 unsynced bytes"
