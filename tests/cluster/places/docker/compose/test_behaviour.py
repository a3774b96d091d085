"""A project with tiers behaves as under `docker compose up`, with Compose 1 and the current one.

The servers in `shop/` start only if their names, mounts and values are right.
"""

from __future__ import annotations

import json
import os
import re
import shutil
from pathlib import Path

import pytest
import yaml

from tests.docker_engine import compose_engine
from tests.fencepost.clusters import team
from tests.fencepost.places.killed_runs import left

pytestmark = [pytest.mark.containers, pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.fixture
def shop(tmp_path, monkeypatch):
    monkeypatch.setenv("COMPOSE_PROFILES", "cluster")
    return Path(shutil.copytree(Path(__file__).with_name("shop"), tmp_path / "shop"))


def put_current_compose_first(monkeypatch):
    monkeypatch.setenv("PATH", f"{Path(team.current_compose()).parent}{os.pathsep}{os.environ['PATH']}")


@pytest.mark.parametrize("compose", ["installed", "current"])
def test_names_mounts_jobs_and_faults_on_a_balancer(shop, compose, monkeypatch):
    if compose == "current":
        put_current_compose_first(monkeypatch)
    code, output = team.fencepost(shop, "run", "s.yaml")
    assert code == 0
    for tier in ("nodes: node-1:8080, node-2:8080", "balancer: balancer", "one-shot job: keys, setup"):
        assert tier in output
    run = shop / "store/latest"
    events = [json.loads(line) for line in (run / "history.jsonl").read_text().splitlines()]
    injected = [one["value"] for one in events if (one.get("value") or {}).get("action") == "injected"]
    assert [one["detail"].get("outage") for one in injected] == [None, True, True, True]
    assert {one.get("node") for one in events if one["type"] == "ok"} == {"balancer:8080"}
    seen = re.findall(r"addresses (.*)", (run / "services/watcher/node.log").read_text())
    assert seen[:4] == ["1 2 1 0", "0 1 1 0", "1 2 1 0", "1 2 0 0"]
    assert not (shop / "keys").exists()
    assert left(shop) == []


@pytest.mark.parametrize("compose", ["installed", "current"])
def test_a_stopped_node_gets_its_grace_period(shop, compose, monkeypatch):
    if compose == "current":
        put_current_compose_first(monkeypatch)
    project = yaml.safe_load((shop / "compose.yaml").read_text())
    slow_exit = {"command": ["sh", "-c", "trap 'sleep 5; exit 0' TERM; python3 /app/server.py & wait"]}
    project["services"]["node"] |= slow_exit
    project["services"]["balancer"] |= slow_exit | {"stop_grace_period": "1s"}
    (shop / "compose.yaml").write_text(yaml.safe_dump(project))
    stops = [{"fault": "stop", "target": [name], "at": "1s", "for": "1s"} for name in ("node-2", "balancer")]
    (shop / "s.yaml").write_text(yaml.safe_dump(yaml.safe_load((shop / "s.yaml").read_text()) | {"nemesis": stops}))
    assert team.fencepost(shop, "run", "s.yaml")[0] == 0
    events = [json.loads(line) for line in (shop / "store/latest/history.jsonl").read_text().splitlines()]
    injected = [one["value"] for one in events if (one.get("value") or {}).get("action") == "injected"]
    killed = {one["targets"][0]: "SIGKILL" in one["evidence"] for one in injected}
    assert killed == {"node-2": False, "balancer": True}


def test_a_failed_hook_is_reported_and_leaves_nothing(shop, monkeypatch):
    put_current_compose_first(monkeypatch)
    hook = {"command": ["python3", "-c", "raise SystemExit('the migration ' + 'failed')"]}
    node = {"image": "localhost/fencepost-python", "expose": [1], "volumes": ["data:/data"], "pre_start": [hook]}
    node["command"] = ["python3", "-V"]
    (shop / "compose.yaml").write_text(yaml.safe_dump({"services": {"node": node}, "volumes": {"data": None}}))
    (shop / "s.yaml").write_text((shop / "s.yaml").read_text().partition("nemesis:")[0])
    code, output = team.fencepost(shop, "run", "s.yaml")
    assert (code, "the migration failed" in output) == (255, True)
    assert (
        compose_engine().containers.list(all=True, filters={"id": re.search(r"hook container (\w+)", output)[1]}) == []
    )
    assert left(shop) == []


def test_cluster_cases_show_that_a_store_behind_the_nodes_forgets_its_locks(shop):
    project = yaml.safe_load((shop / "compose.yaml").read_text())
    services = {name: project["services"][name] for name in ("keys", "node", "balancer")}
    services["node"]["environment"]["OWNER"] = "store"
    services["balancer"]["environment"] = services["node"]["environment"] | {"OWNER": "node", "ROUTE": "/lock"}
    services["store"] = {key: value for key, value in services["node"].items() if key != "deploy"}
    (shop / "compose.yaml").write_text(yaml.safe_dump({"services": services}))
    code, _ = team.fencepost(shop, "test", "toy", "-k", "cluster.service-", "--keep-going")
    result = team.stored(shop, "test.json")
    assert code == 1
    assert {case for failure in result["failures"] for case in failure["cases"]} == {"cluster.service-kill.store"}
    assert result["guarantees"]["other service cut off"]["mutual-exclusion"] == "held"
