"""Makes the runs of a replay."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from rich.console import Console

from fencepost.exits import Exit, UserError
from fencepost.replays import assignments
from fencepost.replays.decision import RUNS_MAX, Replay, clean_runs_needed, varies
from fencepost.replays.terminal import Display
from fencepost.replays.trial import Shown, Trial, judge
from fencepost.runs import runner
from fencepost.runs.results.outcome import Outcome
from fencepost.scenario import Scenario
from fencepost.scenario.reproduces import Reproduces

#: The runs that a cluster gets for each one that counts. An election has the needed winner about every other time.
TRIES = 4


def try_once(scenario: Scenario, bug: Reproduces, store: Path, *, until: float = math.inf) -> Trial:
    """Run the scenario quietly on a fresh cluster, until it shows the bug or the time is up. Raises UserError."""
    return judge(runner.run(scenario, store, Console(quiet=True), summary=False, stop_at=bug.checks, until=until), bug)


def replay(
    scenario: Scenario,
    bug: Reproduces | None,
    store: Path,
    *,
    times: int | None = None,
    until: float = math.inf,
    display: Display | None = None,
    run: Callable[..., Outcome] = runner.run,
    once: bool = False,
) -> Replay:
    """Run the scenario until there is a result, or else `times` times. Raises UserError if no run can start.

    No run but the first starts after `until`, on the clock `time.monotonic`. `run` is called as `runner.run` is.
    With `once`, one clean run of each assignment is enough.
    """
    display = display or Display(Console(quiet=True))
    choices = assignments.Assignments((scenario,)) if bug is None else assignments.of(scenario)
    state = _planned(scenario, bug, times, choices)
    if once:
        state = replace(state, needed=min(state.needed, len(choices.scenarios)))
    turn = 0
    display.begin(scenario, state)
    while not state.is_over:
        if state.trials and time.monotonic() >= until:
            return replace(state, stopped=(Exit.COVERAGE, "the time was up"))
        # The search for a source line takes another run, and one line is enough.
        find_line = display.wants_line and state.exit is not Exit.VIOLATED
        console = display.next_run(scenario, state)
        stop_at = _stop_at(scenario, state)
        try:
            outcome = run(choices.scenarios[turn], store, console, summary=False, find_line=find_line, stop_at=stop_at)
        except (UserError, KeyboardInterrupt) as problem:  # a full store, or Ctrl-C between two runs
            if not state.trials:
                raise
            is_error = isinstance(problem, UserError)
            return replace(state, stopped=(Exit.HARNESS, str(problem)) if is_error else (Exit.UNKNOWN, "interrupted"))
        trial = replace(judge(outcome, bug or Reproduces()), situation=choices.situation(turn, outcome.folder))
        state = replace(state, trials=(*state.trials, trial))
        if not state.seen:
            turn = (turn + 1) % len(choices.scenarios)
        display.ran(state)
    return state


def _planned(scenario: Scenario, bug: Reproduces | None, times: int | None, choices: assignments.Assignments) -> Replay:
    turns = len(choices.scenarios)
    if bug is None or not varies(scenario):
        return Replay(bug, times or 1, turns, times, situations=choices.count)
    needed = min(clean_runs_needed(bug, turns), times or RUNS_MAX)
    return Replay(bug, needed, TRIES if scenario.nodes > 1 else 2, times, situations=choices.count)


def _stop_at(scenario: Scenario, state: Replay) -> tuple[str, ...]:
    """Return the checks whose violation ends the next run. After a stop at something else, runs go to their end."""
    if state.bug is None or any(trial.outcome.enough and trial.shown is not Shown.SAME_BUG for trial in state.trials):
        return ()
    return state.bug.checks or scenario.checks
