"""`repro` of a case whose request a fix has removed runs the cases of that call."""

import json

import pytest

from checker.verdict import BELOW_FLOOR, COVERAGE, ClaimResult, Finding, Results, Verdict
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns import changed_calls, run_or_test
from fencepost.campaigns.locktest import runner
from fencepost.results.lock_test import CaseResult, Failure, LockTestResult, State
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import dump, load
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.typed import fencepost

CASE = """
name: release.GET.pause
library: redis-py
nodes: 1
time_limit: 85s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 1/s
  lease: 5s
  hold: 0s
  wire: true
  steps:
    - {id: own, client: 0, do: acquire, key: k1, grant: own}
    - {id: call, after: [own], client: 0, do: release, key: k1, grant: own}
nemesis:
  - {fault: hold-reply, target: [client-0], at: 0s, for: 11s, request: GET, step: call, after: [call.started]}
checks: [mutual-exclusion]
"""
CLAIM = "mutual-exclusion"
PASSED = {CLAIM: ClaimResult(Verdict.VALID, judged=1)}
VIOLATED = {CLAIM: ClaimResult(Verdict.INVALID, (Finding(CLAIM, Verdict.INVALID, "two holders"),))}
DOUBTED = {CLAIM: ClaimResult(Verdict.UNKNOWN, (Finding(CLAIM, Verdict.UNKNOWN, "starved"),))}


def missed(fault):
    data = {"kind": BELOW_FLOOR, "demand": "fault_kinds", "fault": fault}
    return PASSED | {COVERAGE: ClaimResult(Verdict.UNKNOWN, (Finding(COVERAGE, Verdict.UNKNOWN, "none", data=data),))}


GONE = missed("hold-reply")


@pytest.fixture
def repro(tmp_path, monkeypatch):
    """Return a function that replays CASE with these claims in its runs and in the test. It also returns the tests."""

    def outcome(scenario, claims):
        return Outcome(scenario, RunFolder(tmp_path), Results(claims, {}, {}, 0))

    def replay(runs, of_test, *options, text=CASE):
        def test(scenario, *_):
            tests.append(scenario)
            done = outcome(scenario, of_test)
            bugs = [Failure(CLAIM, None, "", "", ())] * (of_test is VIOLATED)
            cases = [CaseResult("release", "no fault", "", State.HELD)]
            return LockTestResult("", "", str(done.verdict), done.exit, 1, "", {}, bugs, [], [], {}, cases), done

        tests, results = [], iter(runs)
        (tmp_path / "case.yaml").write_text(text)
        monkeypatch.setattr(run_or_test, "run", lambda scenario, *_, **__: outcome(scenario, next(results)))
        monkeypatch.setattr(runner, "run", test)
        return fencepost("repro", "case.yaml", "--times", len(runs), *options, cwd=tmp_path), tests

    return replay


@pytest.mark.parametrize(
    ("claims", "code", "begins"), [(PASSED, 0, "VALID: fixed"), (VIOLATED, 1, "INVALID"), (DOUBTED, 2, "UNKNOWN")]
)
def test_the_cases_of_the_call_give_the_verdict(repro, claims, code, begins):
    done, (test,) = repro([GONE], claims)
    assert (done.returncode, done.stdout.splitlines()[-1].startswith(begins), done.stderr) == (code, True, "")
    assert (test.test.only, test.test.lease_ms, test.nemesis) == (("release",), 5000, ())
    assert set(test.checks) == set(for_test("redis-py", LockTestSpec()).checks)
    assert json.loads(repro([GONE], claims, "--json")[0].stdout)["exit_code"] == code
    assert repro([GONE], claims, "--bisect")[0].returncode == (125 if code == 2 else code)


@pytest.mark.parametrize(
    ("runs", "text", "code"),
    [
        ([GONE, VIOLATED], CASE, 1),
        ([GONE, PASSED], CASE, 3),
        ([missed("kill")], CASE, 3),
        ([GONE], CASE.replace("release.GET.pause", "my own"), 3),
    ],
)
def test_nothing_replaces_a_request_that_still_occurs_or_a_scenario_of_the_user(repro, runs, text, code):
    done, tests = repro(runs, PASSED, text=text)
    assert (done.returncode, tests) == (code, [])


@pytest.mark.parametrize(
    ("name", "selected", "other"),
    [
        ("late-release.GET.kill", "late-release.EVAL.kill", "release.EVAL.kill"),
        ("combined.renew-GET.hold-request.longer-lease", "combined.renew-EVAL.drop-reply", "release.EVAL.kill"),
        ("combined.acquire-expired-GET.hold-request", "acquire-expired.SET.kill", "acquire.SET.kill"),
        ("wake.GET.pause", "wake.SET.pause", "release.EVAL.kill"),
        ("sequence.take+call.GET.pause", "sequence.take+call.EVAL.pause", "renew.EVAL.kill"),
    ],
)
def test_each_kind_of_case_selects_the_new_cases_of_its_call(tmp_path, name, selected, other):
    (tmp_path / "case.yaml").write_text(CASE.replace("release.GET.pause", name))
    test = changed_calls.call_of(load(tmp_path / "case.yaml")).test()
    assert (test.test.selects(selected), test.test.selects(other)) == (True, False)
    (tmp_path / "test.yaml").write_text(dump(test))
    assert load(tmp_path / "test.yaml").test == test.test
