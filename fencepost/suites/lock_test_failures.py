"""Splits a failed `fencepost test` into one suite entry per failure, so that each is tracked as its own finding."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path

from fencepost.atomic_files import document, write_json
from fencepost.locktest.results import result
from fencepost.locktest.results.result import Failure, State
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.store import layout


def split(entry: Entry, store: Path) -> list[Entry]:
    """Split the suite entry of a failed `fencepost test` into one entry per failure. Return any other as `[entry]`."""
    if entry.status is not Status.VIOLATION or entry.folder is None or (test := result.read(entry.folder)) is None:
        return [entry]
    rest = Entry(entry.file, entry.name, Status.VIOLATION)
    entries = []
    for failure in test.failures:
        described = replace(rest, message=f"{failure.headline}: {failure.title}: {failure.message}")
        try:
            entries.append(_with_run(described, failure, entry.folder, store))
        except (OSError, layout.StoreError):  # a full store must not cost the suite this violation
            entries.append(described)
    # Accepting the failures must not hide that other cases have no verdict.
    undecided = [f"{case.title}: {case.reason}" for case in test.cases if case.state in (State.UNKNOWN, State.ERROR)]
    if reasons := [*test.problems, *undecided]:
        entries.append(replace(rest, status=Status.UNKNOWN, message=reasons[0]))
    return [replace(entries[0], seconds=entry.seconds), *entries[1:]]


def _with_run(entry: Entry, failure: Failure, test: Path, store: Path) -> Entry:
    """Copy the run directory of a failed test case into the store, and return `entry` with that run's results.

    Findings and suite journals look for runs only in the store.
    """
    if failure.folder is None:
        return entry
    run = layout.create(store, entry.name, link=False)
    shutil.copytree(test / failure.folder, run.path, dirs_exist_ok=True)
    results = document(run.results)
    results["run"] |= {"scenario": entry.name, "folder": str(run.path)}
    write_json(run.results, results)
    return replace(entry, results=results)
