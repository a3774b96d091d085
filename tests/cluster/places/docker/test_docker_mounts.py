"""Data folders that are mounted on this machine and used in a container."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.places import fuse_mount
from cluster.places.base import Capability
from cluster.places.docker.place import DockerPlace
from tests.cluster.places.failing_disk import fails_on_demand
from tests.cluster.writer import Writer, lines
from tests.docker_engine import engine, left
from tests.needed import needs

pytestmark = [
    pytest.mark.slow,
    pytest.mark.containers,
    needs(fuse_mount.unsupported()),
]


async def test_the_disk_of_a_node_in_a_container_stalls_forgets_and_fails(tmp_path: Path) -> None:
    engine()
    place = DockerPlace(Writer(), ("n1",), tmp_path)
    place.equip({Capability.BREAK_DISKS})
    log = tmp_path / "nodes" / "n1" / fuse_mount.BACKING_DIRECTORY / "log"
    await place.start()
    try:
        await fails_on_demand(place, lambda: len(lines(log)) if log.exists() else 0)
    finally:
        await place.close()
    assert left(place.run) == []
    assert [one for one in fuse_mount.mounts() if one.run == tmp_path] == []
    whole = lines(tmp_path / "nodes" / "n1" / "data" / "log")
    assert whole == list(range(len(whole)))
