"""Single servers as real processes at `local`."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster import systems
from cluster.places.local import LocalPlace
from cluster.readiness import await_ready
from cluster.systems.base import Address, NodeUnreachable
from cluster.systems.server import Server, missing
from tests.needed import needs
from tests.patience import PATIENCE_S

#: Those that take longest to start are left to `make test-all`.
SLOW = ("zookeeper", "postgresql", "mariadb")
ALONE = [
    pytest.param(name, marks=[needs(missing(systems.create(name))), *[pytest.mark.slow] * (name in SLOW)])
    for name in ("redis", "etcd", "nats", *SLOW)
]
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
