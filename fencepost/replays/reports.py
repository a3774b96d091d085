"""Finds out which bug a scenario file is about. Earlier releases recorded that only in the files beside it."""

from __future__ import annotations

import re

from fencepost.atomic_files import document
from fencepost.findings.finding import Finding
from fencepost.report import bug_entry
from fencepost.report.bug_entry import BugEntry
from fencepost.run_folder import RunFolder
from fencepost.runs.results.repro_file import bug_of, is_about
from fencepost.runs.results.stored_run import StoredRun
from fencepost.scenario import Scenario
from fencepost.scenario.reproduces import Reproduces


def wanted(scenario: Scenario, entry: BugEntry | None = None) -> Reproduces | None:
    """Return the bug that a replay looks for, or None if the scenario is not known to show one.

    A run may show several bugs, and has one file. `entry` says which of them is meant.
    """
    bug = scenario.reproduces
    if entry is not None and (bug is None or not is_about(bug, entry)):
        bug = bug_of(entry)
    bug = bug or _implied(scenario)
    if bug is not None and bug.runs:
        return bug
    rate = _rate_of_finding(scenario)
    return bug if rate is None else (bug or Reproduces()).with_rate(*rate)


def directory_of(scenario: Scenario) -> RunFolder | None:
    """Return the directory whose `repro.yaml` the scenario was read from, if any. It may hold nothing else."""
    if scenario.path is None:
        return None
    folder = RunFolder(scenario.path.parent)
    return folder if scenario.path == folder.repro else None


def is_repro_file(scenario: Scenario) -> bool:
    """Return whether the scenario's file is a `repro.yaml`, or a copy with a name such as `lost-grant-repro.yaml`."""
    return scenario.path is not None and "repro" in re.split(r"[^a-z]", scenario.path.stem)


def _implied(scenario: Scenario) -> Reproduces | None:
    if scenario.test is not None and scenario.test.search is None:  # a whole test is about all of its bugs
        return None
    expected = Reproduces(scenario.expect.invalid) if scenario.expect.invalid else None
    folder = directory_of(scenario)
    if folder is None:
        return expected or (Reproduces() if is_repro_file(scenario) else None)
    if entries := bug_entry.read(folder.path):
        return bug_of(entries[0])
    if violated := StoredRun(folder).violated:
        return Reproduces(violated)
    # A repro.yaml that was passed on without its run is a report of some violation.
    return expected or (None if folder.results.exists() else Reproduces())


def _rate_of_finding(scenario: Scenario) -> tuple[int, int] | None:
    """Return in how many of how many runs suites saw the finding beside the scenario, until they last saw it."""
    if scenario.path is None:
        return None
    try:
        nights = list(Finding.parse(document(scenario.path.with_name("finding.json"))).nights)
    except (KeyError, TypeError, ValueError, StopIteration):
        return None
    while nights and not nights[-1].seen:
        nights.pop()
    return sum(night.seen for night in nights), sum(max(night.runs, night.seen) for night in nights)
