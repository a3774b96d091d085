"""What people who run lockd use: the admin port, dumps, limits, membership from the command line, a clean hand-over."""

from __future__ import annotations

import asyncio
import json
import signal
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from cluster.node import inbound_connections, leader_requests
from cluster.node.client import Reply, connect
from cluster.node.protocol import Ping
from cluster.node.server import Server
from cluster.node.wire import REQUEST_BYTES_MAX, frame
from tests.cluster.node.real import LOCKD, RealCluster, lockd
from tests.cluster.node.scripted import Script, cluster
from tests.fuzz.targets import FakeTransport, QuietServer
from tests.patience import HOUR_MS, PATIENCE_S
from tests.ports import free_ports


@pytest.fixture
def three(tmp_path: Path) -> Iterator[RealCluster]:
    with closing(RealCluster(tmp_path, 3)) as made:
        yield made


def get(port: int, path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=PATIENCE_S) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


@pytest.mark.live
@pytest.mark.slow
async def test_the_admin_port_and_the_dumps(tmp_path: Path) -> None:
    [admin] = free_ports(1)
    extra = ["--admin", f"127.0.0.1:{admin}", "--snapshot-every", "15", "--insecure"]
    with closing(RealCluster(tmp_path, 1, extra)) as made:
        client = await made.serving("n1")
        for _ in range(4):
            token = (await client.acquire("a", HOUR_MS)).token
            assert token is not None
            await client.release("a", token)
        await client.acquire("kept", HOUR_MS)
        code, metrics = await asyncio.to_thread(get, admin, "/metrics")
        assert code == 200
        lines = dict(line.rsplit(" ", 1) for line in metrics.splitlines() if not line.startswith("#"))
        assert float(lines["lockd_grants_total"]) == 5
        assert float(lines["lockd_releases_total"]) == 4
        assert float(lines["lockd_held"]) == 1
        assert float(lines["lockd_leads"]) == 1
        assert float(lines["lockd_fsyncs_total"]) > 0
        assert await asyncio.to_thread(get, admin, "/health") == (200, '{"healthy": true, "leader": "n1"}')
        status = json.loads((await asyncio.to_thread(get, admin, "/status"))[1])
        assert status["applied"] == 15, "the term's first entry, and for each grant its confirmation too"
        assert (await asyncio.to_thread(get, admin, "/"))[0] == 404
        assert await asyncio.to_thread(get, admin, "/health?module=x") == await asyncio.to_thread(get, admin, "/health")
        assert "lockd_held 1.0" in (await asyncio.to_thread(get, admin, "/metrics?module=x&module=y"))[1]
        # What it has handed to its disk is written when it has stopped, and not before.
        made.processes["n1"].terminate()
        await asyncio.to_thread(made.processes["n1"].wait)
    log = [json.loads(line) for line in lockd("log", "dump", str(tmp_path / "n1")).stdout.splitlines()]
    assert [line["index"] for line in log] == list(range(9, 16)), "compacted behind half an interval"
    assert [line["command"] for line in log[-2:]] == ["Grant", "Confirm"]
    snapshot, lock = [json.loads(line) for line in lockd("snapshot", "dump", str(tmp_path / "n1")).stdout.splitlines()]
    assert (snapshot["index"], snapshot["last_token"], snapshot["grants"]) == (15, 5, 5)
    assert lock == {"key": "kept", "token": 5, "lease_ms": HOUR_MS}


def test_a_dump_names_each_result_and_token(tmp_path: Path) -> None:
    missing = lockd("log", "dump", str(tmp_path / "nowhere"))
    assert (missing.returncode, "specify a node's data directory" in missing.stderr) == (255, True)


@pytest.mark.live
@pytest.mark.slow
async def test_an_admin_port_that_is_taken_is_named(tmp_path: Path) -> None:
    with closing(RealCluster(tmp_path, 1)) as made:
        await made.serving("n1")
        command = [*LOCKD, "serve", "--id", "x", "--listen", "127.0.0.1:0", "--data", str(tmp_path / "x")]
        [port] = free_ports(1)
        command[command.index("127.0.0.1:0")] = f"127.0.0.1:{port}"
        command += ["--insecure", "--admin", f"127.0.0.1:{made.ports['n1']}"]
        got = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, timeout=PATIENCE_S)
        assert got.returncode == 255
        assert "cannot serve the admin port" in got.stderr
        assert "Traceback" not in got.stderr


@pytest.mark.live
@pytest.mark.slow
async def test_a_request_that_is_too_large_is_refused_at_its_length(three: RealCluster) -> None:
    await three.serving("n1")
    reader, writer = await asyncio.open_connection("127.0.0.1", three.ports["n1"])
    writer.write((REQUEST_BYTES_MAX + 1).to_bytes(4, "big"))
    assert f"the limit is {REQUEST_BYTES_MAX}".encode() in await reader.read()
    writer.close()


def test_waiters_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leader_requests, "WAITERS_MAX", 2)
    net = cluster()
    scripts = [Script(net, i, "n1") for i in range(4)]
    scripts[0].acquire()
    for script in scripts[1:]:
        script.queue(wait_ms=60_000)
        net.run_for(20)
    assert scripts[3].wait() == ("fail", None)
    assert scripts[3].error() == "too-many-waiters"


@pytest.mark.live
@pytest.mark.slow
async def test_members_and_leadership_from_the_command_line(three: RealCluster) -> None:
    client = await three.serving("n1")
    assert (await client.acquire("a", HOUR_MS)).token == 1
    port = three.ports["n1"]
    three.join("n4")
    at = f"n4=127.0.0.1:{three.ports['n4']}"
    added = await asyncio.to_thread(lockd, "members", "add", at, node=port)
    assert (added.returncode, added.stdout) == (0, "n4 is now a voter\n")
    listed = json.loads((await asyncio.to_thread(lockd, "members", "list", "--json", node=port)).stdout)
    assert [(one["id"], one["voter"]) for one in listed] == [(f"n{i}", True) for i in range(1, 5)]
    assert await (await three.serving("n4")).inspect("a") == Reply("ok", token=1)
    for _ in range(3):  # on a busy machine, an election can come between the request and its reply
        moved = await asyncio.to_thread(lockd, "transfer", "n4", node=port)
        if moved.returncode == 0:
            break
        await three.serving("n1")
    assert moved.stdout == "leadership transfer to n4 started\n", moved.stderr
    async with asyncio.timeout(PATIENCE_S):
        while await three.leader() != "n4":
            await asyncio.sleep(0.02)
    await three.serving("n1")  # it has heard of the new leader, and that has committed an entry of its term
    removed = await asyncio.to_thread(lockd, "members", "remove", "n4", node=port)
    assert (removed.returncode, removed.stdout) == (0, "n4 is no longer a member\n")
    async with asyncio.timeout(PATIENCE_S):
        while await three.leader() == "n4":  # it serves until its next heartbeat
            await asyncio.sleep(0.02)
    assert await (await three.serving("n2")).inspect("a") == Reply("ok", token=1)
    wrong = await asyncio.to_thread(lockd, "members", "add", "n5", node=port)
    assert wrong.returncode == 254


@pytest.mark.live
@pytest.mark.slow
async def test_a_leader_that_stops_hands_over_first(three: RealCluster) -> None:
    """That it takes no election timeout shows in `test_membership`, where time is virtual."""
    await three.serving("n1")
    leader = await three.leader()
    other = next(node for node in three.ports if node != leader)
    client = await three.serving(other)
    term = (await client.status())["term"]
    three.processes[leader].send_signal(signal.SIGTERM)
    assert await asyncio.to_thread(three.processes[leader].wait, PATIENCE_S) == 0
    async with asyncio.timeout(PATIENCE_S):
        while (status := await client.status())["leader"] in (None, leader):
            await asyncio.sleep(0.02)
    assert status["term"] > term


@pytest.mark.live
@pytest.mark.slow
async def test_only_who_knows_the_secret_is_served(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    secret = tmp_path / "secret"
    secret.write_text("correct horse battery staple\n")
    with closing(RealCluster(tmp_path, 3, ["--secret-file", str(secret)], b"correct horse battery staple")) as made:
        port = made.ports["n1"]
        monkeypatch.setenv("LOCKD_SECRET", "correct horse battery staple")
        await made.serving("n1")
        got = await asyncio.to_thread(lockd, "acquire", "a", "--lease", "1h", node=port)
        assert got.stdout == "1\n", "the nodes found each other"
        monkeypatch.setenv("LOCKD_SECRET", "another secret of some length")
        got = await asyncio.to_thread(lockd, "release", "a", "1", node=port)
        assert (got.returncode, "refused: the remote end does not know this cluster's secret" in got.stderr) == (
            1,
            True,
        )
        got = await asyncio.to_thread(lockd, "status", node=port)
        assert (got.returncode, "does not know this cluster's secret" in got.stderr) == (255, True)
        monkeypatch.delenv("LOCKD_SECRET")
        got = await asyncio.to_thread(lockd, "status", node=port)
        assert (got.returncode, "must authenticate with it first" in got.stderr) == (255, True)
        got = await asyncio.to_thread(lockd, "status", "--secret-file", str(secret), node=port)
        assert (got.returncode, got.stdout.split()[:2]) == (0, ["id", "n1"])
        got = await asyncio.to_thread(lockd, "release", "a", "1", node=port)
        assert (got.returncode, "the connection must authenticate with it first" in got.stderr) == (1, True)
        got = await asyncio.to_thread(lockd, "inspect", "a", "--secret-file", str(secret), node=port)
        assert (got.returncode, got.stdout) == (0, "held under token 1\n")
        await (await connect("127.0.0.1", port, timeout_s=PATIENCE_S)).ping()
        client = await connect("127.0.0.1", port, timeout_s=PATIENCE_S, secret=b"correct horse battery staple")
        assert await client.inspect("a") == Reply("ok", token=1)


@pytest.mark.live
@pytest.mark.slow
async def test_a_node_whose_log_is_gone_votes_for_nobody_and_joins_again(three: RealCluster) -> None:
    """Two of three have granted a token; with the one that has forgotten it and the third it would come again."""
    for node in three.ports:  # two of them serve before the third has a log
        await three.serving(node)
    client = await three.serving("n1")
    assert await client.acquire("a", HOUR_MS) == Reply("ok", token=1)
    for node in three.ports:
        three.kill(node)
    (three.folder / "n2" / "log").unlink()
    three.start("n2")
    assert await asyncio.to_thread(three.processes["n2"].wait, PATIENCE_S) == 255
    assert "log is missing" in (three.folder / "n2.log").read_text()
    three.start("n1")
    three.start("n3")
    client = await three.serving("n3")
    assert await client.inspect("a") == Reply("ok", token=1)
    assert (await client.remove_member("n2")).type == "ok"
    three.extra = ["--insecure", "--join"]
    three.start("n2")
    added = Reply("info")
    while added.type == "info":  # the leader may change meanwhile
        added = await (await three.serving("n3")).add_member("n2", f"127.0.0.1:{three.ports['n2']}")
    assert added.type == "ok"
    assert await (await three.serving("n2")).inspect("a") == Reply("ok", token=1)


@pytest.mark.live
@pytest.mark.slow
async def test_a_secret_where_none_is_asked_for_is_named(three: RealCluster) -> None:
    await three.serving("n1")
    client = await connect("127.0.0.1", three.ports["n1"], timeout_s=PATIENCE_S, secret=b"correct horse battery staple")
    reply = await client.inspect("a")
    assert reply == Reply("fail", error="this node has no secret configured; connect without one")


def test_silent_connections_lock_nobody_out(tmp_path: Path) -> None:
    """At the limit the oldest that never said a word goes, once it had the time to; nobody else does."""
    quiet = QuietServer(tmp_path, None)
    quiet.connections.limit = 3
    transports: list[FakeTransport] = []

    def connect_one(second: float, *, speaks: bool) -> None:
        connection, transport = inbound_connections.Connection(quiet, len(transports) + 1), FakeTransport()
        connection.since = second
        transports.append(transport)
        connection.connection_made(transport)
        if speaks:
            connection.data_received(frame(Ping()))

    for second, speaks in enumerate((True, False, False, True, True)):
        connect_one(second, speaks=speaks)
    assert [transport.closed for transport in transports] == [False, True, True, False, False]
    connect_one(5, speaks=False)
    assert b"reached its limit of 3 connections" in transports[5].written
    quiet.connections.limit = 4
    connect_one(6, speaks=False)
    connect_one(6.1, speaks=False)
    assert b"reached its limit of 4 connections" in transports[7].written
    assert [transport.closed for transport in transports] == [False, True, True, False, False, False, False, False]
    quiet._storage.close()


class FewFiles(RealCluster):
    """Its nodes may open so many files that each takes 20 connections."""

    connections_max = 20

    def argv(self, node: str) -> list[str]:
        files = inbound_connections.OTHER_FILES + self.connections_max
        return ["prlimit", f"--nofile={files}:{files}", *super().argv(node)]


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("secret", [None, b"correct horse battery staple"])
async def test_who_comes_at_the_limit_knows_that_nothing_was_served(tmp_path: Path, secret: bytes | None) -> None:
    (tmp_path / "secret").write_bytes(secret or b"")
    extra = ["--secret-file", str(tmp_path / "secret")] if secret else []
    with closing(FewFiles(tmp_path, 1, extra, secret)) as few:
        served = [await few.serving("n1") for _ in range(few.connections_max)]
        late = await asyncio.gather(*(few.client("n1") for _ in range(50)))
        replies = await asyncio.gather(*(client.acquire("a", 1000) for client in late))
        assert set(replies) == {Reply("fail", error="the node has reached its limit of 20 connections")}
        assert await served[0].inspect("a") == Reply("ok")
        await served[1].close()
        async with asyncio.timeout(PATIENCE_S):
            while (await (await few.client("n1")).acquire("a", 1000)).type != "ok":
                await asyncio.sleep(0.02)


async def test_a_connection_that_says_nothing_is_closed(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(inbound_connections, "FIRST_MESSAGE_S_MAX", 0.2)
    monkeypatch.setattr(QuietServer, "call_later", Server.call_later)
    quiet = QuietServer(tmp_path, None)
    connection, transport = inbound_connections.Connection(quiet, 1), FakeTransport()
    connection.connection_made(transport)
    spoke, other = inbound_connections.Connection(quiet, 2), FakeTransport()
    spoke.connection_made(other)
    spoke.data_received(frame(Ping()))
    async with asyncio.timeout(PATIENCE_S):
        while not transport.closed:
            await asyncio.sleep(0.01)
    assert b"no message received within 0.2 s" in transport.written
    assert not other.closed
    quiet._storage.close()


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["release", "a", "99999999999999999999999"], 254, "the token must be a number from 0 to"),
        (["acquire", "k" * 100_000, "--lease", "1s"], 254, "the key must be 1 to 512 bytes long, not 100000"),
        (["acquire", b"\xff\xfe", "--lease", "1s"], 254, "the key must be valid Unicode text"),
        (["members", "remove", "nx"], 254, "nx is no member of this cluster"),
    ],
)
async def test_what_can_not_be_asked_is_refused_in_one_line(
    three: RealCluster, arguments: list[str | bytes], code: int, message: str
) -> None:
    await three.serving("n1")
    command = [*LOCKD, *arguments, "--node", f"127.0.0.1:{three.ports['n1']}"]
    got = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, timeout=PATIENCE_S)
    assert (got.returncode, message in got.stderr) == (code, True), got.stderr
    assert got.stderr.count("\n") == 1
