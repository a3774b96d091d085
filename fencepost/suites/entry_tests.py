"""Reads the tests and searches among the entries of a suite or an audit."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any

from msgspec import structs

from checker import chance_counts
from cluster.plurals import counted
from fencepost.findings.sightings import REPLAY
from fencepost.locktest.results import result
from fencepost.locktest.results.result import CaseResult, LockTestResult, State
from fencepost.locktest.results.verdict import judged
from fencepost.run_folder import RunFolder
from fencepost.runs.results.result_entry import Entry


def test_of(entry: Entry) -> LockTestResult | None:
    """Return the result of the entry's `fencepost test`, or None if it is another kind of run."""
    return None if entry.folder is None else result.read(entry.folder)


def is_test(entry: Entry) -> bool:
    return entry.folder is not None and RunFolder(entry.folder).test.is_file()


def _not_tested(tests: Sequence[LockTestResult]) -> dict[str, str]:
    """Return the faults that tests could not inject. Those of a search are only counted: a case may have them."""
    named: dict[str, str] = {}
    unsearched: dict[str, str] = {}
    for test in tests:
        searches = (other.search for other in tests if other.search and other.library == test.library)
        searched = {kind for search in searches for kind in search.faults}
        for fault, reason in test.not_tested.items():
            if test.search is None or fault in (*test.unsupported, *result.SITUATIONS):
                named[fault] = reason
            elif fault not in searched:
                unsearched[fault] = reason
    if unsearched:
        named[f"{counted(len(unsearched), 'kind')} of fault in the search"] = next(iter(unsearched.values()))
    return named


def tests_of(entries: Iterable[Entry]) -> list[LockTestResult]:
    """Return the tests and searches behind the entries. A deliberate bug's does not count."""
    return [test for entry in entries if not entry.planted and (test := test_of(entry))]


def combined(entries: Iterable[Entry]) -> LockTestResult | None:
    """Return the tests behind the entries as one, whose summary speaks for all; None if there is no test."""
    return combine(tests_of(entries))


def combine(tests: Sequence[LockTestResult]) -> LockTestResult | None:
    """Return the tests as one. A case counts once for a lock and its server, with its worst run."""
    if len(tests) < 2:
        return next(iter(tests), None)
    tests = [_with_unique_names(test) for test in tests]

    def joined(field: str) -> list[Any]:
        return [one for test in tests for one in getattr(test, field)]

    best_first = sorted(joined("cases"), key=lambda case: list(State).index(case.state))
    worst = {case.name: case for case in best_first}
    return structs.replace(
        tests[0],
        cases=list(worst.values()),
        reruns=[*joined("reruns"), *(case for case in best_first if worst[case.name] is not case)],
        guarantees={row: test.guarantees[row] for test in tests for row in test.unexercised},
        failures=joined("failures"),
        unconfirmed=joined("unconfirmed"),
        problems=joined("problems"),
        chances=chance_counts.total(test.chances for test in tests),
        left_out=_never_run(tests, worst),
        limits=list({one.reason: one for one in joined("limits")}.values()),
        not_tested=_not_tested(tests),
        unsupported=tuple(sorted(set(joined("unsupported")))),
        only=tuple(joined("only")),
        summary="",
    )


def _with_unique_names(test: LockTestResult) -> LockTestResult:
    """Return the test with its lock and server in each case's name. The periods of two searches only share names."""
    owner = test.folder if test.search else f"{test.library} on {test.server}"

    def named(cases: Iterable[CaseResult]) -> list[CaseResult]:
        return [structs.replace(case, name=f"{owner}: {case.name}") for case in cases]

    left_out = {row: [f"{owner}: {name}" for name in names] for row, names in test.left_out.items()}
    return structs.replace(test, cases=named(test.cases), reruns=named(test.reruns), left_out=left_out)


def _never_run(tests: Sequence[LockTestResult], ran: Collection[str]) -> dict[str, list[str]]:
    rows: dict[str, dict[str, None]] = {}
    for test in tests:
        for row, names in test.left_out.items():
            rows.setdefault(row, {}).update(dict.fromkeys(name for name in names if name not in ran))
    return {row: list(names) for row, names in rows.items() if names}


def case_counts(entries: Iterable[Entry]) -> tuple[int, int]:
    """Return how many cases ran, and how many did not. A case counts once for a lock and its server."""
    tests = [test for test in tests_of(entries) if test.search is None]
    ran = {(test.library, test.server, case.name) for test in tests for case in test.cases}
    left_out = {(test.library, test.server, name) for test in tests for row in test.left_out.values() for name in row}
    return len(ran), len(left_out - ran)


def gaps(entry: Entry) -> list[str]:
    """Return why the entry's test is incomplete. The replay of a finding is meant to stop at its bug."""
    if REPLAY in entry.run or (test := test_of(entry)) is None:
        return []
    return [gap.reason for gap in judged(test).doubts]
