"""Real Redis servers at the local place."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from cluster import systems
from cluster.errors import PlaceError
from cluster.places import node_names
from cluster.places.local import LocalPlace
from cluster.places.networks import privileges
from cluster.readiness import await_ready
from cluster.systems import version_selection
from cluster.systems.base import Address, NodeUnreachable
from cluster.systems.redis import Redis, info
from cluster.systems.server import serving
from nemesis.targets import ask_all
from tests.needed import needs
from tests.patience import PATIENCE_S


@pytest.fixture
async def place(tmp_path: Path) -> AsyncIterator[LocalPlace]:
    place = LocalPlace(Redis(), ["n1"], tmp_path)
    await place.start()
    try:
        readiness = await await_ready(place, ["n1"], PATIENCE_S)
        assert readiness.complete, readiness.describe()
        yield place
    finally:
        await place.close()


async def command(address: Address, *words: str) -> str:
    reader, writer = await asyncio.open_connection(address.host, address.port)
    writer.write(" ".join([*words, "\r\nQUIT\r\n"]).encode())
    answer = (await reader.read()).decode().removesuffix("+OK\r\n").strip()
    writer.close()
    return answer


async def test_a_key_outlives_a_kill_and_the_server_is_known_to_be_another_process(place: LocalPlace) -> None:
    address = place.address("n1")
    assert await command(address, "SET", "lock", "mine", "NX") == "+OK"
    before = await place.system.status(address, PATIENCE_S)
    await place.kill_node("n1")
    assert not await place.system.ready(address, 1.0)
    with pytest.raises(NodeUnreachable):
        await place.system.status(address, 1.0)
    await place.start_node("n1")
    assert (await await_ready(place, ["n1"], PATIENCE_S)).complete
    assert await command(address, "GET", "lock") == "$4\r\nmine"
    assert (await place.system.status(address, PATIENCE_S)).incarnation != before.incarnation


async def test_a_server_that_is_paused_answers_nothing(place: LocalPlace) -> None:
    await place.pause_node("n1")
    assert not await place.system.probe(place.address("n1"), 0.3)
    await place.resume_node("n1")
    assert await place.system.probe(place.address("n1"), PATIENCE_S)
    assert (await info(place.address("n1"), PATIENCE_S))["role"] == "master"


async def test_it_has_no_clients_of_its_own(place: LocalPlace) -> None:
    with pytest.raises(NodeUnreachable, match="library"):
        await place.system.connect(place.address("n1"), 1.0)
    assert place.system.version().startswith("Redis server v=")


async def test_a_server_that_is_not_installed_is_named_with_its_package(tmp_path: Path) -> None:
    class Elsewhere(Redis):
        program = "redis-server-of-nobody"

    with pytest.raises(PlaceError, match="apt-get install redis-server"):
        await LocalPlace(Elsewhere(), ["n1"], tmp_path).start()


@pytest.mark.live
@pytest.mark.slow
@needs(None if privileges.held() else "needs root for namespaces")
@pytest.mark.parametrize("server", ["redis", "valkey"])
async def test_ready_sentinels_can_fail_over_at_once(server, tmp_path):
    provider = systems.create(server)
    version_selection.take(provider, print)
    system = systems.create("redis-sentinel", version=provider.installed())
    place = LocalPlace(system, node_names(5), tmp_path / 'my "store"')
    await place.start()
    try:
        readiness = await await_ready(place, place.nodes, PATIENCE_S)
        assert readiness.complete, readiness.describe()
        await place.kill_node("n1")
        for node in ("n3", "n4", "n5"):
            assert "slaves=1,sentinels=3" in (await info(place.address(node), PATIENCE_S))["master0"]
        async with asyncio.timeout(PATIENCE_S):
            while [status.role for status in await ask_all(place, ["n2"])] != ["primary"]:
                await asyncio.sleep(0.1)
        number = re.search(r"v=([\d.]+)", provider.version())[1]
        name = "valkey" if server == "valkey" else "redis-sentinel"
        assert await serving(system, place.address("n2")) == f"{name} {number}"
    finally:
        await place.close()


async def test_the_manuals_subclass_has_the_default_persistence(tmp_path):
    page = (Path(__file__).parents[3] / "docs" / "reference" / "servers.md").read_text("utf-8")
    names = {}
    exec(re.search(r"(?s)```python\n(from cluster.systems.redis .*?)```", page)[1], names)
    place = LocalPlace(names["Plain"](), ["n1"], tmp_path)
    await place.start()
    try:
        assert (await await_ready(place, ["n1"], PATIENCE_S)).complete
        assert (await info(place.address("n1"), PATIENCE_S))["aof_enabled"] == "0"
        assert "3600 1" in await command(place.address("n1"), "CONFIG", "GET", "save")
    finally:
        await place.close()
