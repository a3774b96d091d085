"""The guide's scenarios for `image` and `compose`, from the command line."""

from __future__ import annotations

import json
import random
import shutil
import textwrap
import time

import psutil
import pytest

import checker
from checker.faults.known_limits import SERVER_CLOCK
from checker.timeline import Timeline
from tests.docker_engine import compose_engine
from tests.fencepost.clusters import team
from tests.fencepost.places.killed_runs import MOMENT_S_MAX, STAGES, left
from tests.fencepost.started import start
from tests.patience import PATIENCE_S, until

pytestmark = [pytest.mark.slow, pytest.mark.containers, pytest.mark.timeout(900)]

KILLS = len(STAGES)
REDIS = "image: {name: IMAGE, command: --protected-mode no --save '' --requirepass $PW}\nauth: {password: $PW}"


def test_three_etcd_nodes_with_mutual_tls_meet_every_fault(tmp_path):
    image = team.etcd_project(tmp_path)
    assert len((tmp_path / "s.yaml").read_text().splitlines()) <= 15
    code, _ = team.fencepost(tmp_path, "run", "s.yaml")
    assert code == 0
    assert team.stored(tmp_path, "results.json")["coverage"]["faults"] == 5
    assert (
        compose_engine().images.get(image).id == f"sha256:{team.stored(tmp_path, 'versions.json')['subject']['sha256']}"
    )
    assert not any((tmp_path / "data").iterdir())
    assert left(tmp_path) == []


def test_an_audit_is_tied_to_the_image(tmp_path):
    image = team.etcd_project(tmp_path)
    (tmp_path / "suite.yaml").write_text("suite: release\nscenarios: [s.yaml]")
    code, output = team.fencepost(
        tmp_path, "audit", "run", "suite.yaml", "--suite-only", "--subject", image, "--out", "audit"
    )
    assert code == 0
    assert "no run used" not in output
    digest = compose_engine().images.get(image).id.removeprefix("sha256:")
    assert any(digest in file.read_text() for file in (tmp_path / "audit").glob("*.json"))


@pytest.mark.parametrize("jumps", [True, False])
def test_a_jump_of_the_wall_clock_of_redis_is_its_known_limit(tmp_path, jumps):
    scenario = team.example("redis-clock").replace("image: redis:7.2", REDIS.replace("IMAGE", team.redis_image()))
    (tmp_path / "s.yaml").write_text(scenario if jumps else scenario.partition("nemesis:")[0])
    code, output = team.fencepost(tmp_path, "run", "s.yaml")
    team.assert_no_password(tmp_path, output)
    exclusion = json.loads((tmp_path / "store/latest/results.json").read_text())["claims"]["mutual-exclusion"]
    assert code == 0
    assert {one["limit"] for one in exclusion.get("excused", ())} == ({SERVER_CLOCK} if jumps else set())


@pytest.mark.parametrize("seed", range(KILLS))
def test_a_killed_harness_leaves_nothing(tmp_path, seed):
    team.etcd_project(tmp_path)
    chance = random.Random(seed)
    stage = list(STAGES)[seed % len(STAGES)]
    scenario = (tmp_path / "s.yaml").read_text().partition("nemesis:")[0].replace("30s", "6s")
    faults = "[{fault: partition, shape: one, at: 0s, for: 2s}, {fault: pause, target: one, at: 500ms, for: 2s}]"
    (tmp_path / "s.yaml").write_text(f"{scenario}nemesis: {faults}")
    process = start("run", "s.yaml", cwd=tmp_path, long_budgets=True)
    try:
        until(lambda: STAGES[stage](tmp_path) or process.poll() is not None, stage, 5 * PATIENCE_S)
        time.sleep(chance.uniform(0, MOMENT_S_MAX * (3 if "network" in stage else 1)))
        assert process.poll() in (None, 0, 2, 3)
    finally:
        process.kill()
        process.communicate()
    print(f"killed after {stage}, with {left(tmp_path)}")
    until(lambda: left(tmp_path) + processes_in(tmp_path) == [], "nothing is left", 3 * PATIENCE_S)
    assert not any((tmp_path / "data").iterdir())


def processes_in(folder):
    return [one for one in psutil.process_iter(["cwd"]) if (one.info["cwd"] or "").startswith(str(folder))]


def test_the_starter_runs_and_its_violation_is_repeated_in_another_checkout(tmp_path, monkeypatch):
    (mine := tmp_path / "mine").mkdir()
    assert team.fencepost(mine, "new", "service", "own")[0] == 0
    assert team.fencepost(mine, "run", "own.yaml")[0] == 0
    with monkeypatch.context() as shell:
        shell.setenv("CLOCK", "wall")
        code, output = team.fencepost(mine, "run", "own.yaml")
    assert (code, "clock of lock1" in " ".join(output.split())) == (1, True)
    report = shutil.copytree(mine / "store" / "latest", tmp_path / "report")
    theirs = mine.rename(tmp_path / "theirs")
    with (theirs / "own_server.py").open("a") as source:
        source.write("# edited\n")
    code, output = team.fencepost(theirs, "repro", report / "repro.yaml")
    assert (code, "CLOCK=wall" in output, "/app/server.py" in output) == (1, True, True)


#: Replicas behind a balancer that publishes no port, and a client that knows only the balancer's name.
BALANCED = """
services:
  lock:
    image: IMAGE
    command: --protected-mode no --save ''
    expose: [6379]
    deploy: {replicas: 2}
  front:
    image: localhost/fencepost-python
    depends_on: [lock]
    healthcheck: {test: [CMD, python3, -c, "import socket; socket.create_connection(('front', 81))"], interval: 2s}
    command:
      - python3
      - -c
      - |
        import asyncio
        async def pipe(reader, writer):
            while data := await reader.read(9999):
                writer.write(data)
            writer.close()
        async def serve(reader, writer):
            answers, requests = await asyncio.open_connection("lock-1", 6379)
            await asyncio.gather(pipe(reader, requests), pipe(answers, writer))
        async def main():
            await (await asyncio.start_server(serve, port=81)).serve_forever()
        asyncio.run(main())
"""
BY_NAME = """
compose = "compose.yaml"
leader = {"command": ["redis-cli", "info", "commandstats"], "match": "cmdstat_set:"}
"""


def test_requests_to_a_side_service_are_recorded_and_a_command_finds_the_leader(tmp_path):
    (tmp_path / "compose.yaml").write_text(BALANCED.replace("IMAGE", team.redis_image()))
    assert team.fencepost(tmp_path, "new", "library", "own")[0] == 0
    adapter = (tmp_path / "own.py").read_text().replace("server.host, server.port", '"front", 81')
    adapter = adapter.replace('    server = "redis"', textwrap.indent(BY_NAME, "    ") + "#")
    (tmp_path / "own.py").write_text(adapter)
    faults = "[{fault: drop-reply, target: one, at: 1s}, {fault: pause, target: leader, at: 5s, for: 1s}]"
    (tmp_path / "s.yaml").write_text(f"library: own\ntime_limit: 12s\n{team.WORKLOAD}nemesis: {faults}")
    assert team.fencepost(tmp_path, "run", "s.yaml")[0] == 0
    run = tmp_path / "store" / "latest"
    records = [json.loads(line) for line in (run / "wire.jsonl").read_text().splitlines()]
    assert {one["node"] for one in records} == {"front:81"}
    assert "dropped" in {one["kind"] for one in records}
    (pause,) = (one for one in Timeline.of(checker.read(run / "history.jsonl").events).faults if one.kind == "pause")
    assert pause.targets == ("lock-1",)
    assert (run / "nodes" / "n2" / "node.log").samefile(run / "nodes" / "lock-2" / "node.log")


ELECTING = """
import socket

class Electing:
    def __init__(self, server):
        self.address = server.host, server.port
    def ask(self, command):
        with socket.create_connection(self.address, 5) as connection:
            connection.sendall(f"{command}\\r\\n".encode())
            return connection.recv(99)
    def acquire(self, key, lease_s, wait_s):
        if int(self.ask("INCR calls")[1:]) < 10:
            raise ConnectionError("no leader yet")
        return key if self.ask(f"SET {key} 1 NX PX {round(lease_s * 1000)}").startswith(b"+") else None
    def release(self, lock):
        self.ask(f"DEL {lock}")
"""


def test_a_run_begins_only_when_a_service_with_an_open_port_grants_locks(tmp_path):
    (tmp_path / "electing.py").write_text(ELECTING)
    image = f"image: {{name: '{team.redis_image()}', port: 6379, command: --protected-mode no --save ''}}"
    (tmp_path / "s.yaml").write_text(f"library: electing\n{image}\ntime_limit: 3s\nchecks: [errors]\n{team.WORKLOAD}")
    code, _ = team.fencepost(tmp_path, "run", "s.yaml")
    assert code == 0
    assert "no leader yet" not in (tmp_path / "store/latest/history.jsonl").read_text()
