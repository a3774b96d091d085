"""Finds a bug by the ID that a command printed, for `repro`, `explain` and `open`."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from fencepost.basics.atomic_files import document
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.pages import bug_entries
from fencepost.findings import damage, storage
from fencepost.results import lock_test
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.lock_test import read_test
from fencepost.runs.analysis import stored_bugs
from fencepost.runs.store.last_suite import LastSuite


def is_id(argument: Path) -> bool:
    """Return whether an argument is a bug ID. A file of the same name takes precedence."""
    return re.fullmatch(r"f[0-9a-f]{7}", str(argument)) is not None and not argument.exists()


class Found(NamedTuple):
    """A bug's entry, and the directory that replays it. A test has none for a basic check that no run repeated."""

    entry: BugEntry
    folder: Path | None


def find(bug_id: str, store: Path) -> Found:
    """Return the bug from the newest test that has a run of it, or else from its finding or run. Raises UserError."""
    in_test = next(_in_tests(bug_id, store), None)
    findings = sorted(storage.load(store / "findings"), key=lambda finding: finding.id != bug_id)
    # A later search may have given this ID to what the suite then showed to be another bug.
    is_shared = any(finding.signature.undated.id == bug_id != finding.signature.id for finding in findings)
    if in_test is not None and in_test.folder is not None and not is_shared:
        return in_test
    for finding in findings:
        if bug_id in (finding.id, *(signature.id for signature in finding.signatures)):
            return Found(finding.shown, store / "findings" / finding.id)
    if found := in_test or next(_in_runs(bug_id, store), None):
        return found
    damage.expect_readable(store / "findings")
    raise UserError(f"{bug_id}: no run, test or suite in {store} found this bug; --store names the directory of runs")


def of_suite(suite: LastSuite) -> list[Found]:
    """Return those bugs of a suite run that are still stored, the worst first."""
    found = []
    for folder in suite.bugs:
        findings = (finding.shown for finding in storage.load(folder.parent) if finding.id == folder.name)
        if (entry := next(chain(findings, bug_entry.read(folder)), None)) is not None:
            found.append(Found(entry, folder))
    return found


def report_of(bug: Found) -> Path | None:
    """Return the page that shows a bug. A finding of an earlier release has only that of its run."""
    if bug.folder is None:
        return None
    folders = [bug.folder]
    if run := document(bug.folder / "finding.json").get("run"):
        folders.append(bug.folder.parent.parent / run)
    return next((page for folder in folders if (page := RunFolder(folder).report).is_file()), None)


def of_failure(failure: lock_test.Failure, test: Path) -> Found:
    return Found(bug_entries.entry_of(failure, test), None if failure.folder is None else test / failure.folder)


def _in_runs(bug_id: str, store: Path) -> Iterator[Found]:
    """Yield the bug from each single run that has it. A run stores no IDs, so they are derived from its history."""
    for file in sorted(store.glob("*/*/issue.md"), key=lambda file: file.parent.name, reverse=True):
        with contextlib.suppress(UserError):
            bugs = stored_bugs.read(RunFolder(file.parent)) if RunFolder(file.parent).results.exists() else ()
            yield from (Found(bug.entry, bug.folder) for bug in bugs if bug.id == bug_id)


def _in_tests(bug_id: str, store: Path) -> Iterator[Found]:
    for file in sorted(store.glob("*/*/test.json"), key=lambda file: file.parent.name, reverse=True):
        with contextlib.suppress(UserError):  # one damaged test must not hide the others
            test = read_test(file.parent)
            failures = (*test.parts, *test.unconfirmed) if test else ()
            yield from (of_failure(failure, file.parent) for failure in failures if failure.id == bug_id)
