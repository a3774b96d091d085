"""Shrinks on real nodes, where runs are not deterministic, by estimating failure rates and repeating candidates.

A candidate runs until it fails. The number of attempts is chosen so that a candidate which fails as often as the
original is missed with a probability of 5%. Every result has really failed, and its rate is reported with a confidence
bound.
"""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from rich.console import Console

import checker
from cluster.plurals import counted
from fencepost import scenario as scenarios
from fencepost.basics import vocabulary
from fencepost.campaigns.fuzzing.simulated.simulated_run import SimulatedRun
from fencepost.campaigns.shrinking.shrink import (
    Attempt,
    NothingToShrinkError,
    Shrinker,
    no_violation_message,
    shrinkable,
)
from fencepost.results.evidence import ReplayCounts, Risk
from fencepost.runs import runner
from fencepost.runs.store import layout
from fencepost.scenario import Expectation, Scenario

#: The confidence level for rates.
CONFIDENCE = 0.95

#: The number of runs used to estimate a failure rate.
SAMPLE = 5

#: Once the original has failed, its sample stops growing at this fraction of the time budget.
BASELINE = 0.2

#: The fraction of the time budget for shrinking. The rest is for measuring the result.
SHRINKING = 0.8


def rate_at_least(failed: int, runs: int) -> float:
    """Return the one-sided 95% lower bound on the failure rate.

    Source: Clopper and Pearson, The Use of Confidence or Fiducial Limits, 1934.
    """
    low, high = 0.0, 1.0
    for _ in range(50):
        share = (low + high) / 2
        tail = sum(math.comb(runs, n) * share**n * (1 - share) ** (runs - n) for n in range(failed, runs + 1))
        low, high = (low, share) if tail > 1 - CONFIDENCE else (share, high)
    return low


def repeats_for(failed: int, runs: int) -> int:
    """Return after how many clean runs a candidate lacks the bug that `failed` of the original's `runs` showed."""
    return ReplayCounts(failed, runs).runs_left(Risk.ONCE) or 0


@dataclass(frozen=True, slots=True)
class Trials:
    """Runs scenarios on real nodes, storing each run as usual and reporting progress to `say`.

    Except for the first, no run starts after `clock` reaches `until`.
    """

    store: Path
    say: Callable[[str], object]
    until: float = math.inf
    clock: Callable[[], float] = time.monotonic

    def shrink(self, shrinker: Shrinker, scenario: Scenario) -> SimulatedRun:
        """Measure how often the scenario fails, then shrink it and return the smallest failing run.

        `shrinker` must run its candidates with `self.attempt`. Raises NothingToShrinkError, UserError,
        KeyboardInterrupt.
        """
        runs = self._baseline(replace(scenario, coverage=scenario.waived_coverage()), shrinker.claim)
        violated = [claim for run in runs for claim in run.violated if shrinker.claim in (None, claim)]
        if not violated:
            raise NothingToShrinkError(_why_nothing(scenario, runs, shrinker.claim))
        # The most frequent one where several have the same rank.
        shrinker.claim = claim = min(
            (claim for claim, _ in Counter(shrinkable(violated)).most_common()), key=shrinker.rank
        )
        failing = [run for run in runs if claim in run.violated]
        shrinker.repeats = repeats_for(len(failing), len(runs))
        self.say(f"{_describe_rate(runs, claim)}; each candidate runs up to {shrinker.repeats} times")
        # Faults that already have their nodes and times differ from those that ran only by jitter.
        explicit = all(isinstance(fault.target, tuple) or fault.cuts for fault in scenario.nemesis)
        explicit = explicit and not any(fault.every_ns for fault in scenario.nemesis)
        return shrinker.reduce(replace(failing[0], resolved=scenario.nemesis) if explicit else failing[0])

    def confirm(self, accepted: Sequence[SimulatedRun], *, ran_out: bool = False) -> tuple[SimulatedRun, str]:
        """Return the smallest of a shrinker's results that still reproduces, and its failure rate in words.

        `accepted` lists the results from the original, whose rate is already known, to the smallest. The smallest is
        tried first. If a result does not reproduce, the next one tried is halfway between it and the original.
        `ran_out` is whether the shrinker stopped for lack of time.
        """
        position = last = len(accepted) - 1
        while position > 0:
            scenario = accepted[position].scenario
            claim, runs = scenario.expect.invalid[0], self._sample(scenario)
            if any(claim in run.violated for run in runs):
                return accepted[position], _describe_rate(runs, claim)
            if runs:
                self.say(f"discarded a smaller scenario: {_describe_rate(runs, claim)}")
            elif position == last:
                return accepted[last], "not measured within the time limit; this scenario failed twice while shrinking"
            position //= 2
        why = "time ran out; allow more with --for" if ran_out else "no smaller scenario reproduced"
        return accepted[0], f"as measured at the start; this is the original, as {why}"

    def attempt(self, candidate: Attempt) -> tuple[SimulatedRun | None, int]:
        """Run a smaller candidate. It must fail twice to count: one failure may be due to a busy machine."""
        run, tried = self._until_failure(candidate)
        if run is None:
            return None, tried
        again, more = self._until_failure(candidate)
        return again, tried + more

    def _until_failure(self, candidate: Attempt) -> tuple[SimulatedRun | None, int]:
        for tried, seed in enumerate(candidate.seeds):
            if self._over():
                return None, tried
            scenario = replace(candidate.scenario, seed=seed)
            run = self._run(replace(scenario, checks=(candidate.claim,), expect=Expectation()), stop_at_first=True)
            if candidate.claim in run.violated:
                return replace(run, scenario=scenario), tried + 1
        return None, len(candidate.seeds)

    def _baseline(self, scenario: Scenario, claim: str | None) -> list[SimulatedRun]:
        """Run the original at least once. After a failure, another run must be expected to fit into BASELINE."""
        began = self.clock()
        runs = [self._run(scenario, stop_at_first=False)]
        while len(runs) < SAMPLE and not self._over():
            failed = any(claim in (None, one) for run in runs for one in run.violated)
            if failed and (self.clock() - began) * (1 + 1 / len(runs)) > BASELINE * (self.until - began):
                break
            runs.append(self._run(scenario, stop_at_first=False))
        return runs

    def _sample(self, scenario: Scenario) -> list[SimulatedRun]:
        runs: list[SimulatedRun] = []
        while len(runs) < SAMPLE and not self._over():
            runs.append(self._run(scenario, stop_at_first=False))
        return runs

    def _over(self) -> bool:
        return self.clock() >= self.until

    def _run(self, scenario: Scenario, *, stop_at_first: bool) -> SimulatedRun:
        with layout.keeping_latest():
            outcome = runner.run(scenario, self.store, Console(quiet=True), stop_at_first=stop_at_first)
        if outcome.signal is not None:
            raise KeyboardInterrupt(outcome.signal)
        if outcome.results is None or outcome.failure is not None:
            return SimulatedRun(scenario, (), None, (), outcome.failure or "nothing was checked")
        faults = scenarios.load(outcome.folder.repro).nemesis
        return SimulatedRun(scenario, checker.read(outcome.folder.history).events, outcome.results, faults)


def _why_nothing(scenario: Scenario, runs: Sequence[SimulatedRun], claim: str | None) -> str:
    failures = [run.failure for run in runs if run.failure is not None]
    why = f"; Fencepost failed: {failures[0]}" if failures else ""
    over = "; then the time limit was reached" if len(runs) < SAMPLE else ""
    return f"{no_violation_message(claim)} in {counted(len(runs), 'run')} of {scenario.name}{over}{why}"


def _describe_rate(runs: Sequence[SimulatedRun], claim: str) -> str:
    failed = sum(claim in run.violated for run in runs)
    least = f": a rate of at least {rate_at_least(failed, len(runs)):.0%}, with {CONFIDENCE:.0%} confidence"
    return f"a violation of {vocabulary.check(claim)} in {failed} of {len(runs)} runs" + (least if failed else "")
