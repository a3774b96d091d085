"""What no rule expects is a violation, a named limit or a doubt. Only a situation that the lock lacks is skipped."""

import contextlib
from copy import deepcopy
from dataclasses import replace
from unittest import mock

import pytest

import checker
from checker.events import HistoryWriter
from cluster.libraries.message_formats import JsonProtocol
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.gates.audit import verification
from fencepost.results.lock_test import read_test
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.stored_run import StoredRun
from tests.fencepost.findings.recorded_nights import runs_of
from tests.fencepost.locktest import replay
from tests.fencepost.locktest.judging import constructed_results
from tests.fencepost.locktest.stories import TERMS, Story, without_docker  # noqa: F401
from tests.fencepost.report.renewing import explain_finding
from tests.fencepost.suites.made_up_runs import night
from tests.sampling import first_quick

SECOND = 10**9 // replay.TICK_NS


def fail_step(run, step, seconds, *, own_grant=False):
    """Make the acquires of a recorded step raise for this long, and leave out its releases.

    With `own_grant`, the first times out instead, and the others are refused.
    """
    events, open_calls, grants = [], {}, set()
    for line, ticks in zip(*run["history"], strict=True):
        call = line if line["type"] == "invoke" else open_calls.pop(line["process"], {})
        if call is line:
            open_calls[line["process"]] = line
        terms = call.get("value") or {}
        if terms.get("step") != step and terms.get("grant") not in grants:
            events.append((line, ticks))
        elif (line["f"], line["type"]) == ("acquire", "ok"):
            grants.add(line["value"]["grant"])
            raised = line | {"type": "fail", "value": None, "error": "raised OSError: no leader"}
            if own_grant:
                first = {"process": call["process"] + 3000, "value": terms | {"lease_ms": 1000 * (seconds + 5)}}
                events += [(call | first, 1), (line | first | {"type": "info", "value": None, "error": "timeout"}, 1)]
                raised |= {"error": "held"}
            events += [(call, 1), (raised, SECOND)] * seconds
    assert grants
    run["history"] = [line for line, _ in events], [ticks for _, ticks in events]


def with_failed_step(name, only, step, seconds, folder, *, once=False, tolerance=None, **how):
    """Replay the cases `only`, the first of which has a failed step in each run, or only `once`."""
    recording = replay.load(name)
    runs = [run for run in recording["runs"] if run["case"] == only[0]]
    if once:
        recording["runs"].append(deepcopy(runs[-1]))
    for run in runs:
        fail_step(run, step, seconds, **how)
    with mock.patch.object(replay, "load", return_value=recording):
        return replay.replayed(name, folder, tolerance, only)


@pytest.mark.parametrize("once", [False, True])
@pytest.mark.parametrize(
    ("case", "step"),
    first_quick([("cluster.power-majority.follower", "served"), ("cluster.deposed.leader", "leads")], 1),
)
def test_a_majority_that_does_not_serve_never_passes(case, step, once, tmp_path):
    result = with_failed_step("etcd-lock", (case, "cluster.power-all"), step, 40, tmp_path, once=once)
    assert (result.exit_code, [(one.claim, one.cases) for one in result.unconfirmed]) == (2, [("available", (case,))])


@pytest.mark.slow
def test_a_step_that_its_own_unknown_grant_has_blocked_is_repeated_without_a_doubt(tmp_path):
    case = "cluster.power-majority.follower"
    result = with_failed_step("etcd-lock", (case,), "served", 30, tmp_path, once=True, own_grant=True)
    assert (result.exit_code, [run.state for run in result.runs if run.name == case]) == (0, ["held", "not exercised"])


@pytest.mark.slow
@pytest.mark.parametrize(("fresh_s", "code"), [(0, 2), (30, 0)], ids=["damaged", "slow anyway"])
def test_a_used_cluster_waits_briefly_for_a_failover_and_a_fresh_one_decides(fresh_s, code, monkeypatch):
    first, second = "cluster.kill.leader", "cluster.isolate.leader"
    asks = f'acquire k91 {TERMS} step="served" node="n2"'
    stories = [
        Story(during=f"1 {asks}\n@ 46\n1 fail not-connected", during_s=41, unmet="no failover"),
        Story(during=f"@ {8 + fresh_s}\n1 {asks}\n1 ok\n1 release k91\n1 ok", during_s=41),
    ]
    patience_s = []

    async def run(executor, case, record=None, usual=constructed_results.Executor.run):
        attempt = await usual(executor, case, record)
        if case.name != second:
            return attempt
        patience_s.extend(step.retry_ns / 1e9 for step in case.scenario.workload.steps if step.id == "served")
        return replace(attempt, case=replace(case, requires=(requirements.granted("served", "a client"),)))

    monkeypatch.setattr(constructed_results.Executor, "run", run)
    result = constructed_results.on_cluster({second: stories}, (first, second))
    assert (result.exit_code, patience_s) == (code, [38, 120])
    assert any(first in run.reason for run in result.runs)


@pytest.mark.slow
def test_an_outage_of_a_step_in_two_cases_is_a_finding_that_passes_the_check_of_an_audit(tmp_path):
    recording = replay.load("etcd-lock")
    steps = {"cluster.power-majority.follower": "served", "cluster.deposed.leader": "leads"}
    for run in (run for run in recording["runs"] if run["case"] in steps):
        fail_step(run, steps[run["case"]], 40)
    with mock.patch.object(replay, "load", return_value=recording):
        runs = runs_of("etcd-lock", tmp_path, only=tuple(steps))
    findings = night(tmp_path, *runs)[1].known
    assert findings
    assert all("no leader" in str(finding.shown) for finding in findings)

    test, checked = runs[0].folder, verification.Verification()
    done = read_test(test)
    done.reruns.clear()  # they were not recorded
    done.cases[:] = [case for case in done.cases if case.name in steps]
    status = verification._recheck_test(RunFolder(test), done, "test", checked)
    assert status is Status.VIOLATION
    assert not checked.problems


@pytest.mark.parametrize(
    ("once", "tolerance", "code"), [(False, None, 2), (True, None, 0), (False, Tolerance(safety_only=True), 3)]
)
def test_a_short_failure_of_a_step_is_a_doubt_until_a_repeat_lacks_it(once, tolerance, code, tmp_path):
    only = "acquire.SET.drop-request", "drop-request"
    result = with_failed_step("CorrectRenew", only, "works-again", 2, tmp_path, once=once, tolerance=tolerance)
    assert result.exit_code == code


@pytest.mark.slow
def test_a_rival_that_a_retry_has_overtaken_is_rightly_refused(result_of):
    cases = result_of("redis-py-retries").cases
    assert [(one.state, one.doubts) for one in cases if ".hold-" in one.name] == [("not exercised", {})] * 2


def test_the_report_of_a_crashed_client_has_its_exit_code_and_last_words(tmp_path):
    (failure,) = replay.replayed("crashing", tmp_path).failures
    assert ("code 101" in failure.message, "negative validity" in failure.message) == (True, True)
    folder = RunFolder(tmp_path / failure.folder)
    stored = StoredRun(folder)
    (finding,) = stored.judge().to_dict()["claims"]["crashes"]["findings"]
    assert explain_finding("crashes", finding, checker.read(folder.history).events, stored.drawing_options, stored.wire)


def test_an_undecodable_byte_is_stored_escaped(tmp_path):
    (answer,) = JsonProtocol().decode(b'{"id": 1, "says": "caf\\udce9 \\ud83d\\udd12"}\n', print)
    assert answer["says"] == "caf\\udce9 \N{LOCK}"
    with contextlib.closing(HistoryWriter(tmp_path / "history.jsonl", int)) as writer:
        event = writer.append("nemesis", "info", "place", value={"caf\udce9": ["\udce9"]}, error="caf\udce9")
    assert (checker.read(tmp_path / "history.jsonl").events, event.error) == ([event], "caf\\udce9")
