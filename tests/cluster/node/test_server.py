"""Real nodes: processes, sockets, disks."""

from __future__ import annotations

import asyncio
import json
import os
import random
import signal
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from cluster.node.client import Client, Reply
from cluster.node.messages import Append
from cluster.node.protocol import Acquire, Hello, Ping, Pong, versioned_cluster_name
from cluster.node.wire import FrameReader, frame
from tests.cluster.node.real import RealCluster, lockd
from tests.patience import HOUR_MS, PATIENCE_S


@pytest.fixture
def three(tmp_path: Path) -> Iterator[RealCluster]:
    with closing(RealCluster(tmp_path, 3)) as cluster:
        yield cluster


@pytest.fixture
async def one(tmp_path: Path) -> AsyncIterator[tuple[RealCluster, Client]]:
    with closing(RealCluster(tmp_path, 1)) as cluster:
        client = await cluster.serving("n1")
        yield cluster, client
        await client.close()


async def test_locks_survive_the_leader_and_every_node_serves(three: RealCluster) -> None:
    clients = [await three.serving(node) for node in three.ports]
    reply = await clients[0].acquire("a", HOUR_MS)
    assert reply == Reply("ok", token=1)
    assert await clients[1].acquire("a", 1000) == Reply("fail", error="held")
    three.kill(await three.leader())
    client = await three.serving(next(n for n, p in three.processes.items() if p.poll() is None))
    assert await client.inspect("a") == Reply("ok", token=1)
    assert await client.release("a", 1) == Reply("ok")
    assert (await client.acquire("a", 1000)).token == 2


@pytest.mark.live
@pytest.mark.slow
async def test_after_kill_of_all_nothing_acknowledged_is_lost(three: RealCluster) -> None:
    client = await three.serving("n2")
    tokens = [(await client.acquire(f"k{i}", HOUR_MS)).token for i in range(20)]
    for node in three.ports:
        three.kill(node)
    for node in three.ports:
        three.start(node)
    client = await three.serving("n3")
    assert [(await client.inspect(f"k{i}")).token for i in range(20)] == tokens
    assert (await client.acquire("next", 1000)).token == 21


@pytest.mark.live
@pytest.mark.slow
async def test_a_leader_that_is_left_alone_hands_over_to_nobody(tmp_path: Path) -> None:
    """Its time stands still, so no time-out ends it."""
    with closing(RealCluster(tmp_path, 3)) as made:
        leader = await made.leader()
        made.clock.shift(0, 1e-9)
        for node in made.ports.keys() - {leader}:
            made.processes[node].kill()
            made.processes[node].wait()
        made.processes[leader].send_signal(signal.SIGTERM)
        assert await asyncio.to_thread(made.processes[leader].wait, PATIENCE_S) == 0


@pytest.mark.live
@pytest.mark.slow
async def test_sigterm_stops_a_node_cleanly(one: tuple[RealCluster, Client], tmp_path: Path) -> None:
    cluster, client = one
    assert (await client.acquire("a", HOUR_MS)).token == 1
    cluster.processes["n1"].send_signal(signal.SIGTERM)
    assert cluster.processes["n1"].wait(PATIENCE_S) == 0
    assert "event=stopped" in (tmp_path / "n1.log").read_text()
    with pytest.raises(ConnectionError):
        await client.ping()
    assert (await client.acquire("b", 1000)) == Reply("fail", error="not-connected")
    cluster.start("n1")
    assert (await (await cluster.serving("n1")).inspect("a")).token == 1


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    "garbage",
    [
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        (1 << 30).to_bytes(4, "big") + bytes(1000),
        (5).to_bytes(4, "big") + b"\xc1\xc1\xc1\xc1\xc1",
        (2).to_bytes(4, "big") + b"\x91\xa0",
        frame(Append(99, 0, 0, (), 5, 1)),
        frame(Hello("n9", "another")),
        random.Random(1).randbytes(5000),
    ],
    ids=["http", "gigabyte", "no-msgpack", "no-message", "no-hello", "stranger", "noise"],
)
async def test_garbage_is_answered_with_an_error_and_the_node_lives(
    one: tuple[RealCluster, Client], garbage: bytes
) -> None:
    cluster, client = one
    reader, writer = await asyncio.open_connection("127.0.0.1", cluster.ports["n1"])
    writer.write(garbage)
    async with asyncio.timeout(PATIENCE_S):
        answer = await reader.read()
    assert b"bad-request: " in answer
    writer.close()
    assert (await client.acquire("a", 1000)).type == "ok"
    assert (await client.status())["term"] == 1


@pytest.mark.live
@pytest.mark.slow
async def test_a_node_of_an_earlier_lockd_is_told_to_be_upgraded(one: tuple[RealCluster, Client]) -> None:
    """It named its cluster, and nothing else. That name is what it compares, so it refuses this one as clearly."""
    cluster, _ = one
    reader, writer = await asyncio.open_connection("127.0.0.1", cluster.ports["n1"])
    writer.write(frame(Hello("n9", "lockd")))
    async with asyncio.timeout(PATIENCE_S):
        assert b"node n9 runs an earlier lockd" in await reader.read()
    writer.close()
    assert versioned_cluster_name("lockd") != "lockd"


@pytest.mark.live
@pytest.mark.slow
async def test_a_client_that_sends_its_frame_byte_by_byte_is_served(one: tuple[RealCluster, Client]) -> None:
    cluster, _ = one
    reader, writer = await asyncio.open_connection("127.0.0.1", cluster.ports["n1"])
    for byte in frame(Ping()):
        writer.write(bytes([byte]))
        await writer.drain()
        await asyncio.sleep(0.001)
    [body] = FrameReader().feed(await reader.read(100))
    assert body == frame(Pong())[4:]
    writer.close()


@pytest.mark.live
@pytest.mark.slow
async def test_a_client_that_closes_leaves_no_ghost(three: RealCluster) -> None:
    """At once; or a little later without reading; fifty times each, through a node that has to forward."""
    leader = await three.leader()
    node = next(n for n in three.ports if n != leader)
    watcher = await three.serving(node)
    keys = [f"ghost-{i}" for i in range(100)]
    for i, key in enumerate(keys):
        client = await three.client(node)
        call = asyncio.ensure_future(client.acquire(key, 3_600_000))
        await asyncio.sleep(0)
        client._transport.pause_reading()
        await asyncio.sleep(0 if i % 2 else 0.02)
        await client.close()
        assert (await call).type == "info"
    async with asyncio.timeout(PATIENCE_S):
        while any([(await watcher.inspect(key)).token is not None for key in keys]):
            await asyncio.sleep(0.02)


@pytest.mark.live
@pytest.mark.slow
async def test_a_client_that_reads_its_grant_and_does_not_acknowledge_leaves_no_ghost(three: RealCluster) -> None:
    leader = await three.leader()
    node = next(n for n in three.ports if n != leader)
    watcher = await three.serving(node)
    keys = [f"unacknowledged-{i}" for i in range(50)]
    for key in keys:
        reader, writer = await asyncio.open_connection("127.0.0.1", three.ports[node])
        writer.write(frame(Acquire(1, key, 3_600_000, 0)))
        frames = FrameReader()
        [body] = frames.feed(await reader.read(100))
        assert b"GrantedTo" in body
        writer.close()
    async with asyncio.timeout(PATIENCE_S):
        while any([(await watcher.inspect(key)).token is not None for key in keys]):
            await asyncio.sleep(0.02)


async def test_a_waiting_acquire_that_is_given_up_is_cancelled(one: tuple[RealCluster, Client]) -> None:
    cluster, holder = one
    assert (await holder.acquire("a", HOUR_MS)).type == "ok"
    other = await cluster.client("n1")
    assert await other.acquire("a", 1000, wait_ms=100) == Reply("fail", error="timeout")
    waiting = asyncio.ensure_future(other.acquire("a", 1000, wait_ms=HOUR_MS))
    async with asyncio.timeout(PATIENCE_S):
        while not (await holder.status())["waiters"]:
            await asyncio.sleep(0.01)
    waiting.cancel()
    await asyncio.gather(waiting, return_exceptions=True)
    async with asyncio.timeout(PATIENCE_S):
        while (await holder.status())["waiters"]:
            await asyncio.sleep(0.01)


@pytest.mark.live
@pytest.mark.slow
async def test_a_paused_node_answers_nobody_and_says_so_in_time(three: RealCluster) -> None:
    node = next(n for n in three.ports if n != "n1")
    await three.serving(node)
    client = await three.client(node, timeout_s=0.3)
    three.processes[node].send_signal(signal.SIGSTOP)
    await asyncio.to_thread(os.waitpid, three.processes[node].pid, os.WUNTRACED)
    try:
        assert await client.acquire("a", 1000) == Reply("info", error="timeout")
        assert await client.release("a", 1) == Reply("info", error="timeout")
        with pytest.raises(TimeoutError):
            await client.status()
    finally:
        three.processes[node].send_signal(signal.SIGCONT)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("command", ["status", "members list"])
def test_a_node_that_is_silent_is_said_to_time_out(command: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        got = lockd(*command.split(), "--timeout", "200ms", node=silent.getsockname()[1])
    assert (got.returncode, ": timed out; " in got.stderr) == (255, True), got.stderr


@pytest.mark.live
@pytest.mark.slow
async def test_the_command_line(one: tuple[RealCluster, Client]) -> None:
    cluster, _ = one
    port = cluster.ports["n1"]
    got = await asyncio.to_thread(lockd, "acquire", "a", "--lease", "1h", node=port)
    assert (got.returncode, got.stdout) == (0, "1\n")
    got = await asyncio.to_thread(lockd, "acquire", "a", "--lease", "1h", "--wait", "50ms", "--json", node=port)
    assert (got.returncode, json.loads(got.stdout)) == (1, {"outcome": "fail", "error": "timeout", "token": None})
    got = await asyncio.to_thread(lockd, "inspect", "a", "--json", node=port)
    assert json.loads(got.stdout) == {"outcome": "ok", "token": 1, "local": False}
    got = await asyncio.to_thread(lockd, "release", "a", "2", node=port)
    assert (got.returncode, got.stderr) == (1, "lockd: refused: not-held\n")
    got = await asyncio.to_thread(lockd, "release", "a", "1", "--json", node=port)
    assert (got.returncode, json.loads(got.stdout)) == (0, {"outcome": "ok"})
    got = await asyncio.to_thread(lockd, "status", "--json", node=port)
    assert json.loads(got.stdout)["counters"]["grants"] == 1


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["acquire", "a", "--lease", "ten"], 254, "'ten' is not a duration; expected a number with a unit"),
        (["acquire", "a"], 254, "Missing option '--lease'"),
        (["acquire", "a", "--lease", "1s", "--node", "nowhere"], 254, "'nowhere' is not a valid HOST:PORT"),
        (["acquire", "a", "--lease", "1s", "--node", "127.0.0.1:1"], 255, "no answer from 127.0.0.1:1"),
        (["unlock"], 254, "No such command 'unlock'"),
        (["serve", "--id", "n 1", "--listen", "127.0.0.1:1", "--data", "d"], 254, "'n 1' is not a valid node name"),
        (["serve", "--id", "n1", "--listen", "x", "--data", "d"], 254, "'x' is not a valid HOST:PORT"),
        (
            ["serve", "--id", "n1", "--listen", "127.0.0.1:1", "--data", "d", "--peer", "n2"],
            254,
            "not a valid NAME=HOST:PORT",
        ),
        (
            ["serve", "--id", "n1", "--listen", "127.0.0.1:1", "--data", "d", "--peer", "n1=127.0.0.1:2"],
            254,
            "--peer names this node itself",
        ),
        (["serve", "--id", "n1", "--listen", "127.0.0.1:1", "--data", "."], 254, "or --insecure, but not both"),
        (
            ["serve", "--id", "n1", "--listen", "0.0.0.0:7000", "--data", ".", "--insecure"],
            254,
            "--insecure needs a loopback address, not 0.0.0.0",
        ),
    ],
)
def test_a_mistake_is_named(arguments: list[str], code: int, message: str, tmp_path: Path) -> None:
    arguments = [str(tmp_path / "d") if a in ("d", ".") else a for a in arguments]
    got = lockd(*arguments)
    flat = " ".join(got.stderr.replace("\u2502", " ").split())
    assert (got.returncode, message in flat) == (code, True), got.stderr
    assert "Traceback" not in got.stderr


@pytest.mark.live
@pytest.mark.slow
def test_an_address_that_is_taken_is_named(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        at = f"127.0.0.1:{taken.getsockname()[1]}"
        got = lockd("serve", "--id", "n1", "--listen", at, "--data", str(tmp_path), "--insecure")
    assert (got.returncode, f"cannot listen on {at}" in got.stderr, "Traceback" in got.stderr) == (255, True, False)
