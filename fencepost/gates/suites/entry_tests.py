"""Reads the tests and searches among the entries of a suite or an audit."""

from __future__ import annotations

from collections.abc import Iterable

from fencepost.basics.run_folder import RunFolder
from fencepost.findings.sightings import REPLAY
from fencepost.results.gap import Gap, Kind
from fencepost.results.lock_test import LockTestResult, read_test
from fencepost.results.of_test import judged
from fencepost.runs.analysis.result_entry import SuiteRun


def test_of(entry: SuiteRun) -> LockTestResult | None:
    """Return the result of the entry's `fencepost test`, or None if it is another kind of run."""
    return None if entry.folder is None else read_test(entry.folder)


def is_test(entry: SuiteRun) -> bool:
    return entry.folder is not None and RunFolder(entry.folder).test.is_file()


def tests_of(entries: Iterable[SuiteRun]) -> list[LockTestResult]:
    """Return the tests and searches behind the entries. A deliberate bug's does not count."""
    return [test for entry in entries if not entry.planted and (test := test_of(entry))]


def case_counts(entries: Iterable[SuiteRun]) -> tuple[int, int]:
    """Return how many cases ran, and how many did not. A case counts once for a lock and its server."""
    tests = [test for test in tests_of(entries) if test.search is None]
    ran = {(test.library, test.server, case.name) for test in tests for case in test.cases}
    left_out = {(test.library, test.server, name) for test in tests for row in test.left_out.values() for name in row}
    return len(ran), len(left_out - ran)


def gaps(entry: SuiteRun) -> list[Gap]:
    """Return why the entry's test is incomplete. The replay of a finding is meant to stop at its bug."""
    if REPLAY in entry.run or (test := test_of(entry)) is None:
        return []
    return judged(test, Kind.INCOMPLETE).doubts
