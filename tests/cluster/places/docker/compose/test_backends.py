"""Which services the nodes depend on, and what those get of the nodes' equipment."""

import json
import time

import pytest

from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.faulty.power import Keeps
from cluster.places import fuse_mount
from cluster.places.base import Capability, Link, Shaping
from cluster.places.docker.compose import mounts, node_disks, tiers
from cluster.places.docker.compose.place import ComposePlace
from cluster.readiness import await_ready
from cluster.systems.base import Address
from cluster.systems.redis import Redis
from cluster.systems.server import ask
from tests.cluster.places.docker.compose.resolved_files import resolved, volume
from tests.fencepost.clusters import team
from tests.needed import needs
from tests.patience import PATIENCE_S


def deployment(node, others):
    services = resolved(f"{{api: {{image: api, {node}}}, {others}}}")["services"]
    return Deployment(tiers=tiers.of(services, ["api"], "tcp"))


@pytest.mark.parametrize(
    ("node", "others", "backends"),
    [
        ("", "s: {image: x}", ""),
        ("depends_on: [s]", "s: {image: x}, t: {image: y}", "s"),
        ("links: ['s:alias']", "s: {image: x}", "s"),
        ("environment: {URL: 'sql://me@s:1/locks'}", "s: {image: x}", "s"),
        ("command: --at=far:1", "s: {image: x, networks: {default: {aliases: [far]}}}", "s"),
        ("command: --at=10.0.0.2:1", "s: {image: x, networks: {default: {ipv4_address: 10.0.0.2}}}", "s"),
        ("depends_on: [s1]", "s1: {image: x}, s2: {image: x}", "s1 s2"),
        ("depends_on: [s]", "s: {image: x, depends_on: [t]}, t: {image: y}", "s t"),
        ("", "s: {image: x}, mesh: {image: y, network_mode: 'service:api', depends_on: [s]}", "s"),
        ("depends_on: [migrate]", "s: {image: x}, migrate: {image: y, depends_on: [s]}", "s"),
        ("", "s: {image: postgres}", "s"),
        ("", "s: {image: postgres}, m: {image: postgres-exporter, depends_on: [s]}", "s"),
        ("", "s: {image: postgres}, pool: {image: pgbouncer, depends_on: [s]}", "pool s"),
        ("", "s: {image: postgres}, wiki: {image: y, depends_on: [s]}", ""),
        ("", "s: {image: redis, command: --replicaof api 1}", ""),
        ("", "s: {image: redis, command: redis-server /s.conf --sentinel}", ""),
        ("depends_on: [jaeger]", "jaeger: {image: all-in-one}", ""),
        ("command: --advertise lb", "lb: {image: nginx, depends_on: [api]}", ""),
        ("command: --advertise lb", "lb: {image: nginx}", ""),
    ],
)
def test_backends(node, others, backends):
    assert deployment(node, others).backends() == tuple(backends.split())


def test_a_pooler_is_no_store():
    found = deployment("depends_on: [pool]", "pool: {image: pgbouncer, depends_on: [s]}, s: {image: x}")
    assert [store.services for store in found.stores()] == [("s",)]


def chosen(of_node, of_store, declared=(), data=()):
    services = {"api": {"volumes": of_node, "labels": {}}, "db": {"volumes": of_store, "labels": {}}}
    derived = {"services": services, "volumes": {"a": {}, "b": {}}}
    found = node_disks.choose(derived, {"n1": "api"}, {"n1": (), "db": declared}, data, ["db"])
    return [*found["n1"].values()], [*found["db"].values()]


def test_disks_go_where_the_data_is():
    assert chosen([], [volume("b", "/db")]) == ([], ["/db"])
    assert chosen([], [], declared=["/db"]) == ([], ["/db"])
    assert chosen([], [volume("b", "/db")], data=["/api"]) == (["/api"], ["/db"])
    assert chosen([volume("a", "/api")], [volume("a", "/api")]) == (["/api"], [])


def test_without_any_volume_the_advice_begins_with_the_store():
    with pytest.raises(PlaceError, match=r"^db "):
        chosen([], [])


def test_a_stores_directory_inside_the_mounted_project_gets_a_volume(tmp_path):
    (data := tmp_path / "data").mkdir()
    sources = {"api": tmp_path, "db": data}
    services = {name: {"volumes": [{"type": "bind", "source": str(path)}]} for name, path in sources.items()}
    mounts.set_apart({"services": services}, ["api"], ["db"])
    assert data in mounts.copied_directories({"services": services})


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.containers
@needs(fuse_mount.unsupported_for_volumes())
async def test_a_nodes_write_to_its_store_is_delayed_and_then_lost_with_the_power(tmp_path):
    node = {"image": team.redis_image(), "command": "--protected-mode no --save ''", "depends_on": ["db"]}
    command = "--protected-mode no --dir /tmp --appendonly yes --appendfsync no"
    store = {"image": node["image"], "command": command, "volumes": ["/tmp"], "user": "0", "restart": "always"}
    (file := tmp_path / "compose.yaml").write_text(json.dumps({"services": {"api": node, "db": store}}))
    place = ComposePlace(Redis(), ["api"], tmp_path / "run", Deployment((str(file),), services=("api",)))
    place.equip({Capability.SHAPE_LINKS, Capability.CUT_POWER})

    async def copy():
        request = f"MIGRATE {db.host} {db.port} k 0 20000 COPY REPLACE\r\n".encode()
        return await ask(place.address("api"), PATIENCE_S, request, until=b"\n")

    await place.start()
    try:
        assert (await await_ready(place, ["api"], PATIENCE_S)).complete
        db = Address((await place.other_services())["db"], 6379)
        await ask(place.address("api"), PATIENCE_S, b"SET k v\r\n", until=b"\n")
        await place.shape_links({Link("db", "api"): Shaping(delay_ms=(500, 500))})
        deadline_s = time.monotonic() + PATIENCE_S
        while await copy() != b"+OK\r\n":  # the store may still be starting
            assert time.monotonic() < deadline_s
        began_s = time.monotonic()
        assert await copy() == b"+OK\r\n"
        assert time.monotonic() - began_s >= 0.5
        assert await place.reset_links([Link("api", "db")]) == 1
        for mode, policy in ((DiskMode.FULL, "no"), (None, "always")):
            await place.break_disk("db", mode)
            (container := place._node("db").container).reload()
            assert container.attrs["HostConfig"]["RestartPolicy"]["Name"] == policy
        await place.disks()["db"].cut(Keeps.NOTHING)
        await place.kill_node("db")
        assert place.disks()["db"].lost.written > 0
    finally:
        await place.close()
