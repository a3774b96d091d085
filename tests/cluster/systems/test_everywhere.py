"""Debian's servers at each place: they serve, survive a partition, and also work as `servers:`."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from cluster import systems
from cluster.errors import PlaceError
from cluster.places import node_names
from cluster.places.base import Capability, Link, Place
from cluster.places.docker.place import DockerPlace
from cluster.places.existing_servers import ExistingPlace
from cluster.places.local import LocalPlace
from cluster.places.networks import privileges
from cluster.places.ssh.place import SshPlace
from cluster.readiness import await_ready
from cluster.systems.base import client_nodes, node_counts, packages
from cluster.systems.server import missing, serving
from nemesis.targets import ask_all, find_leader
from tests import ssh_hosts
from tests.needed import needs
from tests.patience import PATIENCE_S

#: These need a leader to serve clients.
LED = ("etcd", "zookeeper")
SERVERS = [name for name in systems.names() if packages(systems.create(name))]


@contextlib.contextmanager
def made(where: str, name: str, folder: Path) -> Iterator[Place]:
    """Yield a place with the server's default number of nodes."""
    nodes = node_names(node_counts(systems.create(name)).default)
    if where == "local":
        yield LocalPlace(systems.create(name), nodes, folder)
    elif where == "docker":
        DockerPlace.prepare(print)
        yield DockerPlace(systems.create(name, version=ssh_hosts.image()), nodes, folder)
    else:
        with ssh_hosts.lab(folder / "lab", len(nodes), servers=name != "redis") as lab:
            place = SshPlace(systems.create(name), nodes, folder / "run", hosts=lab.hosts)
            place.equip([Capability.CUT_LINKS])  # which hosts need nothing more for
            yield place
            assert lab.all_left() == []


def cells() -> Iterator[object]:
    for where in ("local", "docker", "ssh"):
        for name in ["redis"] if where == "docker" else SERVERS:  # `test_fault_contract` runs the others in Docker
            marks = [pytest.mark.slow]
            if where != "local":
                marks.append(pytest.mark.containers)
            else:
                marks.append(needs(missing(systems.create(name))))
                if node_counts(systems.create(name)).default > 1:
                    lacking = "needs root, or a user namespace of one's own"
                    marks.append(pytest.mark.skipif(not privileges.held(), reason=lacking))
            yield pytest.param(where, name, marks=marks, id=f"{name}-{where}")


@pytest.mark.parametrize(("where", "name"), list(cells()))
async def test_it_serves_and_outlives_a_cut(where: str, name: str, tmp_path: Path) -> None:
    with made(where, name, tmp_path) as place:
        await place.start()
        try:
            await serve(place, place.nodes)
            await all_tell_their_status(place)
            assert re.search(r" \d+\.\d+", await serving(place.system, place.address(place.nodes[0])) or "")
            await runs_already(place, tmp_path)
            if len(place.nodes) > 1:
                await outlives_a_cut(place, led=name in LED)
        finally:
            await place.close()


async def all_tell_their_status(place: Place) -> None:
    """Retry, because a ready node may miss the short status timeout."""
    async with asyncio.timeout(PATIENCE_S):
        while len(await ask_all(place, place.nodes)) < len(place.nodes):
            await asyncio.sleep(0.1)


async def runs_already(place: Place, folder: Path) -> None:
    """Check that the nodes' addresses suffice for a client partition."""
    nodes = client_nodes(place.system, place.nodes)
    existing = ExistingPlace(place.system, nodes, folder, servers=[place.address(node) for node in nodes])
    existing.equip([Capability.CUT_CLIENTS])
    await existing.start()
    try:
        await serve(existing, nodes)
        await serves_clients(existing, nodes[0])
        await existing.cut_clients(nodes)
        assert not await place.system.ready(existing.client_address(nodes[0]), 0.5)
        await existing.cut_clients([])
        await serves_clients(existing, nodes[0])
    finally:
        await existing.close()


async def serves_clients(place: ExistingPlace, node: str) -> None:
    """Retry, because a busy machine causes elections, during which requests fail."""
    async with asyncio.timeout(PATIENCE_S):
        while not await place.system.ready(place.client_address(node), PATIENCE_S):
            await asyncio.sleep(0.1)


async def outlives_a_cut(place: Place, *, led: bool) -> None:
    nodes = place.nodes
    leader = await find_leader(place, nodes, PATIENCE_S if led else 0)
    assert (leader is not None) == led
    alone = leader.node if leader else nodes[0]
    others = [node for node in nodes if node != alone]
    cut = [link for node in others for link in (Link(alone, node), Link(node, alone))]
    assert all(await asyncio.gather(*(place.probe_link(link, PATIENCE_S) for link in cut)))
    await place.set_cuts(cut)
    assert not any(await asyncio.gather(*(place.probe_link(link, 0.3) for link in cut)))
    if leader is not None:
        await serve(place, others)
        async with asyncio.timeout(PATIENCE_S):  # ZooKeeper believes in a leader until it has missed it for seconds
            while await place.system.ready(place.address(alone), 1.0):
                await asyncio.sleep(0.1)
    await place.set_cuts([])
    await serve(place, nodes)


async def serve(place: Place, nodes: Sequence[str]) -> None:
    readiness = await await_ready(place, nodes, PATIENCE_S)
    assert readiness.complete, readiness.describe()


async def test_where_nodes_have_no_addresses_of_their_own_a_cluster_is_refused(tmp_path: Path) -> None:
    with pytest.raises(PlaceError, match="etcd need addresses of their own"):
        await LocalPlace(systems.create("etcd"), ["n1", "n2"], tmp_path, network="proxies").start()


@pytest.mark.containers
@pytest.mark.slow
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
