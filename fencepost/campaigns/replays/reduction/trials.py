"""Runs a reduction's trials on fresh clusters, here or in workers. A trial's clients are never forks."""

from __future__ import annotations

import math
import statistics
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

import psutil
from rich.console import Console

import checker
from checker import cgroups
from checker.faults.disturbed_time import USUAL_STALLS_NS, covered_ns
from checker.parallel import usable_cpus
from checker.timeline import Timeline
from cluster import places
from fencepost.basics.exits import UserError
from fencepost.campaigns.replays.reduction import trial_end
from fencepost.campaigns.replays.reduction.lookahead import Wanted
from fencepost.campaigns.replays.reduction.outline import Outline
from fencepost.campaigns.replays.reduction.reducer import OutOfTimeError
from fencepost.campaigns.replays.trial import Shown, Trial, judge
from fencepost.runs import runner
from fencepost.runs.event_loop import DaemonThreadExecutor
from fencepost.runs.interrupts import STORY_WAS_PLAYED, TIME_WAS_UP
from fencepost.runs.store import layout
from fencepost.scenario import Scenario, ScenarioError, fixed_addresses
from fencepost.scenario.reproduces import Reproduces
from fencepost.workers.calls import Interrupter, Link
from fencepost.workers.local import LocalWorkers

#: More trials would look so far ahead that one result makes most of them useless.
WIDTH_MAX = 4
#: The memory that must be free for each trial.
TRIAL_BYTES = 2 << 30
#: A trial lacked CPU if its clients or nodes were starved for more than this share of it.
STARVED_SHARE = 0.1
POLL_S = 0.1


class Ran(NamedTuple):
    trial: Trial
    seconds: float


#: A trial that has run, or the reason why it could not.
Result = Ran | str


@dataclass(frozen=True, slots=True)
class Attempt:
    """How to run a trial's scenario: until it shows the `bug`, has reached its `end`, or until a time."""

    bug: Reproduces
    store: Path
    until: float
    end: trial_end.TrialEnd | None = None

    def run(self, scenario: Scenario) -> Result:
        began_s = time.monotonic()
        quiet = Console(quiet=True)
        try:
            outcome = runner.run(
                scenario, self.store, quiet, summary=False, stop_at=self.bug.checks, until=self.until, enough=self.end
            )
        except (ScenarioError, UserError) as problem:
            return str(problem)
        if outcome.enough == STORY_WAS_PLAYED:  # it did not stop at a violation
            outcome = replace(outcome, enough=None)
        return Ran(judge(outcome, self.bug), time.monotonic() - began_s)


def width(scenario: Scenario, jobs: int | None) -> int:
    """Return how many trials may run at once: one for each core, and no more than the user's `jobs`."""
    is_simulated = places.loop_factory(scenario.place) is not None  # it takes less time than a process's start
    if jobs == 1 or is_simulated or not fixed_addresses.can_overlap(scenario):
        return 1
    free_bytes = min([psutil.virtual_memory().available, *cgroups.free_bytes()])
    return max(1, min(jobs or WIDTH_MAX, WIDTH_MAX, usable_cpus(), free_bytes // TRIAL_BYTES))


class FreshClusters:
    """Runs trials that should end by `until`. `prepare` gets the trial's number too, and may raise ScenarioError."""

    def __init__(self, prepare: Callable[[Wanted[Outline], int], tuple[Attempt, Scenario]], until: float) -> None:
        self._prepare = prepare
        self._until = until
        self._started = 0
        #: The owner must close them.
        self.workers = LocalWorkers()
        #: Of the trials whose results were used.
        self.durations_s: list[float] = []

    def has_time_for(self, runs: int, width: int) -> bool:
        return time.monotonic() + math.ceil(runs / width) * statistics.fmean(self.durations_s or [0]) < self._until

    def run(self, wanted: Wanted[Outline]) -> Result:
        """Run a trial in this process. Raises OutOfTimeError, ScenarioError."""
        attempt, scenario = self._next(wanted)
        return attempt.run(scenario)

    def start(self, wanted: Wanted[Outline]) -> _Background | None:
        try:
            return _Background(self.workers, *self._next(wanted))
        except (OutOfTimeError, ScenarioError, UserError, OSError):  # `run` meets it if the trial is needed
            return None

    def wait(self) -> None:
        time.sleep(POLL_S)

    def is_disturbed(self, result: Result) -> bool:
        """Return whether a trial lacked CPU or has no verdict, as when its nodes did not start in time."""
        if isinstance(result, str):
            return True
        shown, outcome = result.trial.shown, result.trial.outcome
        if outcome.signal is not None:  # it ends the reduction
            return False
        if outcome.results is None or (shown is Shown.NO_VERDICT and outcome.enough != TIME_WAS_UP):
            return True
        events = checker.read(outcome.folder.history).events
        return is_starved(Timeline.of(events), events[-1].time if events else 0)

    def _next(self, wanted: Wanted[Outline]) -> tuple[Attempt, Scenario]:
        if time.monotonic() + min(self.durations_s, default=0) >= self._until:
            raise OutOfTimeError
        prepared = self._prepare(wanted, self._started)
        self._started += 1
        return prepared


def is_starved(timeline: Timeline, length_ns: int) -> bool:
    of_nodes = [(since, until) for _, since, until in timeline.starved_servers]
    starved_ns = covered_ns((*timeline.busy, *of_nodes), 0, length_ns)
    return starved_ns > max(USUAL_STALLS_NS, STARVED_SHARE * length_ns)


class _Background:
    """A trial in a worker."""

    def __init__(self, workers: LocalWorkers, attempt: Attempt, scenario: Scenario) -> None:
        interrupter = Interrupter()
        self._call: Future[Result]
        self._call = DaemonThreadExecutor().submit(workers.call, partial(_work, attempt), scenario, interrupter)
        self.has_ended = self._call.done
        self.stop = interrupter.interrupt

    def result(self) -> Result:
        try:
            return self._call.result()
        except (UserError, OSError) as problem:
            return str(problem)


def _work(attempt: Attempt, scenario: Scenario, _: Link) -> Result:
    with layout.keeping_latest():
        return attempt.run(scenario)
