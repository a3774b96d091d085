"""A service under a real systemd: faults reach it and nothing else, and the hosts are left as they were."""

import json
import shlex
import socket
import sys
import threading
from pathlib import Path

import pytest

from cluster.errors import PlaceError
from cluster.places.base import Capability, Clock, ClockSetting, Link, ProcessState
from cluster.places.ssh import turns
from cluster.places.ssh.connection import Connection
from cluster.places.ssh.place import SshPlace
from cluster.readiness import await_ready
from cluster.systems.server import Server, shell
from fencepost.basics.exits import Exit
from fencepost.scenario import hosts_file
from tests import ssh_hosts
from tests.fencepost.places.hosted_lock import ADAPTER, SECONDS, run
from tests.fencepost.started import history_has, start
from tests.patience import PATIENCE_S, until

pytestmark = [pytest.mark.slow, pytest.mark.containers]

UNIT = """[Service]
User=redis
StateDirectory=kv
ExecStart=/usr/bin/redis-server --port 6400 --protected-mode no --dir /var/lib/kv --save '' {}
Restart=always
RestartSec=0
"""
DURABLE, FORGETFUL = UNIT.format("--appendonly yes --appendfsync always"), UNIT.format("")
FORKING = UNIT.format("--daemonize yes --pidfile /var/lib/kv/pid") + "Type=forking\nPIDFile=/var/lib/kv/pid\n"
BYSTANDER = "[Unit]\nRequires=kv.service\n[Service]\nExecStart=/usr/bin/redis-server --port 6500 --protected-mode no\n"
SYSTEM = """
from cluster.systems.base import NodeCounts
from cluster.systems.server import Server

class Single(Server):
    name, program, node_counts = "kv", "/usr/bin/redis-server", NodeCounts(1)
    hello, welcome = b"PING\\r\\n", b"+PONG"
    systemd_unit, port_numbers = "kv", {"main": 6400}
"""
#: The lock is never released, so a later run finds it in the unit's data.
STORY = """
library: lock:Promising
place: ssh
hosts: lab.yaml
workload:
  lease: 10m
  steps:
    - {id: own, client: 0, do: acquire, needs: granted}
    - {after: down.healed, client: 1, do: acquire, retry: 3s, expect: refused}
nemesis:
  - {id: down, fault: kill, target: all, after: own, for: 1s}
"""


class Redis(Server):
    name, program = "kv", "/usr/bin/redis-server"
    hello, welcome = b"PING\r\n", b"+PONG"


class Unit(Redis):
    systemd_unit = "kv"


class OwnUser(Redis):
    """It also listens on a port that it does not declare."""

    run_as = "redis"

    def launch(self, node):
        server = 'redis-server --protected-mode no --appendonly yes --dir "$1" --port'
        return shell(f"redis-server --protected-mode no --port 6401 & exec {server} 6400", node.data)


class Launcher(Redis):
    def launch(self, node):
        return shell("exec sudo systemctl start --wait kv")


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with ssh_hosts.lab(tmp_path_factory.mktemp("hosts"), 2, user=ssh_hosts.ADMIN, systemd=True) as made:
        yield made


@pytest.fixture
def lab(shared_lab, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in (("hosted_system.py", SYSTEM), ("lock.py", ADAPTER), ("story.yaml", STORY)):
        Path(name).write_text(text)
    shared_lab.hosts_file(Path("lab.yaml"))
    yield shared_lab
    shared_lab.run(0, "systemctl stop kv other; rm -rf /var/lib/kv")
    assert shared_lab.all_left() == []


def install(lab, text, name="kv"):
    lab.run(0, f"printf %s {shlex.quote(text)} >/etc/systemd/system/{name}.service; systemctl daemon-reload")


def shown(lab, unit, *names):
    return [lab.run(0, f"systemctl show -P {name} {unit}").strip() for name in names]


def answers(lab, source, port):
    return "PONG" in lab.run(source, f"timeout 3 redis-cli -h {lab.hosts[0].address} -p {port} ping")


@pytest.fixture
async def started(lab, tmp_path):
    places = []

    async def start_place(system, nodes=("n1",), **options):
        hosts = hosts_file.load(lab.hosts_file(Path("lab.yaml"), node_port=6400))
        places.append(place := SshPlace(system, nodes, tmp_path, hosts=hosts, **options))
        place.equip([Capability.KILL, Capability.PAUSE, Capability.CUT_LINKS, Capability.TURN_WALL_CLOCKS])
        await place.start()
        assert (await await_ready(place, nodes, PATIENCE_S)).complete
        return place

    yield start_place
    for place in places:
        await place.close()


@pytest.mark.release
def test_a_forgetful_unit_fails_and_its_fix_is_another_release_that_passes(lab):
    releases = set()
    for unit, expected in ((FORGETFUL, Exit.VIOLATED), (DURABLE, Exit.VALID)):
        install(lab, unit)
        code, output, errors = run("run", "story.yaml")
        assert code == expected, output + errors
        assert Path("store/latest/nodes/n1/node.log").read_text().count("Ready to accept") == 2
        assert shown(lab, "kv", "ActiveState", "Restart") == ["inactive", "always"]
        releases.add(json.loads(Path("store/latest/versions.json").read_text())["subject"]["code_sha256"])
    assert len(releases) == 2


@pytest.mark.parametrize("packet_filter", [pytest.param("nft", marks=pytest.mark.release), "iptables"])
async def test_a_partition_cuts_every_port_of_the_service_and_no_other(lab, started, packet_filter):
    install(lab, BYSTANDER.replace("Requires=kv.service", ""), "other")
    lab.run(0, "systemctl start other")
    place = await started(OwnUser(), ("n1", "n2"), packet_filter=packet_filter)
    ports = 6400, 6401, 6500
    until(lambda: all(answers(lab, 1, port) for port in ports), "all servers answer")
    await place.set_cuts([Link("n1", "n2"), Link("n2", "n1")])
    assert not answers(lab, 1, 6400)
    await place.set_cuts([Link("n2", "n1")])
    assert (answers(lab, 1, 6500), answers(lab, 1, 6401)) == (True, False)


@pytest.mark.parametrize(("system", "unit"), [(Unit, DURABLE), (Unit, FORKING), (OwnUser, "")], ids=range(3))
async def test_process_and_clock_faults_reach_the_server(lab, started, system, unit):
    install(lab, unit)
    place = await started(system())
    assert lab.run(0, "ps -o user= -p $(pgrep -f '[*]:6400')").split() == ["redis"]

    def days_ahead():
        host, server, _ = map(int, lab.run(0, "date +%s; redis-cli -p 6400 time").split())
        return round((server - host) / 86_400)

    await place.skew_clock("n1", Clock.WALL, ClockSetting(86_400 * 10**9))
    assert days_ahead() == 1
    await place.reset_clock("n1", Clock.WALL)
    assert days_ahead() == 0
    for inject, state, heal in (
        (place.pause_node, ProcessState.PAUSED, place.resume_node),
        (place.kill_node, ProcessState.DEAD, place.start_node),
        (place.stop_node, ProcessState.DEAD, place.start_node),
    ):
        await inject("n1")
        assert (answers(lab, 0, 6400), await place.state("n1")) == (False, state)
        await heal("n1")
        until(lambda: answers(lab, 0, 6400), "the server answers again")


async def test_a_fault_that_hits_only_the_launcher_is_refused(lab, started):
    install(lab, DURABLE)
    place = await started(Launcher())
    with pytest.raises(PlaceError, match="systemd_unit"):
        await place.skew_clock("n1", Clock.WALL, ClockSetting(10**9))
    with pytest.raises(PlaceError, match="systemd_unit"):
        await place.kill_node("n1")
    assert await place.state("n1") is ProcessState.RUNNING


def test_the_run_after_a_killed_one_restores_the_unit_with_its_data(lab):
    install(lab, DURABLE)
    install(lab, BYSTANDER, "other")
    lab.run(0, "systemctl start other")
    until(lambda: "OK" in lab.run(0, "redis-cli -p 6400 set ours kept"), "the unit serves")
    bystander = shown(lab, "other", "MainPID")
    Path("long.yaml").write_text(STORY.replace("kill", "pause").replace("for: 1s", "for: 5m"))
    with start("run", "long.yaml", cwd=Path.cwd(), long_budgets=True) as killed:
        try:
            until(lambda: history_has(Path.cwd(), '"pause"', '"injected"'), "the pause", SECONDS)
        finally:
            killed.kill()
    code, output, errors = run("run", "story.yaml")
    assert code == Exit.VALID, output + errors
    assert shown(lab, "kv", "ActiveState", "Restart") == ["active", "always"]
    until(lambda: "kept" in lab.run(0, "redis-cli -p 6400 get ours"), "the unit has its data")
    assert shown(lab, "other", "MainPID") == bystander


def drop(connection):
    connection._transport().sock.shutdown(socket.SHUT_RDWR)


def test_a_command_is_repeated_after_a_dropped_connection(lab):
    def drop_once_begun():
        until(lambda: "begun" in lab.run(0, "ls /tmp"), "the command runs")
        drop(connection)

    connection = Connection(lab.hosts[0])
    threading.Thread(target=drop_once_begun).start()
    command = ["sh", "-c", "mkdir /tmp/begun && sleep 60; echo done"]
    assert connection.output(command, budget_s=PATIENCE_S, again=True) == b"done\n"
    connection.close()


def test_a_run_keeps_its_turn_over_a_dropped_connection(lab):
    first, second, waits = turns._Hold(lab.hosts[0]), turns._Hold(lab.hosts[0]), threading.Event()
    first.take(print)
    waiter = threading.Thread(target=second.take, args=[lambda _: waits.set()], daemon=True)
    waiter.start()
    assert waits.wait(PATIENCE_S)
    before = first._channel
    drop(first._connection)
    until(lambda: first._channel is not before, "the first run has reconnected")
    waiter.join(2 * turns.HEARTBEAT_S)
    assert (first.lost, waiter.is_alive()) == (None, True)
    first.release()
    waiter.join(PATIENCE_S)
    assert not waiter.is_alive()
    second.release()


RELAY = """
import os, select, socket, sys
sock = socket.create_connection(sys.argv[1:])
while data := os.read(source := select.select([0, sock.fileno()], [], [])[0][0], 4096):
    os.write(1 if source else sock.fileno(), data)
"""


@pytest.mark.parametrize("route", ["ProxyJump plain@gate", f"ProxyCommand {sys.executable} relay.py %h %p"], ids="JC")
def test_an_openssh_configuration_leads_to_the_host(lab, route):
    target, gate = lab.hosts
    Path("relay.py").write_text(RELAY)
    Path("config").write_text(
        f"Host db\nHostName {target.address}\n{route}\nHost gate\nHostName {gate.address}\n"
        f"Host *\nUser admin\nIdentityFile {gate.key}\nUserKnownHostsFile {gate.known_hosts}\n"
    )
    Path("lab.yaml").write_text("ssh_config: config\nhosts: [db]\n")
    connection = Connection(hosts_file.load(Path("lab.yaml"))[0])
    source = connection.output(["printenv", "SSH_CLIENT"], budget_s=PATIENCE_S).split()[0].decode()
    connection.close()
    assert (source == gate.address) == ("Jump" in route)
    install(lab, DURABLE)
    code, output, errors = run("run", "story.yaml")
    assert code == Exit.VALID, output + errors
