"""A Compose project runs as written, isolated from the user's files and volumes."""

from __future__ import annotations

import asyncio
import json
import time
import uuid

import pytest

from cluster.container_spec import Deployment
from cluster.places.base import Capability, Clock, ClockSetting, Link
from cluster.places.docker import clock
from cluster.places.docker.compose.place import ComposePlace
from cluster.places.docker.engine import CLOCK_ROLE, NODE_ROLE, ROLE_LABEL, RUN_LABEL
from cluster.readiness import await_ready
from cluster.systems.base import Address
from cluster.systems.redis import Redis
from cluster.systems.server import ask
from tests.cluster.systems import server_clocks
from tests.docker_engine import compose_engine, containers, left
from tests.fencepost.clusters import team
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.containers

PROJECT = """
services:
  primary:
    image: ${IMAGE}
    container_name: ${NAME}
    command: /etc/redis/redis.conf --dir /data
    environment: {PRICE: "$$5", SIZE: "1e3"}
    volumes: ["./data:/data", "./redis.conf:/etc/redis/redis.conf", "./absent:/absent", "kept:/kept"]
    healthcheck: {test: [CMD, redis-cli, ping], interval: 1s, retries: 100}
    networks: {back: {ipv4_address: 10.213.77.10}}
    depends_on: {setup: {condition: service_completed_successfully}}
  replica:
    image: ${IMAGE}
    command: --port 7000 --protected-mode no --save "" --replicaof ${NAME} 6379
    expose: [7000]
    networks: [back]
    depends_on: {primary: {condition: service_healthy}}
  setup: {image: "${IMAGE}", command: --version}
  debug: {image: "${IMAGE}", network_mode: host, profiles: [debug]}
volumes: {kept: {name: "${NAME}"}}
networks: {back: {ipam: {config: [{subnet: 10.213.77.0/24}]}}}
"""


@pytest.mark.slow
async def test_a_project_keeps_its_settings_and_its_faults(tmp_path, monkeypatch):
    name = f"users-{uuid.uuid4().hex}"
    (tmp_path / ".env").write_text(f"IMAGE={team.redis_image()}\nNAME={name}\n")
    (tmp_path / "compose.yaml").write_text(PROJECT)
    (tmp_path / "redis.conf").write_text("protected-mode no\nappendonly yes\nappendfsync always\n")
    (tmp_path / "data").mkdir()
    (tmp_path / "data").chmod(0o777)
    place = ComposePlace(Redis(), ("n1", "n2"), tmp_path / "run", Deployment((str(tmp_path / "compose.yaml"),)))
    await place.start()
    try:
        await serving(place)
        primary = containers(place.run, NODE_ROLE)["n1"].attrs
        assert primary["Config"]["User"] == "4321"
        assert {"PRICE=$5", "SIZE=1e3"} <= set(primary["Config"]["Env"])
        assert all(mount["Name"].startswith(f"fencepost-{place.run}") for mount in primary["Mounts"])
        assert name not in primary["Name"]
        async with asyncio.timeout(PATIENCE_S):
            while (await place.system.read_info(place.address("n1"), PATIENCE_S))["connected_slaves"] != "1":
                await asyncio.sleep(0.1)
        await restart_keeps_address_data_and_partition(place)
        await clock_shifts_and_heals(place, "n1")
        monkeypatch.setattr(clock, "patchable", lambda *_: False)  # as for a user other than root
        place.equip({Capability.TURN_WALL_CLOCKS})
        seen = set()
        for _ in range(2):
            await place.kill_node("n2")
            await place.start_node("n2")
            async with asyncio.timeout(PATIENCE_S):  # its helper starts before any fault asks for it
                while not clock_helpers(place) - seen:
                    await asyncio.sleep(0.1)
            seen |= clock_helpers(place)
            await serving(place)
            await clock_shifts_and_heals(place, "n2")
    finally:
        await place.close()
    assert left(place.run) == compose_engine().volumes.list(filters={"name": place.run}) == []
    assert not any((tmp_path / "data").iterdir())
    assert not (tmp_path / "absent").exists()
    assert "Redis server v=" in (tmp_path / "run/services/setup/node.log").read_text()


@pytest.mark.slow
async def test_an_isolated_node_loses_its_store_but_stays_reachable_for_a_load_balancer(tmp_path):
    service = {"image": team.redis_image(), "command": "--protected-mode no --save ''"}
    (tmp_path / "compose.yaml").write_text(json.dumps({"services": dict.fromkeys(("a", "b", "c", "store"), service)}))
    deployment = Deployment((str(tmp_path / "compose.yaml"),), services=("a", "b", "c"))
    place = ComposePlace(Redis(), ("a", "b", "c"), tmp_path / "run", deployment)

    async def reaches(source, target):
        await ask(source, PATIENCE_S, b"SET k v\r\n", until=b"\n")
        copy = f"MIGRATE {target.host} {target.port} k 0 2000 COPY REPLACE\r\n"
        return await ask(source, PATIENCE_S, copy.encode(), until=b"\n") == b"+OK\r\n"

    await place.start()
    try:
        await serving(place)
        a, b, store = place.address("a"), place.address("b"), Address((await place.other_services())["store"], 6379)
        await place.set_cuts(link for other in "bc" for link in (Link("a", other), Link(other, "a")))
        assert [await reaches(*pair) for pair in ((a, store), (b, store), (store, a))] == [False, True, True]
        await place.set_cuts([Link("a", "b"), Link("b", "a")])
        assert await reaches(a, store)
    finally:
        await place.close()


async def serving(place):
    readiness = await await_ready(place, place.nodes, PATIENCE_S)
    assert readiness.complete, readiness.describe()


async def restart_keeps_address_data_and_partition(place):
    address, link = place.address("n1"), Link("n2", "n1")
    assert address.host == "10.213.77.10"
    assert await ask(address, PATIENCE_S, b"INCR n\r\n", until=b"\n") == b":1\r\n"
    await place.set_cuts([link, link.reverse])
    await place.kill_node("n1")
    await place.start_node("n1")
    await serving(place)
    assert await ask(address, PATIENCE_S, b"INCR n\r\n", until=b"\n") == b":2\r\n"
    assert not await place.probe_link(link, 2)
    assert (await place.system.read_info(address, PATIENCE_S))["connected_slaves"] == "0"
    await place.set_cuts([])
    assert await place.probe_link(link, PATIENCE_S)


def clock_helpers(place):
    labels = [f"{RUN_LABEL}={place.run}", f"{ROLE_LABEL}={CLOCK_ROLE}"]
    return {running["Id"] for running in compose_engine().api.containers(filters={"label": labels})}


async def clock_shifts_and_heals(place, node):
    await place.skew_clock(node, Clock.WALL, ClockSetting(3600 * 10**9))
    assert (await place.wall_clock_offset(node)).offset_ns == 3600 * 10**9
    assert await server_clocks.redis(place.address(node)) == pytest.approx(time.time() + 3600, abs=60)
    await place.reset_clock(node, Clock.WALL)
    assert await server_clocks.redis(place.address(node)) == pytest.approx(time.time(), abs=60)
