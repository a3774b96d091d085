"""The one way from the directory of a judged run, test or search to its bugs."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import checker
from checker import Verdict
from checker.claims import asserted
from checker.history import History, HistoryError
from checker.severity import is_safety
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.output.report import picture_svg
from fencepost.results.bugs import bug_marks, same_bug, violations
from fencepost.results.bugs.bug import NO_EVIDENCE, Bug
from fencepost.results.bugs.signature import lock_of
from fencepost.results.diagnosis.conclusions import conclude
from fencepost.results.entries import bug_entry, explanation
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.entries.run_entries import LibraryRun
from fencepost.results.lock_test import read_test
from fencepost.results.stored_results import read_content, read_results, results_of
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import ScenarioError
from workloads.spec import Step


def read(folder: RunFolder, results: Mapping[str, Any] | None = None) -> list[Bug]:
    """Return the confirmed bugs in a directory, each with its other symptoms. `results` replaces `results.json`."""
    # A test whose own file is damaged is read as a run: its results still have the violated claims.
    with contextlib.suppress(UserError):
        if (test := read_test(folder.path)) is not None:
            return [_with_example(test.identify(failure, folder)) for failure in test.failures]
    entries = bug_entry.read(folder.path)
    bugs = []
    for bug in same_bug.within_a_run(list(_violations(folder, results or read_content(folder)))):
        # A run stores an entry for only its first and its worst violations.
        if stored := next((entry for entry in entries if _describes(entry, bug)), None):
            entries.remove(stored)
        bugs.append(replace(bug, entry=stored or bug.entry))
    return sorted(bugs, key=lambda bug: not bug.entry.steps)


def history_of(folder: RunFolder) -> History:
    """Return a run's history; it is empty if there is none."""
    try:
        return checker.read(folder.history)
    except (HistoryError, OSError):
        return History((), (), {})


def picture_of(bug: Bug) -> picture_svg.Drawn | None:
    """Draw a bug from its run; None if the history is gone, or the entry cites nothing in it."""
    run = StoredRun(RunFolder(bug.folder))
    if not (events := history_of(run.folder).events):
        return None
    return picture_svg.drawn(bug.entry, HistoryView.of(events, run.diagnosis_options), run.wire)


def evidence(folder: RunFolder, claim: str) -> checker.Finding:
    """Return a run's first violation of a claim. The checker leaves a wait that ran out undecided."""
    results = read_results(folder)
    if (found := explanation.first_violation(results, claim)) is not None:
        return found[1]
    undecided = results.claims.get(claim)
    if undecided is None or not undecided.findings:
        return NO_EVIDENCE
    return replace(undecided.findings[0], verdict=Verdict.INVALID)


def _with_example(bug: Bug) -> Bug:
    """Return a test's bug with the entry and the violation that its example has stored."""
    example = RunFolder(bug.folder)
    if not example.test.exists():
        bug = replace(bug, evidence=evidence(example, bug.claim))
    entry = next(
        (entry for entry in bug_entry.read(bug.folder) if (entry.id, entry.claim) == (bug.id, bug.claim)), bug.entry
    )
    return replace(bug, entry=entry, also=tuple(map(_with_example, bug.also)))


def _describes(entry: bug_entry.BugEntry, bug: Bug) -> bool:
    cited = (violations.cited(part.evidence) for part in bug.parts if part.claim == entry.claim)
    return any(not entry.cited or not calls.isdisjoint(entry.cited) for calls in cited)


def _violations(folder: RunFolder, results: Mapping[str, Any]) -> Iterator[Bug]:
    """Yield each violation of a run, with its marks. Which check notices a bug is chance."""
    if not (violated := results_of(results).violated):
        return
    stored, history = StoredRun(folder), history_of(folder)
    steps: Sequence[Step] = ()
    if asserted.CLAIM in violated:
        with contextlib.suppress(UserError, ScenarioError):
            steps = stored.scenario.workload.steps or ()
    system, library = lock_of(folder)
    requests = LibraryRun(history.events, stored.wire) if library and history.events else None
    for bug in violations.of_run(results, history.events, system, library, steps):
        finding = bug.evidence
        blame = requests.blame(finding) if requests else None
        marks = [*bug.marks, *(bug_marks.of_violation(blame) if blame else ())]
        if history.events and is_safety(bug.claim) and not bug.repeat:
            found = conclude(finding, history, stored.diagnosis_options.promises, blame).diagnosis
            marks += [bug_marks.of_diagnosis(bug.claim, found.name, found.cause)] if found else []
        yield replace(bug, marks=tuple(marks), folder=folder.path)
