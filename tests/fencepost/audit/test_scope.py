"""An audit states what its tests covered."""

from __future__ import annotations

import html
import json

import msgspec
import pytest

from fencepost.campaigns.locktest.clusters import faults
from fencepost.gates.audit.assessment import Assessment, AuditedRun
from fencepost.results.lock_test import BASICS, CaseResult, LockTestResult, State
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from tests.fencepost import everyones_lock
from tests.fencepost.audit.file_lock import FLOCK
from tests.fencepost.printed import unwrapped


@pytest.mark.live
@pytest.mark.slow
def test_the_filter_and_the_untried_faults_are_in_the_page_the_statement_and_verify(tmp_path):
    (tmp_path / "flock.py").write_text(FLOCK)
    (tmp_path / "short.yaml").write_text("library: flock\ntest: {only: [kill]}\n")
    done = everyones_lock.fencepost(
        "audit", "short.yaml", "--suite-only", "--subject", "flock.py", "--out", "audit", cwd=tmp_path
    )
    assert done.returncode == 0, done.stdout + done.stderr
    statement = json.loads((file := tmp_path / "audit/statement.json").read_text())
    (scope,) = statement["predicate"]["tests"]
    (stored,) = (json.loads(one.read_text()) for one in tmp_path.glob("audit/runs/*/*/test.json"))
    ran = [case for case in stored["cases"] if case["folder"]]
    assert (scope["filter"], scope["cases"]) == (["kill"], len(ran))
    assert set(scope["faultsNotTried"]) == stored["guarantees"].keys() - {case["fault"] for case in ran} != set()
    assert "the fault client-pause" in statement["predicate"]["untested"]
    verified = everyones_lock.fencepost("audit", "verify", "audit", "-v", cwd=tmp_path)
    assert verified.returncode == 0, verified.stdout
    for text in (html.unescape((tmp_path / "audit/audit.html").read_text()), unwrapped(verified.stdout)):
        for fact in ("filtered to kill", f"{len(ran)} case", "client-pause"):
            assert fact in text
        assert all(row in text for row in scope["faultsNotTried"])
        assert "drop-reply" in text

    scope["filter"] = []
    file.write_text(json.dumps(statement))
    assert everyones_lock.fencepost("audit", "verify", "audit", cwd=tmp_path).returncode == 1


def test_a_filtered_test_of_a_cluster_names_the_faults_of_nodes_too(tmp_path):
    cluster = "library: client\ncompose: {file: compose.yaml, services: [a, b, c]}\n"
    (tmp_path / "scenario.yaml").write_text(cluster + "test: {only: [cluster.isolate]}\n")
    cases = [
        CaseResult("cluster.isolate", faults.ISOLATED, "", State.HELD),
        CaseResult("try.1", BASICS, "", State.HELD),
    ]
    rows = {faults.ISOLATED: {}, "reply lost": {}}
    test = LockTestResult("client", "a, b, c", "valid", 0, 1.0, str(tmp_path), rows, [], [], [], {}, cases)
    (tmp_path / "test.json").write_bytes(msgspec.json.encode(test))
    entry = SuiteRun(tmp_path, "short", Status.PASSED, results={"run": {"folder": str(tmp_path)}})
    result = Assessment([AuditedRun.of(entry, "", planted=False)])
    (scope,) = result.scopes
    assert (scope.spec.only, len(scope.cases)) == (("cluster.isolate",), 1)
    assert {"reply lost", faults.PAUSED} <= set(scope.untried)
    assert faults.ISOLATED not in scope.untried
    assert "filtered" in result.summary("mylock").extent
