"""Takes over what a killed suite run had found but not yet filed.

A run stores its history, and later its results, before the suite files its bugs. So the next suite run in that store
files the runs that the killed one's journal lacks, as the killed one would have, and `findings.storage` reports them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

import checker
from checker.history import HistoryError
from checker.severity import is_safety
from cluster.plurals import counted
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.suites import journal
from fencepost.gates.suites.early_filing import EarlyFiling
from fencepost.gates.suites.entry_runner import entry_of
from fencepost.results.stored_results import read_ending
from fencepost.runs.analysis import repro_file
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.analysis.stored_run import RunState, StoredRun
from fencepost.scenario import ScenarioError


@dataclass(frozen=True, slots=True)
class Unfinished:
    """A suite run without an end, its runs that `finished`, and those that it left with a violation or no verdict."""

    name: str
    finished: int
    violations: tuple[str, ...] = ()
    without_verdict: tuple[str, ...] = ()

    def describe(self) -> str:
        parts = [f"the suite run {self.name} stopped after {counted(self.finished, 'run')}"]
        if self.violations:
            parts.append(f"it left a violation in {', '.join(self.violations)}, which is now filed")
        if self.without_verdict:
            parts.append(f"it left no verdict in {', '.join(self.without_verdict)}")
        return "; ".join(parts)


def recover(store: Path, findings: Path) -> Iterator[Unfinished]:
    """File the violations that killed suite runs left, and yield each such suite run once."""
    for killed in journal.abandoned(store):
        violations, others = [], []
        for run in _left_by(killed, store):
            entry = _entry(run)
            if entry is not None and entry.status is Status.VIOLATION:
                violations.append(entry)
            elif run.state is not RunState.FINISHED:
                others.append(str(run.folder.path))
        if not violations or EarlyFiling(findings, killed.name).file(violations).problem is None:
            killed.settle()
        yield Unfinished(killed.name, killed.runs, tuple(str(entry.folder) for entry in violations), tuple(others))


def _left_by(killed: journal.Abandoned, store: Path) -> Iterator[StoredRun]:
    """Yield the runs that a suite began since the killed one did, and that no journal has."""
    runs = sorted(store.glob("*/[0-9]*/"))  # a run is named after its time, unlike a finding's example
    later = [path for path in runs if path.name[: len(killed.stamp)] >= killed.stamp]
    listed = journal.listed_runs(store) if later else set()
    # An earlier release's journal lists the copies of a test's failures, which name the test.
    copies = (read_ending(RunFolder(store.joinpath(*name))) for name in listed if name[-1] >= killed.stamp)
    tests = [copy.get(journal.COPY, {}).get("test", "") for copy in copies]
    unnamed = [test for test, copy in pairwise(later) if copy.parts[-2:] in listed and _is_early_copy(copy, test)]
    listed.update(Path(test).parts for test in tests)
    listed.update(test.parts[-2:] for test in unnamed)
    for path in later:
        run = StoredRun(RunFolder(path))
        if (
            path.parent.is_symlink()
            or path.parts[-2:] in listed
            or "suite" not in run.folder.recorded().get("argv", ())
        ):
            continue
        with contextlib.suppress(ScenarioError):  # it was killed before it had stored anything
            # A replay's bug has its finding already.
            if run.state is not RunState.RUNNING and run.scenario.reproduces is None:
                yield run


def _is_early_copy(copy: Path, test: Path) -> bool:
    """Return whether a run is the copy of the previous one's failure, from a release whose copies named no test."""
    is_pair = copy.parent == test.parent and RunFolder(test).test.exists() and not RunFolder(copy).test.exists()
    return is_pair and journal.COPY not in read_ending(RunFolder(copy))


def _entry(run: StoredRun) -> SuiteRun | None:
    """Return the entry of a run with stored results, or with a history that shows a violation; otherwise None."""
    folder = run.folder
    if run.results is not None:
        ending = read_ending(folder)
        outcome = Outcome(run.scenario, folder, run.results, ending.get("failure"), ending.get("interrupted"))
        is_copy = journal.COPY in ending
        return None if is_copy else entry_of(folder.scenario, outcome, 0.0)
    try:
        results = run.judge(checker.read(folder.history))
        # A history that breaks off looks like an outage. repro.yaml is written once it is complete.
        if not folder.repro.exists() and results.violated and all(map(is_safety, results.violated)):
            repro_file.write(folder.repro, run.scenario)
    except (OSError, HistoryError, checker.OptionsError, UserError):
        return None
    return entry_of(folder.scenario, Outcome(run.scenario, folder, results), 0.0) if folder.repro.exists() else None
