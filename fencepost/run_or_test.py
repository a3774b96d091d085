"""Runs a scenario file as a single run or, if it has a `test` field, as the cases of `fencepost test`."""

from __future__ import annotations

from pathlib import Path

from rich.console import Console

from fencepost.locktest import runner as locktest
from fencepost.runs import runner
from fencepost.runs.results.outcome import Outcome
from fencepost.scenario import Scenario


def run(scenario: Scenario, store: Path, console: Console, *, find_line: bool = True, **run_options: bool) -> Outcome:
    """Run the scenario, or all its cases if it has a `test` field, and return the outcome. Raises UserError."""
    if scenario.test is None:
        return runner.run(scenario, store, console, find_line=find_line, **run_options)
    _, outcome = locktest.run(scenario, store, console)
    return outcome
