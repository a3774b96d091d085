"""Each fact that keeps an audit from passing, on constructed runs."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from fencepost.basics.atomic_files import write_json
from fencepost.gates.audit import assessment
from fencepost.gates.audit.assessment import FAILED, PASSED, WARNED, Assessment, AuditedRun
from fencepost.gates.audit.earlier_bugs import EarlierBug, Fate
from fencepost.gates.audit.scope import Scope
from fencepost.results.gap import Kind
from fencepost.results.lock_test import State
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario.lock_test import LockTestSpec
from tests.fencepost.results.constructed import INVALID, NEW, OLD, OVERLAP, UNKNOWN, case, lock_test, suite_run

EXPECTED = suite_run(expect=[OVERLAP], overlap=INVALID)
NEVER_RAN = SuiteRun(Path("x.yaml"), "x", Status.NOT_RUN)
GOOD = AuditedRun(suite_run(), planted=False, tied=True)
PLANTED = AuditedRun(EXPECTED, planted=True, tied=False)


def with_test(*cases, **fields):
    return replace(GOOD, scope=Scope("x", lock_test(*cases, **fields), LockTestSpec(), has_cluster=False))


def lacking(*faults):
    return SimpleNamespace(missing=lambda: list(faults), to_dict=dict)


AUDITS = {
    "a pass": ([GOOD], {"table": lacking()}, PASSED),
    "a violation": ([replace(GOOD, entry=suite_run(overlap=INVALID))], {}, FAILED),
    "a doubt": ([GOOD, replace(GOOD, entry=suite_run(overlap=UNKNOWN))], {}, FAILED),
    "a run that never started": ([GOOD, replace(GOOD, entry=NEVER_RAN)], {}, FAILED),
    "a tolerated problem": ([replace(GOOD, entry=replace(GOOD.entry, known="availability"))], {}, WARNED),
    "other code": ([replace(GOOD, tied=False)], {}, WARNED),
    "a planted bug": ([GOOD, PLANTED], {}, PASSED),
    "only planted bugs": ([PLANTED], {}, FAILED),
    "an open bug": ([GOOD, replace(GOOD, entry=EXPECTED)], {}, WARNED),
    "an unsupported fault": ([with_test(unsupported=("clock",))], {}, WARNED),
    "the same in an added test": ([with_test(unsupported=("clock",), is_added=True)], {}, PASSED),
    "a starved case": ([with_test(case(State.HELD, starved=True))], {}, WARNED),
    "a required fault": ([GOOD], {"table": lacking("partitions")}, WARNED),
    "less than the baseline": ([GOOD], {"shortfalls": ["fewer kills"]}, WARNED),
    "a bug without a fix": ([GOOD], {"earlier": [EarlierBug("f1", "", "x", "old")]}, WARNED),
    "a fixed bug": ([GOOD], {"earlier": [EarlierBug("f1", "", "x", "old", fate=Fate.FIXED)]}, PASSED),
}


@pytest.mark.parametrize("name", AUDITS)
def test_the_result_of_an_audit(name):
    runs, facts, result = AUDITS[name]
    predicate = Assessment(runs, **facts).predicate()
    assert (predicate["result"], bool(predicate["openBugs"])) == (result, name == "an open bug")
    assert predicate["subjectTied"] == (name not in ("other code", "only planted bugs"))
    assert ("faults" in predicate) == ("table" in facts)


def test_each_scenario_has_its_own_result():
    unmet = replace(GOOD, entry=replace(suite_run(expect=[OVERLAP]), name="unmet"))
    predicate = Assessment([GOOD, unmet]).predicate()
    assert [predicate[name] for name in ("passedTests", "failedTests", "openBugs")] == [["x"], ["unmet"], []]


def test_a_run_that_never_started_has_tested_no_other_code():
    run = AuditedRun.of(NEVER_RAN, NEW.sha256, planted=True)
    assert (run.folder, run.planted, run.tied, list(run.warnings())) == (None, False, False, [])


def test_untested_checks_are_a_note_and_a_warning_is_no_detail():
    gaps = Assessment([replace(GOOD, tied=False)], in_no_run=["fencing"]).result.gaps
    assert [gap.kind for gap in gaps] == [Kind.NOTE]


@pytest.mark.parametrize(
    ("is_declared", "expects", "code", "is_planted"),
    [(True, True, OLD, True), (False, True, OLD, False), (True, False, OLD, False), (True, True, NEW, False)],
)
def test_a_bug_of_the_subject_itself_is_never_planted(tmp_path, is_declared, expects, code, is_planted):
    write_json(tmp_path / "versions.json", {"components": [msgspec.to_builtins(code)], "library": {"substitute": "x"}})
    entry = replace(EXPECTED, planted=expects, results={"run": {"folder": str(tmp_path)}})
    assert AuditedRun.of(entry, NEW.sha256, planted=is_declared).planted == is_planted


def test_the_faults_of_a_planted_bug_test_nothing(monkeypatch):
    monkeypatch.setattr(assessment, "FaultTable", lambda runs, _: list(runs))
    assert len(assessment.table_of([GOOD, PLANTED, replace(GOOD, entry=NEVER_RAN)])) == 1
