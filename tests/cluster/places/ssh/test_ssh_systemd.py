"""Hosts with systemd, which end whatever a login leaves behind: agents are units there."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from cluster.errors import PlaceError
from cluster.places.base import Capability
from cluster.places.ssh import cleanup_records
from cluster.places.ssh.host_config import Host
from cluster.places.ssh.place import SshPlace
from cluster.readiness import await_ready
from cluster.systems.base import Launch, NodeView
from cluster.systems.lockd import Lockd
from tests import ssh_hosts
from tests.ssh_hosts import ADMIN, PLAIN, Lab, as_user

#: They need an image of their own.
pytestmark = [pytest.mark.live, pytest.mark.slow]

READY_S = 60

WITHOUT_ROOT = (Capability.KILL, Capability.PAUSE)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with ssh_hosts.lab(tmp_path_factory.mktemp("hosts"), 1, user=ADMIN, systemd=True) as made:
        made.run(0, f"loginctl enable-linger {PLAIN}")
        yield made


class Unnamed(Lockd):
    """Its nodes have no environment that says whose they are, as if they had written over it."""

    def launch(self, node: NodeView) -> Launch:
        launch = super().launch(node)
        return Launch(["env", "-i", *(f"{name}={value}" for name, value in launch.env.items()), *launch.argv], {})


async def open_place(folder: Path, host: Host, equipment: Collection[Capability] = SshPlace.capabilities) -> SshPlace:
    place = SshPlace(Unnamed(), ["n1"], folder, hosts=[host])
    place.equip(equipment)
    await place.start()
    readiness = await await_ready(place, place.nodes, READY_S)
    assert readiness.complete, readiness.describe()
    return place


async def until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + READY_S
    while not condition():
        assert time.monotonic() < deadline
        await asyncio.sleep(0.05)


def nobody_is_logged_in(lab: Lab) -> bool:
    return "session-" not in lab.run(0, "systemctl list-units --no-legend 'session-*.scope'")


@pytest.mark.parametrize(
    ("user", "equipment", "whose"),
    [
        ("root", SshPlace.capabilities, "system.slice"),
        (ADMIN, SshPlace.capabilities, "system.slice"),
        (ADMIN, WITHOUT_ROOT, "system.slice"),
        (PLAIN, WITHOUT_ROOT, "user.slice"),
    ],
)
async def test_a_run_outlives_its_logins_and_is_removed_as_a_unit(
    lab: Lab, tmp_path: Path, user: str, equipment: Collection[Capability], whose: str
) -> None:
    (host,) = as_user(lab, user)
    place = await open_place(tmp_path, host, equipment)

    def in_its_unit() -> bool:
        groups = lab.run(0, "cat /proc/$(pgrep -f 'serve --id [n]1')/cgroup")
        return f"/fencepost-{place.run}.scope" in groups and f"/{whose}/" in groups

    try:
        before = (await place.system.status(place.address("n1"), 2)).incarnation
        assert in_its_unit()
        assert lab.run(0, "ps -ww -eo user:20,args | grep 'serve --id n1' | grep -v grep").split()[0] == user
        place._nodes["n1"].connection._drop()
        await until(lambda: nobody_is_logged_in(lab))
        assert (await place.system.status(place.address("n1"), 2)).incarnation == before
        # As after a harness that was killed; and nothing but the unit tells any more whose the node is.
        lab.run(0, "pkill -9 -f cluster.places.ssh.agent")
        assert in_its_unit()
        (left,) = cleanup_records.find()
        assert cleanup_records.remove(left) == []
        assert lab.all_left() == []
        assert "serve --id n1" not in lab.run(0, "ps -ww -eo args")
    finally:
        with contextlib.suppress(PlaceError):  # its agent is gone
            await place.close()


async def test_a_host_may_keep_systemd_out_of_it(lab: Lab, tmp_path: Path) -> None:
    """And then it does with logins what it was told to."""
    place = await open_place(tmp_path, replace(lab.hosts[0], systemd=False))
    try:
        assert "fencepost" not in lab.run(0, "systemctl list-units --all --no-legend 'fencepost-*'")
        place._nodes["n1"].connection._drop()
        await until(lambda: "serve --id n1" not in lab.run(0, "ps -ww -eo args"))
        assert "its agent was killed: n1" in str(await place.lost())
    finally:
        with contextlib.suppress(PlaceError):  # its agent is gone
            await place.close()
    assert lab.all_left() == []
