"""Which of a node's volumes go on the faulty disk, and a container's view of them."""

import asyncio
from types import SimpleNamespace

import pytest

from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.faulty.power import Keeps
from cluster.places import fuse_mount
from cluster.places.base import Capability
from cluster.places.docker.compose import node_disks, project
from cluster.places.docker.compose.place import ComposePlace
from cluster.readiness import await_ready
from cluster.systems.redis import Redis
from cluster.systems.server import ask
from fencepost import scenario
from tests.fencepost.clusters import team
from tests.needed import needs
from tests.patience import PATIENCE_S


def volume(source, target, **more):
    return {"type": "volume", "source": source, "target": target, **more}


def chosen(mounts, declared=(), data=(), **more):
    """Return the paths that go on the disk of a node, whose peer mounts the volume `shared`."""
    services = {
        "a": {"volumes": mounts, "labels": {}, **more},
        "b": {"volumes": [volume("shared", "/shared"), volume("b", "/b")], "labels": {}},
    }
    volumes = {"a": {}, "b": {}, "shared": {}, "memory": {"driver_opts": {"type": "tmpfs"}}}
    derived = {"services": services, "volumes": volumes}
    found = node_disks.choose(derived, {"n1": "a", "n2": "b"}, {"n1": declared, "n2": ()}, data)["n1"]
    assert all(volume(name, path) in services["a"]["volumes"] and name in volumes for name, path in found.items())
    return sorted(found.values())


@pytest.mark.parametrize(
    ("mounts", "declared", "data", "paths"),
    [
        ([volume("a", "/data")], ["/data/", "/logs"], [], ["/data", "/logs"]),
        ([{"type": "volume", "target": "/data"}], [], [], ["/data"]),
        ([volume("a", "/data"), volume("shared", "/shared"), volume("memory", "/run")], ["/run"], [], ["/data"]),
        ([], [], ["/var/lib/x"], ["/var/lib/x"]),
        ([volume("a", "/data")], ["/logs"], ["/data/raft"], ["/data"]),
        ([volume("a", "/data/wal")], [], ["/data"], ["/data", "/data/wal"]),
        ([volume("shared", "/shared")], [], ["/shared/{node}"], ["/shared/n1"]),
    ],
)
def test_a_node_gets_its_own_volumes_or_the_named_directories(mounts, declared, data, paths):
    assert chosen(mounts, declared, data) == paths


@pytest.mark.parametrize(
    ("mounts", "more"),
    [
        ([], {}),
        ([volume("a", "/data", read_only=True)], {}),
        ([], {"declared": ["/data"], "tmpfs": ["/data:size=1m"]}),
        ([volume("memory", "/data")], {"data": ["/data"]}),
    ],
)
def test_a_node_without_a_durable_directory_is_refused(mounts, more):
    with pytest.raises(PlaceError, match="data"):
        chosen(mounts, **more)


def test_an_engine_on_another_machine_is_named():
    client = SimpleNamespace(info=lambda: {"Name": "build-host"})
    with pytest.raises(PlaceError, match="build-host"):
        node_disks._volumes(client, {}, {}, ())


def test_the_data_directory_is_read_and_written_back(tmp_path):
    workload = "{kind: mutex, clients: 2, keys: 1, rate: 9/s, lease: 2s, hold: 0s}"
    rest = f"\nlibrary: redis-py\ntime_limit: 5s\nworkload: {workload}"
    (path := tmp_path / "s.yaml").write_text("image: {name: x, data: /var/lib/x/}" + rest)
    path.write_text(scenario.dump(scenario.load(path)))
    assert scenario.load(path).deployment.data == ("/var/lib/x",)
    for wrong in ("data", "/", "/a/..", "[/a, 5]"):
        path.write_text(f"image: {{name: x, data: {wrong}}}{rest}")
        with pytest.raises(scenario.ScenarioError, match=r"image\.data"):
            scenario.load(path)


@pytest.mark.parametrize(
    ("service", "restarted"),
    [
        ({}, [False, False]),
        ({"restart": "unless-stopped"}, [True, True]),
        ({"restart": "on-failure:3"}, [False, True]),
        ({"deploy": {"restart_policy": {"condition": "none"}}}, [False, False]),
    ],
)
def test_a_restart_policy_decides_by_the_exit_code(service, restarted):
    assert [project.restarts(service, code) for code in (0, 1)] == restarted


@pytest.mark.slow
@pytest.mark.containers
@needs(fuse_mount.unsupported_for_volumes())
async def test_an_unmodified_image_keeps_only_what_it_has_synced(tmp_path):
    image, nodes = team.redis_image(), ("always", "no")
    command = ("--protected-mode", "no", "--dir", "/tmp", "--appendonly", "yes", "--appendfsync", "{node}")
    place = ComposePlace(Redis(), nodes, tmp_path, Deployment(image=image, command=command, data=("/tmp",)))
    place.equip({Capability.CUT_POWER})

    async def reply_after_power_cut(node):
        assert (await await_ready(place, [node], PATIENCE_S)).complete
        assert await ask(place.address(node), PATIENCE_S, b"SET key 1\r\n", until=b"\n") == b"+OK\r\n"
        await place.disks()[node].cut(Keeps.NOTHING)
        await place.kill_node(node)
        await place.start_node(node)
        assert (await await_ready(place, [node], PATIENCE_S)).complete
        return await ask(place.address(node), PATIENCE_S, b"EXISTS key\r\n", until=b"\n")

    await place.start()
    try:
        assert await asyncio.gather(*map(reply_after_power_cut, nodes)) == [b":1\r\n", b":0\r\n"]
    finally:
        await place.close()
    assert not [one for one in fuse_mount.mounts() if one.run == tmp_path]
