"""A `leader:` probe finds the current leader, although it reports no terms."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from cluster.container_spec import LeaderProbe
from cluster.places.docker.compose import leader_probe
from cluster.places.docker.compose.leader_probe import LeaderTracker
from cluster.systems.base import Address, NodeStatus, NodeUnreachable
from cluster.systems.server import Tcp
from nemesis.targets import ask_node
from tests.patience import PATIENCE_S


@pytest.mark.parametrize(
    ("reply", "leads"),
    [
        (b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nleader=a.1", True),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\na\r\nleader=a.1\r\n0\r\n\r\n", True),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nleader=ab1", False),
        (b"HTTP/1.1 200 OK\r\nX: leader=a.1\r\nContent-Length: 0\r\n\r\n", False),
        (b"HTTP/1.1 503 No\r\nContent-Length: 10\r\n\r\nleader=a.1", False),
    ],
)
async def test_an_http_probe_needs_success_and_a_match_in_the_body(reply, leads):
    async def answer(reader, writer):
        assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"GET /status ")
        writer.write(reply)
        await reader.read()  # the connection stays open
        writer.close()

    async with await asyncio.start_server(answer, "127.0.0.1") as server:
        tracker = LeaderTracker(LeaderProbe("/status", match="leader={node}"), Tcp(), None)
        status = await tracker.status("a.1", Address(*server.sockets[0].getsockname()), PATIENCE_S)
    assert (status.leads, tracker.problem() is None) == (leads, leads)


@pytest.mark.parametrize(("match", "term", "counted"), [(r"leader (?P<term>\d+)", 6, False), ("leader", 1, True)])
async def test_a_term_is_the_services_own_only_if_the_pattern_captures_it(match, term, counted):
    async def execute(*_):
        return 0, b"leader 6"

    tracker = LeaderTracker(LeaderProbe(command=("status",), match=match), Tcp(), execute)
    status = await tracker.status("a", None, PATIENCE_S)
    assert (status.leads, status.term, status.term_is_counted, tracker.problem()) == (True, term, counted, None)


async def test_the_latest_claim_has_the_highest_term(monkeypatch):
    monkeypatch.setattr(leader_probe, "COMMAND_FRESH_S", -1)
    codes = {}

    async def execute(node, command):
        assert command == ["leads", node]
        if node not in codes:
            raise NodeUnreachable
        return codes[node], b""

    tracker = LeaderTracker(LeaderProbe(command=("leads", "{node}")), Tcp(), execute)

    async def terms(**now):
        codes.clear()
        codes.update(now)
        answers = await asyncio.gather(
            *(tracker.status(node, None, PATIENCE_S) for node in "ba"), return_exceptions=True
        )
        return {one.id: one.term for one in answers if isinstance(one, NodeStatus) and one.leads}

    assert await terms(a=0, b=1) == {"a": 1}
    assert await terms(a=0, b=0) == {"a": 1, "b": 2}  # a is cut off, and has not noticed
    assert await terms(b=0) == {"b": 2}
    assert await terms(a=0, b=1) == {"a": 3}  # elected again, and never seen as a follower


async def test_a_node_is_known_by_the_runs_name_whatever_it_calls_itself():
    async def status(*_):
        return NodeStatus("lock1.internal", 0, 1, True, "lock1.internal")

    place = SimpleNamespace(system=SimpleNamespace(status=status), address=lambda _: None)
    assert (await ask_node(place, "lock1", 1)).id == "lock1"
