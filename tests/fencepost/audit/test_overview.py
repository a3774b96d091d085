"""The first screen of an audit agrees with the cases that ran."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from cluster.code_identity import Subject
from fencepost.gates.audit import untested
from fencepost.gates.audit.assessment import Assessment, AuditedRun
from fencepost.gates.audit.fault_table import FaultTable
from fencepost.gates.audit.report import Audit
from fencepost.results.entries import bug_entry
from fencepost.results.fault_rows import row_of
from fencepost.results.lock_test import CaseResult, Failure, KnownLimit, LockTestResult, State
from fencepost.results.of_test import merged
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import load

EXCLUSION = "mutual-exclusion"


def audit_of(run: Path, *failures: Failure) -> Audit:
    """Return the audit of a test in which one known limit showed under three faults."""
    run.mkdir(parents=True, exist_ok=True)
    (run / "scenario.yaml").write_text("library: redis-py\ntest: {}\n")
    rows = {fault: {EXCLUSION: State.NOT_PROMISED} for fault in ("request lost", "reply delayed", "client paused")}
    cases = [CaseResult(fault, fault, "", State.NOT_PROMISED, guarantees=states) for fault, states in rows.items()]
    cases.append(CaseResult("quiet", "no fault", "", State.HELD, guarantees={EXCLUSION: State.HELD}))
    limits = [KnownLimit("holder paused or cut off", "lease: renewed", "", True, (EXCLUSION,), tuple(rows))]
    test = LockTestResult("lock", "", "valid", 0, 1.0, str(run), rows, [*failures], [], [], {}, cases, limits=limits)
    (run / "test.json").write_bytes(msgspec.json.encode(test))
    results = json.loads(json.dumps(merged(test, []).to_dict())) | {"run": {"folder": str(run)}}
    entry = SuiteRun(run, "night", Status.VIOLATION if failures else Status.PASSED, results=results)
    result = Assessment([AuditedRun.of(entry, "", planted=False)])
    return Audit(Subject("wheel", "lease"), "night", result, [], None, 0, [])


def test_a_known_limit_is_listed_once_however_many_faults_showed_it(tmp_path):
    audit = audit_of(tmp_path)
    assert audit.page(tmp_path).count("holder paused or cut off") == 1
    assert EXCLUSION not in audit.page(tmp_path) + str(audit.statement("")["predicate"]["caveats"])


def test_the_page_names_the_adapter_above_the_result(tmp_path):
    audit = audit_of(tmp_path)
    (tmp_path / "versions.json").write_text(json.dumps({"library": {"name": "billing_lock"}}))
    assert "billing_lock" in audit.page(tmp_path).partition("<main>")[0]


def test_a_bug_is_shown_as_it_was_stored_with_the_replay_of_its_case(tmp_path):
    run = tmp_path / "audit/runs/night/now"
    audit = audit_of(run, Failure(EXCLUSION, None, "", "", ("late",), "cases/late.2", id="f1"))
    (case := run / "cases/late.2").mkdir(parents=True)
    bug_entry.write(case, [bug_entry.BugEntry(EXCLUSION, "Two <holders>", "f1", ("lease.py:58",), fix="compare first")])
    for text in ("Two &lt;holders&gt;", "lease.py:58", "compare first", "audit/runs/night/now/cases/late.2/repro.yaml"):
        assert text in audit.page(tmp_path / "audit")
    tied = Assessment([replace(audit.assessment.runs[0], tied=True)])
    assert "repro.yaml --subject lock:1.0" in replace(
        audit, subject=Subject("image", "lock:1.0"), assessment=tied
    ).page(tmp_path)


@pytest.mark.parametrize(("library", "clustered"), [("redis-py", False), ("etcd3gw", True)])
def test_a_fault_is_untested_only_if_it_applies_and_nothing_alike_took_effect(library, clustered, tmp_path):
    table = FaultTable()
    for kind in ("drop-reply", "client-disconnect", "kill"):
        table.rows[row_of(kind)].count(kind, 1, None)
    (tmp_path / "test.yaml").write_text(f"library: {library}\ntest: {{}}\n")
    missed = untested.in_no_run([load(tmp_path / "test.yaml")], [SuiteRun(tmp_path, "night", Status.PASSED)], table)
    assert not {"the fault lose-reply", "the fault client-partition", "server kills"} & set(missed)
    assert {"the fault client-pause", "server pauses"} <= set(missed)
    assert any("partitions" in gap for gap in missed) is clustered


def test_basic_use_that_was_not_selected_is_no_skipped_check(tmp_path):
    assert "basic use" not in str(audit_of(tmp_path).statement("")["predicate"]["caveats"])
