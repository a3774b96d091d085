from __future__ import annotations

import asyncio
from itertools import pairwise
from pathlib import Path

from cluster.places.local import LocalPlace
from cluster.probe_pauses import pause_s
from cluster.readiness import await_ready
from tests.cluster.standin import Standin
from tests.patience import PATIENCE_S


async def test_all_nodes_are_waited_for_at_once(tmp_path: Path) -> None:
    place = LocalPlace(Standin(), ("n1", "n2", "n3"), tmp_path)
    await place.start()
    try:
        readiness = await await_ready(place, place.nodes, PATIENCE_S)
        assert readiness.complete, readiness.describe()
        assert 0 < readiness.seconds < PATIENCE_S
        await place.pause_node("n1")
        await place.kill_node("n2")
        readiness = await await_ready(place, ["n1", "n2"], 1.5)
        assert readiness.seconds >= 1.5
        assert set(readiness.missing) == {"n1", "n2"}
        assert "is paused" in readiness.missing["n1"]
        assert "was terminated by SIGKILL" in readiness.describe()
        assert "n2 listens" in readiness.describe(), "the end of the log"

        async def resume_later() -> None:
            await asyncio.sleep(0.2)
            await place.resume_node("n1")

        resuming = asyncio.create_task(resume_later())
        assert set((await await_ready(place, place.nodes, PATIENCE_S)).missing) == {"n2"}
        await resuming
    finally:
        await place.close()


async def test_a_node_that_cannot_start_is_not_waited_for(tmp_path: Path) -> None:
    place = LocalPlace(Standin(exit_code=3), ("n1",), tmp_path)
    await place.start()
    try:
        readiness = await await_ready(place, place.nodes, PATIENCE_S)
        assert readiness.seconds < PATIENCE_S
        assert "exited with code 3" in readiness.missing["n1"]
        assert "no licence found" in readiness.missing["n1"]
    finally:
        await place.close()


def test_a_long_boot_takes_few_probes_and_its_end_is_noticed_soon() -> None:
    probes = [0.0]
    while probes[-1] < 60:
        probes.append(probes[-1] + pause_s(probes[-1]))
    assert len(probes) < 100
    assert all(later - earlier <= min(1.01, 0.06 + earlier / 10) for earlier, later in pairwise(probes))
