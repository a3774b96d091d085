"""From the verdicts of a run's checks to its exit code and its status."""

from dataclasses import replace
from itertools import product

import pytest

from checker.verdict import ClaimResult, Verdict
from fencepost.campaigns.fuzzing.simulated import fuzz
from fencepost.gates.histories.outcome import Outcome as CheckedHistory
from fencepost.results.gap import Gap, Kind
from fencepost.results.of_run import below_floor, result_of
from fencepost.results.result import Result, decide
from fencepost.scenario import Expectation, ScenarioError, read
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.scenario.writer import dump_repro
from tests.fencepost.results.constructed import (
    EXCUSABLE,
    IDLE,
    INVALID,
    NO_GRANT,
    NO_STORY,
    NOT_PROMISED,
    OVERLAP,
    OWN_MINIMUM,
    UNEXPLAINED,
    UNKNOWN,
    VALID,
    outcome,
    results,
)

VERDICTS = (None, VALID, INVALID, UNKNOWN, EXCUSABLE, NOT_PROMISED, IDLE)
COVERAGES = (None, VALID, NO_GRANT, NO_STORY, OWN_MINIMUM, UNEXPLAINED)
SCENARIO = "place: sim\nworkload: {steps: [{client: 0, do: acquire}]}\nchecks: [fencing]\n"
EXCUSING = Expectation(excused=(OVERLAP,))


def test_the_checker_has_the_exit_code_and_the_verdict_of_decide():
    for overlap, order, coverage in product(VERDICTS, VERDICTS, (*COVERAGES, IDLE)):
        checked = results(overlap, coverage, order=order)
        assert decide(result_of(checked)) == (checked.verdict, checked.exit_code), checked


@pytest.mark.parametrize("expect", [Expectation(), EXCUSING, Expectation(("order",)), Expectation((OVERLAP,))])
def test_an_expectation_is_met_exactly_if_decide_lets_the_run_pass(expect):
    for overlap, order, coverage in product(VERDICTS, VERDICTS, COVERAGES):
        run = outcome(expect, overlap=overlap, order=order, coverage=coverage)
        assert expect.met_by(run.results) == run.expected, run.results


@pytest.mark.parametrize(
    ("run", "code", "gaps"),
    [
        ({}, 0, []),
        ({"overlap": None}, 0, []),
        ({"overlap": IDLE}, 2, [Kind.UNDECIDED]),
        ({"order": IDLE}, 0, []),
        ({"overlap": ClaimResult(Verdict.INVALID, judged=0)}, 1, []),
        ({"coverage": replace(OWN_MINIMUM, verdict=Verdict.VALID)}, 0, []),
        ({"coverage": UNEXPLAINED}, 3, [Kind.TOO_LITTLE]),
        ({"coverage": NO_GRANT}, 3, [Kind.TOO_LITTLE]),
        ({"coverage": NO_GRANT, "overlap": UNKNOWN}, 3, [Kind.TOO_LITTLE] * 2),
        ({"coverage": OWN_MINIMUM, "overlap": UNKNOWN}, 2, [Kind.TOO_LITTLE, Kind.UNDECIDED]),
        ({"coverage": NO_GRANT, "order": INVALID}, 1, []),
        ({"coverage": NO_GRANT, "order": INVALID, "overlap": UNKNOWN}, 1, [Kind.UNDECIDED]),
        ({"coverage": NO_STORY, "order": INVALID}, 1, [Kind.TOO_LITTLE]),
        ({"coverage": OWN_MINIMUM, "order": INVALID}, 1, [Kind.TOO_LITTLE]),
        ({"interrupted": "SIGINT"}, 2, [Kind.INCOMPLETE]),
        ({"failure": "no disk", "order": INVALID}, 255, [Kind.FAILED]),
        ({"failure": "no disk", "overlap": INVALID}, 1, [Kind.FAILED]),
        ({"failure": "no disk", "crashes": INVALID}, 1, [Kind.FAILED]),
    ],
)
def test_what_a_run_leaves_open(run, code, gaps):
    result = outcome(**run).result
    assert (result.exit, [gap.kind for gap in result.doubts]) == (code, gaps)


@pytest.mark.parametrize(
    ("expect", "run", "status"),
    [
        ([], {"overlap": EXCUSABLE}, "unknown"),
        (EXCUSING, {"overlap": EXCUSABLE}, "passed"),
        (EXCUSING, {"overlap": replace(EXCUSABLE, findings=(*EXCUSABLE.findings, *UNKNOWN.findings))}, "unknown"),
        (EXCUSING, {"overlap": replace(EXCUSABLE, verdict=Verdict.INVALID)}, "violation"),
        (EXCUSING, {"overlap": EXCUSABLE, "coverage": OWN_MINIMUM}, "coverage"),
        (["order"], {}, "expectation-not-met"),
        (["order"], {"interrupted": "SIGINT"}, "unknown"),
        (["order"], {"available": INVALID}, "violation"),
        (["order", "available"], {"available": INVALID}, "violation"),
        (["order"], {"order": INVALID}, "passed"),
        (["order"], {"order": INVALID, "interrupted": "SIGINT"}, "passed"),
        (["order"], {"order": INVALID, "available": UNKNOWN, "coverage": OWN_MINIMUM}, "passed"),
        (["order"], {"order": INVALID, "overlap": UNKNOWN}, "unknown"),
        (["order"], {"order": INVALID, "overlap": INVALID, "failure": "no disk"}, "violation"),
        (["fencing"], {"fencing": INVALID, "agreement": INVALID}, "passed"),
        (Expectation(("order",), tolerated=(OVERLAP,)), {"order": INVALID, "overlap": INVALID}, "passed"),
        (Expectation(("order",), tolerated=(OVERLAP,)), {"order": INVALID}, "passed"),
        (Expectation(("order",), tolerated=(OVERLAP,)), {"overlap": INVALID}, "violation"),
    ],
)
def test_the_status_of_a_run_with_an_expectation(expect, run, status):
    assert outcome(expect, **run).status == status


@pytest.mark.parametrize(
    ("violated", "passes"), [(["order"], True), (["errors"], False), (["order", "fencing"], False)]
)
def test_a_fuzzed_variant_needs_one_expected_violation_and_no_graver_one(violated, passes):
    run = outcome(["order", "available"], **dict.fromkeys(violated, INVALID))
    assert fuzz.as_expected(run.scenario, run.results) is passes


@pytest.mark.parametrize(
    ("expect", "planted", "tolerated"),
    [
        ("{invalid: [fencing]}", False, ()),
        ("{invalid: [fencing]}", True, (OVERLAP,)),
        ("{invalid: [fencing], tolerated: [alone]}", True, ("alone",)),
        ("valid", True, ()),
    ],
)
def test_a_planted_bug_may_do_any_harm_and_its_stored_scenario_says_so(expect, planted, tolerated, tmp_path):
    file = tmp_path / "mine.yaml"
    file.write_text(f"{SCENARIO}expect: {expect}\n")
    file.write_text(dump_repro(SuiteEntry(file, planted=planted).load()))
    assert read(file).expect.tolerated == tolerated


@pytest.mark.parametrize("fields", ["excused: [leases], tolerated: [told]", "invalid: [fencing], tolerated: [typo]"])
def test_tolerated_needs_an_expected_violation_and_known_checks(fields, tmp_path):
    (tmp_path / "mine.yaml").write_text(f"{SCENARIO}expect: {{{fields}}}\n")
    with pytest.raises(ScenarioError, match="tolerated"):
        read(tmp_path / "mine.yaml")


def test_a_run_without_results_never_passes():
    assert replace(outcome(), results=None).status == "harness"
    assert replace(outcome(["order"], interrupted="SIGINT"), results=None).status == "unknown"


def test_a_signal_cuts_a_run_short_unless_it_has_shown_a_violation():
    stopped = outcome(interrupted="SIGINT")
    runs = stopped, replace(stopped, results=None), replace(stopped, results=results(INVALID)), outcome()
    assert [run.cut_short for run in runs] == [True, True, False, False]


@pytest.mark.parametrize(("overlap", "cut_short", "code"), [(VALID, None, 0), (VALID, "cut", 2), (INVALID, "cut", 1)])
def test_the_history_of_an_unfinished_run_can_only_fail(overlap, cut_short, code):
    assert CheckedHistory.of("history", results(overlap), cut_short).code == code


def test_only_default_minimums_are_below_the_floor():
    assert [list(below_floor(results(coverage=short))) for short in (None, OWN_MINIMUM, NO_GRANT)] == [
        [],
        [],
        ["grants"],
    ]


def test_a_tolerated_gap_leaves_only_the_verdict_open():
    result = Result(gaps=[Gap(Kind.UNDECIDED, "why", tolerated=True)])
    assert (decide(result), result.blocking) == ((Verdict.UNKNOWN, 0), [])


@pytest.mark.parametrize("code", [2, 3, 254, 255])
def test_a_command_that_ends_early_keeps_its_exit_code(code):
    assert Kind.of(code).exit == code


def test_an_expected_bug_changes_the_exit_code_but_not_the_verdict():
    assert decide(outcome(["order"], order=INVALID).in_suite) == (Verdict.INVALID, 0)


def test_a_scenario_that_expects_no_violation_tolerates_none():
    assert not Expectation().tolerating([OVERLAP]).covers("order")


def test_a_remark_does_not_keep_a_check_from_being_excused():
    remark = replace(UNKNOWN.findings[0], verdict=Verdict.VALID)
    assert outcome(EXCUSING, overlap=replace(EXCUSABLE, findings=(*EXCUSABLE.findings, remark))).expected
