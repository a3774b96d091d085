"""Which scenarios try the rules of a lock, and what that adds to a run."""

from dataclasses import replace

import pytest

from checker.promise_list import of_promises
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.shrinking.candidates import made_explicit
from fencepost.runs import workload_phases
from fencepost.scenario import ScenarioError, dump, load, relay, shipped, suite_file
from fencepost.scenario.brief import dump_brief
from nemesis.nemesis import Nemesis
from tests.fencepost.scenario.random_workloads import loaded
from tests.fencepost.typed import fencepost

RULES = {"rules": True}


@pytest.mark.parametrize("write", [dump, dump_brief])
@pytest.mark.parametrize(("workload", "clients", "plays"), [({}, 3, False), (RULES, 3, True), (RULES, 2, False)])
def test_a_written_scenario_has_a_relay_if_its_run_had(tmp_path, write, workload, clients, plays):
    scenario = loaded(tmp_path / "s.yaml", workload)
    (tmp_path / "repro.yaml").write_text(write(replace(scenario, workload=replace(scenario.workload, clients=clients))))
    assert bool(relay.plan(load(tmp_path / "repro.yaml"))) == plays


@pytest.mark.parametrize("workload", [{"clients": 2}, {"kind": "steady"}, {"lease": "1h"}])
def test_a_workload_that_cannot_try_the_rules_is_refused(tmp_path, workload):
    with pytest.raises(ScenarioError, match=r"workload\.rules"):
        loaded(tmp_path / "s.yaml", RULES | workload)


@pytest.mark.parametrize(
    ("adapter", "pauses"), [("redis-py", False), ("kazoo-semaphore", True), ("postgresql-advisory", False)]
)
def test_a_new_scenario_tries_the_rules(tmp_path, adapter, pauses):
    fencepost("new", "scenario", "s", "--adapter", adapter, cwd=tmp_path)
    scenario = load(tmp_path / "s.yaml")
    assert relay.plan(scenario).pauses == pauses
    assert not relay.plan(replace(scenario, checks=("alone",))).pauses


def test_the_demo_a_new_suite_and_the_release_suite_try_the_rules(tmp_path):
    assert relay.plan(load(shipped.scenarios()["demo"]))
    fencepost("new", "suite", cwd=tmp_path)
    for suite in (tmp_path / "nightly.yaml", shipped.suites()["release"]):
        assert any(relay.plan(entry.load()) for entry in suite_file.load(suite).entries)


def test_a_run_gives_each_rule_a_chance_and_its_calls_can_become_steps(tmp_path):
    cut = {"fault": "partition", "shape": "isolated-leader", "at": "500ms", "for": "4s"}
    checks = ["mutual-exclusion", "fencing", "ghosts"]
    run = simulate(
        loaded(
            tmp_path / "s.yaml", RULES | {"hold": "500ms"}, place="sim", time_limit="5s", nemesis=[cut], checks=checks
        )
    )
    assert run.results.exit_code == 0
    assert {count > 0 for rule, count in of_promises(run.results.chances).items() if rule.row is None} == {True}

    (tmp_path / "steps.yaml").write_text(dump(next(made_explicit(run))))
    cut_ns = next(event.time for event in run.events if event.f == "partition")
    assert load(tmp_path / "steps.yaml").nemesis[0].at_ns == pytest.approx(cut_ns, abs=50e6)


def test_the_times_of_faults_count_from_the_end_of_the_relay(tmp_path, monkeypatch):
    def as_with_a_witness(*parts, **named):
        nemesis = Nemesis(*parts, **named)
        nemesis.origin_ns = 0
        return nemesis

    monkeypatch.setattr(workload_phases, "Nemesis", as_with_a_witness)
    events = simulate(loaded(tmp_path / "s.yaml", RULES, place="sim", nodes=1)).events
    _, main, kill, *_ = (event for event in events if event.f in ("phase", "kill"))
    assert kill.time - main.time == pytest.approx(1e9, rel=0.1)
