"""A failure of a test says so if an accepted ID of an earlier release included it."""

from dataclasses import replace

from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.findings.accepted import Accepted
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.signature import Signature
from fencepost.results.lock_test import LockTestResult
from tests.fencepost.locktest.scripted_lock import TWO_HOLDERS, result_of


def test_an_id_without_a_fault_no_longer_covers_a_failure_under_one(tmp_path, monkeypatch):
    old = Signature("mutual-exclusion", "overlap", (), "redis")
    new = replace(old, situation="client killed")
    monkeypatch.setattr(LockTestResult, "identify", lambda *_: Bug(None, new, (replace(old, faults=("client-kill",)),)))
    tolerance = Tolerance(accepted={old.id: Accepted(old.id, "known")})
    result = result_of(tmp_path, {"holder-killed": [TWO_HOLDERS] * 9}, tolerance=tolerance, only=("holder-killed",))
    assert (result.exit_code, any(old.id in note and new.id in note for note in result.notes)) == (1, True)
