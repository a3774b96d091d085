"""Shrinks a failing scenario by delta debugging.

A candidate is a simpler scenario: fewer or shorter faults, fewer nodes, clients, keys or operations, or less time. It
is accepted if it violates the same claim. Each candidate is tried with the last failing seed and a few others, since
any seed that reproduces the bug will do. The simulation is deterministic, so an accepted candidate always fails.

1. The faults are made explicit (node, start, duration), and the run is ended just after the violation.
2. A fault that hit the leader gets the target `leader` instead of a node name, so that it follows the leadership.
   Snapshots are made frequent, so that a bug that needs one does not need thousands of operations.
3. The workload is made explicit as a list of steps.
4. The passes repeat until none helps. They remove parts of the lists of faults and steps, halves first and then single
   items (Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing Input, 2002). A run's cost grows with its
   operations, so the largest cuts come first: keep only what the finding cites, only its key, or only every n-th step.

`shrinking.candidates` generates the candidates. With several workers they are tried in parallel, in the
same order of preference.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field, replace
from itertools import islice

from checker.claims import asserted
from cluster.plurals import counted
from fencepost.campaigns.fuzzing.simulated.simulated_run import SimulatedRun, simulate
from fencepost.campaigns.fuzzing.simulated.variants import is_valid
from fencepost.campaigns.shrinking.candidates import FIRST_ON_REAL_NODES, PASSES, earlier_end
from fencepost.scenario import Expectation, Scenario
from nemesis.spec import FaultSpec
from workloads.spec import Step as WorkloadStep

#: A candidate's budget in operations, which limits its number of seeds, and the cost of an idle simulated second.
COST_MAX = 400
COST_OF_A_SECOND = 4
#: The seeds per candidate in each round. When shrinking stalls it retries with more, since small runs are cheap.
SEEDS = (5, 25, 125)


@dataclass(frozen=True, slots=True)
class Step:
    """One successful shrinking step: the smaller scenario, the pass that produced it, and the number of runs so far."""

    scenario: Scenario
    what: str
    tried: int


class NothingToShrinkError(Exception):
    """The original scenario shows no violation. The message gives the details."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """A smaller scenario to try, the claim that it should violate, and the seeds to try in order."""

    scenario: Scenario
    claim: str
    seeds: tuple[int, ...]


def attempt(candidate: Attempt) -> tuple[SimulatedRun | None, int]:
    """Return the first run that violates the claim, or None, and the number of seeds tried. Runs in a worker."""
    for tried, seed in enumerate(candidate.seeds, 1):
        run = simulate(replace(candidate.scenario, seed=seed))
        if candidate.claim in run.violated:
            return run, tried
    return None, len(candidate.seeds)


class FailedCandidates:
    """Remembers the shrinking candidates that did not violate the claim.

    A candidate with a subset of such a candidate's faults and steps is assumed to pass too. This avoids retrying the
    removal of a needed item after every other removal.
    """

    def __init__(self) -> None:
        self._known: dict[str, list[tuple[int, frozenset[FaultSpec], frozenset[WorkloadStep]]]] = {}

    def add(self, one: Attempt) -> None:
        steps = frozenset(one.scenario.workload.steps or ())
        self._known.setdefault(_frame(one), []).append((len(one.seeds), frozenset(one.scenario.nemesis), steps))

    def covers(self, one: Attempt) -> bool:
        """Return whether this candidate can be skipped.

        It can if one with a superset of its faults and steps showed no violation with at least as many seeds.
        """
        faults, steps = frozenset(one.scenario.nemesis), frozenset(one.scenario.workload.steps or ())
        return any(
            len(one.seeds) <= seeds and faults <= others and steps <= more
            for seeds, others, more in self._known.get(_frame(one), ())
        )

    def clear(self) -> None:
        self._known.clear()


def _frame(one: Attempt) -> str:
    """Return a key for the scenario that ignores its faults, steps and seed."""
    workload = one.scenario.workload
    bare = replace(workload, steps=None if workload.steps is None else ())
    return repr(replace(one.scenario, seed=0, nemesis=(), workload=bare))


@dataclass(slots=True)
class Shrinker:
    """Shrinks one scenario: call `shrink` to simulate it, or `reduce` with a failing run from another place.

    `best` is the smallest failing run so far, even after an interrupt. `budget_s` counts from construction. With a
    `pool`, `width` candidates run at once. `enough` stops shrinking early. `try_out` runs a candidate: `repeats` times
    with one seed if that is set, otherwise with several seeds.
    """

    claim: str | None
    observe: Callable[[Step], None]
    budget_s: float
    pool: Executor | None = None
    width: int = 1
    clock: Callable[[], float] = time.monotonic
    enough: Callable[[SimulatedRun], bool] = lambda _: False
    try_out: Callable[[Attempt], tuple[SimulatedRun | None, int]] = attempt
    repeats: int | None = None
    #: If no claim is given, the violated claim with the lowest rank is preserved.
    rank: Callable[[str], int] = lambda _: 0
    #: The original failing run.
    first: SimulatedRun | None = None
    best: SimulatedRun | None = None
    #: Every accepted run, in order.
    accepted: list[SimulatedRun] = field(default_factory=list)
    tried: int = 0
    _deadline: float = field(init=False)
    _seeds: int = SEEDS[0]
    _refused: FailedCandidates = field(default_factory=FailedCandidates)

    def __post_init__(self) -> None:
        self._deadline = self.clock() + self.budget_s

    def shrink(self, scenario: Scenario) -> SimulatedRun:
        """Simulate the scenario and return the smallest failing run. Raises NothingToShrinkError."""
        plan = replace(scenario, place="sim", coverage=scenario.waived_coverage())
        # With a pool this process only waits, so that an interrupt stops it rather than the simulated run.
        first = simulate(plan) if self.pool is None else self.pool.submit(simulate, plan).result()
        if first.failure is not None:
            raise NothingToShrinkError(f"the simulation failed: {first.failure}")
        return self.reduce(first)

    def reduce(self, first: SimulatedRun) -> SimulatedRun:
        """Shrink starting from a finished run. Raises NothingToShrinkError."""
        wanted = [claim for claim in first.violated if self.claim in (None, claim)]
        if not wanted:
            scenario = first.scenario
            raise NothingToShrinkError(f"{no_violation_message(self.claim)} in {scenario.name}, seed {scenario.seed}")
        self.claim = min(shrinkable(wanted), key=self.rank)
        self.first, self.best = first, self._expecting(first)
        self.accepted = [self.best]
        self._take("faults made explicit", iter([replace(self.best.scenario, nemesis=first.resolved)]))
        rounds = SEEDS if self.repeats is None else SEEDS[:1]
        for self._seeds in rounds:
            self._refused.clear()
            while self._round():
                pass
        return self.best

    def _round(self) -> bool:
        """Apply each shrinking pass until it finds no smaller failing scenario. Return whether any pass found one."""
        assert self.best is not None
        before = self.best
        passes = PASSES if self.repeats is None else (*FIRST_ON_REAL_NODES, *PASSES)
        if self.repeats is not None and self.best.scenario.workload.steps:
            # A script ends by itself, so a shorter time limit is the least that the few real runs can gain.
            passes = sorted(passes, key=lambda one: one[1] is earlier_end)
        for what, candidates, worth in passes:
            while self._take(what, candidates(self.best), worth):
                pass
        return self.best is not before

    @property
    def out_of_time(self) -> bool:
        return self.clock() >= self._deadline

    def _over(self) -> bool:
        return self.out_of_time or (self.best is not None and self.enough(self.best))

    def _take(self, what: str, candidates: Iterator[Scenario], worth: int = 1) -> bool:
        """Accept the first candidate that violates the claim, and return whether there was one.

        `worth` multiplies the number of seeds per candidate.
        """
        assert self.best is not None
        attempts = (self._attempt(one, worth) for one in candidates if one != self.best.scenario)
        fresh = (one for one in attempts if not self._refused.covers(one) and is_valid(one.scenario))
        while not self._over() and (batch := list(islice(fresh, self.width))):
            results = map(self.try_out, batch) if self.pool is None else self.pool.map(self.try_out, batch)
            for candidate, (run, tried) in zip(batch, results, strict=True):
                self.tried += tried
                if run is not None:
                    self.best = self._expecting(run)
                    self.accepted.append(self.best)
                    self.observe(Step(run.scenario, what, self.tried))
                    return True
                self._refused.add(candidate)
        return False

    def _attempt(self, candidate: Scenario, worth: int) -> Attempt:
        assert self.best is not None
        assert self.claim is not None
        if self.repeats is not None:
            return Attempt(candidate, self.claim, (self.best.scenario.seed,) * self.repeats)
        steps = candidate.workload.steps
        calls = operations(self.best) if steps is None else len(steps)
        most = self._seeds * worth
        tries = COST_MAX / (1 + calls + COST_OF_A_SECOND * self.best.simulated_s) * most / SEEDS[0]
        seeds = dict.fromkeys([self.best.scenario.seed, *range(most)])
        return Attempt(candidate, self.claim, tuple(seeds)[: max(1, int(tries))])

    def _expecting(self, run: SimulatedRun) -> SimulatedRun:
        """Return the run with a scenario that checks the claim and expects its violation."""
        assert self.claim is not None
        checks = tuple(dict.fromkeys([*run.scenario.checks, self.claim]))
        expect = Expectation((self.claim,)).tolerating(run.violated)
        return replace(run, scenario=replace(run.scenario, checks=checks, expect=expect))


def shrinkable(violated: Sequence[str]) -> list[str]:
    """Return the claims that apply to any scenario. Raises NothingToShrinkError if only others failed."""
    if set(violated) == {asserted.CLAIM}:
        raise NothingToShrinkError(
            "a step's `expect` holds only for the story as written; a correct lock could fail a shorter one"
        )
    return [claim for claim in violated if claim != asserted.CLAIM]


def no_violation_message(claim: str | None) -> str:
    """Return the message for a run that does not violate `claim` or, for None, violates no claim."""
    return "no check fails" if claim is None else f"{claim} is not violated"


def operations(run: SimulatedRun) -> int:
    return sum(event.type == "invoke" for event in run.events)


def size(run: SimulatedRun) -> str:
    """Describe a run's numbers of faults, operations, nodes, clients and keys, and its duration."""
    scenario = run.scenario
    return (
        f"{counted(len(scenario.nemesis), 'fault')}, {counted(operations(run), 'operation')},"
        f" {counted(scenario.nodes, 'node')}, {counted(scenario.workload.clients, 'client')},"
        f" {counted(scenario.workload.keys, 'key')}, {scenario.time_limit_ns / 1e9:g} s"
    )


def measures(run: SimulatedRun) -> tuple[int, int, int]:
    """Return the run's numbers of faults, operations and nodes."""
    return len(run.scenario.nemesis), operations(run), run.scenario.nodes
