"""What a started server must do at any place: serve, survive a partition, work as `servers:`, and log."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from pathlib import Path

from cluster.places.base import Capability, Link, Place
from cluster.places.existing_servers import ExistingPlace
from cluster.readiness import await_ready
from cluster.systems.base import client_nodes
from cluster.systems.server import serving
from nemesis.targets import ask_all, find_leader
from tests.patience import PATIENCE_S

#: These need a leader to serve clients.
LED = ("etcd", "zookeeper")
#: A line that each server logs by the time it serves.
LOGGED = {
    "consul": "New leader elected",
    "etcd": "became leader",
    "files": "HEAD /",
    "kubernetes": "Serving securely",
    "lockd": "role=leader",
    "mongodb": "Transition to primary",
    "nats": "Server is ready",
    "postgresql-pgbouncer": "process up",
    "s3": "API: http",
    "zookeeper": "binding to port",
    **dict.fromkeys(("mariadb", "mysql"), "ready for connections"),
    **dict.fromkeys(("postgresql", "valkey"), "ready to accept connections"),
    **dict.fromkeys(("redis", "redis-cluster", "redis-independent", "redis-sentinel"), "ready to accept connections"),
}


def check_logs(place: Place, folder: Path) -> None:
    """Reports quote node.log, and `when: {log: ...}` reads it."""
    logs = [(folder / "nodes" / node / "node.log").read_text() for node in place.nodes]
    assert all(logs)
    assert re.search(LOGGED[place.system.name], "".join(logs), re.IGNORECASE)


async def check_service(place: Place, folder: Path) -> None:
    await serve(place, place.nodes)
    await all_tell_their_status(place)
    assert re.search(r" \d+\.\d+", await serving(place.system, place.address(place.nodes[0])) or "")
    await runs_already(place, folder)
    if len(place.nodes) > 1:
        await outlives_a_cut(place, led=place.system.name in LED)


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
