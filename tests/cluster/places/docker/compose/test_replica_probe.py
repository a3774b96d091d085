"""A `replica:` probe gives a reading only if its answer has a whole position and digest."""

from __future__ import annotations

import asyncio

import pytest

from cluster.places.docker.compose.probe_runner import ProbeRunner
from cluster.places.docker.compose.replica_probe import state_of
from cluster.systems.base import Address, NodeUnreachable
from cluster.systems.server import Tcp
from fencepost.scenario import ScenarioError
from tests.fencepost.clusters.own_adapter import adapter, load, team  # noqa: F401
from tests.patience import PATIENCE_S

OK = b"HTTP/1.1 200 OK\r\n"
OWN_PATTERN = r"{http: /s, match: '(?P<position>\w+) (?P<digest>\w+)'}"


async def read(probe, reply):
    async def answer(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(reply)
        writer.close()

    runner = ProbeRunner(load(f"replica: {probe}").deployment.replica, Tcp(), None)
    async with await asyncio.start_server(answer, "127.0.0.1") as server:
        return state_of(await runner.ask("a", Address(*server.sockets[0].getsockname()), PATIENCE_S))


async def test_json_is_read_in_any_order():
    state = await read("/s", OK + b'\r\n{"position": 17, "digest": "secret"}')
    assert state.position == 17
    assert "secret" not in state.digest
    assert state == await read("/s", OK + b'\r\n{"id": 2, "digest":"secret",\n"position":"17"}')
    assert state != await read("/s", OK + b'\r\n{"position": 17, "digest": "other"}')


async def test_a_digest_does_not_depend_on_the_chunks_of_its_reply():
    chunked = OK + b"Transfer-Encoding: chunked\r\n\r\n6\r\n0x11 a\r\n1\r\nb\r\n0\r\n\r\n"
    assert await read(OWN_PATTERN, chunked) == await read(OWN_PATTERN, OK + b"\r\n17 ab")


@pytest.mark.parametrize(
    ("probe", "reply"),
    [
        ("/s", OK + b'\r\n{"position": 17, "digest": null}'),
        ("/s", OK + b'\r\n{"position": 1.5, "digest": "ab"}'),
        (OWN_PATTERN, OK + b"\r\nnot ready"),
        (OWN_PATTERN, OK + b"Content-Length: 5\r\n\r\n17 a"),
        (OWN_PATTERN, b"HTTP/1.1 503 No\r\n\r\n17 ab"),
    ],
)
async def test_an_incomplete_answer_is_no_reading(probe, reply):
    with pytest.raises(NodeUnreachable):
        await read(probe, reply)


def test_a_pattern_must_capture_both_values():
    with pytest.raises(ScenarioError, match="digest"):
        load("replica: {command: state, match: '(?P<position>.)'}")


def test_a_misspelt_probe_of_an_adapter_with_containers_is_reported():
    adapter('compose = "deploy/compose.yaml"', 'replica = {"comand": "state"}')
    with pytest.raises(ScenarioError, match="comand"):
        load()


@pytest.mark.parametrize("name", ["replica", "leader"])
@pytest.mark.parametrize("value", [{"socket_timeout": 1}, {"host": "b", "port": 1}, {"match": "*"}, "db2", 2])
def test_an_adapter_without_containers_keeps_its_own_attributes(name, value):
    adapter('server = "redis"', f"{name} = {value!r}")
    assert load().deployment is None


@pytest.mark.parametrize(
    ("value", "is_probe"),
    [("/state", True), ({"command": "state"}, True), ("db2", False), ({"host": "db2", "port": 1}, False)],
)
def test_an_adapter_declares_the_probe_or_has_its_own_use_for_the_name(value, is_probe):
    adapter('compose = "deploy/compose.yaml"', f"replica = {value!r}")
    assert (load().deployment.replica is not None) == is_probe
