"""A search on a cluster draws periods of load and faults, and a nightly suite runs it after the test."""

import functools
import random

import pytest
import yaml

from cluster.places.docker.compose import project as compose_project
from fencepost.campaigns.locktest import seeded_runs
from fencepost.campaigns.locktest.clusters import cases, disk_faults
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.periods import modes, periods
from fencepost.gates.ci import workflow
from fencepost.gates.suites.planning import Plan
from fencepost.scenario import ScenarioError, fault_plan, load, suite_file
from fencepost.scenario.lock_test import SearchSpec
from fencepost.scenario.rules.validation import rule_violations

pytestmark = pytest.mark.usefixtures("compose_once")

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


def plan_of(scenario):
    subject = subject_of(seeded_runs.search(scenario, 0, None, SearchSpec()))
    return cases.Plan(subject, subject.base)


@pytest.mark.live
@pytest.mark.slow
def test_periods_use_every_fault_and_command_and_are_valid_scenarios(project, monkeypatch):
    monkeypatch.setattr(disk_faults, "unsupported", lambda _: None)
    commands = "{compact: c, transfer: t, remove-member: r, add-member: a}"
    plan = plan_of(scenario_in(project, f"compose: {{file: compose.yaml, commands: {commands}}}\nleader: /leader"))
    usable, tried, drawn = periods.usable_kinds(plan), set(), []
    assert {"kill", "stop", "pause", "partition", "clock", "delay", "command", "transfer", "membership"} <= {*usable}
    for draws in map(random.Random, range(50)):
        mode = draws.choice(modes.LAP)
        tried.update(kinds := mode.draw_kinds(usable, draws, tried))
        drawn.append(periods.draw(plan, kinds, draws, periods.Bounds(), mode))
    assert tried == set(usable)
    assert all(len({getattr(one.workload, name) for one in drawn}) > 1 for name in ("rate", "keys", "lease_ms"))
    everything = periods.draw(plan, usable, random.Random(0), periods.Bounds())
    assert not [problem for one in (everything, periods.alone(plan, 1)) for problem in rule_violations(one)]


def test_a_fault_that_the_lock_need_not_survive_is_left_out_with_its_reason(project):
    (project / "team_client.py").write_text(ADAPTER + "    promises = {'clock': 'wall', 'fsync': 'deferred'}\n")
    plan = plan_of(scenario_in(project, "compose: compose.yaml"))
    assert {"clock", "power-cut"} <= periods.ruled_out(plan).keys() - set(periods.usable_kinds(plan))


def test_a_lock_that_relies_on_its_clients_clocks_still_meets_jumps_of_the_servers(project):
    (project / "team_client.py").write_text(ADAPTER + "    unpromised = ['clocks']\n")
    assert "clock" not in periods.ruled_out(plan_of(scenario_in(project, "compose: compose.yaml")))


def test_a_renewed_lease_lasts_four_times_the_longest_outage(project):
    (project / "team_client.py").write_text(ADAPTER + "    promises = {'lease': 'renewed'}\n")
    plan = plan_of(scenario_in(project, "compose: compose.yaml"))
    drawn = (periods.draw(plan, ["kill"], random.Random(seed), periods.Bounds(outage_s=25)) for seed in range(12))
    assert {one.workload.lease_ms for one in drawn} == {100_000}


@pytest.mark.parametrize("fields", ["", "kinds: [disk-wipe]", "kinds: [command]", "kinds: [kill], every: 20s"])
def test_a_walk_that_cannot_run_is_refused(project, fields):
    walk = "compose: compose.yaml\nnemesis: {fault: random, pace: cluster, at: 0s, for: 10s, %s}"
    assert scenario_in(project, walk % "kinds: [kill]").nemesis[0].is_walk
    with pytest.raises(ScenarioError):
        scenario_in(project, walk % fields)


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


@pytest.mark.live
@pytest.mark.slow
def test_a_compose_file_and_an_adapter_get_a_suite_that_tests_once_and_then_searches(project, monkeypatch):
    monkeypatch.setattr(workflow.install_source, "url", lambda: "https://example.org/fencepost.whl")  # builds no wheel
    workflow.write("github", project)
    entry = {"compose": "../compose.yaml"}
    listed = yaml.safe_load(workflow.SUITE.read_text())["scenarios"]
    assert listed == [{"test": "../team_client", **entry}, {"fuzz": "../team_client", **entry}]

    def night(seed):
        plan = Plan(suite_file.load(workflow.SUITE).entries, seed=seed, budget_s=1800)
        jobs = [plan.next(0)]
        plan.took(jobs[0], 400)
        jobs += [plan.next(400), plan.next(1600)]
        assert plan.next(1790) is None
        return jobs

    first, second = night(1), night(2)
    assert [job.place for job in first] == [0, 1, 1]
    assert first[0].entry.load().test.only == ()
    runs = [job.entry.load() for job in (*first[1:], *second[1:])]
    assert len({run.seed for run in runs}) == len(runs)
    assert all(run.test.search.keep_going for run in runs)
    assert [run.test.limit_s for run in runs[:2]] == [1394, 194]
