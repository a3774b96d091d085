"""How a finding's runs and states add up from night to night."""

from dataclasses import replace

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.findings.replay_record import Tally, added, evidence, story_id, story_of
from fencepost.results.evidence import ReplayCounts
from fencepost.scenario import read
from tests.fencepost.results.constructed import ABSENT, FIXED, SEEN, WITHDRAWN, tracked

LOAD = """time_limit: 9s
workload: {kind: mutex, clients: 2, keys: 1, rate: 9/s, lease: 2s, hold: 10ms, keepers: 0}
nemesis: [{fault: kill, target: all, at: 1s, for: 1s}]
"""
FAILED = Tally("old", "", True, "story", 2, 3)
CLEAN = Tally("new", "", False, "story", 0, 4)
SIGHTED = Tally("old", "", True)
RETOLD = replace(FAILED, story="another")


@pytest.mark.parametrize(
    ("record", "tally", "after"),
    [
        ([], FAILED, [FAILED]),
        ([FAILED], FAILED, [replace(FAILED, failures=4, chances=6)]),
        ([FAILED], CLEAN, [FAILED, CLEAN]),
        ([FAILED], SIGHTED, [FAILED]),
        ([SIGHTED], FAILED, [FAILED]),
        ([FAILED], RETOLD, [FAILED, RETOLD]),
    ],
)
def test_only_runs_of_one_story_on_one_build_are_merged(record, tally, after):
    assert list(added(record, tally)) == after


@pytest.mark.parametrize(
    ("record", "counts"),
    [
        ([FAILED, CLEAN], (2, 3, 4)),
        ([RETOLD, CLEAN], (0, 0, 4)),
        ([FAILED, CLEAN, replace(SIGHTED, build="new")], (2, 7, 0)),
        ([FAILED, replace(CLEAN, fixed=True), FAILED], (4, 6, 0)),
    ],
)
def test_clean_runs_count_only_on_code_that_has_never_shown_the_bug(record, counts):
    assert evidence(record, "story", ReplayCounts()) == ReplayCounts(*counts)


def test_a_story_keeps_the_digest_that_stores_have(tmp_path):
    run = RunFolder(tmp_path)
    assert story_of(run) == ""
    run.scenario.write_text(LOAD)
    assert story_of(run) == ""
    assert story_id(read(run.scenario)) == "9e3d58b3f358"
    run.scenario.write_text("workload: {steps: [{client: 0, do: acquire}]}")
    assert story_of(run) == "3e3c1488bf45"


@pytest.mark.parametrize(
    ("later", "state", "is_closed", "has_returned"),
    [
        ([], "new", False, False),
        ([SEEN], "ongoing", False, False),
        ([replace(SEEN, news=("f1",))], "new", False, False),
        ([ABSENT], "not seen", False, False),
        ([ABSENT, SEEN], "ongoing", False, False),
        ([FIXED, ABSENT], "resolved", True, False),
        ([FIXED, SEEN], "new", False, True),
        ([WITHDRAWN], "no longer checked", True, False),
        ([WITHDRAWN, ABSENT], "not seen", False, False),
        ([WITHDRAWN, SEEN], "new", False, False),
    ],
)
def test_the_state_of_a_bug_after_later_nights(later, state, is_closed, has_returned):
    bug = tracked(nights=(SEEN, *later))
    assert (bug.state, bug.is_closed, bug.has_returned) == (state, is_closed, has_returned)
