"""A search on a cluster draws node faults and lock states, and a nightly suite runs it after the test."""

import functools

import pytest
import yaml

from cluster.places.base import Capability
from cluster.places.docker.compose import project as compose_project
from fencepost.ci import workflow
from fencepost.locktest import seeded_runs
from fencepost.locktest.clusters import disk_faults
from fencepost.scenario import fault_plan, load, suite_file
from fencepost.scenario.rules.validation import rule_violations
from fencepost.suites.planning import Plan

COMPOSE = "services:\n" + "".join(f"  lock{n}: {{image: 'lock:dev', expose: [8080]}}\n" for n in (1, 2, 3))
ADAPTER = """
class Lock:
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
"""
WORKLOAD = "time_limit: 45s\nworkload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 5s, hold: 100ms}\n"


@pytest.fixture
def project(tmp_path, monkeypatch):
    (tmp_path / "compose.yaml").write_text(COMPOSE)
    (tmp_path / "team_client.py").write_text(ADAPTER)
    (tmp_path / "service.py").write_text("class Table:\n    def acquire(self): ...\n    def release(self): ...\n")
    monkeypatch.chdir(tmp_path)
    # Compose takes half a second to resolve the file, which these tests load many times.
    monkeypatch.setattr(compose_project, "load", functools.cache(compose_project.load))
    return tmp_path


def scenario_in(project, fields):
    (project / "s.yaml").write_text(f"library: team_client\n{WORKLOAD}{fields}")
    return load(project / "s.yaml")


def test_a_few_seeds_give_every_kind_of_node_fault(project):
    scenario = scenario_in(project, "compose: compose.yaml")
    drawn = [seeded_runs.draw(scenario, seed) for seed in range(3 * seeded_runs.CYCLE)]
    assert drawn[1] == seeded_runs.draw(scenario, 1)
    assert not [problem for one in (drawn[1], drawn[6]) for problem in rule_violations(one)]
    scripted = [one for one in drawn if one.workload.steps]
    assert {"partition", "kill", "pause", "delay", "clock"} <= {one.fault for run in scripted for one in run.nemesis}
    assert len({(run.workload.steps, run.nemesis) for run in scripted}) == len(scripted) == 15
    assert [one.seed for one in drawn if one.test] == [6, 13, 20]


def test_sequences_mix_all_faults_and_do_not_wait_for_recovery(project, monkeypatch):
    monkeypatch.setattr(disk_faults, "unsupported", lambda _: None)
    commands = "{compact: c, transfer: t, remove-member: r, add-member: a}"
    scenario = scenario_in(project, f"compose: {{file: compose.yaml, commands: {commands}}}\nleader: /leader")
    runs = [seeded_runs.draw(scenario, seed) for seed in range(1, 60, 2) if seed % seeded_runs.CYCLE < 5]
    moves = [one for run in runs for one in run.nemesis if one.id.startswith("fault")]
    kinds = {"kill", "stop", "pause", "partition", "flapping", "reset", "delay", "power-cut", "disk-stall"}
    assert {one.fault for one in moves} == {*kinds, "command", "transfer", "membership"}
    assert any("before" in one.given() for one in moves)
    later = [one for one in moves if one.id.startswith("fault-b")]
    assert all(len(one.after) == 1 and one.after[0].startswith("fault") and not one.until for one in later)
    assert all([one.id for one in run.nemesis].count("isolation-3") == 1 for run in runs)
    if Capability.CUT_POWER in fault_plan.capabilities(scenario):
        assert not [problem for run in runs[:4] for problem in rule_violations(run)]


def test_a_declared_wall_clock_is_not_shifted(project):
    (project / "team_client.py").write_text(ADAPTER + "    promises = {'clock': 'wall'}\n")
    scenario = scenario_in(project, "compose: compose.yaml")
    assert "clock" not in {one.fault for seed in range(14) for one in seeded_runs.draw(scenario, seed).nemesis}


@pytest.mark.parametrize(
    ("fields", "targets"),
    [
        ("compose: compose.yaml", {("lock1",), ("lock2",), ("lock3",)}),
        ("compose: compose.yaml\nleader: {command: is-leader}", {"leader"}),
    ],
)
def test_random_faults_take_the_leader_away(project, fields, targets):
    faults = fault_plan.faults(scenario_in(project, f"{fields}\nnemesis: random"))
    assert targets <= {one.target for one in faults if one.fault in ("kill", "pause") or one.shape == "one"}
    assert sum((one.fault, one.target) == ("client-pause", "holder") for one in faults) >= 4


def test_a_compose_file_and_an_adapter_get_a_suite_that_tests_once_and_then_searches(project, monkeypatch):
    monkeypatch.setattr(workflow.install_source, "url", lambda: "https://example.org/fencepost.whl")  # builds no wheel
    workflow.write("github", project)
    entry = {"compose": "../compose.yaml"}
    listed = yaml.safe_load(workflow.SUITE.read_text())["scenarios"]
    assert listed == [{"test": "../team_client", **entry}, {"fuzz": "../team_client", **entry}]

    def night(seed):
        plan = Plan(suite_file.load(workflow.SUITE).entries, seed=seed, budget_s=1800)
        jobs = [plan.next(spent_s) for spent_s in (0, 400, 1600)]
        assert plan.next(1790) is None
        return jobs

    first, second = night(1), night(2)
    assert [job.place for job in first] == [0, 1, 1]
    assert first[0].entry.load().test.only == ()
    runs = [job.entry.load() for job in (*first[1:], *second[1:])]
    assert len({run.seed for run in runs}) == len(runs)
    assert all(run.nemesis or run.test.only for run in runs)
