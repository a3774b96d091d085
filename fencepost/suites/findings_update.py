"""Finishes a suite run: updates the findings, applies the file of accepted findings, and announces new ones."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from fencepost.findings import accepted, storage
from fencepost.findings.accepted import Accepted
from fencepost.findings.finding import Finding, State
from fencepost.runs.results.result_entry import Entry
from fencepost.suites import sanity_checks
from fencepost.suites.entry_runner import Summary


@dataclass(frozen=True, slots=True)
class SuiteFindings:
    """The findings of one suite run.

    `shown` maps the index of each run with a violation to its first finding. `known` has every finding for which the
    suite ran a scenario that has shown it, now or earlier.
    """

    shown: dict[int, Finding]
    known: Sequence[Finding]
    accepted: frozenset[str]
    #: Why the findings could not be stored.
    problem: str | None = None

    def state(self, finding: Finding) -> State:
        return State.ACCEPTED if finding.id in self.accepted else finding.state

    @property
    def new(self) -> list[Finding]:
        return [finding for finding in self.known if self.state(finding) is State.NEW]


def conclude(
    name: str,
    entries: Sequence[Entry],
    findings: Path,
    decided: Mapping[str, Accepted],
    journal: str,
    *,
    only_new: bool,
    announce: bool,
) -> tuple[Summary, SuiteFindings]:
    """Store the findings, and return the suite's summary and its findings.

    Accepted findings do not fail the suite. With `only_new`, findings that were already known do not either.
    """
    now = datetime.now(UTC)
    update = storage.update(findings, entries, now.strftime("%Y-%m-%dT%H:%M:%SZ"), journal, announce=announce)
    found = SuiteFindings(
        {place: update.known[ids[0]] for place, ids in update.shown.items()},
        [update.known[one] for one in sorted(update.counted)],
        frozenset(accepted.of(update.known.values(), decided, now.date())),
        update.problem,
    )
    marked = list(entries)
    for place, ids in update.shown.items():
        states = (found.state(update.known[one]) for one in ids)
        if all(state is State.ACCEPTED or (only_new and state is not State.NEW) for state in states):
            marked[place] = replace(entries[place], known=", ".join(ids))
    return Summary(name, tuple(marked), tuple(sanity_checks.problems(entries))), found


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
