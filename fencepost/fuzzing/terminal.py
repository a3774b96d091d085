"""Prints the end of a search that made a run for each seed, simulated or real."""

from __future__ import annotations

from pathlib import Path

from rich.console import Console

from fencepost.chance_table import ChanceTable
from fencepost.exits import Exit
from fencepost.fuzzing.simulated.fuzz import Tally
from fencepost.report import bug_entry
from fencepost.results import same_bug


def show_bugs(runs: list[str], store: Path, console: Console) -> None:
    """Print the stored entries of the runs, each once."""
    bugs: dict[object, bug_entry.BugEntry] = {}
    for run in runs:
        for entry in bug_entry.read(Path(run)):
            replay = bug_entry.replay_command(entry.id or run, store)
            bugs.setdefault(same_bug.key_of_entry(entry), entry.shown_with(replay=replay))
    for number, entry in enumerate(bugs.values(), 1):
        bug_entry.show(["", *entry.lines(f"{number}. "), ""], console)


def show_gaps(tally: Tally, console: Console) -> None:
    for line in tally.gaps.lines():
        console.print(line, style="yellow", markup=False, highlight=False, soft_wrap=True)
    if tally.exit in (Exit.VALID, Exit.COVERAGE) and not tally.as_expected:
        for line in ChanceTable(tally.gaps.chances).lines():
            console.print(line, markup=False, highlight=False, soft_wrap=True)
