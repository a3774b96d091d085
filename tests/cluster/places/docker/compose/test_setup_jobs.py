"""Clients start when a project's one-shot jobs have ended."""

from __future__ import annotations

import os
import pickle
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
import yaml

from cluster import places
from cluster.container_spec import Deployment, Role, Tier
from cluster.errors import PlaceError
from cluster.places.base import ProcessState
from cluster.places.docker.compose import place, setup_jobs
from tests.fencepost.clusters import team
from tests.patience import PATIENCE_S


def job(polls, code=0):
    """Return a container that exits after it was seen running `polls` times."""
    states = iter([ProcessState.RUNNING] * polls)
    return AsyncMock(
        state=AsyncMock(side_effect=lambda: next(states, ProcessState.DEAD)),
        exit_code=AsyncMock(return_value=code),
        account=AsyncMock(return_value="its log"),
    )


@pytest.fixture(autouse=True)
def nothing_overdue(tmp_path, monkeypatch):
    monkeypatch.setattr(setup_jobs.overdue, "path", tmp_path / "overdue")


def jobs(*required):
    """Return the jobs `a` and `b`, with one service that depends on `b` for each value of `required`."""
    users = {f"user{number}": {"depends_on": {"b": {"required": one}}} for number, one in enumerate(required)}
    return setup_jobs.SetupJobs({"a": {}, "b": {}, **users}, "ab")


@pytest.mark.parametrize(("budget_s", "running"), [(PATIENCE_S, []), (0, ["b"])])
async def test_jobs_are_awaited_within_a_budget(budget_s, running):
    assert await jobs().wait({"a": job(0), "b": job(3)}, budget_s) == running


@pytest.mark.parametrize("required", [(), (True,), (False, True)])
async def test_a_failed_job_is_reported_with_its_log(required):
    with pytest.raises(PlaceError, match="its log"):
        await jobs(*required).wait({"a": job(1000), "b": job(1, code=3)}, PATIENCE_S)


async def test_a_failed_optional_job_is_one_notice_and_the_others_are_still_awaited():
    awaited = jobs(False, False)
    assert await awaited.wait({"a": job(3), "b": job(1, code=3)}, PATIENCE_S) == []
    assert ["its log" in notice for notice in awaited.notices] == [True]


async def test_no_later_cluster_waits_for_a_job_that_did_not_end(monkeypatch):
    sent = pickle.dumps(places.prepared(Deployment(image="lock")))
    assert await jobs().wait({"a": job(0), "b": job(1000)}, 0) == ["b"]
    monkeypatch.setattr(setup_jobs, "overdue", setup_jobs.Overdue())  # as in the process of another cluster
    places.preload("docker", pickle.loads(sent))
    endless = job(1000)
    assert await jobs().wait({"a": job(2), "b": endless}, PATIENCE_S) == ["b"]
    assert endless.state.await_count == 3


@pytest.mark.parametrize(("grace_s", "polls"), [(PATIENCE_S, 3), (0, 1)])
async def test_a_possible_job_is_awaited_briefly_and_may_go_on(grace_s, polls, monkeypatch):
    monkeypatch.setattr(setup_jobs, "POSSIBLE_JOB_S", grace_s)
    container = job(2)
    assert await setup_jobs.SetupJobs({"a": {}}, (), ["a"]).wait({"a": container}, PATIENCE_S) == []
    assert container.state.await_count == polls


def test_the_awaited_jobs_are_named_before_the_start():
    services = {"store": {}, "seed": {}, "tools": {"stdin_open": True}}
    tiers = (Tier(Role.NODES, ("store",)), Tier(Role.JOB, ("seed", "tools")))
    lines = place._summary({"services": services}, Deployment(services=("store",), tiers=tiers), {"store": 1})
    (awaited,) = (line for line in lines if "ready_timeout" in line)
    assert ("seed" in awaited, "tools" in awaited, "restart" in awaited) == (True, False, True)


@pytest.mark.parametrize(
    ("service", "ends"),
    [
        ({"command": "sh -c 'sleep 5; create'"}, True),
        ({"command": "sh -c 'while true; do create && break; sleep 1; done'"}, True),
        ({"command": ["sleep", "infinity"]}, False),
        ({"entrypoint": "tail -f /dev/null"}, False),
        ({"stdin_open": True}, False),
    ],
)
def test_a_toolbox_is_not_awaited(service, ends):
    assert setup_jobs.ends(service) == ends


@pytest.mark.containers
@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_job_that_no_service_waits_for_ends_before_the_run(tmp_path):
    image = team.redis_image()
    waits = ["redis-cli", "--no-raw", "-h", "store", "blpop", "nothing", "15"]
    services = {
        "store": {"image": image, "command": ["--protected-mode", "no", "--save", ""]},
        "setup": {"image": image, "entrypoint": waits, "depends_on": ["store"], "restart": "on-failure"},
    }
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump({"services": services}))
    (tmp_path / "s.yaml").write_text(f"library: redis-py\ncompose: compose.yaml\ntime_limit: 3s\n{team.WORKLOAD}")
    team.fencepost(tmp_path, "run", "s.yaml")
    assert (tmp_path / "store/latest/history.jsonl").exists()
    # Without the wait, the job would have been removed before it printed its reply.
    assert "(nil)" in (tmp_path / "store/latest/services/setup/node.log").read_text()


@pytest.mark.containers
@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_run_passes_beside_a_failed_optional_job_and_an_endless_one(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{Path(team.current_compose()).parent}{os.pathsep}{os.environ['PATH']}")
    image = team.redis_image()
    optional = {"seed": {"condition": "service_completed_successfully", "required": False}}
    pings = ["redis-cli", "-h", "store", "-r", "-1", "-i", "1", "ping"]
    services = {
        "store": {"image": image, "command": ["--protected-mode", "no", "--save", ""], "depends_on": optional},
        "seed": {"image": image, "entrypoint": ["redis-cli", "-h", "127.0.0.1", "-p", "1", "ping"]},
        "job-worker": {"image": image, "entrypoint": pings, "depends_on": ["store"], "restart": "on-failure"},
    }
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump({"services": services}))
    (tmp_path / "s.yaml").write_text(f"library: redis-py\ncompose: compose.yaml\ntime_limit: 3s\n{team.WORKLOAD}")
    code, output = team.fencepost(tmp_path, "run", "s.yaml")
    assert (code, "optional job failed: seed" in output, "the job job-worker" in output) == (0, True, False)


@pytest.mark.containers
@pytest.mark.slow
def test_a_job_that_looks_like_a_node_is_found_out_and_the_answer_runs(tmp_path):
    node = {"image": team.redis_image(), "command": ["--protected-mode", "no", "--save", ""]}
    services = {"store1": node, "store2": node | {"command": ["--version"]}}
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump({"services": services}))
    scenario = f"library: redis-py\ntime_limit: 3s\n{team.WORKLOAD}\n"
    (tmp_path / "s.yaml").write_text(f"{scenario}compose: compose.yaml")
    answer = "compose: {file: FILE, services: [store1]}"
    code, output = team.fencepost(tmp_path, "run", "s.yaml")
    assert (code, answer in output) == (255, True), output
    (tmp_path / "s.yaml").write_text(scenario + answer.replace("FILE", "compose.yaml"))
    code, output = team.fencepost(tmp_path, "run", "s.yaml")
    assert code == 0, output
