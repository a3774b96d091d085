"""A symptom that comes back is a bug, unless the machine or a fault explains it."""

from unittest import mock

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.gates.audit import verification
from fencepost.results.lock_test import read_test
from fencepost.runs.analysis.outcome import Status
from tests.fencepost.findings.recorded_nights import runs_of
from tests.fencepost.locktest import replay
from tests.fencepost.locktest.judging.constructed_results import on_cluster, on_redis
from tests.fencepost.locktest.judging.planted_calls import FIRST, call
from tests.fencepost.locktest.periods.scripted_search import search
from tests.fencepost.locktest.stories import LATE, TERMS, Story, accepting, nemesis, without_docker  # noqa: F401
from tests.fencepost.suites.made_up_runs import night

# The wait of the last acquire makes the story allow for the 20 s of the hang.
LATER = "1 acquire k2 lease_ms=3000 wait_ms=1000\n1 ok\n1 release k2\n1 ok\n"
HANG = f"0 acquire s77 {TERMS}\n0 ok\n0 release s77\n@ {{t+20}}\n0 info abandoned\n{LATER}"
CASES = "overrun", "holder-killed"


def stalled(symptom, ms, **who):
    """Return a symptom whose 20 s end with a stall."""
    return symptom.replace("@ {t+20}\n", f"@ {{t+20}}\n{nemesis('busy', ms=ms, **who)}\n")


def once(symptom, cases=CASES):
    return {case: [Story(after=symptom), Story()] for case in cases}


@pytest.mark.parametrize(("symptom", "claim"), [(HANG, "available"), (LATE, "timely")])
@pytest.mark.parametrize(("cases", "code"), [(CASES[:1], 2), (CASES, 1)], ids=["one run", "two runs"])
def test_a_clean_repeat_clears_no_symptom_and_two_runs_fail(symptom, claim, cases, code):
    done = on_redis(once(symptom, cases), CASES)
    assert (done.exit_code, [one.claim for one in (*done.failures, *done.unconfirmed)]) == (code, [claim])


def test_a_rare_hang_is_confirmed_by_a_run_with_many_calls():
    done = on_redis(once(HANG, CASES[:1]) | {"many-calls.alone": Story(after=HANG)}, CASES)
    assert (done.exit_code, [one.cases for one in done.parts]) == (1, [CASES[:1]])


def test_hangs_add_up_however_the_harness_stopped_waiting():
    timed_out = HANG.replace("abandoned", "no answer within 20 s")
    assert on_redis(once(HANG, CASES[:1]) | once(timed_out, CASES[1:]), CASES).exit_code == 1


def test_two_different_symptoms_do_not_add_up():
    assert on_redis(once(HANG, CASES[:1]) | once(LATE, CASES[1:]), CASES).exit_code == 2


@pytest.mark.slow
def test_a_hang_without_a_fault_keeps_its_id_whichever_cases_it_hits():
    others = "waiter-killed", "holder-reset"
    known = accepting(on_redis(once(HANG), CASES))
    assert on_redis(once(HANG, others), others).exit_code == 1
    assert on_redis(once(HANG, others), others, known).exit_code == 0


@pytest.mark.parametrize("who", [{}, {"node": "n1"}], ids=["clients", "server"])
def test_a_clean_repeat_clears_a_hang_that_starvation_explains(who):
    assert on_redis(once(stalled(HANG, 14_000, **who)), CASES).exit_code == 0


def test_hangs_under_two_faults_of_a_cluster_fail():
    cases = "cluster.kill.leader", "cluster.pause.follower"
    assert on_cluster(once(HANG, cases), cases).exit_code == 1


def test_a_repeat_may_clear_a_call_that_hung_mostly_during_its_fault():
    story = Story(during=f"0 acquire s77 {TERMS}\n0 ok\n0 release s77", during_s=60, after="0 info abandoned")
    cases = "cluster.kill.follower", "cluster.pause.follower"
    done = on_cluster({case: [story, Story()] for case in cases}, cases)
    assert (done.exit_code, sum(run.state == "unknown" for run in done.runs)) == (0, 2)


@pytest.mark.slow
@pytest.mark.parametrize("who", [{}, {"node": "n1"}], ids=["clients", "server"])
def test_late_answers_on_a_starved_machine_are_no_bug_of_a_test(who):
    late = Story(after=stalled(LATE, 11_000, **who))
    assert on_redis(dict.fromkeys(CASES, late), CASES).exit_code == 2


def test_a_short_stall_does_not_explain_a_long_delay():
    assert on_redis(once(stalled(LATE, 5000)), CASES).exit_code == 1


@pytest.mark.parametrize(("hits", "code"), [({1}, 2), ({1, 4, 7}, 1)])
def test_a_hang_in_a_search_is_never_cleared(hits, code):
    result, _ = search(lambda number, _: number in hits and Story(after=HANG), periods=12)
    assert (result.exit_code, [one.claim for one in (*result.failures, *result.unconfirmed)]) == (code, ["available"])


@pytest.mark.slow
@pytest.mark.parametrize("symptom", [stalled(LATE, 8000), stalled(HANG, 14_000)], ids=["late", "hung"])
@pytest.mark.parametrize(("every", "code"), [(1, 2), (4, 0)], ids=["always", "now and then"])
def test_symptoms_on_a_starved_machine_never_add_up_in_a_search(symptom, every, code):
    result, _ = search(lambda number, kinds: kinds and number % every == 0 and Story(after=symptom), periods=14)
    assert (result.exit_code, result.failures) == (code, [])


@pytest.mark.slow
def test_a_hang_becomes_a_finding_and_passes_the_check_of_an_audit(tmp_path):
    recording = replay.load("GetThenDelete")
    grant = {"grant": FIRST}
    asked, abandoned = call(0, "release", grant, "info", error="abandoned")
    events = [*call(0, "acquire", {"lease_ms": 9000, "wait_ms": 0}, value=grant), asked]
    events.append((abandoned[0], 20 * 10**9 // replay.TICK_NS))
    for lines, steps in (run["history"] for run in recording["runs"] if run["case"] == "overrun"):
        lines[-1:-1] = [event for event, _ in events]
        steps[-1:-1] = [ticks for _, ticks in events]
    with mock.patch.object(replay, "load", return_value=recording):
        (run,) = runs_of("GetThenDelete", tmp_path, only=("overrun",))
    (finding,) = night(tmp_path, run)[1].known
    assert ("release hung" in finding.shown.sentence, bool(finding.steps)) == (True, True)

    test, checked = run.folder, verification.Verification()
    status = verification._recheck_test(RunFolder(test), read_test(test), "test", checked)
    assert status is Status.VIOLATION
    assert not checked.problems


def test_only_a_repeat_with_a_violation_settles_a_step_that_failed_before_any_fault(tmp_path):
    def open_doubts(folder):
        runs = replay.replayed("redis_py_498", folder, only=("wait-11s",)).runs
        return sum(bool(run.doubts) for run in runs if run.name == "wait-11s")

    assert open_doubts(tmp_path / "violated") == 0
    with mock.patch.object(Attempt, "violations", []), mock.patch.object(replay.accounts, "lacking", return_value=[]):
        assert open_doubts(tmp_path / "clean") == 1
