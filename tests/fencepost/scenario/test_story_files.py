"""Reading, validating and writing stories."""

from __future__ import annotations

import pytest

from fencepost.scenario import ScenarioError, dump, load, story_order
from fencepost.scenario.brief import dump_brief, fitted
from fencepost.scenario.rules import likely_mistakes
from tests.fencepost.typed import fencepost

STORY = """\
library: etcd-lock
roles: {old: leader, new: leader}
repeat: 2
workload:
  load: 3
  steps:
    - {id: takeover, after: cut, client: 1, node: new, do: acquire, retry: 9s, needs: granted}
    - {id: first, client: 0, node: old, do: acquire, key: billing}
    - {id: check, after: takeover, client: 0, do: release, expect: [no, error], within: 2s}
    - {id: back, after: [cut.healed, old.serves], do: lead, node: old}
nemesis:
  - {id: crash, fault: kill, target: first.node, after: back, when: {log: x, node: new}, until: new.leads}
  - {id: cut, fault: partition, target: old, after: first, until: check}
"""


@pytest.fixture
def read(tmp_path):
    def loaded(text):
        (tmp_path / "s.yaml").write_text(text)
        return load(tmp_path / "s.yaml")

    return loaded


@pytest.mark.parametrize("write", [dump, dump_brief])
def test_a_story_reads_back_as_it_was_written(read, write):
    scenario = read(STORY)
    assert read(write(scenario)) == scenario == fitted(scenario)


def test_the_brief_form_adds_only_the_name_nodes_and_checks(read):
    assert len(dump_brief(read(STORY)).splitlines()) == len(STORY.splitlines()) + 3


def test_a_story_is_told_in_its_order(read):
    names = [line.split()[0] for line in story_order.lines(read(STORY))]
    assert names == ["first", "cut", "takeover", "check", "back", "crash"]


@pytest.mark.parametrize(
    ("right", "wrong", "line"),
    [
        ("new: leader", "new: leder", 2),
        ("new: leader", "new: primary", 2),
        ("new: leader", "new: leader, n1: one", 2),
        ("new: leader", "new: leader, a: one, b: one", 2),
        ("{old: leader, new: leader}", "{old: n1, new: n1}", 2),
        ("repeat: 2", "repeat: 0", 3),
        ("node: new, do", "node: neu, do", 7),
        ("needs: granted", "needs: lost", 7),
        ("expect: [no, error], ", "", 9),
        ("do: release", "do: release, node: new", 9),
        ("old.serves", "odl.serves", 10),
        ("old.serves", "old.serving", 10),
        ("do: lead, node: old", "do: lead", 10),
        ("do: lead", "do: lead, client: 0", 10),
        ("first.node", "frist.node", 12),
        ("x, node: new", "x, node: n7", 12),
        ("target: old", "target: odl", 13),
        ("target: old", "cuts: [[old, odl]]", 13),
        ("target: old", "target: holder", 13),
        (", until: check", "", 13),
        ("until: check", "until: back", 6),
        ("client: 1", "client: 0", 6),
    ],
)
def test_a_mistake_is_reported_at_its_line(read, right, wrong, line):
    with pytest.raises(ScenarioError) as refusal:
        read(STORY.replace(right, wrong))
    assert {problem.line for problem in refusal.value.problems} == {line}


def test_without_a_leader_probe_each_use_of_the_leader_is_named(read):
    with pytest.raises(ScenarioError) as refusal:
        read(STORY.replace("etcd-lock", "redlock-py") + "nodes: 3")
    assert {problem.line for problem in refusal.value.problems} == {2, 10, 12}


@pytest.mark.parametrize(
    ("wrong", "offered"), [("old.ready", "old.serves"), ("n2", "n2.leads"), ("cut.over", "cut.healed")]
)
def test_an_unknown_event_gets_the_events_of_its_subject(read, wrong, offered):
    with pytest.raises(ScenarioError, match=offered):
        read(STORY.replace("old.serves", wrong))


def test_a_renewal_has_the_lease_of_its_acquire(read):
    scenario = read("workload: {lease: 2s, steps: [{client: 0, do: acquire, lease: 5s}, {client: 0, do: renew}]}")
    assert scenario.workload.steps[1].value == (("lease_ms", 5000),)
    assert read(dump_brief(scenario)) == scenario


def script(steps, faults=(), top=""):
    steps, faults = (", ".join(f"{{{part}}}" for part in parts) for parts in (steps, faults))
    return f"place: sim\nnodes: 3\nroles: {{a: one}}\nworkload: {{steps: [{steps}]}}\nnemesis: [{faults}]\n{top}"


TAKE, FREE = "id: take, client: 0, do: acquire", "id: free, client: 0, do: release"
DOWN = "id: f, fault: kill, target: a, until: take"
STALL = "id: f, fault: disk-stall, target: a, until: g.started"


@pytest.mark.parametrize(
    ("steps", "faults", "dead", "alive"),
    [
        ([f"{TAKE}, needs: X", FREE], [], "refused", "answered"),
        ([f"{TAKE}, expect: refused", FREE, "after: X, client: 1, do: acquire"], [], "free", "take"),
        ([f"{TAKE}, needs: X, expect: refused"], [], "granted", "answered"),
        ([f"{TAKE}, after: [f, X.serves]"], [DOWN], "a", "n1"),
        (["id: take, after: f, do: lead, node: X"], [DOWN], "a", "n1"),
        ([TAKE], ["fault: pause, target: a, until: X.leads"], "a", "n1"),
        ([TAKE], [STALL, "id: g, fault: X, target: a, after: f, for: 1s"], "disk-slow", "disk-error"),
    ],
)
def test_what_can_never_happen_is_refused(read, steps, faults, dead, alive):
    read(script(steps, faults).replace("X", alive))
    with pytest.raises(ScenarioError):
        read(script(steps, faults).replace("X", dead))


@pytest.mark.parametrize(
    ("steps", "top", "fields"),
    [
        ([TAKE, FREE, "client: 1, do: acquire, key: other"], "", ["workload.steps[0]"]),
        ([f"{TAKE}, key: job", "client: 1, do: acquire"], "", []),
        ([f"{TAKE}, expect: refused", FREE], "", ["workload.steps[1]"]),
        (["client: 0, do: acquire, retry: 9s, must_serve: true"], "", ["workload.steps[0]"]),
        ([TAKE], "fail_on_log: '[fatal]'", ["fail_on_log"]),
        ([f"{TAKE}, when: {{log: '[WARN] slow'}}"], "", ["workload.steps[0].when"]),
    ],
)
def test_a_likely_mistake_gets_a_warning(read, steps, top, fields):
    assert [text.partition(":")[0] for text in likely_mistakes.warnings(read(script(steps, top=top)))] == fields


@pytest.mark.parametrize("verb", ["held", "lost"])
def test_yes_answers_the_question_that_the_step_asks(read, verb):
    scenario = read(f"library: redis-py\nworkload: {{steps: [{{{TAKE}}}, {{client: 0, do: {verb}, expect: yes}}]}}")
    assert read(dump(scenario)).workload.steps[1].expect == (verb,)


def test_a_fault_comes_before_the_steps_that_follow_its_end(read):
    steps = TAKE, "id: rival, after: take, client: 1, do: acquire", "id: late, after: rival, client: 0, do: release"
    scenario = read(script(steps, ["id: cut, fault: partition, target: a, after: take, until: rival"]))
    assert [line.split()[0] for line in story_order.lines(scenario)] == ["take", "cut", "rival", "late"]


def test_a_repeated_step_ends_at_its_event(read):
    steps = f"{TAKE}, retry: 10s, until: enough", "id: enough, at: 5s, do: wait", "id: late, at: 7s, do: wait"
    scenario = read(script(steps, ["id: lag, fault: partition, target: a, after: take, for: 1s"]))
    assert [line.split()[0] for line in story_order.lines(scenario)] == ["take", "enough", "lag", "late"]


@pytest.mark.parametrize(
    ("step", "fault", "warnings"),
    [
        ("after: f, node: a, needs: granted", DOWN, 1),
        ("after: f, node: a, expect: answered", DOWN.replace("kill", "pause"), 1),
        ("after: f, node: a, expect: [refused, error]", DOWN, 0),
        ("after: f, node: leader, needs: granted", DOWN, 0),
        ("after: f, node: a, needs: granted", f"{DOWN}, for: 1s", 0),
        ("after: f, node: a, needs: granted", f"{DOWN}.started", 0),
        ("node: a, needs: granted", DOWN, 0),
    ],
)
def test_a_step_that_requires_an_answer_from_a_dead_node_gets_a_warning(read, step, fault, warnings):
    assert len(list(likely_mistakes.warnings(read(script([f"{TAKE}, {step}"], [fault]))))) == warnings


@pytest.mark.parametrize(("client", "warnings", "code"), [(0, 1, 3), (1, 0, 0)])
def test_a_plain_script_whose_steps_wait_for_one_another_does_not_pass(read, tmp_path, client, warnings, code):
    steps = [f"{TAKE}, after: other", f"id: other, client: {client}, do: acquire"]
    scenario = read(script(steps).replace("roles: {a: one}", ""))
    assert len(list(likely_mistakes.warnings(scenario))) == warnings
    assert fencepost("run", "s.yaml", cwd=tmp_path).returncode == code
