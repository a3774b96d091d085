"""A run and a suite count the same bugs."""

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.runs.results import stored_bugs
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
