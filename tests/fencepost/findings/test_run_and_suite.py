"""A run and a suite count the same bugs."""

import pytest

import checker
from fencepost.basics.run_folder import RunFolder
from fencepost.results.bugs import bug_marks, same_bug
from fencepost.results.diagnosis.blame import Blame
from fencepost.runs.analysis import stored_bugs
from tests.fencepost.suites.made_up_runs import Story, night

BROKE = "agreement", "broken invariant: n1 failed: entry 9 would be overwritten", {"kind": "failure"}
STAYED_DOWN = "recovery", "node n1 did not serve again after healing", {"kind": "not-ready"}


def exited(node):
    return "crashes", f"node {node} exited by itself", {"kind": "exit", "node": node, "exited_s": 3.0}


@pytest.mark.parametrize(
    ("others", "count"),
    [
        ([BROKE, exited("n1"), STAYED_DOWN], 1),
        ([BROKE, exited("n2")], 2),
        ([exited("n1"), STAYED_DOWN], 2),
        ([exited("n2"), STAYED_DOWN], 3),
    ],
)
def test_a_dead_node_is_part_of_the_bug_that_stopped_it(others, count, tmp_path):
    entry = Story().overlap(1).run(tmp_path)
    for claim, message, data in others:
        finding = {"verdict": "invalid", "message": message, "data": data}
        entry.results["claims"][claim] = {"verdict": "invalid", "findings": [finding]}
    assert len(stored_bugs.read(RunFolder(entry.folder), entry.results)) == len(night(tmp_path, entry)[1].new) == count


def marks(story):
    results = checker.check(story.events(), ["mutual-exclusion", "fencing"])
    finding = results.claims[results.violated[0]].findings[0]
    return list(bug_marks.of_violation(Blame(finding, checker.History.of(story.events()), [], 3)))


@pytest.mark.parametrize("symptom", [Story.overlap, Story.stale_token])
@pytest.mark.parametrize(
    ("faults", "is_same"),
    [
        ([("kill", 5.1, 5.2)], True),
        ([("pause", 2, 3), ("kill", 5.1, 5.2)], True),
        ([("kill", 2, 3)], False),
        ([("kill", 5.1, 5.2), ("pause", 5.3, 5.4)], False),
        ([], False),
    ],
)
def test_what_one_server_forgets_at_a_restart_is_one_bug_in_a_case_and_a_scenario(symptom, faults, is_same):
    case, scenario = symptom(Story(), 1).fault("kill", 1.1, 1.2), symptom(Story(), 5)
    for fault in faults:
        scenario.fault(*fault)
    assert same_bug.share_a_mark(marks(case), marks(scenario)) == is_same
