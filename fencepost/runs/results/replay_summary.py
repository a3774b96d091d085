"""What `fencepost repro` prints for a known bug: a line for each run, the entry once, and the verdict."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from rich.console import Console

from cluster.plurals import counted
from fencepost import vocabulary
from fencepost.exits import Exit
from fencepost.report import bug_entry
from fencepost.report.bug_entry import BugEntry
from fencepost.runs.results import tables
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.results.violation_rate import Repetition
from fencepost.scenario import Scenario
from fencepost.terminal_escaping import indented


@dataclass(frozen=True, slots=True)
class Replay:
    entry: BugEntry
    console: Console
    #: Returns whether a run with these violated claims and entries shows the bug of an entry again.
    is_same: Callable[[BugEntry, list[str], list[BugEntry]], bool]

    def begin(self, scenario: Scenario, times: int) -> None:
        bug_entry.show([indented(f"Replaying {scenario.name}: {counted(times, 'run')}")], self.console)

    def ran(self, number: int, outcome: Outcome) -> None:
        bugs = ", ".join(dict.fromkeys(map(vocabulary.bug, _violated(outcome))))
        diagnosis = next((entry.diagnosis for entry in bug_entry.read(outcome.folder.path)), "")
        found = diagnosis or bugs or ("passed" if outcome.exit is Exit.VALID else "no verdict")
        bug_entry.show([indented(f"run {number}: {found}  {outcome.folder.path}")], self.console)

    def end(self, result: Repetition) -> None:
        outcomes = result.outcomes
        unclear = [one for one in outcomes if one.failure or one.exit not in (Exit.VALID, Exit.VIOLATED)]
        if unclear:
            self.console.print(tables.outcome_table(unclear[0]), soft_wrap=True)
        again = [outcome for outcome in outcomes if self._shows_bug(outcome)]
        others = [outcome for outcome in outcomes if _violated(outcome) and outcome not in again]
        entries = [self.entry] if again else []
        if others:
            entries += bug_entry.read(others[0].folder.path)
        lines = [""]
        for number, entry in enumerate(entries, 1):
            lines += [*entry.lines(f"{number}. "), ""]
        example = (again or others or outcomes)[0]
        if (subject := example.folder.subject()) is not None:
            lines.append(indented(f"Tested: {subject.label}"))
        if example.results is not None:
            lines += (indented(f"Warning: {warning}") for warning in example.results.warnings)
        if example.folder.report.exists():
            lines.append(indented(f"Report: {example.folder.report}"))
        parts = [f"reproduced in {len(again)} of {counted(len(outcomes), 'run')}"]
        if others:
            parts.append(f"{len(others)} failed another check")
        if unclear:
            parts.append(f"{len(unclear)} had no verdict")
        if result.stopped:
            parts.append(f"no further run could start: {result.stopped}")
        verdict = {Exit.VALID: "VALID", Exit.VIOLATED: "INVALID"}.get(result.exit, "UNKNOWN")
        bug_entry.show([*lines, indented(f"{verdict}: {'; '.join(parts)}")], self.console)

    def _shows_bug(self, outcome: Outcome) -> bool:
        return self.is_same(self.entry, _violated(outcome), bug_entry.read(outcome.folder.path))


def _violated(outcome: Outcome) -> list[str]:
    return [] if outcome.results is None else list(outcome.results.violated)
