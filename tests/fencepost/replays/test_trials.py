"""What one run shows about a bug, and what a number of runs add up to."""

from dataclasses import replace
from unittest import mock

import pytest

from checker.verdict import Verdict
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import Replay, Shown, Trial, decision, judge
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.evidence import SAMPLE
from fencepost.results.gap import Gap, Kind
from fencepost.runs.analysis import bug_report
from fencepost.runs.interrupts import TIME_WAS_UP
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reproduces import Reproduces
from tests.checker import script
from tests.fencepost.outcomes import scenario
from tests.fencepost.results.constructed import IDLE, INVALID, OVERLAP, UNKNOWN, VALID, claim, outcome
from tests.fencepost.typed import written

BUG = Reproduces((OVERLAP,))
OTHER = outcome(fencing=INVALID)
STEP_FAILED = outcome(asserted=claim(Verdict.INVALID, step="rival"))
EXEMPTED = {"failover": 1}


def stored(run, folder, *entries):
    written(RunFolder(folder).history, script.events("0 acquire a\n0 ok 1"))
    bug_entry.write(folder, entries)
    return replace(run, folder=RunFolder(folder))


@pytest.mark.parametrize(
    ("run", "bug", "shown", "is_clean"),
    [
        (outcome(), BUG, Shown.NOTHING, True),
        (outcome(overlap=INVALID), BUG, Shown.SAME_BUG, False),
        (OTHER, BUG, Shown.OTHER_BUG, True),
        (replace(OTHER, enough="fencing"), BUG, Shown.OTHER_BUG, False),
        (replace(OTHER, failure="no disk"), BUG, Shown.OTHER_BUG, False),
        (replace(OTHER, interrupted="SIGINT"), BUG, Shown.OTHER_BUG, False),
        (replace(outcome(), results=None), BUG, Shown.NO_VERDICT, False),
        (outcome(overlap=replace(VALID, exempted=EXEMPTED)), BUG, Shown.NOTHING, True),
        (outcome(overlap=IDLE, fencing=VALID), BUG, Shown.NOTHING, True),
        (outcome(overlap=replace(IDLE, exempted=EXEMPTED), fencing=VALID), BUG, Shown.DID_NOT_HAPPEN, False),
        (outcome(), Reproduces(("crashes",)), Shown.NOTHING, True),
        (outcome(crashes=replace(IDLE, exempted=EXEMPTED)), Reproduces(("crashes",)), Shown.DID_NOT_HAPPEN, False),
    ],
)
def test_which_runs_are_clean(run, bug, shown, is_clean):
    trial = judge(run, bug)
    assert (trial.shown, trial.is_clean) == (shown, is_clean)


REMARK = replace(UNKNOWN.findings[0], verdict=Verdict.VALID, message="a remark")


@pytest.mark.parametrize(
    ("run", "cause"),
    [
        (outcome(failure="no disk"), "no disk"),
        (outcome(interrupted="SIGINT"), "interrupted"),
        (replace(outcome(), enough=TIME_WAS_UP), "time was up"),
        (outcome(overlap=replace(UNKNOWN, findings=(REMARK, *UNKNOWN.findings))), "why"),
    ],
)
def test_a_run_without_a_verdict_names_its_cause(run, cause):
    trial = judge(run, BUG)
    assert trial.shown is Shown.NO_VERDICT
    assert cause in trial.reason


@pytest.mark.parametrize(
    ("run", "check", "step", "shown"),
    [
        (STEP_FAILED, "asserted", "rival", Shown.SAME_BUG),
        (STEP_FAILED, "asserted", "another", Shown.OTHER_BUG),
        (STEP_FAILED, "asserted", "", Shown.SAME_BUG),
        (OTHER, "fencing", "another", Shown.SAME_BUG),
    ],
)
def test_each_failed_expectation_is_a_bug_of_its_own(run, check, step, shown, tmp_path):
    assert judge(stored(run, tmp_path, BugEntry(check, "")), Reproduces((check,), step=step)).shown is shown


def test_a_reproduced_bug_hides_no_other(tmp_path):
    other, own = BugEntry("crashes", ""), BugEntry(OVERLAP, "")
    trial = judge(stored(outcome(overlap=INVALID, crashes=INVALID), tmp_path, other, own), BUG)
    assert (trial.entry, trial.others) == (own, (other,))


@pytest.mark.parametrize(("findings", "has_entry"), [(INVALID.findings, True), (UNKNOWN.findings, False)])
def test_only_a_violation_replaces_a_missing_entry(findings, has_entry, tmp_path):
    run = stored(outcome(overlap=replace(INVALID, findings=findings)), tmp_path)
    with mock.patch.object(bug_report, "entry_of", return_value=BugEntry(OVERLAP, "")):
        assert (judge(run, Reproduces(("told", OVERLAP))).entry is not None) is has_entry


SHRUNK = replace(scenario(), workload=replace(scenario().workload, load=2), reproduces=BUG.with_rate(1, 3))
ONE_MOVE = replace(scenario(), nemesis=(mock.Mock(listed=lambda _: ("a move",)),), reproduces=BUG)


@pytest.mark.parametrize(
    ("replay", "check", "violated", "shown", "others"),
    [
        (SHRUNK, OVERLAP, ["fencing", "crashes"], Shown.SAME_BUG, ["crashes"]),
        (ONE_MOVE, OVERLAP, ["fencing"], Shown.SAME_BUG, []),
        (SHRUNK, OVERLAP, ["crashes"], Shown.OTHER_BUG, ["crashes"]),
        (SHRUNK, "available", ["fencing"], Shown.OTHER_BUG, ["fencing"]),
        (replace(SHRUNK, reproduces=None), OVERLAP, ["fencing"], Shown.OTHER_BUG, ["fencing"]),
    ],
)
def test_under_random_calls_any_safety_check_may_notice_an_unsafe_bug(replay, check, violated, shown, others, tmp_path):
    run = replace(outcome(**dict.fromkeys(violated, INVALID)), scenario=replay)
    trial = judge(stored(run, tmp_path, *(BugEntry(name, "") for name in violated)), Reproduces((check,)))
    assert (trial.shown, [entry.claim for entry in trial.others]) == (shown, others)


CLEAN = Trial(outcome(), Shown.NOTHING)
FULL_DISK = Gap(Kind.FAILED, "no disk")


@pytest.mark.parametrize(
    ("fields", "is_over", "code"),
    [
        ({}, True, 0),
        ({"needed": 9}, False, 3),
        ({"needed": 9, "stopped": FULL_DISK}, True, 255),
        ({"needed": 9, "trials": (replace(CLEAN, outcome=replace(outcome(), late_signal="SIGINT")),)}, True, 2),
        ({"withdrawn": "an edit"}, True, 3),
        ({"needed": 9, "withdrawn": "an edit"}, False, 3),
        ({"needed": 9, "withdrawn": "an edit", "trials": (CLEAN,) * SAMPLE}, True, 3),
        ({"times": 2}, False, 3),
        ({"times": 1, "situations": 2}, True, 0),
        ({"times": 2, "situations": 2, "trials": (CLEAN, CLEAN)}, True, 3),
    ],
)
def test_when_clean_runs_are_enough(fields, is_over, code):
    replay = replace(Replay(BUG, trials=(CLEAN,)), **fields)
    assert (replay.is_over, replay.exit) == (is_over, code)


def test_another_bug_explains_why_a_replay_has_too_few_runs():
    result = Replay(BUG, needed=9, trials=(judge(OTHER, BUG),)).as_result
    assert (result.exit, result.doubts) == (1, [])


def test_known_limits_are_those_of_a_bug_in_checked_runs():
    trials = (
        judge(outcome(overlap=replace(VALID, exempted=EXEMPTED)), BUG),
        replace(CLEAN, outcome=replace(OTHER, results=None)),
    )
    assert [Replay(bug, trials=trials).known_limits for bug in (BUG, None)] == [["failover"], []]


@pytest.mark.parametrize(
    ("place", "has_steps", "runs", "varies", "by_seed"),
    [
        ("sim", True, 3, True, True),
        ("sim", True, 1, False, False),
        ("sim", False, 3, False, False),
        ("local", True, 3, True, False),
    ],
)
def test_which_replays_differ_from_run_to_run(place, has_steps, runs, varies, by_seed):
    workload = replace(scenario().workload, steps=(mock.sentinel.step,) if has_steps else None)
    story = replace(scenario(), place=place, workload=workload, reproduces=BUG.with_rate(1, runs))
    assert (decision.varies(story), decision.varies_by_seed(story)) == (varies, by_seed)


def test_a_test_runs_once_and_is_no_search():
    test = replace(scenario(), test=LockTestSpec())
    assert (decision.varies(test), decision.is_search(test)) == (False, False)
