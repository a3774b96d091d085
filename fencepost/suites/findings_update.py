"""Finishes a suite run: updates the findings, applies the file of accepted findings, and announces new ones."""

from __future__ import annotations

import contextlib
import glob
import json
import subprocess
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from checker.severity import is_safety, worst_first
from fencepost.findings import accepted, storage
from fencepost.findings.accepted import Accepted
from fencepost.findings.finding import Finding, State
from fencepost.findings.signature import Signature
from fencepost.run_folder import RunFolder
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import Scenario, ScenarioError, read
from fencepost.suites import sanity_checks, tolerance
from fencepost.suites.summary import Summary, commit_of, violated


@dataclass(frozen=True, slots=True)
class Lead:
    """Where to start on a new finding: the commit and the report of a run that showed it, and the file to repeat."""

    finding: Finding
    commit: str | None
    report: Path | None
    repro: Path

    @staticmethod
    def of(finding: Finding, stored: RunFolder, runs: Sequence[RunFolder]) -> Lead:
        """`stored` is the finding's own directory, and `runs` showed it in this suite run."""
        run = next((one for one in runs if finding.run and one.path.match(glob.escape(finding.run))), runs[0])
        report = _nearby(run.report) if run.report.exists() else None
        return Lead(finding, commit_of(run), report, _nearby(stored.repro if stored.repro.exists() else run.repro))


def _nearby(path: Path) -> Path:
    """Return the path relative to the current directory if it lies there, so that it holds in another checkout."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path


@dataclass(frozen=True, slots=True)
class SuiteFindings:
    """The findings of one suite run.

    `known` has every finding for which the suite ran a scenario that has shown it, now or earlier. `notes` name the
    narrower IDs of each ID from an earlier release that is still in use, and the findings that were part of one.
    `leads` are those of the new findings.
    """

    known: Sequence[Finding]
    accepted: frozenset[str]
    #: Why the findings could not be stored.
    problem: str | None = None
    notes: Sequence[str] = ()
    leads: Sequence[Lead] = ()

    def state(self, finding: Finding) -> State:
        return State.ACCEPTED if finding.id in self.accepted else finding.state

    @property
    def new(self) -> list[Finding]:
        return [finding for finding in self.known if self.state(finding) is State.NEW]

    @property
    def listed(self) -> list[Finding]:
        """The findings by state (new, ongoing, not seen, resolved, accepted), and then the worst first."""
        order = list(State)
        return sorted(self.known, key=lambda one: (order.index(self.state(one)), worst_first(one.signature.claim)))

    def news(self, summary: Summary) -> str | None:
        """Return how many findings are new. An incomplete suite cannot say that none is."""
        return f"{len(self.new)} new" if self.new else None if summary.gaps else "nothing new"

    def to_dict(self) -> dict[str, Any]:
        findings = [
            {"id": one.id, "state": str(self.state(one)), "signature": asdict(one.signature), "headline": one.headline}
            for one in self.known
        ]
        return {"findings": findings, "notes": list(self.notes)}


def conclude(
    name: str,
    entries: Sequence[Entry],
    findings: Path,
    decided: Mapping[str, Accepted],
    journal: str,
    *,
    only_new: bool,
    announce: bool,
    only_safety: bool = False,
    interrupted: bool = False,
) -> tuple[Summary, SuiteFindings]:
    """Store the findings, and return the suite's summary and its findings.

    Accepted findings do not fail the suite. With `only_new`, findings that were already known do not either, and
    with `only_safety`, nor do those about availability.
    """
    now = datetime.now(UTC)
    update = storage.update(findings, entries, now.strftime("%Y-%m-%dT%H:%M:%SZ"), journal, announce=announce)
    known = [update.known[one] for one in sorted(update.counted)]
    tolerated = frozenset(accepted.of(update.known.values(), decided, now.date()))
    matched = accepted.matched(list(update.known.values()), decided)
    split = ((name, old) for name, ids in update.once_part_of.items() for old in sorted(ids & decided.keys()))
    notes = (*_notes(known, matched), *(accepted.split_off(name, old) for name, old in split if name not in matched))
    found = SuiteFindings(known, tolerated, update.problem, notes)
    runs: defaultdict[str, list[RunFolder]] = defaultdict(list)
    for place, shown in update.shown.items():
        if (folder := entries[place].folder) is not None:
            for one in dict(shown):
                runs[one].append(RunFolder(folder))
    new = (one for one in found.listed if found.state(one) is State.NEW and runs[one.id])
    found = replace(found, leads=[Lead.of(one, RunFolder(findings / one.id), runs[one.id]) for one in new])

    def is_known(name: str) -> bool:
        state = found.state(update.known[name])
        return state is State.ACCEPTED or (only_new and state is not State.NEW)

    marked = list(entries)
    for place, shown in update.shown.items():
        names = [*dict.fromkeys(name for name, claim in shown if is_known(name))]
        if names and all(is_known(name) or (only_safety and not is_safety(claim)) for name, claim in shown):
            marked[place] = replace(entries[place], known=", ".join(names))
    if only_safety:
        marked = [tolerance.safety_only(entry) for entry in marked]
    problems = [claim for _, claim in {one for shown in update.shown.values() for one in shown}]
    unfiled = (one for place, one in enumerate(entries) if one.status is Status.VIOLATION and place not in update.shown)
    problems += [claim for entry in unfiled for claim in violated(entry)]
    distrust = (*sanity_checks.problems(entries), *tolerance.doubts(marked))
    return Summary(name, tuple(marked), distrust, tuple(problems), interrupted), found


def _notes(findings: Sequence[Finding], entries: Mapping[str, Accepted]) -> Iterator[str]:
    """Yield a note for each broad ID that accepts a finding, or that a stored finding with several causes has."""
    causes: defaultdict[str, list[Signature]] = defaultdict(list)
    for finding in (one for one in findings if one.nights[-1].seen):
        entry = entries.get(finding.id)
        if not finding.signature.broad:
            if entry is not None and entry.signature not in (finding.id, finding.signature.id):
                causes[entry.signature].append(finding.signature)
        elif len(finding.narrower) > 1 and (entry is None or entry.signature not in finding.last_seen.causes):
            causes[finding.id] += finding.narrower
    yield from (accepted.narrower_ids(old, narrower) for old, narrower in causes.items())


def announce(command: str, found: SuiteFindings, findings: Path) -> Iterator[str]:
    """Run the `--on-new` command for each new finding, passing it as JSON. Yield a warning for each failure."""
    for finding in found.known:
        if not finding.unannounced:
            continue
        if finding.id not in found.accepted:
            done = subprocess.run(command, shell=True, input=json.dumps(finding.to_dict()), text=True, check=False)
            if done.returncode:
                yield f"--on-new: {command!r} exited with {done.returncode} for {finding.id}; the next suite retries"
                continue
        try:
            storage.save(findings, replace(finding, unannounced=False))
        except OSError as problem:
            yield f"--on-new: {finding.id} cannot be saved and will be announced again: {problem.strerror or problem}"


def recently_failing(findings: Path) -> set[str]:
    """Return the names of scenarios with unresolved findings, which get more of a suite's time."""
    unresolved = (finding for finding in storage.load(findings) if finding.state is not State.RESOLVED)
    return {name for finding in unresolved for name in finding.scenarios}


def open_examples(findings: Path, decided: Mapping[str, Accepted]) -> dict[str, list[Scenario]]:
    """Return the examples of the findings that are neither resolved nor accepted, by the suite's scenario names."""
    stored, examples = storage.load(findings), defaultdict(list)
    tolerated = accepted.of(stored, decided, datetime.now(UTC).date())
    for finding in stored:
        if finding.state is not State.RESOLVED and finding.id not in tolerated:
            with contextlib.suppress(ScenarioError):
                example = read(RunFolder(findings / finding.id).repro)
                for name in finding.scenarios:
                    examples[name].append(example)
    return examples
