"""The part of `fencepost shrink` that finds a failing run of a cluster, and reduces it to a story."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from checker import Finding
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns import run_or_test
from fencepost.campaigns.replays import reports
from fencepost.campaigns.replays.reduction import stored
from fencepost.campaigns.replays.reduction.stored import Reduced, Reduction
from fencepost.campaigns.shrinking.shrink import NothingToShrinkError, no_violation_message, shrinkable
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.lock_test import read_test
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.store import layout
from fencepost.scenario import Scenario

Say = Callable[[str], object]
#: A run, and its violation.
Example = tuple[RunFolder, Finding]


def example_beside(plan: Scenario, claim: str | None) -> Example | None:
    """Return the run that wrote the scenario's file, if it lies beside it and failed."""
    folder = reports.directory_of(plan)
    return None if folder is None else _example_in(folder, claim)


def new_example(plan: Scenario, claim: str | None, store: Path, until: float) -> Example:
    """Replay a scenario or a search until it fails. Raises NothingToShrinkError, UserError, KeyboardInterrupt."""
    # An entry without a check stands for any violation, which a replay gives several runs to show.
    entry = None if claim is None and reports.wanted(plan) else BugEntry(claim or "", "")
    with layout.keeping_latest():
        replay = run_or_test.replay(plan, store, entry=entry, until=until)
    if replay.signal is not None:
        raise KeyboardInterrupt(replay.signal)
    for outcome in reversed(replay.outcomes):
        if (example := _example_in(outcome.folder, claim)) is not None:
            return example
    raise NothingToShrinkError(f"{no_violation_message(claim)} in {plan.name} ({replay.describe()})")


def _example_in(folder: RunFolder, claim: str | None) -> Example | None:
    if (test := read_test(folder.path)) is not None:
        cases = (RunFolder(folder.path / failure.folder) for failure in test.parts if failure.folder)
        return next(filter(None, (_example_in(case, claim) for case in cases)), None)
    if not (folder.history.is_file() and folder.scenario.is_file()):
        return None
    run = StoredRun(folder)
    claims = [claim] if claim else [*(entry.claim for entry in bug_entry.read(folder.path)), *run.violated]
    finding = next(filter(None, (stored.violation(run.results, name) for name in shrinkable(claims))), None)
    return None if finding is None else (folder, finding)


def story_of(
    plan: Scenario, example: Example, store: Path, until: float, say: Say, jobs: int | None = None
) -> Reduced | None:
    """Return the example's story, whose run is stored as usual. Raises KeyboardInterrupt at a signal before one."""
    folder, finding = example
    if plan.test is not None:  # the file finds the code under test, and the run has the load and the checks
        plan = replace(StoredRun(folder).scenario, name=plan.name, path=plan.path, deployment=plan.deployment)
    if not stored.applies_to(plan):
        return None
    reduction = Reduction(plan, finding, until, say, jobs=jobs)
    story = reduction.of(folder, store, lambda: layout.create(store, plan.name).path)
    if story is None and reduction.signal is not None:
        raise KeyboardInterrupt(reduction.signal)
    return story
