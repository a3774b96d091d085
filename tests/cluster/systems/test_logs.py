"""Every shipped server writes its own log to node.log, which reports quote and `when: {log: ...}` reads."""

import re

import pytest

from cluster import places, systems
from cluster.places import node_names
from cluster.places.networks import privileges
from cluster.readiness import await_ready
from cluster.systems.base import node_counts
from tests.needed import needs
from tests.patience import PATIENCE_S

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


@pytest.mark.slow
@needs(None if privileges.held() else "needs root, or a user namespace of one's own")
@pytest.mark.parametrize("name", systems.names())
async def test_a_server_logs(name, tmp_path):
    system = systems.create(name)
    places.prepare("local", print, system=system)
    place = places.create("local", system, node_names(node_counts(system).least), tmp_path, 0)
    await place.start()
    try:
        readiness = await await_ready(place, place.nodes, PATIENCE_S)
        assert readiness.complete, readiness.describe()
    finally:
        await place.close()
    logs = [(tmp_path / "nodes" / node / "node.log").read_text() for node in place.nodes]
    assert all(logs)
    assert re.search(LOGGED[name], "".join(logs), re.IGNORECASE)
