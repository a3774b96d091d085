"""Finds out which bug a scenario file is about, and how often it has shown it, also from the files beside it."""

from __future__ import annotations

import contextlib
import re
from dataclasses import replace

import checker
from checker.claims import asserted
from checker.history import HistoryError
from fencepost.basics.atomic_files import document
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import promise_changes
from fencepost.campaigns.replays.decision import is_search, varies
from fencepost.findings import replay_record, sightings
from fencepost.findings.finding import TrackedBug
from fencepost.results.bugs.signature import TEST_KINDS
from fencepost.results.entries import bug_entry, explanation
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.evidence import ReplayCounts
from fencepost.results.stored_results import read_results
from fencepost.runs.analysis.repro_file import bug_of, is_about, with_chances
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.reproduces import Reproduces


def wanted(scenario: Scenario, entry: BugEntry | None = None) -> Reproduces | None:
    """Return the bug that a replay looks for, or None if the scenario is not known to show one.

    A run may show several bugs, and has one file. `entry` says which of them is meant.
    """
    bug = _wanted(scenario, entry)
    if bug is not None and scenario.reproduces is not None:
        bug = replace(bug, is_edited=scenario.reproduces.is_edited)
    if bug is None or (report := directory_of(scenario)) is None or bug.promises:
        return bug
    if not bug.across:  # earlier releases did not record that
        with contextlib.suppress(OSError, HistoryError, ScenarioError, UserError):
            stored, history = StoredRun(report), checker.read(report.history)
            bug = with_chances(bug, stored.results or stored.judge(history, stored.planned_rules), history.events)
    return replace(bug, promises=promise_changes.recorded(report))


def _wanted(scenario: Scenario, entry: BugEntry | None) -> Reproduces | None:
    bug = scenario.reproduces
    if entry is not None and (bug is None or not is_about(bug, entry)):
        bug = bug_of(entry)
    bug = bug or _implied(scenario)
    finding = _finding_beside(scenario)
    if finding is not None:
        return replace(bug or Reproduces(), step=finding.own_step)
    if bug is None or bug.step or asserted.CLAIM not in bug.checks or (folder := directory_of(scenario)) is None:
        return bug
    failed = explanation.first_violation(read_results(folder), asserted.CLAIM)
    return bug if failed is None else replace(bug, step=str(failed[1].data.get("step") or ""))


def evidence(scenario: Scenario, bug: Reproduces, *, trusting: bool = False) -> ReplayCounts:
    """Return how often a report's file has shown its bug, and the clean runs that suites have had since.

    The run that found the bug counts if it was a run of this file. With `trusting`, it also counts for a file with
    its load and faults, until that file has been tried. It never counts for a search, which draws other faults.
    """
    finding = _finding_beside(scenario)
    record = () if finding is None else finding.record
    story = replay_record.story_id(scenario)
    replayed = replay_record.evidence(record, story, ReplayCounts(bug.seen, bug.runs))
    if bug.runs or is_search(scenario) or _needs_used_cluster(scenario, finding):
        return replayed
    if _is_imitation(scenario) and (replayed.chances or not trusting):
        return replayed
    runs = 1 if finding is None or replayed.failures else finding.runs_per_sighting
    return replay_record.evidence(record, story, ReplayCounts(1, runs))


def showed_on_code_of(scenario: Scenario, run: RunFolder) -> bool:
    """Return whether a replay's run tested the very code on which its report was made, so that a miss was luck."""
    report = directory_of(scenario)
    if report is None or not (varies(scenario) or is_search(scenario)):
        return False
    if scenario.place == "existing":  # nothing identifies the code or the settings of those servers
        return False
    has_bug = bool(bug_entry.read(report.path) or StoredRun(report).violated)
    return has_bug and sightings.have_same_code(report, run)


def _is_imitation(scenario: Scenario) -> bool:
    """Return whether a file has only the faults that happened to meet random calls."""
    return varies(scenario) and bool(scenario.nemesis) and not scenario.workload.steps


def _needs_used_cluster(scenario: Scenario, finding: TrackedBug | None) -> bool:
    """Return whether the file is that of a cluster's case which no rerun on a fresh cluster has confirmed."""
    folder = directory_of(scenario)
    if folder is None or scenario.nodes == 1 or not scenario.workload.steps:
        return False
    if finding is not None:
        return finding.example_signature.kind in TEST_KINDS and not finding.repeatable
    test = document(RunFolder(folder.path.resolve().parent.parent).test)
    bugs = (*test.get("failures", ()), *test.get("unconfirmed", ()))
    failures = (part for bug in bugs for part in (bug, *bug.get("also", ())))
    own = [part for part in failures if str(part.get("folder")).endswith(f"/{folder.path.resolve().name}")]
    return bool(own) and not any(part.get("repeatable", True) for part in own)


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


def _finding_beside(scenario: Scenario) -> TrackedBug | None:
    if scenario.path is None:
        return None
    try:
        return TrackedBug.parse(document(scenario.path.with_name("finding.json")))
    except (KeyError, TypeError, ValueError, StopIteration):
        return None
