"""Adds to a finding's entry what the reader of a suite's summary needs next: since when, which report, what to run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from pathlib import Path

from checker import Verdict
from fencepost.basics import command_hints
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import quoted
from fencepost.findings.finding import TrackedBug
from fencepost.findings.sightings import commit_of
from fencepost.results.bugs.signature import TEST_KINDS
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.stored_results import read_content
from fencepost.runs.analysis.result_entry import SuiteRun


@dataclass(frozen=True, slots=True)
class Lead:
    """Where to start on a finding. It is `urgent` if it is new or fails the suite."""

    finding: TrackedBug
    urgent: bool
    since: str
    report: Path | None
    repro: Path
    store: Path

    @staticmethod
    def of(finding: TrackedBug, findings: Path, runs: Sequence[RunFolder], *, urgent: bool) -> Lead:
        """`findings` is the directory of all findings, and `runs` showed this one in this suite run."""
        stored = RunFolder(findings / finding.id)
        run = runs[0] if runs else stored
        example = RunFolder(run.path.parent.parent / (finding.run or ""))
        if not any(example.path.is_relative_to(other.path) for other in runs):
            example = run
        report = next((_nearby(folder.report) for folder in (example, run) if folder.report.exists()), None)
        repro = _nearby(stored.repro if stored.repro.exists() else example.repro)
        return Lead(finding, urgent, _since(finding, run), report, repro, _nearby(run.path.parent.parent))

    def entry(self, *, elsewhere: bool = False) -> BugEntry:
        """Return the entry. Its commands are for this shell or, if it is read `elsewhere`, for another checkout."""
        finding = self.finding
        entry = finding.shown.shown_with(("Since", self.since), ("Report", str(self.report or "")))
        if elsewhere:
            replay = f"{command_hints.NAME} repro {quoted(str(self.repro))}"
            return entry.shown_with(("Bisect", f"git bisect run {replay} --bisect"), replay=replay)
        by_id = self.repro.parent == self.store / "findings" / finding.id and entry.id == finding.id
        return entry.shown_with(replay=bug_entry.replay_command(finding.id if by_id else str(self.repro), self.store))


def brief(finding: TrackedBug) -> str:
    """Return a few words that tell a finding from the others, with its ID."""
    entry = finding.shown
    detail = entry.where[0] if entry.where else entry.when or finding.signature.situation
    return f"{entry.name} ({finding.id}): {detail}"


def abridged(entry: SuiteRun, leads: Sequence[Lead]) -> SuiteRun:
    """Return a run for a table, where it only names its findings."""
    names = (f"{lead.finding.shown.name} ({lead.finding.id})" for lead in leads)
    release = entry.message.partition(": ")[0] + ": " if entry.message.startswith(("server ", "with ")) else ""
    return replace(entry, message=release + ", ".join(names)) if leads else entry


def _since(finding: TrackedBug, run: RunFolder) -> str:
    """Return the commit at which the finding last appeared, and the last one that passed, as far as they are known."""
    judged = [night for night in finding.nights if night.runs]
    streak = list(takewhile(lambda night: night.seen, reversed(judged)))
    first = streak[-1].commit
    if not first:
        return ""
    before = judged[: -len(streak)]
    passed = before[-1].commit if before else _last_passed(finding, run)
    return f"{first}; last passed at {passed}" if passed and passed != first else first


def _last_passed(finding: TrackedBug, run: RunFolder) -> str | None:
    """Return the commit of the store's last valid run of the same kind, from before the finding's first commit."""
    for path in sorted(run.path.parent.iterdir(), reverse=True):
        other = RunFolder(path)
        same_kind = other.test.exists() == (finding.signature.kind in TEST_KINDS)
        earlier = path.name < finding.first.time.replace(":", "-")
        valid = same_kind and earlier and read_content(other).get("verdict") == Verdict.VALID
        if valid and (commit := commit_of(other)) != finding.first.commit:
            return commit
    return None


def _nearby(path: Path) -> Path:
    """Return the path relative to the current directory if it lies there, so that it holds in another checkout."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
