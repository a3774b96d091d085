"""Which cases run, and how their violations become failures."""

import pytest

from fencepost.findings.accepted import Accepted
from fencepost.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.locktest.tolerance import Tolerance
from tests.fencepost.locktest.scripted_lock import LATE_RELEASE, SLOW, TWO_HOLDERS, result_of

RACE = "release.DEL.hold-request"
TWO_THREADS = "0 acquire k1\n0 ok\n0 acquire k1 thread=1\n0 ok"
CONCURRENT = "0 acquire k1\n1 acquire k1\n0 ok\n1 ok"
PROMISE = CheckResult("an unreleased lock", "stays", CheckStatus.WRONG, "available", "lease")
EARLY = CheckResult("a second release", "frees the lock", CheckStatus.WRONG, "mutual-exclusion")


def entries(result):
    return [(one.claim, one.request) for one in result.failures]


def ran(result):
    return {case.name for case in result.cases}


def test_a_correct_lock_runs_every_case(tmp_path):
    result = result_of(tmp_path, {})
    assert (result.exit_code, result.failures, result.problems) == (0, [], [])
    assert {RACE, "acquire.SET.kill", "server-restart"} <= ran(result)


@pytest.mark.parametrize("keep_going", [False, True])
def test_a_failure_without_a_fault_absorbs_its_repeats(tmp_path, keep_going):
    broken = dict.fromkeys(("overrun", "fractional-lease", "holder-paused"), TWO_HOLDERS)
    result = result_of(tmp_path, broken, [EARLY], keep_going=keep_going)
    (failure,) = result.failures
    assert (result.exit_code, failure.claim) == (1, "mutual-exclusion")
    cases = {case for part in failure.parts for case in part.cases}
    assert {"overrun", "try.1"} <= cases
    assert {case.name for case in result.cases if case.state == "broken"} == cases
    assert (RACE in ran(result), not result.problems) == (keep_going, keep_going)


def test_a_failure_without_a_fault_hides_no_race_from_a_suite(tmp_path):
    result = result_of(tmp_path, {"overrun": TWO_HOLDERS, RACE: LATE_RELEASE}, only=("overrun", RACE), keep_going=True)
    assert entries(result) == [("mutual-exclusion", None), ("mutual-exclusion", "DEL in release")]


@pytest.mark.parametrize("second", ["overrun", "holder-paused", "server-restart"])
def test_an_accepted_failure_without_a_fault_accepts_none_in_another_situation(tmp_path, second):
    rounded, options = {"fractional-lease": TWO_HOLDERS}, {"keep_going": True, "only": ("fractional-lease", second)}
    (known,) = result_of(tmp_path / "before", rounded, **options).parts
    tolerance = Tolerance(accepted={known.id: Accepted(known.id, "whole seconds only")})
    result = result_of(tmp_path / "after", rounded | {second: TWO_HOLDERS}, (), tolerance, **options)
    assert [part.cases for part in result.parts if part.tolerated is None] == [(second,)]


def test_a_race_keeps_its_id_whichever_contended_cases_hit_it(tmp_path):
    race = {"acquire.SET.hold-request": TWO_HOLDERS}
    rivals = {"combined.*.contention*": TWO_HOLDERS.replace("\n0 ", "\n2 ").replace("0", "2", 1)}
    quiet, busy = (result_of(tmp_path / str(len(one)), one, keep_going=True) for one in (race, race | rivals))
    assert [part.id for part in busy.parts] == [part.id for part in quiet.parts]
    assert len(busy.parts[0].cases) > len(quiet.parts[0].cases)


def test_a_lost_request_keeps_one_id_if_it_also_fails_in_contention(tmp_path):
    broken = {"acquire.SET.drop-*": TWO_HOLDERS, "combined.wait-SET.drop-*.contention*": TWO_HOLDERS}
    (part,) = result_of(tmp_path, broken, keep_going=True).parts
    assert any("contention" in name for name in part.cases)


@pytest.mark.parametrize(("history", "count"), [(SLOW, 1), (TWO_HOLDERS, 2)])
def test_a_lesser_symptom_is_one_entry_under_all_faults_that_blame_no_request(tmp_path, history, count):
    cases = ("holder-killed", "server-restart")
    result = result_of(tmp_path, dict.fromkeys(cases, history), only=cases)
    assert (len(result.failures), len(result.parts)) == (count, 2)


def test_an_availability_problem_ends_the_test_early_but_hides_no_race(tmp_path):
    result = result_of(tmp_path, {"wait-11s": SLOW, "holder-killed": SLOW, RACE: LATE_RELEASE})
    assert entries(result) == [("mutual-exclusion", "DEL in release"), ("timely", None)]
    assert "acquire.SET.kill" not in ran(result)
    assert result.problems


def test_a_problem_in_a_special_case_does_not_absorb_one_at_a_request(tmp_path):
    result = result_of(tmp_path, {"wait-11s": SLOW, RACE: SLOW}, only=("wait-11s", RACE))
    assert entries(result) == [("timely", None), ("timely", "DEL in release")]


@pytest.mark.parametrize(
    ("first", "second", "count"),
    [
        (TWO_THREADS, TWO_THREADS, 1),
        (CONCURRENT, CONCURRENT, 1),
        (TWO_THREADS, CONCURRENT, 2),
        (TWO_HOLDERS,) * 2 + (2,),
    ],
    ids=["threads", "races", "both", "no evidence"],
)
def test_overlaps_of_one_shape_are_one_bug(tmp_path, first, second, count):
    histories = {"reuse": first, "holder-killed": second}
    assert len(result_of(tmp_path, histories, only=("reuse", "holder-killed")).failures) == count


def test_a_contradicted_promise_stands_alone(tmp_path):
    result = result_of(
        tmp_path, {"wait-11s": TWO_HOLDERS, "*": TWO_HOLDERS.replace("1 ok", "1 fail held", 1)}, [PROMISE]
    )
    assert (result.exit_code, [one.cases for one in result.failures]) == (1, [("try.1",)])
    assert [case.name for case in result.cases if case.state == "broken"] == ["try.1"]
    assert RACE not in ran(result)


def test_a_contradicted_promise_does_not_hide_two_holders_in_the_basic_checks(tmp_path):
    assert [one.cases for one in result_of(tmp_path, {}, [EARLY, PROMISE]).failures] == [("try.2",), ("try.1",)]


def test_a_violation_that_does_not_recur_is_unknown_and_ends_nothing(tmp_path):
    result = result_of(tmp_path, {"overrun": [TWO_HOLDERS]})
    assert (result.exit_code, result.failures) == (2, [])
    assert result.summary.startswith("possibly unsafe")
    assert RACE in ran(result)


def test_a_basic_check_without_a_verdict_is_not_a_pass(tmp_path):
    assert result_of(tmp_path, {}, [CheckResult("a lock", "raised", CheckStatus.UNKNOWN)]).exit_code == 2


@pytest.mark.parametrize(("first_acquires", "goes_on"), [([SLOW], True), (SLOW, False)])
def test_only_a_confirmed_failure_of_the_first_acquire_ends_the_test(first_acquires, goes_on, tmp_path):
    result = result_of(tmp_path, {"acquire": first_acquires})
    assert any(case.name.startswith("acquire.") for case in result.cases) is goes_on
    assert result.exit_code != 0
