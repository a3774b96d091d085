"""Single servers as real processes."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster import systems
from cluster.errors import PlaceError
from cluster.places.docker.place import DockerPlace
from cluster.places.local import LocalPlace
from cluster.readiness import await_ready
from cluster.systems.base import Address, NodeUnreachable
from cluster.systems.server import Server, missing
from tests.cluster.systems.serving_checks import check_logs, serve
from tests.needed import needs
from tests.patience import PATIENCE_S

#: Those that start quickly. `test_fault_contract` pauses and kills every server.
ALONE = [pytest.param(name, marks=needs(missing(systems.create(name)))) for name in ("redis", "etcd", "nats")]
NOBODY = Address("127.0.0.1", 1)


def test_every_server_has_all_that_a_system_has() -> None:
    for name in systems.names():
        system = systems.create(name)
        assert system.name == name
        assert isinstance(system, Server) or name == "lockd"


@pytest.mark.parametrize("name", ALONE)
async def test_it_serves_and_recovers_from_a_pause_and_a_kill(name: str, tmp_path: Path) -> None:
    system = systems.create(name)
    place = LocalPlace(system, ["n1"], tmp_path)
    assert not await system.ready(NOBODY, 1.0)
    await place.start()
    try:
        readiness = await await_ready(place, ["n1"], PATIENCE_S)
        assert readiness.complete, readiness.describe()
        assert any(character.isdigit() for character in system.version())
        await system.status(place.address("n1"), PATIENCE_S)
        await place.pause_node("n1")
        assert not await system.probe(place.address("n1"), 0.3)
        await place.resume_node("n1")
        assert await system.probe(place.address("n1"), PATIENCE_S)
        await place.kill_node("n1")
        with pytest.raises(NodeUnreachable):
            await system.status(place.address("n1"), 1.0)
        await place.start_node("n1")
        readiness = await await_ready(place, ["n1"], PATIENCE_S)
        assert readiness.complete, readiness.describe()
    finally:
        await place.close()


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.release
@pytest.mark.parametrize("name", ["lockd", "files"])
async def test_a_built_in_server_logs(name: str, tmp_path: Path) -> None:
    place = LocalPlace(systems.create(name), ["n1"], tmp_path)
    await place.start()
    try:
        await serve(place, place.nodes)
    finally:
        await place.close()
    check_logs(place, tmp_path)


async def test_where_nodes_have_no_addresses_of_their_own_a_cluster_is_refused(tmp_path: Path) -> None:
    with pytest.raises(PlaceError, match="etcd need addresses of their own"):
        await LocalPlace(systems.create("etcd"), ["n1", "n2"], tmp_path, network="proxies").start()


@pytest.mark.containers
@pytest.mark.slow
@pytest.mark.exhaustive
async def test_containers_are_made_from_the_packages_of_a_release(tmp_path: Path) -> None:
    DockerPlace.prepare(print)
    system = systems.create("redis", version="trixie")
    DockerPlace.prepare_system(system, print)
    place = DockerPlace(system, ["n1"], tmp_path)
    await place.start()
    try:
        await serve(place, ["n1"])
        assert "redis-server 5:8." in (place.system_version() or "")
    finally:
        await place.close()
