"""Makes the runs of a replay."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path

from rich.console import Console

from fencepost.basics.exits import Exit, UserError
from fencepost.campaigns.replays import assignments, promise_changes, reports
from fencepost.campaigns.replays.decision import (
    EDITED,
    NEVER_FAILED,
    TIME_UP,
    Replay,
    is_search,
    same_code,
    varies,
    varies_by_seed,
)
from fencepost.campaigns.replays.terminal import Display
from fencepost.campaigns.replays.trial import Shown, judge
from fencepost.campaigns.replays.workers import Workers
from fencepost.results.evidence import SAMPLE, ReplayCounts, Risk
from fencepost.results.gap import Gap, Kind
from fencepost.runs import runner
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import Scenario
from fencepost.scenario.reproduces import Reproduces

#: The runs that a cluster gets for each one that counts. An election has the needed winner about every other time.
TRIES = 4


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
    evidence: ReplayCounts | None = None,
    risk: Risk = Risk.ONCE,
    workers: Workers | None = None,
    deadline: float = math.inf,
) -> Replay:
    """Run the scenario until there is a result, or else `times` times. Raises UserError if no run can start.

    No run but the first starts if it would end after `until`, and a run is stopped at the `deadline`. Both are on the
    clock `time.monotonic`. `run` is called as `runner.run` is.
    With `once`, one clean run of each assignment is enough. `evidence` replaces what the report says about its rate.
    """
    display = display or Display(Console(quiet=True))
    choices = assignments.Assignments((scenario,)) if bug is None else assignments.of(scenario)
    state = Replay(bug, times or 1, len(choices.scenarios), times, situations=choices.count)
    if bug is not None:
        known = evidence or replace(reports.evidence(scenario, bug, trusting=True), clean=0)
        state = _planned(state, scenario, known, risk)
    if once:
        state = replace(state, needed=min(state.needed, len(choices.scenarios)))
    workers = workers or Workers()
    limit = {} if math.isinf(deadline) else {"until": deadline}
    turn = 0
    display.begin(scenario, state)
    while not state.is_over:
        began_s = time.monotonic()
        if state.trials and began_s + state.run_s >= until:
            return replace(state, stopped=Gap(Kind.TOO_LITTLE, TIME_UP))
        # The search for a source line takes another run, and one line is enough.
        find_line = display.wants_line and state.exit is not Exit.VIOLATED
        console = display.next_run(scenario, state)
        options = {"summary": False, "find_line": find_line, "stop_at": _stop_at(scenario, state), **limit}
        ahead = range(min(workers.share(), state.runs_wanted))
        turns = [(turn + (0 if state.seen else later)) % len(choices.scenarios) for later in ahead]
        chosen = [_seeded(choices.scenarios[turns[later]], state, later) for later in ahead]
        runs = [partial(workers.call, run, story, store, console, **options) for story in chosen]
        problem: BaseException | None = None
        for own_turn, result in zip(turns, _started(runs), strict=True):
            try:
                outcome = result()
            except (UserError, KeyboardInterrupt) as raised:  # a full store, or Ctrl-C between two runs
                problem = raised
                continue
            situation = choices.situation(own_turn, outcome.folder)
            state = _with_run(replace(state, run_s=time.monotonic() - began_s), scenario, outcome, situation)
            if state.trials[-1].shown is Shown.SAME_BUG:
                turn = own_turn
            elif not state.seen:
                turn = (own_turn + 1) % len(choices.scenarios)
            display.ran(state)
        if problem is not None:
            if not state.trials:
                raise problem
            is_error = isinstance(problem, UserError)
            return replace(
                state, stopped=Gap(Kind.FAILED, str(problem)) if is_error else Gap(Kind.INCOMPLETE, "interrupted")
            )
    return state


def _started(runs: Sequence[Callable[[], Outcome]]) -> Sequence[Callable[[], Outcome]]:
    """Return the way to get each run's outcome. Several runs take place at once, and a single one in this thread."""
    if len(runs) == 1:
        return runs
    with ThreadPoolExecutor(len(runs)) as threads:
        return [threads.submit(run).result for run in runs]


def _with_run(state: Replay, scenario: Scenario, outcome: Outcome, situation: int | None) -> Replay:
    trial = replace(judge(outcome, state.bug or Reproduces()), situation=situation)
    state = replace(state, trials=(*state.trials, trial))
    if trial.is_clean and state.clean == 1 and reports.showed_on_code_of(scenario, outcome.folder):
        state = replace(state, doubt=state.doubt or same_code(outcome.folder))
    return replace(state, withdrawn="" if state.seen else state.withdrawn or _given_up(state.bug, outcome))


def _given_up(bug: Reproduces | None, outcome: Outcome) -> str:
    if bug is None:
        return ""
    if bug.is_edited:
        return EDITED
    has_faults = bool(outcome.scenario.nemesis) or outcome.scenario.test is not None
    now = promise_changes.recorded(outcome.folder)
    return promise_changes.given_up(bug.promises, now, bug.checks, has_faults=has_faults)


def _planned(exact: Replay, scenario: Scenario, evidence: ReplayCounts, risk: Risk) -> Replay:
    """Return the plan for a known bug. `exact` is the one for a scenario that needs one run of each assignment."""
    left = evidence.runs_left(risk)
    state = replace(exact, doubt=NEVER_FAILED if left is None else "")
    # A search is long enough for a question that is asked once.
    if not varies(scenario) and not (is_search(scenario) and risk is not Risk.ONCE):
        return state
    needed = max(exact.tries, SAMPLE if left is None else left)
    tries = TRIES if scenario.nodes > 1 else 2
    return replace(state, needed=min(needed, exact.times or needed), tries=tries, evidence=evidence)


def _seeded(scenario: Scenario, state: Replay, later: int) -> Scenario:
    """Return the scenario for the next run, or a `later` one. A simulation needs a seed that no clean run has had."""
    if state.evidence is None or not varies_by_seed(scenario):
        return scenario
    return replace(scenario, seed=scenario.seed + state.evidence.clean + len(state.trials) + later)


def _stop_at(scenario: Scenario, state: Replay) -> tuple[str, ...]:
    """Return the checks whose violation ends the next run. After a stop at something else, runs go to their end."""
    if state.bug is None or any(trial.outcome.enough and trial.shown is not Shown.SAME_BUG for trial in state.trials):
        return ()
    return state.bug.checks or scenario.checks
