"""Data folders that are mounted on a host, by its agent."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster.errors import PlaceError
from cluster.places import fuse_mount
from cluster.places.base import Capability
from cluster.places.ssh.place import SshPlace
from tests import ssh_hosts
from tests.cluster.places.failing_disk import fails_on_demand
from tests.cluster.writer import Writer, lines
from tests.ssh_hosts import ADMIN, PLAIN, Lab, as_user

#: Hosts on which something can be mounted need an image of their own.
pytestmark = [pytest.mark.live, pytest.mark.slow]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with ssh_hosts.lab(tmp_path_factory.mktemp("hosts"), 1, systemd=True) as made:
        yield made


@pytest.mark.parametrize(
    ("user", "equipment"),
    [
        ("root", {Capability.BREAK_DISKS, Capability.CUT_LINKS}),
        (ADMIN, {Capability.BREAK_DISKS, Capability.CUT_LINKS}),
        (PLAIN, {Capability.BREAK_DISKS}),
    ],
)
async def test_the_disk_of_a_node_on_a_host_stalls_forgets_and_fails(
    lab: Lab, tmp_path: Path, user: str, equipment: set[Capability]
) -> None:
    place = SshPlace(Writer(), ("n1",), tmp_path, hosts=as_user(lab, user))
    place.equip(equipment)
    await place.start()
    home = f"$(echo ~{user})/.fencepost/{place.run}/node"
    try:
        await fails_on_demand(place, lambda: int(lab.run(0, f"cat {home}/{fuse_mount.BACKING_DIRECTORY}/log | wc -l")))
        assert (await place.read_data("n1"))["log"]
        assert fuse_mount.FUSE_TYPE in lab.run(0, "mount")
    finally:
        await place.close()
    assert fuse_mount.FUSE_TYPE not in lab.run(0, "mount")
    assert lab.all_left() == []
    whole = lines(tmp_path / "nodes" / "n1" / "data" / "log")
    assert whole == list(range(len(whole)))


async def test_a_host_that_can_mount_nothing_says_what_would_help(lab: Lab, tmp_path: Path) -> None:
    lab.run(0, "mv /dev/fuse /dev/no-fuse")
    place = SshPlace(Writer(), ("n1",), tmp_path, hosts=lab.hosts)
    place.equip({Capability.BREAK_DISKS})
    try:
        with pytest.raises(
            PlaceError, match=r"the agent could not start on .*: /dev/fuse can't be opened: sudo modprobe fuse"
        ):
            await place.start()
    finally:
        lab.run(0, "mv /dev/no-fuse /dev/fuse")
    assert lab.all_left() == []
