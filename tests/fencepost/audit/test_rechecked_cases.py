"""`audit verify` compares what each case of a lock test states with the verdicts of its history."""

import msgspec
import pytest

from checker.claims import availability
from checker.faults.exemptions import STARVATION
from checker.verdict import ClaimResult, Finding, Results, Verdict
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.audit import verification
from fencepost.results.lock_test import CaseResult, LockTestResult, State, write_test
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.stored_run import StoredRun
from tests.checker.script import events
from tests.fencepost.audit.calm_scenario import CALM
from tests.fencepost.typed import written
from workloads.script_thread_mapping import STEP

SAFE, AVAILABLE = "mutual-exclusion", availability.CLAIM
VALID, UNKNOWN, INVALID = (ClaimResult(verdict) for verdict in (Verdict.VALID, Verdict.UNKNOWN, Verdict.INVALID))
STARVED = ClaimResult(Verdict.VALID, (Finding(AVAILABLE, Verdict.VALID, "starved", data={"kind": STARVATION}),))
CASE = CaseResult("contend", "no fault", "Clients contend", State.HELD, folder="case")
GOOD_STEP, FAILED_STEP = (f'1 acquire k {STEP}="a"\n1 {ending}' for ending in ("ok 1", "fail held"))


@pytest.fixture
def recheck(tmp_path, monkeypatch):
    """A function that returns the status of a test of one case, whether its history contradicts it, and the notes."""

    def run(stated, checked, history=GOOD_STEP, *, has_earlier_rules=False, **fields):
        case = msgspec.structs.replace(CASE, guarantees=stated, **fields)
        folder, found = RunFolder(tmp_path), verification.Verification(has_earlier_rules=has_earlier_rules)
        write_test(folder, LockTestResult("mine", "", "valid", 0, 0, str(tmp_path), {}, [], [], [], {}, [case]))
        write_json(folder.results, {"claims": {SAFE: VALID.to_dict()}})
        (tmp_path / "case").mkdir()
        written(RunFolder(tmp_path / "case").history, events(history))
        monkeypatch.setattr(StoredRun, "judge", lambda _: Results(checked, {}, {}, 0))
        return verification._recheck(folder, "test", found).status, bool(found.problems), found.facts

    return run


@pytest.mark.parametrize(
    ("state", "supported_by"),
    [
        (State.HELD, [VALID]),
        (State.BROKEN, [INVALID]),
        (State.NOT_EXERCISED, [VALID, UNKNOWN, None]),
        (None, [VALID, UNKNOWN, None]),
        (State.UNKNOWN, [VALID, UNKNOWN, INVALID, None]),
        (State.NOT_PROMISED, [VALID, UNKNOWN, INVALID, None]),
    ],
)
@pytest.mark.parametrize("result", [VALID, UNKNOWN, INVALID, None], ids=["valid", "unknown", "invalid", "unchecked"])
def test_a_stated_guarantee_needs_its_verdict(recheck, state, supported_by, result):
    _, is_contradicted, notes = recheck({SAFE: state} if state else {}, {SAFE: result} if result else {})
    assert is_contradicted == (result not in supported_by)
    assert bool(notes) == ((state, result) == (State.NOT_PROMISED, INVALID))


@pytest.mark.parametrize(
    ("claim", "state", "result", "history", "is_contradicted"),
    [
        (AVAILABLE, State.BROKEN, STARVED, GOOD_STEP, False),
        (AVAILABLE, State.BROKEN, VALID, FAILED_STEP, False),
        (AVAILABLE, State.BROKEN, VALID, GOOD_STEP, True),
        (AVAILABLE, State.BROKEN, VALID, "1 acquire k\n1 fail held", True),
        (AVAILABLE, State.HELD, UNKNOWN, FAILED_STEP, True),
        (SAFE, State.BROKEN, VALID, FAILED_STEP, True),
    ],
)
def test_earlier_releases_took_a_symptom_for_a_violation(recheck, claim, state, result, history, is_contradicted):
    assert recheck({claim: state}, {claim: result}, history)[1] == is_contradicted


@pytest.mark.parametrize(
    ("fields", "result", "status"),
    [
        ({}, VALID, Status.PASSED),
        ({"has_earlier_rules": True}, VALID, Status.PASSED),
        ({"folder": None}, VALID, Status.UNKNOWN),
        ({"doubts": {SAFE: "the search gave up"}}, VALID, Status.UNKNOWN),
        ({"state": State.ERROR}, UNKNOWN, Status.UNKNOWN),
        ({"state": State.BROKEN}, VALID, Status.VIOLATION),
    ],
)
def test_a_test_passes_only_with_a_history_and_without_doubts(recheck, fields, result, status):
    assert recheck({SAFE: State.HELD}, {SAFE: result}, **fields)[:2] == (status, False)


@pytest.mark.parametrize(("has_earlier_rules", "status"), [(True, Status.PASSED), (False, Status.VIOLATION)])
def test_only_under_earlier_rules_an_expected_violation_covers_a_graver_one(
    tmp_path, monkeypatch, has_earlier_rules, status
):
    run, checked = RunFolder(tmp_path), Results({SAFE: INVALID, "fencing": INVALID}, {}, {}, 0)
    run.scenario.write_text(CALM.replace(SAFE, f"{SAFE}, fencing") + "expect: {invalid: [fencing]}")
    write_json(run.results, checked.to_dict())
    monkeypatch.setattr(StoredRun, "judge", lambda _: checked)
    assert (
        verification._recheck(run, "x", verification.Verification(has_earlier_rules=has_earlier_rules)).status is status
    )
