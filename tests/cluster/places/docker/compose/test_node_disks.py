"""Which of a node's volumes go on the faulty disk, and a container's view of them."""

import asyncio
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.faulty.power import Keeps
from cluster.places import fuse_mount
from cluster.places.base import Capability
from cluster.places.docker.compose import isolation, node_disks, other_files, project
from cluster.places.docker.compose.mounts import Filled, set_apart
from cluster.places.docker.compose.place import ComposePlace
from cluster.readiness import await_ready
from cluster.systems.redis import Redis
from cluster.systems.server import ask
from fencepost import scenario
from tests.cluster.places.docker.compose.resolved_files import volume
from tests.fencepost.clusters import team
from tests.needed import needs
from tests.patience import PATIENCE_S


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


def test_a_nodes_own_directory_inside_a_shared_one_goes_on_its_disk(tmp_path):
    def service(own):
        paths = {"/app": tmp_path, "/data": tmp_path / own, "/both": tmp_path / "both"}
        return {"volumes": [{"type": "bind", "source": str(path), "target": at} for at, path in paths.items()]}

    (tmp_path / "a").mkdir()
    loaded = {"services": {name: service(name) for name in "ab"}}
    set_apart(loaded, ["a", "b"])
    derived, copies = isolation.derive(
        loaded, {name: (name, "") for name in "ab"}, "", {}, {tmp_path: Filled("v", "/v")}
    )
    found = node_disks.choose(derived, {"n1": "a", "n2": "b"}, {"n1": (), "n2": ()}, ())
    assert [list(volumes.values()) for volumes in found.values()] == [["/data"], ["/data"]]
    assert copies == [("a", tmp_path / "a", "/data")]
    assert f"{min(found['n1'])}:/app/a:rw,nocopy" in derived["services"]["b"]["volumes"]


def test_only_changed_data_outside_the_disk_is_reported(tmp_path):
    def write(text, *paths):
        for path in paths:
            (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / path).write_text(text)

    mounts = [{"Destination": f"/{at}", "Source": f"{tmp_path}/{at}", "RW": True, "Type": "volume"} for at in "ab"]
    attrs = {"Mounts": mounts, "GraphDriver": {"Data": {"UpperDir": f"{tmp_path}/layer"}}}
    container = SimpleNamespace(attrs=attrs, reload=lambda: None)
    write("old", "b/wal", "layer/etc/same.conf", "layer/srv/table")
    before = other_files.fingerprints(container, {"/a"})
    write("old", "layer/etc/same.conf")
    write("new", "a/wal", "b/wal", "layer/srv/table", "layer/tmp/raft.log", "layer/var/log/x.log", "layer/x.pid")
    changed = dict(other_files.fingerprints(container, {"/a"}).items() - before.items())
    assert sorted(changed) == ["/b/wal", "/srv/table", "/tmp/raft.log"]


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


@pytest.mark.slow
@pytest.mark.containers
@needs(fuse_mount.unsupported_for_volumes())
async def test_files_outside_the_disk_are_found_without_access_to_the_engines_directory(tmp_path, monkeypatch):
    command = "--protected-mode no --dir / --appendonly yes --appendfsync always"
    service = {"image": team.redis_image(), "command": command, "user": "0", "volumes": ["/unused"]}
    (file := tmp_path / "compose.yaml").write_text(json.dumps({"services": {"n1": service}}))
    place = ComposePlace(
        Redis(), ["n1"], tmp_path, Deployment(files=(str(file),), services=("n1",), port=6379, data=("/x",))
    )
    place.equip({Capability.CUT_POWER})
    monkeypatch.setattr(other_files, "os", SimpleNamespace(access=lambda *_: False, R_OK=os.R_OK))
    await place.start()
    try:
        assert (await await_ready(place, ["n1"], PATIENCE_S)).complete
        await (disk := place.disks()["n1"]).begin_run()
        assert await disk.written_elsewhere() == []
        await ask(place.address("n1"), PATIENCE_S, b"SET key 1\r\n", until=b"\n")
        await place.kill_node("n1")
        assert await disk.written_elsewhere() in (["/appendonlydir"], ["/appendonly.aof"])
    finally:
        await place.close()


@pytest.mark.slow
@pytest.mark.containers
@needs(fuse_mount.unsupported_for_volumes())
@pytest.mark.parametrize(
    ("store", "data", "app", "code"),
    [
        ("unsynced", "/data", "rw", 1),
        ("queued", "/data", "ro", 0),
        ("syncfs", "/app/data", "rw", 0),
        ("unsynced", "/app/state", "rw", 3),
    ],
)
def test_a_power_cut_decides_only_about_data_on_the_disk(tmp_path, store, data, app, code):
    folder = shutil.copytree(Path(__file__).with_name("stored_locks"), tmp_path / "project")
    command = [sys.executable, "-m", "fencepost", "run", folder / "power.yaml"]
    variables = {**os.environ, "STORE": store, "DATA": data, "APP": app}
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
    if store == "syncfs" and "syncfs(2)" in done.stdout:
        pytest.skip("syncfs reaches the disk only as root, with a loop device, on Linux 6.18")
    assert done.returncode == code, done.stdout + done.stderr
    assert code != 3 or data in done.stdout
