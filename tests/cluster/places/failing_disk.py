"""What the disk of a node does that is mounted for it, at any place: it stalls, forgets and fails."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from cluster.faulty.control import DiskMode
from cluster.places.base import Place, ProcessState, SupportsDiskFaults
from cluster.readiness import await_ready
from tests.patience import PATIENCE_S, eventually


async def fails_on_demand(place: Place, written: Callable[[], int]) -> None:
    """Of a place that runs one `tests.cluster.writer.Writer`, n1; `written` looks behind the file system at how many
    lines there are."""
    assert isinstance(place, SupportsDiskFaults)

    async def writes() -> None:
        before = written()
        await eventually(lambda: written() > before + 1, "the node writes a line after it has synced one")

    assert (await await_ready(place, place.nodes, PATIENCE_S)).complete
    await writes()
    await place.break_disk("n1", DiskMode.STALL)
    while not (stalled := await place.disk_report("n1")).waiting:
        await asyncio.sleep(0.01)
    before = written()
    await asyncio.sleep(0.3)
    assert written() == before
    # The stall has blocked either a write or the sync after it. In the second case the last line is not durable.
    synced = before - bool(stalled.unsynced_bytes)
    await place.break_disk("n1", DiskMode.VOLATILE, round(PATIENCE_S * 1000))  # no sync ends before the kill
    while not (await place.disk_report("n1")).unsynced_bytes:
        await asyncio.sleep(0.005)
    await place.kill_node("n1")
    assert (await place.disk_report("n1")).unsynced_bytes > 0
    assert written() == synced
    await place.break_disk("n1", None)
    await place.start_node("n1")
    await writes()
    await place.break_disk("n1", DiskMode.ERROR)
    while await place.state("n1") is not ProcessState.DEAD:
        await asyncio.sleep(0.02)
    assert "Input/output error" in await place.account("n1")
