"""Real Redis servers at the local place."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from cluster.errors import PlaceError
from cluster.places.local import LocalPlace
from cluster.readiness import await_ready
from cluster.systems.base import Address, NodeUnreachable
from cluster.systems.redis import Redis, info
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


async def test_a_server_that_stands_still_answers_nothing(place: LocalPlace) -> None:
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
