"""A replay meets the report's situation, whichever node wins the election."""

import itertools
from dataclasses import replace

import pytest

from fencepost.campaigns import replays
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.runs.analysis import repro_file
from fencepost.scenario import fault_plan, load, read
from fencepost.scenario.by_role import by_role
from tests.fencepost.replays import outcomes
from tests.fencepost.report.renewing import Script
from tests.fencepost.typed import written

LOAD = "nodes: 3\ntime_limit: 10s\nworkload: {kind: mutex, clients: 9, keys: 8, rate: 40/s, lease: 5s, hold: 100ms}\n"
OLD = LOAD + "nemesis: [{fault: partition, cuts: [[n1, n3], [n2, n3], [n3, n1], [n3, n2]], at: 3s, for: 5s}]\n"
SCRIPT = """nodes: 3
place: sim
mutant: commit-with-minority
workload:
  lease: 10s
  steps:
    - {id: own, after: cut, client: %d, do: acquire}
    - {id: rival, after: own, client: %d, do: acquire, retry: 5s}
nemesis: [{id: cut, fault: partition, shape: isolated-leader, at: 1s, for: 6s}]
checks: [mutual-exclusion]
"""


def scenario_of(text, folder, name="repro.yaml"):
    (folder / name).write_text(text)
    return load(folder / name)


def elections(**elected_s):
    script = Script()
    for term, (node, time_s) in enumerate(elected_s.items(), 1):
        script.note(time_s, "leader", node=node, term=term)
    return script.events


@pytest.mark.parametrize(
    ("killed", "targets"),
    [
        (["n3"], ["leader"]),
        (["n3", "n1"], ["leader", "leader"]),
        (["n2", "n2"], [("follower1",), ("follower1",)]),
        (["n3", "n3"], [("leader1",), ("leader1",)]),
        (["n1, n2"], [("follower1", "follower2")]),
        (["n1, n2, n3"], ["all"]),
    ],
)
def test_a_fault_keeps_the_role_of_its_node(tmp_path, killed, targets):
    faults = (
        f"\n- {{fault: kill, target: [{node}], at: {1 + 4 * turn}s, for: 1s}}" for turn, node in enumerate(killed)
    )
    scenario = repro_file.with_roles(scenario_of(f"{LOAD}nemesis:{''.join(faults)}", tmp_path), elections(n3=0, n1=2))
    repro_file.write(tmp_path / "written.yaml", scenario)
    assert [fault.target for fault in load(tmp_path / "written.yaml").nemesis] == targets
    assert all(role.startswith(kind) for role, kind in scenario.roles.items())


def test_a_script_by_role_fails_after_other_elections(tmp_path):
    runs = (simulate(scenario_of(SCRIPT % (client, (client + 1) % 3), tmp_path)) for client in range(3))
    failed = next(run for run in runs if run.violated)
    story = repro_file.with_roles(failed.scenario, failed.events)
    assert not all(simulate(replace(failed.scenario, seed=seed)).violated for seed in range(1, 5))
    assert all(simulate(replace(story, seed=seed)).violated for seed in range(1, 5))


def replayed(scenario, folder, elect, *, is_fixed=False, times=None):
    """Replay a bug that shows if the leader is cut off. `elect` maps the node that is cut off to the leader."""
    numbers = itertools.count()

    def run(scenario, *_, **__):
        (fault,) = scenario.nemesis
        ends = [end for link in fault.cuts or () for end in link]
        cut_off = max(ends, key=ends.count, default="n1")
        leader = cut_off if fault.needs_leader else elect(cut_off)
        result = outcomes.LOST if leader == cut_off and not is_fixed else outcomes.PASSED
        outcome = outcomes.of(scenario, folder / str(next(numbers)), result)
        written(outcome.folder.history, elections(**{leader: 0}))
        return outcome

    return replays.replay(scenario, replays.wanted(scenario), folder, times=times, run=run)


def another(node):
    return "n2" if node == "n1" else "n1"


@pytest.mark.parametrize("has_probe", [True, False])
@pytest.mark.parametrize("leader", ["n1", "n2", "n3"])
def test_a_report_with_names_tries_each_node(tmp_path, monkeypatch, leader, has_probe):
    monkeypatch.setattr(fault_plan, "has_leader", lambda _: has_probe)
    scenario = scenario_of(OLD, tmp_path)
    assert replayed(scenario, tmp_path, lambda _: leader).exit == 1
    assert replayed(scenario, tmp_path, lambda _: leader, is_fixed=True).exit == 0


@pytest.mark.parametrize("times", [None, 2, 10])
def test_runs_that_all_missed_the_leader_give_no_verdict(tmp_path, times):
    assert replayed(scenario_of(OLD, tmp_path), tmp_path, another, times=times).exit == 3


@pytest.mark.parametrize("name", ["repro.yaml", "bug.yaml"])
def test_a_single_run_can_pass_under_any_name(tmp_path, name):
    scenario = scenario_of(OLD + "expect: {invalid: [mutual-exclusion]}", tmp_path, name)
    assert replayed(scenario, tmp_path, another, times=1).exit == 0


def test_an_old_report_gets_its_roles_from_its_history(tmp_path):
    written(tmp_path / "history.jsonl", elections(n3=0))
    assert replayed(scenario_of(OLD, tmp_path), tmp_path, another, times=3).seen == 3


def test_the_nodes_that_an_author_named_stay(tmp_path):
    scenario = scenario_of(OLD + "expect: {invalid: [mutual-exclusion]}", tmp_path, "mine.yaml")
    assert all(run.scenario == scenario for run in replayed(scenario, tmp_path, another).outcomes)


def test_the_node_that_a_command_is_about_gets_a_role_too(tmp_path):
    fault = "{fault: command, name: evict, target: [n2], node: n3, at: 1s, for: 1s}"
    (tmp_path / "s.yaml").write_text(f"{LOAD}nemesis: [{fault}]")
    scenario = by_role(read(tmp_path / "s.yaml"), elections(n3=0))
    (command,) = scenario.nemesis
    assert [scenario.roles[role] for role in (*command.target, dict(command.options)["node"])] == ["follower", "leader"]
