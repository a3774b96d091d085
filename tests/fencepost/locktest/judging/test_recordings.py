"""Today's rules, on the recorded runs of whole tests. `replay` says how to record one."""

from unittest import mock

import msgspec
import pytest
from msgspec.structs import replace

from checker.faults.client_contact import SERVER_OUT
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.findings.accepted import Accepted
from fencepost.gates.audit import verification
from fencepost.results.lock_test import State
from fencepost.runs.analysis.outcome import Status
from tests.fencepost.locktest.replay import CLUSTER_FAULTS, StaleRecordingError, load, replayed

CLUSTER_ROWS = ("failover", "clients split")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "rows"),
    [
        ("CorrectWatchdog", ()),
        (
            "etcd-lock",
            (*CLUSTER_ROWS, "power failure", "disk stalled", "graceful restart", "links fail", "node isolated"),
        ),
        ("etcd-operated", ("upgrade", "leadership moved", "member removed", "command defrag")),
        ("consul", ("clients split", "server restart")),
        ("raftlocks", (*CLUSTER_ROWS, "power failure", "graceful restart")),
        ("lockd-in-compose", (*CLUSTER_ROWS, "power failure", "disk stalled")),
    ],
)
def test_a_correct_lock_passes(name, rows, result_of):
    result = result_of(name)
    assert (result.exit_code, result.overlaps) == (0, []), result.summary
    assert all(result.guarantees[row]["mutual-exclusion"] == "held" for row in ("no fault", *rows))


@pytest.mark.slow
def test_a_kind_of_cluster_fault_without_a_recording_fails_the_replay(tmp_path):
    only = ("cluster.power-all",)
    recording = load("raftlocks")
    recording["runs"] = [run for run in recording["runs"] if not run["case"].startswith(only)]
    removed = mock.patch(f"{replayed.__module__}.load", return_value=recording)
    unassigned = mock.patch.dict(CLUSTER_FAULTS, raftlocks=())
    for number, missing in enumerate((removed, unassigned)):
        with missing, pytest.raises(StaleRecordingError, match="power-all"):
            replayed("raftlocks", tmp_path / str(number), only=only)


@pytest.mark.slow
def test_zookeeper_is_safe_and_kazoo_keeps_its_ids(tmp_path):
    earlier = Tolerance(accepted={name: Accepted(name, "reported") for name in ("f5f10ee5", "f9fd7cbe", "fd7b2d55")})
    result = replayed("kazoo", tmp_path, earlier)
    assert [(one.claim, len(one.parts)) for one in result.failures] == [("available", 2), ("timely", 1)]
    assert result.exit_code == 0
    assert [(one.name, set(one.exempted)) for one in result.overlaps] == [("cluster.split.leader", {SERVER_OUT})]


@pytest.mark.slow
def test_two_leaders_fail_although_no_question_met_them(result_of):
    """The official client's renewal has no timeout. It led for 8.5 s beside its successor, on a lease of 3 s."""
    result = result_of("kubernetes")
    assert (result.exit_code, [failure.claim for failure in result.failures]) == (1, ["told"])
    assert "holder-cut-off" in result.failures[0].cases


@pytest.mark.slow
def test_a_check_that_falls_back_to_a_stale_read_fails_when_its_node_is_cut_off(result_of):
    (failure,) = result_of("consul-stale-fallback").failures
    assert (failure.claim, failure.cases) == ("told", ("cluster.isolate.leader",))


@pytest.mark.slow
def test_a_race_is_one_entry(result_of):
    (failure,) = result_of("GetThenDelete").failures
    assert (failure.claim, failure.request, failure.also) == ("mutual-exclusion", "DEL in release", ())


@pytest.mark.parametrize(
    ("name", "claim", "at"),
    [
        ("once", "basic use", None),
        ("deferred-with-lease", "mutual-exclusion", "EVAL e9f6 in release"),
        ("deferred-without-lease", "mutual-exclusion", "EVAL e9f6 in release"),
    ],
)
def test_two_holders_fail_whatever_is_waived_or_tolerated(name, claim, at, tmp_path):
    result = replayed(name, tmp_path, Tolerance(safety_only=True))
    assert (result.exit_code, [(one.claim, one.request) for one in result.failures]) == (1, [(claim, at)])


@pytest.mark.slow
@pytest.mark.parametrize(("name", "row"), [("never-retries", "two faults"), ("never-times-out", "reply stalled")])
def test_a_case_whose_event_did_not_happen_is_not_held(name, row, result_of):
    result = result_of(name)
    assert {(one.state, bool(one.reason)) for one in result.cases if one.fault == row} == {("not exercised", True)}
    assert (result.exit_code, result.unexercised) == (0, [row])
    assert msgspec.convert(msgspec.to_builtins(result), type(result)).cases == result.cases


@pytest.mark.slow
def test_cases_that_disturb_one_another_are_judged_alone(result_of):
    result = result_of("dbmutex")
    assert [one.claim for one in result.failures] == ["mutual-exclusion", "available"]
    assert all(name.startswith("client-clock") for part in result.failures[0].parts for name in part.cases)
    assert ({one.name for one in result.reruns if one.disturbed} > {"beside-others"}, result.unconfirmed) == (True, [])


def test_an_audit_checks_the_reruns_of_a_test_too(tmp_path):
    result = replayed("deferred-with-lease", tmp_path)
    (confirmation,) = (one for one in result.reruns if one.state is State.BROKEN)
    passed = [one for one in result.cases if one.state is State.HELD]
    hidden = replace(confirmation, state=State.HELD, guarantees=passed[0].guarantees)
    forged = replace(result, cases=passed, failures=[], reruns=[hidden])
    for stated, status, problems in ((result, Status.VIOLATION, False), (forged, Status.PASSED, True)):
        found = verification.Verification()
        assert verification._recheck_test(RunFolder(tmp_path), stated, "test", found) is status
        assert bool(found.problems) is problems
