"""From a failing scenario to a small one that fails the same way: delta debugging in the simulation.

A candidate is a simpler scenario: fewer or shorter faults, fewer nodes, clients, keys, operations, less time. It is
taken when the same claim is violated in it. Each candidate is tried with the seed that failed last and with some
others: what matters is the story, not the dice, and one seed in a handful is enough to tell it again. The simulation is
exact, so what was taken fails for good.

First the faults are made explicit (which node, when, for how long), and the run is cut where the finding is over. From
then on a fault on whoever led is one on the leader, so that it still is where somebody else leads, and nodes take
snapshots after a few entries, so that what takes one does not take thousands of operations. Then what clients do is
made explicit too: a list of steps instead of what a kind of workload draws. Now faults and steps are both lists, and
the passes go round until none helps: leave out parts of a list, in halves before one by one (Zeller, Hildebrandt:
Simplifying and Isolating Failure-Inducing Input, 2002), boldly at first: only what the finding cites, only its key,
only one step in so many. What a run costs is its operations, so whatever leaves out most of them comes first.
`fencepost.search.shrink_candidates` has the candidates.

Candidates are tried side by side where there are several workers, in the same order of preference.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field, replace
from itertools import islice

from cluster.plurals import counted
from cluster.registry import UnknownNameError
from fencepost.scenario import Expectation, Scenario
from fencepost.scenario.rules import complaints
from fencepost.search.shrink_candidates import PASSES
from fencepost.search.simulation import Simulated, simulate
from nemesis.spec import FaultSpec
from workloads.spec import Step as WorkloadStep

#: What a candidate may cost, in operations, and with how many seeds it is tried at most. A simulated second in which no
#: client does anything costs as much as a few operations.
COST_MAX = 400
COST_OF_A_SECOND = 4
#: When nothing helps any more, all is tried again with more seeds: small runs cost next to nothing.
SEEDS = (5, 25, 125)


@dataclass(frozen=True, slots=True)
class Step:
    """A candidate that was taken."""

    scenario: Scenario
    what: str
    tried: int


class NothingToShrinkError(Exception):
    """The scenario violates nothing, and why that may be."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """A candidate, the claim that it should violate and the seeds with which it is tried, in this order."""

    scenario: Scenario
    claim: str
    seeds: tuple[int, ...]


def attempt(candidate: Attempt) -> tuple[Simulated | None, int]:
    """The run of the first seed that violates the claim, and how many were tried; in a worker."""
    for tried, seed in enumerate(candidate.seeds, 1):
        run = simulate(replace(candidate.scenario, seed=seed))
        if candidate.claim in run.violated:
            return run, tried
    return None, len(candidate.seeds)


class Refused:
    """The attempts that did not violate the claim. One with less of the same faults and steps is taken not to either:
    so what was needed once is not left out again and again, each time that something else has gone."""

    def __init__(self) -> None:
        self._known: dict[str, list[tuple[int, frozenset[FaultSpec], frozenset[WorkloadStep]]]] = {}

    def add(self, one: Attempt) -> None:
        steps = frozenset(one.scenario.workload.steps or ())
        self._known.setdefault(_frame(one), []).append((len(one.seeds), frozenset(one.scenario.nemesis), steps))

    def covers(self, one: Attempt) -> bool:
        """Whether one with all that this one has was refused, after as many seeds."""
        faults, steps = frozenset(one.scenario.nemesis), frozenset(one.scenario.workload.steps or ())
        return any(
            len(one.seeds) <= seeds and faults <= others and steps <= more
            for seeds, others, more in self._known.get(_frame(one), ())
        )

    def clear(self) -> None:
        self._known.clear()


def _frame(one: Attempt) -> str:
    """The scenario without its faults and steps, whatever its seed."""
    workload = one.scenario.workload
    bare = replace(workload, steps=None if workload.steps is None else ())
    return repr(replace(one.scenario, seed=0, nemesis=(), workload=bare))


@dataclass(slots=True)
class Shrinker:
    """`shrink` once, in the simulation, or `reduce` a run that failed elsewhere; `best` is the smallest failing run so
    far, also after an interrupt. `budget_s` in seconds, from now on. With `pool`, candidates are tried in it, `width`
    at once. `enough` says when it need not get any smaller. `try_out` makes a candidate's runs: with `repeats` so many
    of one seed, otherwise of some seeds."""

    claim: str | None
    observe: Callable[[Step], None]
    budget_s: float
    pool: Executor | None = None
    width: int = 1
    clock: Callable[[], float] = time.monotonic
    enough: Callable[[Simulated], bool] = lambda _: False
    try_out: Callable[[Attempt], tuple[Simulated | None, int]] = attempt
    repeats: int | None = None
    #: Where no claim is named, the violated one with the lowest rank stays violated.
    rank: Callable[[str], int] = lambda _: 0
    #: The run that was begun with.
    first: Simulated | None = None
    best: Simulated | None = None
    #: Every run that was the best one, in order.
    accepted: list[Simulated] = field(default_factory=list)
    tried: int = 0
    _deadline: float = field(init=False)
    _seeds: int = SEEDS[0]
    _refused: Refused = field(default_factory=Refused)

    def __post_init__(self) -> None:
        self._deadline = self.clock() + self.budget_s

    def shrink(self, scenario: Scenario) -> Simulated:
        """Raises NothingToShrinkError."""
        plan = replace(scenario, place="sim", coverage=scenario.waived_coverage())
        # Where there are workers, this process only waits: so an interrupt ends it, and not the simulated run.
        first = simulate(plan) if self.pool is None else self.pool.submit(simulate, plan).result()
        if first.failure is not None:
            raise NothingToShrinkError(f"the simulation failed: {first.failure}")
        return self.reduce(first)

    def reduce(self, first: Simulated) -> Simulated:
        """Begin with a run that was made. Raises NothingToShrinkError."""
        wanted = [claim for claim in first.violated if self.claim in (None, claim)]
        if not wanted:
            scenario = first.scenario
            raise NothingToShrinkError(f"{unharmed(self.claim)} in {scenario.name}, seed {scenario.seed}")
        self.claim = min(wanted, key=self.rank)
        self.first, self.best = first, self._told(first)
        self.accepted = [self.best]
        self._take("faults made explicit", iter([replace(self.best.scenario, nemesis=first.resolved)]))
        rounds = SEEDS if self.repeats is None else SEEDS[:1]
        for self._seeds in rounds:
            self._refused.clear()
            while self._round():
                pass
        return self.best

    def _round(self) -> bool:
        """All passes, each until it finds nothing more; whether any of them did."""
        assert self.best is not None
        before = self.best
        for what, candidates, worth in PASSES:
            while self._take(what, candidates(self.best), worth):
                pass
        return self.best is not before

    def _over(self) -> bool:
        return self.clock() >= self._deadline or (self.best is not None and self.enough(self.best))

    def _take(self, what: str, candidates: Iterator[Scenario], worth: int = 1) -> bool:
        """Take the first candidate in which the claim is violated, if there is one. Each is `worth` as many times the
        usual number of seeds."""
        assert self.best is not None
        attempts = (self._attempt(one, worth) for one in candidates if one != self.best.scenario)
        fresh = (one for one in attempts if not self._refused.covers(one) and sound(one.scenario))
        while not self._over() and (batch := list(islice(fresh, self.width))):
            results = map(self.try_out, batch) if self.pool is None else self.pool.map(self.try_out, batch)
            for candidate, (run, tried) in zip(batch, results, strict=True):
                self.tried += tried
                if run is not None:
                    self.best = self._told(run)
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

    def _told(self, run: Simulated) -> Simulated:
        """With a scenario that says what it shows."""
        assert self.claim is not None
        checks = tuple(dict.fromkeys([*run.scenario.checks, self.claim]))
        return replace(run, scenario=replace(run.scenario, checks=checks, expect=Expectation((self.claim,))))


def unharmed(claim: str | None) -> str:
    """That the claim, or none, is violated, in words."""
    return "no claim is violated" if claim is None else f"{claim} is not violated"


def sound(scenario: Scenario) -> bool:
    try:
        return not any(True for _ in complaints(scenario))
    except UnknownNameError:
        return False


def operations(run: Simulated) -> int:
    return sum(event.type == "invoke" for event in run.events)


def size(run: Simulated) -> str:
    """How large it is, in words."""
    scenario = run.scenario
    return (
        f"{counted(len(scenario.nemesis), 'fault')}, {counted(operations(run), 'operation')},"
        f" {counted(scenario.nodes, 'node')}, {counted(scenario.workload.clients, 'client')},"
        f" {counted(scenario.workload.keys, 'key')}, {scenario.time_limit_ns / 1e9:g} s"
    )


def measures(run: Simulated) -> tuple[int, int, int]:
    """Faults, operations and nodes."""
    return len(run.scenario.nemesis), operations(run), run.scenario.nodes


__all__: Sequence[str] = (
    "Attempt",
    "NothingToShrinkError",
    "Shrinker",
    "Step",
    "attempt",
    "measures",
    "operations",
    "size",
)
