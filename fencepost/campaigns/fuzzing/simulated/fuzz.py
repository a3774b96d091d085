"""Fuzzes scenarios in the simulation: one run per seed, in parallel.

Any `concurrent.futures.Executor` can run the jobs (`workers.worker_pools`). A run lost with its worker is repeated,
and no run is counted twice. Some seeds run twice to verify that the simulation is deterministic; a mismatch is a
harness failure.
"""

from __future__ import annotations

import hashlib
import math
import random
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field, replace

import msgspec

from checker.verdict import COVERAGE, Results, Verdict
from cluster.plurals import counted
from fencepost.basics.exits import Exit
from fencepost.campaigns.fuzzing.simulated.coverage_gaps import Gaps, RunGaps
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.fuzzing.simulated.variants import mutate, variant
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.gap import Gap, Kind
from fencepost.results.result import Result
from fencepost.scenario import Scenario
from fencepost.workers.job_dispatch import Dispatcher
from fencepost.workers.worker_pools import WorkerCrashError, abandon

#: One seed in this many is run twice and compared.
DETERMINISM_CHECK_EVERY = 50


#: How many runs with new coverage are remembered, and how many of them compete for each mutation.
KEPT_MAX, RIVALS = 200, 3

#: The coverage counts that are summed over all runs.
COUNTED = ("operations", "leader_changes", "expiries", "ghosts", "faults")


@dataclass(frozen=True, slots=True)
class Job:
    """One fuzzing run: a scenario and a seed.

    `exact` runs the scenario unchanged instead of the seed's variant. `twice` repeats the run to check determinism.
    `edges` records coverage.
    """

    scenario: Scenario
    seed: int
    twice: bool = False
    exact: bool = False
    edges: bool = True

    def __str__(self) -> str:
        return f"seed {self.seed} of {self.scenario.name}"

    def variant(self) -> Scenario:
        return self.scenario if self.exact else variant(self.scenario, self.seed)


@dataclass(frozen=True, slots=True)
class JobResult:
    """The result of one fuzzing run. `failure` describes a harness failure."""

    scenario: str
    seed: int
    violated: tuple[str, ...]
    verdict: str
    simulated_s: float
    coverage: dict[str, int]
    message: str = ""
    failure: str | None = None
    #: Whether the run met its scenario's expectation, such as a violation or excused claims.
    expected: bool = False
    #: The coverage edges that nodes and clients reached (`cluster.places.sim.coverage_ids`).
    edges: frozenset[int] = frozenset()
    #: The scenario that ran, if it was simulated.
    plan: Scenario | None = None
    #: The run's cost, in steps of a node's core.
    effort: int = 1
    gaps: RunGaps | None = None

    @property
    def finding(self) -> bool:
        """Whether the run needs attention: an unexpected violation or a harness failure."""
        return self.failure is not None or (bool(self.violated) and not self.expected)

    @property
    def lacks_verdict(self) -> bool:
        """Whether its verdict is unknown, although it granted a lock and its scenario does not expect that."""
        idle = self.gaps is not None and self.gaps.idle
        return self.verdict == Verdict.UNKNOWN and not self.expected and not idle


class CoverageGuide:
    """A coverage-guided source of jobs. It first replays the `corpus` unchanged.

    Runs that reach a new edge are kept. After the corpus, every second job mutates one of them (`variants.mutate`),
    preferring cheap runs with rare edges. The order of jobs therefore depends on the order of results, so each result
    carries its own scenario.
    """

    def __init__(self, planned: Iterable[Job], corpus: Iterable[Scenario] = ()) -> None:
        self._corpus = iter(corpus)
        self._planned = iter(planned)
        self._kept: deque[tuple[Scenario, frozenset[int], int]] = deque(maxlen=KEPT_MAX)
        #: The number of runs that reached each edge.
        self._reached: Counter[int] = Counter()
        self._number = 0

    def __iter__(self) -> Iterator[Job]:
        return self

    def __next__(self) -> Job:
        if (plan := next(self._corpus, None)) is not None:
            return Job(plan, plan.seed, exact=True)
        self._number += 1
        if self._number % 2 or len(self._kept) < RIVALS:
            return next(self._planned)
        rivals = random.Random(f"{self._number}/guide").sample(self._kept, RIVALS)
        plan = mutate(max(rivals, key=self._worth)[0], self._number)
        return Job(plan, plan.seed, twice=self._number % (2 * DETERMINISM_CHECK_EVERY) == 0, exact=True)

    def _worth(self, kept: tuple[Scenario, frozenset[int], int]) -> float:
        """Score a run as a candidate for mutation: the rarity of its coverage edges, divided by its cost.

        The score falls as other runs reach those edges.
        """
        _, edges, effort = kept
        return math.fsum(1 / self._reached[edge] for edge in edges) / effort

    def learn(self, ran: JobResult) -> None:
        known = len(self._reached)
        self._reached.update(ran.edges)
        if ran.plan is not None and len(self._reached) > known:
            self._kept.append((ran.plan, ran.edges, ran.effort))


@dataclass(slots=True)
class Tally:
    """The totals of a search."""

    runs: int = 0
    twice: int = 0
    simulated_s: float = 0.0
    seconds: float = 0.0
    coverage: Counter[str] = field(default_factory=Counter)
    verdicts: Counter[str] = field(default_factory=Counter)
    claims: Counter[str] = field(default_factory=Counter)
    #: Runs with an expected violation, and runs without a verdict that nothing excuses.
    as_expected: int = 0
    undecided: int = 0
    #: Whether the user interrupted the search.
    interrupted: bool = False
    #: All edges reached, and (runs, edges) at each point where their number grew by 10%.
    edges: set[int] = field(default_factory=set)
    grown: list[tuple[int, int]] = field(default_factory=list)
    found: list[JobResult] = field(default_factory=list)
    failed: list[JobResult] = field(default_factory=list)
    gaps: Gaps = field(default_factory=Gaps)

    def add(self, ran: JobResult, *, twice: bool, confirmed: bool = True) -> None:
        """Count a run. A violation that is not `confirmed` only leaves the search without a verdict."""
        self.runs += 1
        self.twice += twice
        self.simulated_s += ran.simulated_s
        self.coverage.update({name: ran.coverage.get(name, 0) for name in COUNTED})
        self.verdicts[ran.verdict] += 1
        self.claims.update(ran.violated)
        if ran.gaps is not None:
            self.gaps.add(ran.gaps)
        if ran.failure is not None:
            self.failed.append(ran)
        if ran.violated and ran.expected:
            self.as_expected += 1
        elif ran.violated and confirmed:
            self.found.append(ran)
        elif ran.failure is None and (ran.violated or ran.lacks_verdict):
            self.undecided += 1
        self.edges |= ran.edges
        if not self.grown or len(self.edges) > 1.1 * self.grown[-1][1]:
            self.grown.append((self.runs, len(self.edges)))

    @property
    def result(self) -> Result:
        bugs = [Bug(BugEntry(claim, ran.message)) for ran in self.found for claim in ran.violated]
        gaps = [Gap(Kind.FAILED, f"{ran.scenario}, seed {ran.seed}: {ran.failure}") for ran in self.failed]
        if self.undecided:
            gaps.append(Gap(Kind.UNDECIDED, counted(self.undecided, "run")))
        if self.interrupted or not self.runs:
            ending = "interrupted" if self.interrupted else "ended"
            gaps.append(Gap(Kind.INCOMPLETE, f"{ending} after {counted(self.runs, 'run')}"))
        # A violation ends its run early.
        too_little = Kind.NOT_TESTED if self.as_expected or bugs else Kind.TOO_LITTLE
        gaps += (Gap(too_little, cause) for cause in self.gaps.below_floor())
        gaps += (Gap(Kind.NOTE, f"in {counted(runs, 'run')}: {line}") for line, runs in self.gaps.caveats().items())
        return Result(bugs, gaps, self.gaps.chances)

    @property
    def exit(self) -> Exit:
        return self.result.exit

    def describe(self) -> str:
        per_second = self.runs / self.seconds if self.seconds else 0.0
        simulated = self.simulated_s / self.seconds if self.seconds else 0.0
        counts = ", ".join(f"{name.replace('_', ' ')} {self.coverage[name]:,}" for name in COUNTED)
        return (
            f"{counted(self.runs, 'seed')} ({per_second:.1f}/s),"
            f" {self.simulated_s:,.0f} simulated s ({simulated:.0f}/s), {counts},"
            f" edges {self._edges()}; violations {len(self.found)}"
            + (f", and {self.as_expected} that were expected" if self.as_expected else "")
        )

    def _edges(self) -> str:
        """Format the number of code coverage edges reached, and the number of runs since it last grew by 10%."""
        since = f" (last grew by 10% {self.runs - self.grown[-1][0]:,} seeds ago)" if len(self.grown) > 1 else ""
        return f"{len(self.edges):,}{since}"

    def to_dict(self) -> dict[str, object]:
        return {
            "runs": self.runs,
            "interrupted": self.interrupted,
            "twice": self.twice,
            "seconds": round(self.seconds, 3),
            "simulated_s": round(self.simulated_s, 3),
            "coverage": dict(self.coverage),
            "edges": {"reached": len(self.edges), "grown": [list(point) for point in self.grown]},
            "verdicts": dict(self.verdicts),
            "claims": dict(self.claims),
            "as_expected": self.as_expected,
            "found": [{"scenario": one.scenario, "seed": one.seed, "claims": list(one.violated)} for one in self.found],
            "failed": [{"scenario": one.scenario, "seed": one.seed, "failure": one.failure} for one in self.failed],
            "below_floor": self.gaps.below_floor(),
            "caveats": self.gaps.caveats(),
            "exit_code": int(self.exit),
        }


def jobs(scenarios: Sequence[Scenario], seeds: Iterable[int]) -> Iterator[Job]:
    """Yield a job for every scenario with the first seed, then with the next, and so on."""
    return jobs_of((scenario, seed) for seed in seeds for scenario in scenarios)


def jobs_of(turns: Iterable[tuple[Scenario, int]]) -> Iterator[Job]:
    for number, (scenario, seed) in enumerate(turns):
        yield Job(scenario, seed, twice=number % DETERMINISM_CHECK_EVERY == 0)


def run_job(job: Job) -> JobResult:
    """Run one job. Called in a worker process."""
    scenario = job.variant()
    run = simulate(scenario, edges=job.edges)
    failure = run.failure
    if job.twice and failure is None:
        again = simulate(scenario)
        if digest(again.events) != digest(run.events):
            failure = "two runs of this seed gave different histories: the simulation is not deterministic"
    if run.results is None or failure is not None:
        return JobResult(scenario.name, job.seed, (), "failed", run.simulated_s, {}, failure=failure, plan=scenario)
    # The floor applies to the search as a whole, not to each variant.
    results = replace(run.results, claims={name: one for name, one in run.results.claims.items() if name != COVERAGE})
    return JobResult(
        scenario.name, job.seed, run.violated, str(results.verdict), run.simulated_s, dict(run.results.coverage),
        first_message(run.results), expected=as_expected(scenario, results), edges=run.edges, plan=scenario,
        effort=run.effort, gaps=RunGaps.of(scenario.system, run.results.to_dict()),
    )  # fmt: skip


def first_message(results: Results) -> str:
    """Return the message of the first violation, or "" if there is none."""
    findings = (finding for claim in results.violated for finding in results.claims[claim].findings)
    return next((finding.message for finding in findings if finding.verdict == "invalid"), "")


def as_expected(scenario: Scenario, results: Results) -> bool:
    """Return whether a variant met its scenario's expectation. One of the expected violations is enough."""
    if scenario.expect.invalid:
        is_shown = not set(scenario.expect.invalid).isdisjoint(results.violated)
        return is_shown and all(map(scenario.expect.covers, results.violated))
    return scenario.expect.met_by(results)


def digest(events: Sequence[object]) -> bytes:
    return hashlib.blake2b(msgspec.json.encode(events)).digest()


def fuzz(
    planned: Iterable[Job],
    executor: Callable[[], Executor],
    workers: Callable[[Executor], int],
    *,
    keep_going: bool,
    for_s: float | None,
    observe: Callable[[Tally, JobResult], None],
    clock: Callable[[], float] = time.monotonic,
) -> Tally:
    """Run the planned fuzzing jobs for at most `for_s` seconds, and return the totals.

    The search stops at the first finding unless `keep_going` is true. `workers` returns an executor's number of
    workers, and `observe` is called after each run. KeyboardInterrupt ends the search and returns the totals so far.
    """
    tally = Tally()
    started = clock()
    queue = iter(planned)
    dispatcher = Dispatcher[Job](executor, lambda pool: 2 * workers(pool), lambda pool, job: pool.submit(run_job, job))

    def late() -> bool:
        return for_s is not None and clock() - started >= for_s

    try:
        for job, future in dispatcher.results(lambda: None if late() else next(queue, None)):
            try:
                ran = future.result()
            except WorkerCrashError as problem:
                plan = job.variant()
                ran = JobResult(plan.name, job.seed, (), "failed", 0.0, {}, failure=str(problem), plan=plan)
            tally.add(ran, twice=job.twice)
            if isinstance(planned, CoverageGuide):
                planned.learn(ran)
            tally.seconds = clock() - started
            observe(tally, ran)
            if (tally.failed or tally.found) and (not keep_going or late()):
                break
    except KeyboardInterrupt:
        tally.interrupted = True
    finally:
        abandon(dispatcher.pool)
    tally.seconds = clock() - started
    return tally
