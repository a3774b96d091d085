"""Which scenarios have keepers, and what they add to a run."""

from dataclasses import replace
from pathlib import Path

import pytest

from checker.chance_counts import ONE_HOLDER
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.libraries import fixture_scenario
from fencepost.campaigns.shrinking.candidates import made_explicit
from fencepost.scenario import ScenarioError, dump, keepers, load, override, shipped
from fencepost.scenario.brief import dump_brief
from tests.fencepost.scenario.random_workloads import KILL, loaded
from tests.fencepost.typed import fencepost


@pytest.mark.parametrize(
    ("fields", "count"),
    [
        ({}, 5),
        ({"nemesis": "random", "time_limit": "30s"}, 5),
        ({"nemesis": [{**KILL, "target": "follower"}]}, 5),
        ({"workload": {"keepers": 0}}, 0),
        ({"workload": {"keepers": 4}, "place": "sim"}, 4),
        ({"place": "sim"}, 0),
        ({"nemesis": []}, 0),
        ({"nemesis": [{**KILL, "fault": "client-pause", "target": "holder"}]}, 0),
        ({"workload": {"steps": [{"client": 0, "do": "acquire"}]}}, 0),
        ({"reproduces": {"checks": ["fencing"]}}, 0),
    ],
)
def test_a_written_scenario_keeps_its_number_of_keepers(tmp_path, fields, count):
    scenario = loaded(tmp_path / "s.yaml", **fields)
    assert keepers.count(scenario) == count
    for name, write in (("repro.yaml", dump), ("copy.yaml", dump), ("brief.yaml", dump_brief)):
        (tmp_path / name).write_text(write(scenario))
        assert keepers.count(load(tmp_path / name)) == count


def test_the_default_follows_the_options(tmp_path):
    scenario = loaded(tmp_path / "s.yaml")
    assert [keepers.count(override(scenario, **option)) for option in ({"nodes": 5}, {"place": "sim"})] == [7, 0]


def test_the_runs_of_earlier_releases_have_none(tmp_path):
    assert keepers.count(loaded(tmp_path / "repro.yaml")) == 0
    (tmp_path / "versions.json").write_text('{"system": {"name": "lockd"}}')
    assert keepers.count(loaded(tmp_path / "scenario.yaml")) == 0


@pytest.mark.parametrize(
    "workload", [{"keepers": 1}, {"keepers": -1}, {"keepers": 2, "load": 2}, {"keepers": 2, "kind": "steady"}]
)
def test_keepers_that_could_show_nothing_are_refused(tmp_path, workload):
    with pytest.raises(ScenarioError, match=r"workload\.keepers"):
        loaded(tmp_path / "s.yaml", workload)


def test_a_fault_until_the_time_limit_has_a_chance_and_its_calls_can_become_steps(tmp_path):
    fields = {"nemesis": [{**KILL, "target": "all"}], "checks": ["mutual-exclusion", "ghosts", "available"]}
    run = simulate(loaded(tmp_path / "s.yaml", {"keepers": 5}, place="sim", **fields))
    assert (run.results.exit_code, run.results.chances["kill"][ONE_HOLDER].chances) == (0, 2)
    (tmp_path / "steps.yaml").write_text(dump(next(made_explicit(run))))
    assert simulate(load(tmp_path / "steps.yaml")).violated == ()


@pytest.mark.slow
@pytest.mark.release
def test_the_demo_has_a_chance_under_each_kind_of_fault():
    demo = load(shipped.find(Path("demo")))
    results = simulate(replace(demo, place="sim", workload=replace(demo.workload, keepers=keepers.count(demo)))).results
    assert results.exit_code == 0
    assert all(results.chances[spec.fault][ONE_HOLDER].chances for spec in demo.nemesis)


@pytest.mark.parametrize(("library", "targets"), [("redis-py", ["one"]), ("etcd-lock", ["leader", "all"])])
def test_the_pytest_fixture_keeps_locks_across_a_failover_and_a_restart(tmp_path, library, targets):
    fixture_scenario.write(tmp_path / "s.yaml", fixture_scenario.scenario(library, ["kill"], {}, "quick"))
    scenario = load(tmp_path / "s.yaml")
    assert [spec.target for spec in scenario.nemesis] == targets
    assert keepers.plan(scenario).abandoned


def test_an_audit_with_keepers_verifies(tmp_path):
    """The verifier shares no rule with the checker, so it must know by itself which keys the final phase leaves out."""
    loaded(tmp_path / "s.yaml", {"keepers": 5}, place="sim", time_limit="8s", checks=["mutual-exclusion", "ghosts"])
    assert fencepost("audit", "s.yaml", "--subject", "s.yaml", "--out", "audit", cwd=tmp_path).returncode == 0
    done = fencepost("audit", "verify", "audit", cwd=tmp_path)
    assert done.returncode == 0, done.stdout
