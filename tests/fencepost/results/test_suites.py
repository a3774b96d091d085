"""Tolerating a bug, in any way, hides neither a graver one nor what its run left open."""

from dataclasses import replace
from itertools import permutations
from pathlib import Path

import msgspec
import pytest

from checker import Verdict
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.findings.sightings import REPLAY
from fencepost.gates.suites.sanity_checks import problems, safety_only
from fencepost.gates.suites.summary import Summary, claims_with, result_of
from fencepost.results.gap import Kind
from fencepost.results.lock_test import State
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from tests.fencepost.results.constructed import (
    INVALID,
    MILDEST_FIRST,
    NO_GRANT,
    NO_RIVAL,
    OWN_MINIMUM,
    UNKNOWN,
    case,
    failure,
    lock_test,
    suite_run,
)


def suite(*runs):
    return Summary("night", runs, tuple(problems(runs)))


def accepted(run):
    return replace(run, known="1a2b3c4d")


def with_ending(run, **fields):
    return replace(run, results={**run.results, "run": {**run.run, **fields}})


@pytest.mark.parametrize(("expected", "other"), list(permutations(MILDEST_FIRST, 2)))
def test_an_expected_bug_covers_nothing_graver(expected, other):
    run = suite_run(expect=[expected], **{expected: INVALID, other: INVALID})
    is_graver = MILDEST_FIRST.index(other) > MILDEST_FIRST.index(expected)
    for summary in (suite(run), suite(safety_only(run))):
        assert (summary.exit, [bug.claim for bug in summary.result.all_bugs]) == (
            (1, [other]) if is_graver else (0, [])
        )


@pytest.mark.parametrize("other", MILDEST_FIRST[1:])
def test_fail_on_safety_covers_no_safety_violation(other):
    assert suite(safety_only(suite_run(order=INVALID, **{other: INVALID}))).exit == 1


@pytest.mark.parametrize(
    ("beside", "if_expected", "if_accepted", "if_not_about_safety"),
    [
        ({}, 0, 0, 0),
        ({"failure": "no disk"}, 255, 255, 255),
        ({"failure": "no disk", "interrupted": "SIGINT"}, 255, 255, 255),
        ({"overlap": UNKNOWN}, 2, 2, 2),
        ({"order": UNKNOWN}, 0, 0, 0),
        ({"coverage": NO_GRANT}, 0, 0, 3),
        ({"coverage": OWN_MINIMUM}, 0, 0, 3),
    ],
)
def test_what_a_tolerated_crash_leaves_open(beside, if_expected, if_accepted, if_not_about_safety):
    run = suite_run(crashes=INVALID, **beside)
    tolerated = suite_run(expect=["crashes"], crashes=INVALID, **beside), accepted(run), safety_only(run)
    assert suite(run).exit == 1
    for summary, code in zip(map(suite, tolerated), (if_expected, if_accepted, if_not_about_safety), strict=True):
        assert (summary.exit, bool(summary.gaps)) == (code, bool(code))


@pytest.mark.parametrize("tolerate", [accepted, safety_only])
def test_a_tolerated_bug_hides_no_interruption_and_no_missing_deliberate_bug(tolerate):
    missed = suite_run(expect=["fencing"], order=INVALID)
    runs = suite_run(order=INVALID, interrupted="SIGINT"), missed, with_ending(missed, **{REPLAY: "1a2b3c4d"})
    assert [suite(tolerate(run)).exit for run in runs] == [2, 2, 0]


def test_a_graver_bug_beside_an_expected_one_can_be_accepted():
    assert suite(accepted(suite_run(expect=["order"], order=INVALID, overlap=INVALID))).exit == 0


def test_fail_on_safety_marks_only_unknown_violations_of_availability():
    unnamed = SuiteRun(Path(), "x", Status.VIOLATION)
    for run in (unnamed, accepted(suite_run(order=INVALID)), suite_run(order=INVALID, failure="no disk")):
        assert safety_only(run) == run
    assert suite(unnamed).exit == 1


@pytest.mark.parametrize(
    ("runs", "reasons"),
    [
        ([suite_run()], 0),
        ([suite_run(overlap=UNKNOWN)], 1),
        ([suite_run(coverage=NO_GRANT)], 1),
        ([suite_run(coverage=NO_RIVAL)], 0),
        ([suite_run(coverage=NO_GRANT, order=INVALID)], 0),
        ([replace(suite_run(), disturbed=False), suite_run()], 1),
        ([replace(suite_run(), disturbed=False), replace(suite_run(), disturbed=True)], 0),
        ([suite_run(expect=["order"])], 1),
        ([replace(suite_run(expect=["order"]), planted=False)], 0),
        ([suite_run(expect=["order"], order=INVALID)], 0),
    ],
)
def test_sanity_checks(runs, reasons):
    assert len(suite(*runs).distrust) == reasons


@pytest.mark.parametrize(
    ("ending", "code"), [({}, 0), ({"interrupted": True}, 2), ({"shortage": "full"}, 255), ({"distrust": ("why",)}, 2)]
)
def test_passing_runs_do_not_complete_a_suite(ending, code):
    assert Summary("night", (suite_run(),), **ending).exit == code


def test_a_run_without_a_violation_has_one_blocking_gap():
    result = suite(suite_run(), suite_run(overlap=UNKNOWN, order=UNKNOWN)).result
    assert [gap.kind for gap in result.blocking] == [Kind.UNDECIDED]


def test_a_pass_keeps_its_caveats_unless_it_is_of_a_deliberate_bug():
    runs = suite_run(), suite_run(expect=["order"], order=INVALID)
    warned = [replace(run, results={**run.results, "warnings": ["slow"]}) for run in runs]
    assert [result_of(run).caveats for run in warned] == [["slow"], []]


def test_only_safety_checks_count_as_undecided():
    run = suite_run(fencing=UNKNOWN, order=UNKNOWN, coverage=OWN_MINIMUM)
    assert list(claims_with([run], Verdict.UNKNOWN)) == ["fencing"]


def run_of_test(folder, test, status, **ending):
    write_json(RunFolder(folder).test, msgspec.to_builtins(test))
    return SuiteRun(Path(), "test", status, results={"run": {"folder": str(folder), **ending}})


@pytest.mark.parametrize("tolerate", [accepted, safety_only])
@pytest.mark.parametrize(
    ("other", "ending", "code"),
    [
        (State.HELD, {}, 0),
        (State.ERROR, {}, 255),
        (State.UNKNOWN, {}, 2),
        (State.UNKNOWN, {REPLAY: "1a2b3c4d"}, 0),
    ],
)
def test_a_tolerated_bug_of_a_test_hides_none_of_its_other_cases(tolerate, other, ending, code, tmp_path):
    test = lock_test(case(State.BROKEN), case(other, "other"), failures=[failure("available")])
    assert suite(tolerate(run_of_test(tmp_path, test, Status.VIOLATION, **ending))).exit == code


@pytest.mark.parametrize(("other", "code"), [(State.ERROR, 255), (State.HELD, 0)])
def test_an_expected_bug_of_a_test_hides_no_error(other, code, tmp_path):
    test = lock_test(case(State.BROKEN), case(other, "other"), failures=[failure("available")], problems=["it ended"])
    assert suite(replace(run_of_test(tmp_path, test, Status.PASSED), planted=True)).exit == code


def test_a_suite_names_the_skipped_cases_of_a_test(tmp_path):
    run = run_of_test(tmp_path, lock_test(case(State.NOT_EXERCISED)), Status.PASSED)
    assert [gap.kind for gap in result_of(run).gaps] == [Kind.SKIPPED]
