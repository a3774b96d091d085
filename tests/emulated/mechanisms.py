"""What runs in the emulated machine: each fault that depends on the kernel or the processor takes effect and heals.

The nodes are stand-ins that report their own clocks and CPU time. Emulation is too slow for a lock's verdict.
"""

import asyncio
import contextlib
import io
import os
import subprocess
import sys
import tarfile
import time
from pathlib import Path

import psutil
import pytest
import pytest_asyncio

from cluster.faulty.control import DiskMode
from cluster.faulty.power import Keeps
from cluster.places import fuse_mount, leftovers
from cluster.places.base import Capability, Clock, ClockSetting, Limits, Link, ProcessState
from cluster.places.docker import clock as docker_clock
from cluster.places.docker import engine, image_build
from cluster.places.docker.place import DockerPlace
from cluster.places.local import LocalPlace
from cluster.places.processes.vdso_clock import VdsoClock
from cluster.readiness import await_ready
from cluster.systems.base import Launch
from nemesis.faults.processes import ProcessOwners
from nemesis.faults.starvation import ResourceStarvation
from nemesis.injector import Fault
from nemesis.spec import FaultSpec
from tests.cluster.cuts import until_cut
from tests.cluster.standin import ask
from tests.cluster.writer import Writer

pytestmark = pytest.mark.asyncio(loop_scope="module")

#: The machine's clock does not run while the host is busy, so this can be short.
PATIENCE_S = 30
IMAGE = "emulated"
HOUR_S = 3600
MIB = 2**20


class Reporter(Writer):
    def launch(self, node):
        script = Path(__file__).with_name("reporting_node.py")
        return Launch(["python3", str(script), node.listen.host, str(node.listen.port), str(node.data / "log")])


@pytest.fixture(scope="module")
def client():
    """Docker, with this machine's files as an image. They are mounted on its layer, because a build takes too long."""
    client, empty = engine.connect(), io.BytesIO()
    tarfile.open(fileobj=empty, mode="w").close()
    client.api.import_image_from_data(empty.getvalue(), IMAGE, changes=["ENV PYTHONPATH=/opt"])
    layer = client.images.get(IMAGE).attrs["GraphDriver"]["Data"]["UpperDir"]
    subprocess.run(["mount", "--bind", "/image", layer], check=True)
    return client


async def started(name, nodes, folder):
    image_build.name = lambda *_: IMAGE
    if name == "local":
        place = LocalPlace(Reporter(), nodes, folder, network="namespaces")
    else:
        place = DockerPlace(Reporter(), nodes, folder)
    place.equip({Capability.BREAK_DISKS, Capability.CUT_POWER, Capability.TURN_WALL_CLOCKS})
    await place.start()
    await serving(place)
    return place


async def serving(place):
    readiness = await await_ready(place, place.nodes, PATIENCE_S)
    assert readiness.complete, readiness.describe()


@pytest_asyncio.fixture(scope="module", loop_scope="module", params=["local", "docker"])
async def place(request, client, tmp_path_factory):
    place = await started(request.param, ("n1", "n2"), tmp_path_factory.mktemp("run"))
    yield place
    await place.close()
    assert client.containers.list(all=True) == fuse_mount.mounts() == []


async def answer(place, request, node="n1"):
    return await ask(place.address(node), request, PATIENCE_S)


async def hours_ahead(place, node="n1"):
    """Return the offsets that the node reads through libc's wall clock functions."""
    *walls, monotonic = map(float, (await answer(place, "clocks", node)).split())
    assert monotonic == pytest.approx(time.monotonic(), abs=10)
    return {round((wall - time.time()) / HOUR_S, 2) for wall in walls}


async def test_the_machine_has_arm64_and_cgroup_v2(client):
    assert (os.uname().machine, client.info()["CgroupVersion"]) == ("aarch64", "2")


async def test_the_clock_of_a_go_program_jumps(client):
    def year():
        return int(client.info()["SystemTime"][:4])

    clock, before = VdsoClock(int(Path("/run/docker.pid").read_text())), year()  # noqa: ASYNC240
    clock.shift(1461 * 24 * HOUR_S * 10**9)
    assert year() == before + 4
    clock.restore()
    assert year() == before


async def test_a_clock_jumps(place):
    for step, total in ((1, 1), (-3, -2)):
        await place.skew_clock("n1", Clock.WALL, ClockSetting(step * HOUR_S * 10**9))
        assert await hours_ahead(place) == {total}
    assert await hours_ahead(place, "n2") == {0}
    await place.reset_clock("n1", Clock.WALL)
    assert await hours_ahead(place) == {0}


async def test_a_clock_drifts_also_through_the_helper_of_ordinary_docker_users(place, monkeypatch):
    monkeypatch.setattr(docker_clock, "patchable", lambda *_: False)
    for rate in (3.0, 0.5):
        await place.skew_clock("n2", Clock.WALL, ClockSetting(rate=rate))
        assert float(await answer(place, "rate", "n2")) == pytest.approx(rate, rel=0.1)
    await place.reset_clock("n2", Clock.WALL)
    assert float(await answer(place, "rate", "n2")) == pytest.approx(1, rel=0.1)


async def test_a_node_is_paused(place):
    await place.pause_node("n1")
    assert await place.state("n1") is ProcessState.PAUSED
    assert not await place.system.probe(place.address("n1"), 1)
    await place.resume_node("n1")
    await serving(place)


async def test_links_are_cut(place):
    for cuts in ((), {Link("n1", "n2")}, {Link("n1", "n2"), Link("n2", "n1")}, ()):
        await place.set_cuts(cuts)
        await asyncio.wait_for(until_cut(place, cuts), PATIENCE_S)


@contextlib.asynccontextmanager
async def starved(place, **limits):
    injector = ResourceStarvation(place, place.nodes, ProcessOwners())
    fault = Fault("f1", "starve", ("n1",), {}, FaultSpec("starve", options=tuple(limits.items())), "")
    try:
        print(await injector.apply(fault))
        yield
    finally:
        await injector.undo(fault)
    await serving(place)
    assert (await place.usage("n1")).limits == Limits()


async def test_a_node_is_starved_of_cpu(place):
    async with starved(place, cpu=0.05):
        assert float(await answer(place, "burn")) < 0.15
    assert float(await answer(place, "burn")) > 0.25


async def test_a_node_is_starved_of_memory(place):
    for limit in (24 * MIB, 8 * MIB):  # above its usage, and then below it
        async with starved(place, memory=limit):
            with pytest.raises(OSError):  # noqa: PT011
                await ask(place.address("n1"), "allocate", PATIENCE_S)
            async with asyncio.timeout(PATIENCE_S):
                while await place.state("n1") is not ProcessState.DEAD:
                    await asyncio.sleep(0.2)
        assert await answer(place, "allocate") == "ok"


async def test_a_disk_loses_unsynced_data_and_fails(place):
    assert [await answer(place, request) for request in ("write", "sync", "write", "size")] == ["1", "ok", "1", "2"]
    await place.disks()["n1"].cut(Keeps.NOTHING)
    await place.kill_node("n1")
    await place.start_node("n1")
    await serving(place)
    assert await answer(place, "size") == "1"
    for mode, expected in ((DiskMode.ERROR, "EIO"), (None, "1")):
        await place.break_disk("n1", mode)
        assert await answer(place, "write") == expected


@pytest.mark.parametrize("name", ["local", "docker"])
async def test_a_killed_harness_leaves_nothing(name, client, tmp_path):
    def nodes():
        return [one for one in psutil.process_iter(["cmdline"]) if "reporting_node" in str(one.info["cmdline"])]

    def remains():
        return [one for one in leftovers.find()[0] if one.folder == tmp_path]

    others = nodes(), client.containers.list(all=True)
    harness = await asyncio.create_subprocess_exec(
        sys.executable, "-m", __name__, name, tmp_path, stdout=subprocess.PIPE
    )
    assert await harness.stdout.readline() == b"paused\n"
    assert nodes() != others[0]
    assert remains()
    harness.kill()
    await harness.wait()
    async with asyncio.timeout(PATIENCE_S):
        while remains() or (nodes(), client.containers.list(all=True)) != others:
            await asyncio.sleep(2)


async def _harness(name, folder):
    place = await started(name, ("n1",), Path(folder))
    await place.pause_node("n1")
    print("paused", flush=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(_harness(*sys.argv[1:]))
