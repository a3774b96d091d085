"""Runs or replays a scenario file: as a single run or, if it has a `test` field, as the cases of `fencepost test`."""

from __future__ import annotations

import contextlib
import math
import time
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from rich.console import Console

from fencepost.campaigns import changed_calls, replays
from fencepost.campaigns.locktest import runner as locktest
from fencepost.campaigns.locktest.checkpoints import FileBugs
from fencepost.campaigns.replays.decision import TIME_UP
from fencepost.campaigns.replays.terminal import Display
from fencepost.campaigns.replays.workers import Workers
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.evidence import ReplayCounts, Risk
from fencepost.results.gap import Gap, Kind
from fencepost.runs import runner
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import Scenario
from fencepost.scenario.lock_test import BUDGET_NS_MIN
from fencepost.scenario.reproduces import Reproduces


def run(
    scenario: Scenario,
    store: Path,
    console: Console,
    *,
    find_line: bool = True,
    file_bugs: FileBugs | None = None,
    with_summary: bool = True,
    verbose: bool = False,
    **run_options: Any,
) -> Outcome:
    """Run the scenario, or all its cases if it has a `test` field, and return the outcome. Raises UserError."""
    if scenario.test is None:
        on_violation = None if file_bugs is None else partial(_file_early, file_bugs)
        return runner.run(
            scenario, store, console, find_line=find_line, on_violation=on_violation, verbose=verbose, **run_options
        )
    _, outcome = locktest.run(scenario, store, console, file_bugs=file_bugs, with_summary=with_summary, verbose=verbose)
    return outcome


def _file_early(file_bugs: FileBugs, outcome: Outcome) -> None:
    with contextlib.suppress(OSError):  # the suite files the run again, and reports a full disk then
        file_bugs(outcome)


def replay(
    scenario: Scenario,
    store: Path,
    *,
    entry: BugEntry | None = None,
    times: int | None = None,
    until: float = math.inf,
    display: Display | None = None,
    once: bool = False,
    evidence: ReplayCounts | None = None,
    risk: Risk = Risk.ONCE,
    workers: Workers | None = None,
    deadline: float = math.inf,
) -> replays.Replay:
    """Replay the file of a run, case, test or search, as `replays.replay` does. Raises UserError.

    `entry` is as for `replays.wanted`. If a case's request is gone, the cases of its call give the result.
    """
    display = display or Display(Console(quiet=True))
    bug = replays.wanted(scenario, entry)
    done = replays.replay(
        scenario,
        bug,
        store,
        times=times,
        until=until,
        display=display,
        run=run,
        once=once,
        evidence=evidence,
        risk=risk,
        workers=workers,
        deadline=deadline,
    )
    is_aimless = not (done.stopped or done.withdrawn) and changed_calls.request_is_gone(done.outcomes)
    if is_aimless and (call := changed_calls.call_of(scenario)):
        cases = _within(call.test(), deadline - time.monotonic())
        if cases is None:
            done = replace(done, stopped=Gap(Kind.TOO_LITTLE, TIME_UP))
        else:
            display.say(call.announcement())
            test, outcome = (workers or Workers()).call(locktest.run, cases, store, display.console)
            trial = replays.judge(outcome, Reproduces())
            done = replays.Replay(None, trials=(trial,), conclusion=call.conclusion(test))
    display.end(done)
    return done


def _within(scenario: Scenario, left_s: float) -> Scenario | None:
    """Return a test that ends in time; None if the time is too short for any."""
    if scenario.test is None or math.isinf(left_s):
        return scenario
    budget_ns = int(left_s) * 10**9
    return None if budget_ns < BUDGET_NS_MIN else replace(scenario, test=replace(scenario.test, budget_ns=budget_ns))
