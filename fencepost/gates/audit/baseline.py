"""Reads an audit's baseline, which is an earlier audit or a store: its runs, its table and its bugs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from cluster.code_identity import build_digests
from fencepost.basics import audit_folder, vocabulary
from fencepost.basics.atomic_files import document
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import edits, promise_changes
from fencepost.findings import damage, storage
from fencepost.gates.audit.earlier_bugs import EarlierBug
from fencepost.gates.audit.fault_table import FaultTable, is_added
from fencepost.gates.suites import comparison
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.runs.store import index


class Report(NamedTuple):
    """A bug with the file that replays it. `entry` says which of that file's bugs is meant."""

    bug: EarlierBug
    file: Path
    entry: BugEntry | None = None


class Baseline:
    """Raises UserError, ScenarioError."""

    def __init__(self, path: Path) -> None:
        self._path = path
        try:
            predicate = document(path / audit_folder.STATEMENT).get("predicate", {})
            self._inherited = msgspec.convert(predicate.get("earlierBugs", []), list[EarlierBug])
        except (AttributeError, msgspec.ValidationError) as problem:
            raise UserError(f"--baseline: {path / audit_folder.STATEMENT} is damaged: {problem}") from None
        stored = index.runs(audit_folder.runs_of(path), keep=False)
        if not stored:
            found = "has no runs" if path.exists() else "does not exist"
            raise UserError(f"--baseline: {path} {found}; expected an earlier audit or a store")
        replays = {folder for bug in self._inherited for folder in bug.runs}
        self.runs = [run for run in stored if run.folder not in replays]
        self._is_audit = bool(predicate)
        self._tested = self._last_tests()
        self.table = FaultTable(RunFolder(run.path) for run in self._tested if run.path)
        self.reports = self._reports()

    def describe(self) -> str:
        compared = comparison.labels(comparison.newest_builds(self.runs))
        return f"{self._path} ({'; '.join([*compared, *comparison.ambiguities(self.runs)])})"

    def left_out(self, now: Sequence[index.Run]) -> list[str]:
        """Return the scenarios of an earlier audit that have no run now. A store has replays and trials too."""
        ran = {run.scenario for run in now}
        added = {run.scenario for run in self._tested if run.path and is_added(RunFolder(run.path))}
        return sorted({run.scenario for run in self._tested} - ran - added) if self._is_audit else []

    def _last_tests(self) -> list[index.Run]:
        """Return the runs without planted bugs. A store grows every night, so only a scenario's last run counts."""
        real = [run for run in self.runs if run.verdict and not run.copy_of and not _expects_violation(run)]
        return real if self._is_audit else list({run.scenario: run for run in reversed(real)}.values())

    def _reports(self) -> list[Report]:
        own = self._findings() or [report for run in self.runs if run.violated for report in _reports_of(run)]
        inherited = (Report(bug, self._path / bug.story) for bug in self._inherited if not bug.withdrawn)
        first: dict[str, Report] = {}
        for report in (*own, *inherited):
            first.setdefault(report.bug.id, report)
        return list(first.values())

    def _findings(self) -> list[Report]:
        reports = []
        damage.expect_readable(self._path / "findings")
        for finding in storage.load(self._path / "findings"):
            example = RunFolder(self._path / "findings" / finding.id)
            kind = vocabulary.capitalized(vocabulary.bug(finding.signature.claim))
            sentence = finding.entry.sentence if finding.entry else f"{kind}, {finding.id}"
            origin = edits.origin_of(example.repro)
            scenario = min(finding.scenarios, default="") if origin is None else origin.name
            bug = _earlier(finding.id, sentence, scenario, example)
            reports.append(Report(bug, example.repro, finding.entry))
        return reports


def _expects_violation(run: index.Run) -> bool:
    return run.verdict == "invalid" and not run.violated


def _earlier(name: str, sentence: str, scenario: str, run: RunFolder) -> EarlierBug:
    source, _, content = build_digests(run.components())
    return EarlierBug(name, sentence, scenario, content, source=source, promises=promise_changes.recorded(run))


def _reports_of(run: index.Run) -> Iterator[Report]:
    if run.path is None or run.copy_of:
        return
    for bug in comparison.bugs_of([run]):
        entry = bug.entry
        name = bug.id if bug.cases else f"{run.scenario}: {entry.diagnosis or entry.claim}"
        earlier = _earlier(name, entry.sentence, run.scenario, RunFolder(run.path))
        yield Report(earlier, RunFolder(bug.folder).repro, entry)
