"""Which cases run, and how their violations become failures."""

import asyncio
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.findings.accepted import Accepted
from tests.fencepost.locktest import scripted_lock
from tests.fencepost.locktest.scripted_lock import FINE, LATE_RELEASE, SLOW, TWO_HOLDERS, Executor, attempt, result_of
from tests.patience import PATIENCE_S
from tests.sampling import first_quick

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


@pytest.mark.slow
@pytest.mark.parametrize("again", [TWO_HOLDERS, FINE], ids=["confirmed", "a race"])
async def test_combined_cases_do_not_wait_for_the_rerun_of_another_calls_trace(tmp_path, again):
    combined, test_state = asyncio.Event(), LockTestState()

    class Waiting(Executor):
        async def run(self, case):
            if case.name.startswith("combined."):
                combined.set()
            if case.alone:
                await combined.wait()
            return await super().run(case)

    executor = Waiting(tmp_path, {"late-release": [TWO_HOLDERS, again]}, ())
    async with asyncio.timeout(PATIENCE_S):
        await scripted_lock.schedule(scripted_lock.subject(("combined.",)), executor, test_state, jobs=2)
    assert test_state.agenda.complete
    assert any(run.name.startswith("combined.late-release") for run in test_state.log.runs)


@pytest.mark.slow
def test_a_failure_without_a_fault_absorbs_its_repeats(tmp_path):
    broken = dict.fromkeys(("overrun", "fractional-lease", "holder-paused"), TWO_HOLDERS)
    result = result_of(tmp_path, broken, [EARLY])
    (failure,) = result.failures
    assert (result.exit_code, failure.claim) == (1, "mutual-exclusion")
    cases = {case for part in failure.parts for case in part.cases}
    assert {"overrun", "try.1"} <= cases
    assert {case.name for case in result.cases if case.state == "broken"} == cases
    assert (RACE in ran(result), result.problems) == (True, [])


def test_a_failure_without_a_fault_hides_no_race_from_a_suite(tmp_path):
    result = result_of(tmp_path, {"overrun": TWO_HOLDERS, RACE: LATE_RELEASE}, only=("overrun", RACE))
    assert entries(result) == [("mutual-exclusion", None), ("mutual-exclusion", "DEL in release")]


@pytest.mark.slow
@pytest.mark.parametrize("second", ["overrun", "holder-paused", "server-restart"])
def test_an_accepted_failure_without_a_fault_accepts_none_in_another_situation(tmp_path, second):
    rounded, options = {"fractional-lease": TWO_HOLDERS}, {"only": ("fractional-lease", second)}
    (known,) = result_of(tmp_path / "before", rounded, **options).parts
    tolerance = Tolerance(accepted={known.id: Accepted(known.id, "whole seconds only")})
    result = result_of(tmp_path / "after", rounded | {second: TWO_HOLDERS}, (), tolerance, **options)
    assert [part.cases for part in result.parts if part.tolerated is None] == [(second,)]


@pytest.mark.slow
def test_a_race_keeps_its_id_whichever_contended_cases_hit_it(tmp_path):
    race = {"acquire.SET.hold-request": CONCURRENT}
    rivals = {"combined.*.contention*": CONCURRENT.replace("0 ", "2 ")}
    quiet, busy = (result_of(tmp_path / str(len(one)), one) for one in (race, race | rivals))
    (entry,) = busy.failures
    assert (entry.id, len(entry.also)) == (quiet.failures[0].id, 1)


@pytest.mark.slow
def test_an_accepted_race_in_contention_accepts_none_at_another_request(tmp_path, monkeypatch):
    def result(label, *accepted):
        monkeypatch.setitem(scripted_lock.LABELS, "acquire", label)
        tolerance = Tolerance(accepted={one: Accepted(one, "known") for one in accepted})
        return result_of(Path(tempfile.mkdtemp(dir=tmp_path)), {"contend-f*": CONCURRENT}, (), tolerance, ["contend-f"])

    found = result("SET")
    (race,) = found.parts
    assert [result(label, race.id).exit_code for label in ("SET", "PSETEX")] == [0, 1]
    without_request = replace(found.identify(race, RunFolder(Path(found.folder))).signature, request="")
    assert result("SET", without_request.id).exit_code == 0  # as earlier releases printed it


def test_the_id_of_a_longer_test_accepts_its_bug_in_a_shortened_one(tmp_path, monkeypatch):
    monkeypatch.setitem(scripted_lock.LABELS, "acquire", "SETNX PEXPIRE")
    cases = dict.fromkeys(("acquire.SETNX.drop-reply", "acquire.PEXPIRE.drop-request"), SLOW)
    (known,) = result_of(tmp_path / "long", cases, only=tuple(cases)).parts
    tolerance = Tolerance(accepted={known.id: Accepted(known.id, "known")})
    short = result_of(tmp_path / "short", cases, (), tolerance, ("acquire.SETNX.drop-reply",))
    assert ([one.trigger.request for one in (known, *short.parts)], short.exit_code) == (
        ["SETNX and PEXPIRE", "SETNX"],
        0,
    )
    assert not any("earlier release" in note for note in short.notes)


def test_a_race_in_contention_is_not_taken_for_a_late_release(tmp_path):
    only = ("late-release", "contend-expired")
    result = result_of(tmp_path, {"late-release": LATE_RELEASE, "contend-expired": CONCURRENT}, only=only)
    assert [one.cases for one in result.failures] == [("late-release",), ("contend-expired",)]


@pytest.mark.slow
def test_two_holders_in_a_trace_keep_no_case_from_running(tmp_path):
    result = result_of(tmp_path, {"wait": CONCURRENT, RACE: LATE_RELEASE})
    assert len(result.failures) == 2
    assert ("wait.SET.kill" in ran(result), result.left_out, result.problems) == (True, {}, [])


def test_a_lesser_failure_in_a_trace_hides_no_race_and_is_blamed_on_no_fault(tmp_path):
    slow = SLOW.replace("wait_ms=1000", 'wait_ms=1000 step="last"')
    result = result_of(tmp_path, {RACE: LATE_RELEASE, "release*": slow}, only=("release.",))
    assert entries(result)[:2] == [("mutual-exclusion", "DEL in release"), ("timely", None)]
    assert not any(one.request for one in result.parts if one.claim == "timely")


def test_one_exception_under_many_faults_is_one_entry(tmp_path):
    closed = "0 acquire k1 lease_ms=3000 wait_ms=1000\n@ 20\n0 info raised InterfaceError: connection {} closed"
    cases = ("acquire.SET.drop-reply", "release.DEL.drop-request", "holder-reset")
    histories = {name: f"{FINE}\n{closed.format(number)}" for number, name in enumerate(cases)}
    (entry,) = result_of(tmp_path, histories, only=cases).failures
    assert len(entry.parts) == 3


def test_the_id_of_the_last_release_still_covers_what_it_absorbed(tmp_path):
    histories, only = {"acquire.SET.hold-request": CONCURRENT, "contend-free": CONCURRENT}, ("SET.hold-r", "contend-f")
    found = result_of(tmp_path / "found", histories, only=only)
    race = found.failures[0]
    earlier = found.identify(race, RunFolder(tmp_path / "found")).former[0].id
    for name, code in ((earlier, 0), (race.id, 1)):
        tolerance = Tolerance(accepted={name: Accepted(name, "known")})
        assert result_of(tmp_path / name, histories, (), tolerance, only).exit_code == code


def test_a_violation_is_confirmed_on_a_server_of_its_own(tmp_path):
    class Sweeping(Executor):
        async def run(self, case):
            shared = case.name in ("overrun", "holder-killed", "beside-others") and not case.alone
            await asyncio.sleep(0)
            return attempt(case, TWO_HOLDERS if shared else FINE, self.folder / str(next(self.numbers)))

    result = result_of(tmp_path, {}, only=("overrun", "holder-killed"), executor=Sweeping)
    assert (result.exit_code, result.failures) == (0, [])
    assert {one.name for one in result.reruns if one.disturbed} == {"overrun", "holder-killed", "beside-others"}
    assert "3 cases" in result.summary


@pytest.mark.parametrize(("history", "count"), [(SLOW, 1), (TWO_HOLDERS, 2)])
def test_a_lesser_symptom_is_one_entry_under_all_faults_that_blame_no_request(tmp_path, history, count):
    cases = ("holder-killed", "server-restart")
    result = result_of(tmp_path, dict.fromkeys(cases, history), only=cases)
    assert (len(result.failures), len(result.parts)) == (count, 2)


@pytest.mark.slow
def test_an_availability_problem_hides_no_race(tmp_path):
    result = result_of(tmp_path, {"wait-11s": SLOW, "holder-killed": SLOW, RACE: LATE_RELEASE})
    assert entries(result) == [("mutual-exclusion", "DEL in release"), ("timely", None)]
    assert "acquire.SET.kill" in ran(result)


def test_a_problem_in_a_special_case_does_not_absorb_one_at_a_request(tmp_path):
    result = result_of(tmp_path, {"wait-11s": SLOW, RACE: SLOW}, only=("wait-11s", RACE))
    assert [(one.claim, one.request) for one in result.parts] == [("timely", None), ("timely", "DEL in release")]
    assert len({one.id for one in result.parts}) == 2


@pytest.mark.slow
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


@pytest.mark.slow
def test_a_contradicted_promise_does_not_hide_two_holders_in_the_basic_checks(tmp_path):
    assert [one.cases for one in result_of(tmp_path, {}, [EARLY, PROMISE]).failures] == [("try.1",), ("try.2",)]


@pytest.mark.parametrize(("history", "code"), [(TWO_HOLDERS, 1), (SLOW, 2)])
def test_only_a_late_answer_must_recur_to_be_a_failure(tmp_path, history, code):
    result = result_of(tmp_path, {"overrun": [history]}, only=("overrun", RACE))
    assert (result.exit_code, RACE in ran(result)) == (code, True)


def test_a_basic_check_without_a_verdict_is_not_a_pass(tmp_path):
    assert result_of(tmp_path, {}, [CheckResult("a lock", "raised", CheckStatus.UNKNOWN)]).exit_code == 2


@pytest.mark.parametrize(
    ("first_acquires", "goes_on"), first_quick([([SLOW], True), (TWO_HOLDERS, False), (SLOW, True)], 2)
)
def test_only_two_holders_at_the_first_acquire_end_the_test(first_acquires, goes_on, tmp_path):
    result = result_of(tmp_path, {"acquire": first_acquires})
    assert any(case.name.startswith("acquire.") for case in result.cases) is goes_on
    assert result.exit_code != 0
