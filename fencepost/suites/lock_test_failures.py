"""Splits a failed `fencepost test` into one suite entry per failure, so that each can be accepted on its own."""

from __future__ import annotations

import json
import shutil
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec
import yaml
from msgspec import structs

from checker import Finding, Verdict, chance_counts
from checker.verdict import ClaimResult
from cluster.plurals import counted
from fencepost.atomic_files import document, write_json, write_text
from fencepost.findings.lock_tests import FailureRecord
from fencepost.findings.sightings import BASIC_CHECKS
from fencepost.locktest.results import bug_entries, result
from fencepost.locktest.results.result import CaseResult, Failure, LockTestResult, State
from fencepost.locktest.results.verdict import decide
from fencepost.locktest.running.case_directories import link_or_copy
from fencepost.report import bug_entry
from fencepost.results.bug_marks import Mark, of_diagnosis
from fencepost.run_folder import RunFolder
from fencepost.runs.results.caveats import caveats
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.store import layout


def split(entry: Entry, store: Path) -> list[Entry]:
    """Split the suite entry of a failed `fencepost test` into one entry per failure. Return any other as `[entry]`."""
    if entry.status is not Status.VIOLATION or entry.folder is None or (test := result.read(entry.folder)) is None:
        return [entry]
    rest = Entry(entry.file, entry.name, Status.VIOLATION, variant=entry.variant)
    entries = []
    for failure in test.parts:
        described = replace(
            rest, results=entry.results, message=f"{failure.headline}: {failure.title}: {failure.message}"
        )
        try:
            entries.append(_with_run(described, failure, test, RunFolder(entry.folder), store))
        except (OSError, layout.StoreError):  # a full store must not cost the suite this violation
            entries.append(replace(described, results={"claims": _claims(failure)}))
    # Accepting the failures must not hide that other cases have no verdict.
    if reasons := gaps(test):
        entries.append(replace(rest, status=Status.UNKNOWN, message=reasons[0]))
    return [replace(entries[0], seconds=entry.seconds), *entries[1:]]


def test_of(entry: Entry) -> LockTestResult | None:
    """Return the result of the entry's `fencepost test`, or None if it is another kind of run."""
    return None if entry.folder is None else result.read(entry.folder)


def whole_test(entry: Entry) -> LockTestResult | None:
    """Return the result of the `fencepost test` that the entry is, or is a failure of."""
    return None if (folder := whole_folder(entry)) is None else result.read(folder)


def caveats_of(entry: Entry) -> tuple[str, ...]:
    """Return an entry's caveats. A failure has those of its test, which say what else may have been missed."""
    if (folder := whole_folder(entry)) is None or folder == entry.folder:
        return entry.caveats
    return caveats(document(RunFolder(folder).results) or entry.results)


def is_test(entry: Entry) -> bool:
    """Return whether the entry is a `fencepost test`, a search, or a failure of one."""
    return (folder := whole_folder(entry)) is not None and (folder / result.FILE).is_file()


def whole_folder(entry: Entry) -> Path | None:
    """Return the directory of the test that an entry is a failure of, or else its own."""
    if entry.folder is None or (failure := FailureRecord.of(entry)) is None:
        return entry.folder
    return entry.folder.parent.parent / failure.test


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
    """Return the tests and searches behind the entries, each once. A deliberate bug's does not count."""
    folders = (whole_folder(entry) for entry in entries if not entry.planted)
    return list(filter(None, map(result.read, filter(None, dict.fromkeys(folders)))))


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


def broken_claims(test: LockTestResult) -> list[str]:
    return list(decide(test).violated)


def gaps(test: LockTestResult) -> list[str]:
    """Return the reasons why a test is incomplete."""
    return [gap.reason if gap.case is None else f"{gap.case.title}: {gap.reason}" for gap in decide(test).gaps]


def _claims(failure: Failure) -> object:
    """Return the `claims` of a `results.json` that has only this failure."""
    found = Finding(failure.violated, Verdict.INVALID, f"{failure.title}: {failure.message}")
    return json.loads(msgspec.json.encode({failure.violated: ClaimResult(Verdict.INVALID, (found,))}))


def _marks(failure: Failure) -> tuple[Mark, ...]:
    """Return a failure's marks, with the diagnosis of its story. Dropping an innocent fault can change that."""
    if failure.diagnosis is None or not failure.safety:
        return failure.marks
    reduced = of_diagnosis(failure.claim, failure.diagnosis.name, failure.diagnosis.cause)
    return tuple(dict.fromkeys((*failure.marks, reduced)))


def _server_data(folder: str, names: list[str]) -> list[str]:
    """Return the names in a directory that a copy of a run leaves out. The test keeps what is evidence."""
    return ["data"] if Path(folder).parent.name == "nodes" and "data" in names else []


def _with_run(entry: Entry, failure: Failure, test: LockTestResult, folder: RunFolder, store: Path) -> Entry:
    """Give a failure its own run directory in the store, and return `entry` with that run's results.

    Findings and suite journals look for runs only in the store. The directory is a copy of the failed case's. A basic
    check that no run has repeated gets the files that run the basic checks.
    """
    run = layout.create(store, entry.name, link=False)
    if failure.folder is not None:
        case = folder.path / failure.folder
        shutil.copytree(case, run.path, ignore=_server_data, copy_function=link_or_copy, dirs_exist_ok=True)
        results = document(run.results)
    else:
        for file in filter(Path.is_file, (folder.scenario, folder.repro, folder.versions, folder.requirements)):
            shutil.copy(file, run.path)
        if folder.code.is_dir():
            shutil.copytree(folder.code, run.code)
        if run.repro.exists():
            scenario = yaml.safe_load(run.repro.read_text("utf-8"))
            scenario["test"] = {**scenario["test"], "only": [BASIC_CHECKS]}
            scenario["test"].pop("for", None)
            scenario["test"].pop("explore", None)
            write_text(run.repro, yaml.safe_dump(scenario, sort_keys=False, allow_unicode=True))
        results = {**(entry.results or {}), "claims": _claims(failure), "run": dict(entry.run)}
    violation = test.identify(failure, folder)
    record = FailureRecord(violation.signature, violation.former, "/".join(folder.path.parts[-2:]), not gaps(test))
    bug = next(first for first in test.failures if failure in first.parts)
    record = structs.replace(record, bug=bug.id or "", marks=_marks(failure), repeatable=failure.repeatable)
    if failure.folder is None:
        bug_entry.write(run.path, [bug_entries.entry_of(failure)])
    results["run"] |= {"scenario": entry.name, "folder": str(run.path), record.KEY: msgspec.to_builtins(record)}
    write_json(run.results, results)
    return replace(entry, results=results)
