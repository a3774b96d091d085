"""The Docker place with real containers: one cluster for most tests, which leave it whole."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import re
import time
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator, Collection, Iterable
from pathlib import Path

import pytest
import pytest_asyncio

from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.node.client import Client
from cluster.places.agents import agent_client as agent_links
from cluster.places.agents.packet_filter import NODE_PORT
from cluster.places.base import Capability, Clock, ClockSetting, Limits, Link, ProcessState
from cluster.places.docker.engine import AGENT_ROLE, HARNESS_LABEL, NODE_ROLE, resources
from cluster.places.docker.place import DockerPlace
from cluster.places.ownership_markers import Harness
from cluster.places.processes.node_log import TAIL_LINES
from cluster.readiness import await_ready
from cluster.systems.base import Launch, NodeView
from cluster.systems.lockd import Lockd, LockdClient
from tests.cluster.cuts import cut_links, until_cut
from tests.cluster.readings import ahead_s
from tests.docker_engine import containers, engine, left
from tests.patience import PATIENCE_S

pytestmark = [pytest.mark.containers, pytest.mark.asyncio(loop_scope="module")]

NODES = ("n1", "n2", "n3")
LINKS = {Link(a, b) for a in NODES for b in NODES if a != b}
N1_ALONE = {link for link in LINKS if "n1" in link}

#: Run in a container: says its port, and answers one connection. A node would hang up on a stranger after a while.
ECHO = """
import socket
server = socket.create_server(("", 0))
print(server.getsockname()[1], flush=True)
there, _ = server.accept()
while ping := there.recv(4096):
    there.sendall(ping)
"""
#: Run in another: connects to it, and pings when it is told to. For each line that it reads, it says how many pings
#: have no answer yet, and whether the other side has acknowledged all.
PINGER = """
import fcntl, select, socket, struct, sys, termios
there, owed = socket.create_connection(sys.argv[1:]), 0
for line in sys.stdin:
    if line.strip() == "ping":
        owed += there.send(b"ping")
    while select.select([there], [], [], 0.5 if owed else 0)[0]:
        owed -= len(there.recv(4096) or sys.exit("the connection was closed"))
    unacknowledged = struct.unpack("i", fcntl.ioctl(there, termios.TIOCOUTQ, b"    "))[0]
    print(owed // len(b"ping"), "unanswered,", "unacknowledged" if unacknowledged else "acknowledged", flush=True)
"""


async def open_place(
    folder: Path, nodes: Iterable[str], *, packet_filter: str | None = None, equipment: Collection[Capability] = ()
) -> DockerPlace:
    engine()
    place = DockerPlace(Lockd(), tuple(nodes), folder, packet_filter=packet_filter)
    place.equip(equipment)
    await place.start()
    readiness = await await_ready(place, place.nodes, PATIENCE_S)
    if not readiness.complete:
        await place.close()
        raise AssertionError(readiness.describe())
    return place


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[DockerPlace]:
    place = await open_place(tmp_path_factory.mktemp("docker"), NODES)
    try:
        yield place
    finally:
        await place.close()
    assert left(place.run) == []


@pytest_asyncio.fixture(loop_scope="module")
async def place(shared: DockerPlace) -> AsyncIterator[DockerPlace]:
    """The shared cluster, whole before and after."""
    yield shared
    await shared.set_cuts([])
    for node in NODES:
        await shared.resume_node(node)
        await shared.start_node(node)
    readiness = await await_ready(shared, NODES, PATIENCE_S)
    assert readiness.complete, readiness.describe()


async def incarnation(place: DockerPlace, node: str) -> int:
    return (await place.system.status(place.address(node), PATIENCE_S)).incarnation


class Pinger:
    """A connection between two nodes' networks that is none of ours, and none of a probe's."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process

    @staticmethod
    @contextlib.asynccontextmanager
    async def open(place: DockerPlace, source: str, target: str) -> AsyncIterator[Pinger]:
        async def python(node: str, *words: str) -> asyncio.subprocess.Process:
            agent = containers(place.run, AGENT_ROLE)[node]
            command = ("docker", "exec", "-i", str(agent.id), "python3", "-c", *words)
            return await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE)

        echo = await python(target, ECHO)
        port = (await echo.stdout.readline()).decode().strip()
        process = await python(source, PINGER, place._node(target).network.inner.host, port)
        pinger = Pinger(process)
        try:
            await pinger.says("ping")
            await pinger.until("0 unanswered, acknowledged")
            yield pinger
        finally:
            await place.set_cuts([])  # the echo ends when it hears the pinger hang up
            for one in (process, echo):
                one.stdin.close()
                await asyncio.wait_for(one.wait(), PATIENCE_S)

    async def says(self, told: str = "look") -> str:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(f"{told}\n".encode())
        said = await asyncio.wait_for(self._process.stdout.readline(), PATIENCE_S)
        assert said, "it has ended"
        return said.decode().strip()

    async def until(self, expected: str) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while (said := await self.says()) != expected:
            assert time.monotonic() < deadline, said


# ---- what is made


async def test_containers_have_few_rights_and_limits(place: DockerPlace) -> None:
    agents, nodes = containers(place.run, AGENT_ROLE), containers(place.run, NODE_ROLE)
    assert agents.keys() == nodes.keys() == set(NODES)
    for node in NODES:
        agent, host = agents[node].attrs["HostConfig"], nodes[node].attrs["HostConfig"]
        assert {right.removeprefix("CAP_") for right in agent["CapAdd"]} == {"NET_ADMIN", "NET_RAW"}
        assert not host["CapAdd"]
        assert host["NetworkMode"] == f"container:{agents[node].id}"
        assert host["CpuQuota"] > 0
        for config in (agent, host):
            assert config["CapDrop"] == ["ALL"]
            assert not config["Privileged"]
            assert config["Init"]
            assert config["Memory"] > 0
            assert config["PidsLimit"] > 0
        assert nodes[node].attrs["Config"]["User"] == f"{os.getuid()}:{os.getgid()}"
        published = agents[node].attrs["NetworkSettings"]["Ports"]
        assert {binding["HostIp"] for bindings in published.values() for binding in bindings} == {"127.0.0.1"}


async def test_everything_bears_who_made_it(place: DockerPlace, shared: DockerPlace) -> None:
    (left,) = resources(engine(), place.run)
    assert (len(left.containers), len(left.networks)) == (6, 2)
    assert left.harness == Harness.this()
    assert left.folder == shared._folder
    for thing in (*left.containers, *left.networks):
        assert Harness.parse(thing.attrs["Labels"][HARNESS_LABEL]) == Harness.this()


async def test_the_network_leads_nowhere_else(place: DockerPlace) -> None:
    inner, outer = (engine().networks.get(f"fencepost-{place.run}-{use}") for use in ("nodes", "clients"))
    assert inner.attrs["Internal"]
    agents = containers(place.run, AGENT_ROLE)
    other = agents["n2"].attrs["NetworkSettings"]["Networks"][outer.name]["IPAddress"]
    dial = f"import socket; socket.create_connection(('{other}', {NODE_PORT}), 1)"
    assert agents["n1"].exec_run(["python3", "-c", dial]).exit_code == 1, "over the network for clients"


async def test_published_ports_lead_to_the_node(place: DockerPlace) -> None:
    for node in NODES:
        status = await place.system.status(place._node(node).network.published, PATIENCE_S)
        assert status.id == node


# ---- processes


async def test_kill_and_start_again_with_its_data_at_the_same_address(place: DockerPlace) -> None:
    before, address = await incarnation(place, "n1"), place.address("n1")
    await place.kill_node("n1")
    await place.kill_node("n1")
    assert await place.state("n1") is ProcessState.DEAD
    assert not await place.system.ready(address, 0.5)
    assert "n1 was terminated by SIGKILL; its log ends:" in await place.account("n1")
    assert Link("n2", "n1") in await cut_links(place)
    assert any((place._folder / "nodes" / "n1" / "data").iterdir())
    await place.start_node("n1")
    assert place.address("n1") == address
    assert (await await_ready(place, NODES, PATIENCE_S)).complete
    assert await incarnation(place, "n1") != before


async def test_starting_a_running_node_changes_nothing(place: DockerPlace) -> None:
    before = await incarnation(place, "n2")
    await place.start_node("n2")
    assert await incarnation(place, "n2") == before


async def test_pause_and_resume(place: DockerPlace) -> None:
    before = await incarnation(place, "n2")
    await place.pause_node("n2")
    await place.pause_node("n2")
    assert await place.state("n2") is ProcessState.PAUSED
    assert containers(place.run, NODE_ROLE)["n2"].status == "paused"
    assert not await place.system.probe(place.address("n2"), 0.3)
    await until_cut(place, {link for link in LINKS if link.target == "n2"})
    await place.resume_node("n2")
    await place.resume_node("n2")
    assert await place.state("n2") is ProcessState.RUNNING
    assert await incarnation(place, "n2") == before


@pytest.mark.slow
async def test_a_paused_node_can_be_killed_and_stopped(place: DockerPlace, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.places.docker.node_base.STOP_BUDGET_S", 30)
    await asyncio.gather(place.pause_node("n1"), place.pause_node("n2"))
    await asyncio.gather(place.kill_node("n1"), place.stop_node("n2"))
    assert [await place.state(node) for node in ("n1", "n2")] == [ProcessState.DEAD] * 2
    assert "n1 was terminated by SIGKILL" in await place.account("n1")
    assert "n2 exited with code 0" in await place.account("n2")


async def test_a_dead_node_is_not_paused(place: DockerPlace) -> None:
    await place.kill_node("n1")
    with pytest.raises(PlaceError, match="cannot pause a node that is not running: n1 was terminated by SIGKILL"):
        await place.pause_node("n1")
    await place.resume_node("n1")
    assert await place.state("n1") is ProcessState.DEAD


async def test_a_node_that_dies_by_itself_is_noticed(place: DockerPlace) -> None:
    containers(place.run, NODE_ROLE)["n3"].kill("SIGUSR1")
    deadline = time.monotonic() + PATIENCE_S
    while await place.state("n3") is not ProcessState.DEAD:
        assert time.monotonic() < deadline
        await asyncio.sleep(0.05)
    account = await place.account("n3")
    assert "n3 was terminated by SIGUSR1" in account
    assert len(account.splitlines()) <= TAIL_LINES + 1


async def test_a_node_whose_end_was_interrupted_is_started_again(place: DockerPlace) -> None:
    before = await incarnation(place, "n1")
    killing = asyncio.create_task(place.kill_node("n1"))
    await asyncio.sleep(0.03)
    killing.cancel()
    await asyncio.wait({killing})
    await place.start_node("n1")
    assert (await await_ready(place, ["n1"], PATIENCE_S)).complete
    assert await incarnation(place, "n1") != before


# ---- links


@pytest.mark.slow
async def test_a_node_is_starved_and_fed_again(place: DockerPlace) -> None:
    assert (await place.usage("n1")).limits == Limits()
    await place.starve_node("n1", Limits(cpu=0.02, memory=200 * 1024 * 1024))
    assert (await place.usage("n1")).limits == Limits(0.02, 200 * 1024 * 1024)
    burner = "import time; end = time.monotonic() + 2\nwhile time.monotonic() < end: pass"
    process = await asyncio.create_subprocess_exec(
        *("docker", "exec", str(containers(place.run, NODE_ROLE)["n1"].id), "python3", "-c", burner)
    )
    began, used = time.monotonic(), (await place.usage("n1")).cpu_ns
    await process.wait()
    assert ((await place.usage("n1")).cpu_ns - used) / 1e9 / (time.monotonic() - began) < 0.04
    await place.kill_node("n1")
    await place.start_node("n1")
    assert (await place.usage("n1")).limits == Limits(0.02, 200 * 1024 * 1024), "also of the next process"
    await place.starve_node("n1", Limits())
    assert (await place.usage("n1")).limits == Limits()
    assert (await await_ready(place, ["n1"], PATIENCE_S)).complete
    if engine().info()["CgroupVersion"] == "1":  # v2 kills the node instead; see tests/emulated
        with pytest.raises(PlaceError, match="limit"):
            await place.starve_node("n1", Limits(memory=6 * 1024 * 1024))  # less than it has by now
    await place.starve_node("n1", Limits())


async def test_exactly_the_links_that_are_named_are_cut(place: DockerPlace) -> None:
    await until_cut(place, set())
    for cuts in ({Link("n1", "n2")}, N1_ALONE, {Link("n2", "n1"), Link("n3", "n1"), Link("n1", "n3")}, LINKS, set()):
        await place.set_cuts(cuts)
        await until_cut(place, cuts)


@pytest.mark.slow
async def test_a_cut_outlives_kill_start_and_pause(place: DockerPlace) -> None:
    await place.set_cuts(N1_ALONE)
    await place.kill_node("n1")
    await place.start_node("n1")
    deadline = time.monotonic() + PATIENCE_S
    while not await place.system.probe(place.address("n1"), 1):
        assert time.monotonic() < deadline, await place.account("n1")
    await until_cut(place, N1_ALONE)
    await place.pause_node("n2")
    await place.set_cuts([Link("n3", "n2")])
    await place.resume_node("n2")
    await until_cut(place, {Link("n3", "n2")})


async def test_what_is_not_there_can_not_be_cut(place: DockerPlace) -> None:
    for link in (Link("n1", "n9"), Link("n2", "n2")):
        with pytest.raises(PlaceError, match=f"there is no link {link.source}->{link.target}"):
            await place.set_cuts([link])
    with pytest.raises(PlaceError, match="there is no node n9"):
        await place.kill_node("n9")


async def test_one_way_cuts_let_the_other_way_flow(place: DockerPlace) -> None:
    await _one_way(place)


async def _one_way(place: DockerPlace) -> None:
    async with Pinger.open(place, "n1", "n2") as pinger:
        await place.set_cuts([Link("n2", "n1")])
        await pinger.says("ping")
        await pinger.until("1 unanswered, acknowledged")  # n2 got the ping, and its answer is lost
        await place.set_cuts([Link("n1", "n2")])
        await pinger.until("0 unanswered, acknowledged")  # what n2 had answered before comes now
        assert await pinger.says("ping") == "1 unanswered, unacknowledged", "n2 does not get it"
        await place.set_cuts([Link("n1", "n2"), Link("n2", "n1")])
        assert await pinger.says("ping") == "2 unanswered, unacknowledged"
        await place.set_cuts([])
        await pinger.until("0 unanswered, acknowledged")  # TCP sends again what was lost


@pytest.mark.slow
async def test_a_cut_that_is_not_renewed_ends(place: DockerPlace, monkeypatch: pytest.MonkeyPatch) -> None:
    await _unrenewed(place, monkeypatch)


async def _unrenewed(place: DockerPlace, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent_links, "CUT_LASTS_S", 2.5)
    monkeypatch.setattr(agent_links, "RENEWAL_INTERVAL_S", 0.5)
    await place._agents.close()
    await place.set_cuts([])
    cuts = {Link("n1", "n2"), Link("n2", "n1")}
    await place.set_cuts(cuts)
    await asyncio.sleep(3)
    await until_cut(place, cuts)  # it is renewed
    await place._agents.close()
    await until_cut(place, set())
    await place.set_cuts([])


@pytest.mark.slow
@pytest.mark.parametrize("name", ["iptables", "iptables-legacy"])
async def test_iptables_does_the_same(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    clients = [Capability.CUT_CLIENTS]
    place = await open_place(tmp_path, ("n1", "n2"), packet_filter=name, equipment=clients)
    try:
        for cuts in ({Link("n1", "n2")}, {Link("n1", "n2"), Link("n2", "n1")}, set()):
            await place.set_cuts(cuts)
            await until_cut(place, cuts)
        await _one_way(place)
        await _unrenewed(place, monkeypatch)
        await _clients_cut(place)
    finally:
        await place.close()
    assert f"filtering with {name}\n" in (tmp_path / "nodes" / "n1" / "agent.log").read_text()


async def test_agents_answer_nobody_without_the_secret(place: DockerPlace) -> None:
    control = place._node("n1").network.control
    reader, writer = await asyncio.open_connection(control.host, control.port)
    writer.write(json.dumps({"secret": "guess", "do": "blocked"}).encode() + b"\n")
    assert await reader.read() == b""
    writer.close()


async def _clients_cut(place: DockerPlace) -> None:
    """In both directions, for clients alone."""
    address = place.client_address("n1")
    assert address != place.address("n1")
    client = await node_client(place, "n1")
    try:
        await client.ping()
        await place.cut_clients(["n1"])
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(client.ping(), 1)
        assert not await place.system.probe(address, 0.5)
        assert await place.system.probe(place.address("n1"), PATIENCE_S), "we reach it all the same"
        assert await place.system.probe(place.client_address("n2"), PATIENCE_S)
        await until_cut(place, set())
        await place.cut_clients([])
        deadline = time.monotonic() + PATIENCE_S
        while not await place.system.probe(address, 1):
            assert time.monotonic() < deadline
        await client.ping()
    finally:
        await client.close()


async def node_client(place: DockerPlace, node: str) -> Client:
    """As clients are, over their way."""
    client = await place.system.connect(place.client_address(node), PATIENCE_S)
    assert isinstance(client, LockdClient)
    return client._client


# ---- clients, clocks, disks, logs


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def equipped(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[DockerPlace]:
    place = await open_place(
        tmp_path_factory.mktemp("equipped"), ("n1", "n2", "n3"), equipment=DockerPlace.capabilities
    )
    try:
        yield place
    finally:
        await place.close()
    assert left(place.run) == []


@pytest.mark.slow
async def test_clients_are_cut_off_alone(equipped: DockerPlace) -> None:
    await _clients_cut(equipped)


@pytest.mark.slow
@pytest.mark.parametrize("clock", list(Clock))
async def test_clocks_are_turned(equipped: DockerPlace, clock: Clock) -> None:
    async def ahead(node: str) -> float:
        return await ahead_s(equipped, node, clock)

    before, other = await ahead("n1"), await ahead("n2")
    await equipped.skew_clock("n1", clock, ClockSetting(5_000_000_000))
    assert await ahead("n1") - before == pytest.approx(5, abs=0.2)
    assert await ahead("n2") - other == pytest.approx(0, abs=0.2), "its own alone, and not the machine's"
    await equipped.reset_clock("n1", clock)
    if clock is Clock.WALL:
        assert await ahead("n1") - before == pytest.approx(0, abs=0.2)
    await equipped.skew_clock("n1", clock, ClockSetting(rate=2.0))
    began = time.monotonic()
    begin = await ahead("n1")
    await asyncio.sleep(1)
    assert 0.5 < await ahead("n1") - begin < time.monotonic() - began + 0.5
    await equipped.reset_clock("n1", clock)


@pytest.mark.slow
async def test_a_process_that_is_started_again_has_the_true_time(equipped: DockerPlace) -> None:
    await equipped.skew_clock("n1", Clock.WALL, ClockSetting(60_000_000_000))
    await equipped.kill_node("n1")
    with pytest.raises(PlaceError, match="cannot access the clock of n1: it is not running"):
        await equipped.skew_clock("n1", Clock.WALL, ClockSetting(1))
    await equipped.start_node("n1")
    assert (await await_ready(equipped, ["n1"], PATIENCE_S)).complete
    asked_ns = time.time_ns()
    status = await equipped.system.status(equipped.address("n1"), PATIENCE_S)
    assert status.wall_ns is not None
    assert asked_ns - 1e9 < status.wall_ns < time.time_ns() + 1e9
    await equipped.reset_clock("n1", Clock.WALL)


@pytest.mark.slow
async def test_disks_stall_and_work_again(equipped: DockerPlace) -> None:
    for node in equipped.nodes:
        await equipped.break_disk(node, DiskMode.STALL)
    client = await equipped.system.connect(equipped.client_address("n1"), 4)
    assert (await client.acquire("stalled", 1000, 0)).type != "ok"
    async with asyncio.timeout(PATIENCE_S):
        while not any([(await equipped.disk_report(node)).hits for node in equipped.nodes]):
            assert (await client.acquire("stalled", 1000, 0)).type != "ok"
            await asyncio.sleep(0.05)
    await client.close()
    for node in equipped.nodes:
        await equipped.break_disk(node, None)
    assert (await await_ready(equipped, equipped.nodes, PATIENCE_S)).complete


@pytest.mark.slow
async def test_logs_are_read_while_they_are_written(equipped: DockerPlace, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.places.docker.node_base.STOP_BUDGET_S", 30)
    _, end = await equipped.read_log("n3", -1)
    async with asyncio.timeout(PATIENCE_S):
        while (more := await equipped.read_log("n3", end)) != (b"", end):  # of an election, say
            assert more[1] == end + len(more[0])
            end = more[1]
    await equipped.stop_node("n3")
    text, later = await equipped.read_log("n3", end)
    assert b"event=stopped" in text
    assert later == end + len(text)
    await equipped.start_node("n3")
    assert (await await_ready(equipped, ["n3"], PATIENCE_S)).complete


# ---- the end


async def test_closing_leaves_logs_and_data_and_nothing_else(tmp_path: Path) -> None:
    place = await open_place(tmp_path, ("n1",))
    await place.pause_node("n1")
    await place.close()
    await place.close()
    assert left(place.run) == []
    assert "event=started" in (tmp_path / "nodes" / "n1" / "node.log").read_text()
    files = [path for path in (tmp_path / "nodes" / "n1" / "data").rglob("*") if path.is_file()]
    assert files
    assert {path.stat().st_uid for path in files} == {os.getuid()}


class NoProgram(Lockd):
    def launch(self, node: NodeView) -> Launch:
        return Launch(["/nowhere/lockd"]) if node.id == "n2" else super().launch(node)


class NoLicence(Lockd):
    def launch(self, node: NodeView) -> Launch:
        if node.id == "n2":
            raise PlaceError("no licence for n2")
        return super().launch(node)


@pytest.mark.slow
async def test_a_program_that_there_is_not_is_told_of(tmp_path: Path) -> None:
    engine()
    place = DockerPlace(NoProgram(), ("n1", "n2"), tmp_path)
    await place.start()
    try:
        readiness = await await_ready(place, ["n2"], PATIENCE_S)
        assert re.search(r"n2 exited with code 127; .*\n.*/nowhere/lockd.*No such file", readiness.missing["n2"])
    finally:
        await place.close()


@pytest.mark.slow
async def test_a_start_that_fails_leaves_nothing_but_logs(tmp_path: Path) -> None:
    engine()
    place = DockerPlace(NoLicence(), ("n1", "n2"), tmp_path)
    with pytest.raises(PlaceError, match="no licence for n2"):
        await place.start()
    assert left(place.run) == []
    assert (tmp_path / "nodes" / "n1" / "agent.log").exists()


@pytest.mark.slow
async def test_a_start_that_is_cancelled_leaves_nothing(tmp_path: Path) -> None:
    engine()
    place = DockerPlace(Lockd(), NODES, tmp_path)
    starting = asyncio.create_task(place.start())
    deadline = time.monotonic() + PATIENCE_S
    while not left(place.run):
        assert time.monotonic() < deadline
        await asyncio.sleep(0.05)
    starting.cancel()
    await asyncio.wait({starting})
    assert starting.cancelled()
    assert left(place.run) == []


@pytest.mark.slow
async def test_an_agent_without_a_working_filter_says_so(tmp_path: Path) -> None:
    engine()
    place = DockerPlace(Lockd(), ("n1",), tmp_path, packet_filter="none")
    with pytest.raises(PlaceError, match=r"the agent of n1 exited with code 1: .*no packet filter works here"):
        await place.start()
    assert left(place.run) == []
