"""The kill matrix: which mutants the simulation detects, by which claim, and how quickly.

A mutant is lockd with a planted bug. A search (a *hunt* in the stored results) runs the scenarios written for that bug
with successive seeds until a claim is violated. Searches are repeated from different seeds, and medians are reported.
For bugs that show in a small cluster, model checking adds the shortest violating trace.

This takes a long time, so each finished search is saved and an interrupted matrix can be resumed.
"""

from __future__ import annotations

import math
import statistics
import textwrap
import time
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from types import MappingProxyType
from typing import Any

from cluster.mutants import MUTANTS
from cluster.plurals import counted
from fencepost.campaigns.fuzzing.simulated import fuzz_scheduler
from fencepost.campaigns.fuzzing.simulated.fuzz import Job, JobResult, run_job
from fencepost.campaigns.fuzzing.simulated.variants import SHORT_FROM
from fencepost.campaigns.lockd_tools import model_checking
from fencepost.scenario import Scenario, load, shipped
from fencepost.workers.job_dispatch import Dispatcher
from fencepost.workers.worker_pools import Engine, abandon

#: The names of the scenarios aimed at each mutant's bug.
TARGETED_SCENARIOS: Mapping[str, tuple[str, ...]] = MappingProxyType(
    {
        "answers-before-fsync": ("power-loss",),
        "applies-twice": ("restart-from-snapshot",),
        "believed-unconfirmed": ("grants-in-flight",),
        "commit-with-minority": ("mutex-partitions",),
        "counter-from-held-locks": ("snapshot-hole",),
        "counter-not-in-snapshot": ("snapshot-hole",),
        "counts-votes-twice": ("two-halves",),
        "cuts-at-damage": ("damaged-disk",),
        "dead-waiter-blocks": ("waiter-queues",),
        "deaf-leader-stays": ("deaf-leader",),
        "every-node-grants": ("every-node-grants",),
        "expire-ignores-token": ("mutex-kills",),
        "follower-removes": ("mixed-leases",),
        "forwarded-twice": ("duplicated-messages",),
        "ghost-clean-up-any-holder": ("late-ghost-release",),
        "grant-after-timeout": ("waiter-timeout-race",),
        "grant-before-commit": ("mutex-partitions",),
        "held-from-memory": ("stale-leader-read",),
        "keeps-conflicts": ("mutex-partitions",),
        "keeps-torn-tail": ("torn-writes",),
        "last-waiter-first": ("first-come",),
        "lease-from-queueing": ("waiter-queues", "waiter-outlives-lease"),
        "lease-on-wall-clock": ("wall-clock-step",),
        "lease-restarted-by-leader": ("lease-reset-on-failover",),
        "merges-snapshots": ("snapshot-hole",),
        "never-steps-down": ("stale-leader-read",),
        "no-consistency-check": ("left-behind-twice",),
        "no-ghost-clean-up": ("ghosts",),
        "no-noop": ("stale-leader-read",),
        "no-pre-vote": ("rejoin-without-prevote",),
        "not-held-from-projection": ("commit-waits-for-disk",),
        "older-term-commit": ("figure-8", "short-reigns"),
        "orphans-of-dead-leaders": ("orphaned-grants",),
        "overlapping-changes": ("rolling-membership",),
        "reads-before-term-start": ("slow-disk-takes-over",),
        "reads-without-quorum": ("stale-leader-read",),
        "release-ignores-token": ("release-retry-steals", "mutex-kills"),
        "release-on-applied-state": ("release-retry-steals",),
        "removed-before-commit": ("replace-cut-off",),
        "term-not-persisted": ("close-elections",),
        "timers-not-armed": (
            "lease-reset-on-failover",
            "timer-lost-on-failover",
            "leader-dies-before-ghost-cleanup",
        ),
        "token-from-wall-clock": ("mutex-kills",),
        "two-grants-in-flight": ("contended-key",),
        "vote-not-persisted": ("voter-restarts", "far-rivals"),
        "votes-twice": ("close-elections",),
    }
)

#: A mutant that needs more seeds than this counts as hard to detect.
EASY_SEEDS_MAX = 100

#: The time limit for exploring one mutant.
EXPLORE_S = 600.0

#: The distance between the first seeds of repeated hunts.
SEED_STRIDE = 10_000


@dataclass(frozen=True, slots=True)
class MutantSearch:
    """One search for a seed that detects a mutant.

    `seeds` counts the seeds tried. `claims` are those that the last seed violated; empty if none detected the mutant.
    """

    mutant: str
    scenario: str
    seeds: int
    seconds: float
    claims: tuple[str, ...]
    message: str = ""
    first_seed: int = 1
    #: The number of simulations; 0 in older stored matrices.
    runs: int = 0

    @property
    def found(self) -> bool:
        return bool(self.claims)

    def describe(self) -> str:
        if not self.found:
            return f"{self.mutant}: not found in {self.seeds} seeds ({self.seconds:.1f} s)"
        how = f"found by {', '.join(self.claims)} in {self.scenario}"
        sure = _runs_to_detect(1, self.runs or self.seeds)
        often = f"in run {self.runs or self.seeds}; about {sure} runs detect it with 95% probability"
        return f"{self.mutant}: {how}, with seed {self.last_seed} ({self.seconds:.1f} s), {often}\n{self.message}"

    @property
    def last_seed(self) -> int:
        return self.first_seed + self.seeds - 1


def all_names() -> list[str]:
    return sorted(MUTANTS)


def scenarios_for(mutant: str) -> list[Scenario]:
    """Return the scenarios aimed at a mutant, or else the default ones of `fuzz`. Raises ScenarioError."""
    folder = shipped.HOME / "scenarios"
    if mutant in TARGETED_SCENARIOS:
        return [load(folder / f"{name}.yaml") for name in TARGETED_SCENARIOS[mutant]]
    return fuzz_scheduler.shipped()


def first_seed(mutant: str, number: int) -> int:
    """Return the first seed of a search for the mutant: `number`, if the mutant has scenarios written for it.

    Otherwise add `SHORT_FROM`, because seeds from there on generate short scenario variants, which run fastest.
    """
    return number if mutant in TARGETED_SCENARIOS else SHORT_FROM + number


def simulated(scenario: Scenario, seed: int) -> JobResult:
    """Simulate the seed's variant of the scenario."""
    return run_job(Job(replace(scenario, place="sim"), seed, edges=False))


def search_mutant(
    mutant: str,
    scenarios: Sequence[Scenario],
    seeds: int,
    first_seed: int,
    run: Callable[[Scenario, int], JobResult] = simulated,
) -> MutantSearch:
    """Search for a run that detects the mutant, trying up to `seeds` seeds from `first_seed` in each scenario.

    Simulated searches are timed in CPU seconds.
    """
    clock = time.process_time if run is simulated else time.monotonic
    started, runs = clock(), 0
    for number in range(seeds):
        for scenario in scenarios:
            ran = run(replace(scenario, mutant=mutant), first_seed + number)
            runs += 1
            # A harness failure, such as a mutant that never serves, counts as a detection.
            claims = ran.violated if ran.failure is None else ("harness",)
            if claims:
                took = clock() - started
                headline = _headline(ran.failure or ran.message)
                return MutantSearch(mutant, scenario.name, number + 1, took, claims, headline, first_seed, runs)
    names = ", ".join(one.name for one in scenarios)
    return MutantSearch(mutant, names, seeds, clock() - started, (), "", first_seed, runs)


def _headline(message: str) -> str:
    """Return a message's first line, for the kill matrix. The other lines are specific to one run and machine."""
    return message.partition("\n")[0].removesuffix(":")


@dataclass(frozen=True, slots=True)
class Trace:
    """The result of model checking a mutant: the violated invariant, the trace's length and the states visited."""

    mutant: str
    claim: str
    events: int
    states: int
    seconds: float


def trace(mutant: str) -> Trace | None:
    """Model-check a mutant and return its shortest violating trace, or None on timeout."""
    _, begin, explored = model_checking.run(model_checking.MUTANT_SETTINGS[mutant], mutant, depth=None, for_s=EXPLORE_S)
    if explored.violation is None:
        return None
    events = len(explored.trace) - len(begin)
    return Trace(mutant, explored.violation.claim, events, explored.states, explored.seconds)


@dataclass(frozen=True, slots=True)
class Row:
    """One row of the kill matrix: all searches for one mutant, and its shortest trace if model checking found one."""

    mutant: str
    hunts: tuple[MutantSearch, ...]
    trace: Trace | None = None

    @property
    def found(self) -> int:
        return sum(hunt.found for hunt in self.hunts)

    @property
    def claims(self) -> Counter[str]:
        return Counter(claim for hunt in self.hunts for claim in hunt.claims)

    @property
    def seeds(self) -> float:
        return statistics.median([hunt.seeds for hunt in self.hunts] or [0])

    @property
    def seconds(self) -> float:
        return statistics.median([hunt.seconds for hunt in self.hunts] or [0.0])

    @property
    def sure(self) -> int | None:
        """The number of runs needed to detect the mutant with 95% probability; None if it was never detected."""
        return _runs_to_detect(self.found, sum(hunt.runs or hunt.seeds for hunt in self.hunts)) if self.found else None

    @property
    def scenarios(self) -> str:
        return ", ".join(dict.fromkeys(hunt.scenario for hunt in self.hunts))

    def describe(self) -> str:
        if not self.hunts and self.trace is not None:
            found = f"{self.trace.claim}, after {self.trace.events} events, in {self.trace.states:,} states"
            return f"{self.mutant:<28}explored                         {found}"
        what = ", ".join(self.claims) or "not found"
        of = f"{self.found} of {len(self.hunts)}"
        sure = "" if self.sure is None else f"{self.sure:>5} runs for 95%  "
        return f"{self.mutant:<28}{of:<8}{self.seeds:>6g} seeds {self.seconds / 60:>6.2f} min  {sure}{what}"

    def to_dict(self) -> dict[str, Any]:
        return {
            "mutant": self.mutant,
            "found": self.found,
            "hunts": [asdict(hunt) for hunt in self.hunts],
            "trace": None if self.trace is None else asdict(self.trace),
        }

    @classmethod
    def from_dict(cls, plain: Mapping[str, Any]) -> Row:
        """Parse the output of `to_dict`. Raises KeyError, TypeError."""
        hunts = tuple(MutantSearch(**{**one, "claims": tuple(one["claims"])}) for one in plain["hunts"])
        return cls(plain["mutant"], hunts, Trace(**plain["trace"]) if plain["trace"] is not None else None)

    def with_result(self, result: MutantSearch | Trace) -> Row:
        if isinstance(result, Trace):
            return replace(self, trace=result)
        return replace(self, hunts=tuple(sorted((*self.hunts, result), key=lambda one: one.first_seed)))


def rows(known: Iterable[Row], seeds: int, repeats: int, engine: Engine) -> Generator[Row]:
    """Run the searches and model checks that are missing from the `known` rows. Yield each row when it is updated.

    Every mutant is searched once before any is searched again.
    """
    table = {row.mutant: row for row in known}
    jobs: list[Callable[[], MutantSearch | Trace | None]] = []
    for name, row in table.items():
        if name in model_checking.MUTANT_SETTINGS and row.trace is None:
            jobs.append(partial(trace, name))
    for repeat in range(repeats):
        for name, row in table.items():
            first = first_seed(name, repeat * SEED_STRIDE + 1)
            if all(hunt.first_seed != first for hunt in row.hunts):
                jobs.append(partial(search_mutant, name, scenarios_for(name), seeds, first))
    dispatcher = Dispatcher[Callable[[], object]](engine.open, engine.width, lambda pool, job: pool.submit(job))
    try:
        for _, future in dispatcher.results(partial(next, iter(jobs), None)):
            if (result := future.result()) is not None:
                table[result.mutant] = table[result.mutant].with_result(result)
                yield table[result.mutant]
    finally:
        abandon(dispatcher.pool)


def weights(found: Iterable[Row]) -> dict[str, int]:
    """Return the runs that each scenario needs to detect its hardest mutant with 95% probability.

    The suite `nightly` repeats its scenarios in these proportions.
    """
    needed: dict[str, int] = {}
    for row in found:
        seeds = sum(hunt.seeds for hunt in row.hunts)
        for name in {hunt.scenario for hunt in row.hunts if hunt.found and row.mutant in TARGETED_SCENARIOS}:
            needed[name] = max(needed.get(name, 0), _runs_to_detect(row.found, seeds))
    return dict(sorted(needed.items()))


def _table_row(row: Row) -> str:
    claims = ", ".join(f"`{claim}`" for claim in row.claims) or "none"
    cells = [
        f"`{row.mutant}`",
        MUTANTS[row.mutant].description,
        row.scenarios,
        f"{row.found} of {len(row.hunts)}",
        f"{row.seeds:g}",
        f"{row.seconds:.1f}",
        "" if row.sure is None else str(row.sure),
        claims,
        "" if row.trace is None else f"{row.trace.events} events, {row.trace.states:,} states: {row.trace.claim}",
    ]
    return f"| {' | '.join(cells)} |"


def table(found: Sequence[Row], seeds: int) -> str:
    """Render the matrix as a Markdown page."""
    counts = sorted({len(row.hunts) for row in found})
    times = counted(counts[0], "time") if len(counts) == 1 else f"{counts[0]} to {counts[-1]} times"
    total = sum(row.found > 0 for row in found)
    always = sum(0 < row.found == len(row.hunts) for row in found)
    soon = sum(0 < row.found == len(row.hunts) and row.seeds <= EASY_SEEDS_MAX for row in found)
    lines = [
        "# The kill matrix",
        "",
        "Which deliberately broken `lockd` nodes and clients the simulation detects, by which claim, and how quickly.",
        f"Each was searched for {times} from different seeds, for at most {seeds} seeds, in the scenarios aimed at",
        "its bug or, if there are none, in short variants of all scenarios. Seeds and CPU seconds are medians.",
        "*Runs for 95%* estimates from these searches how many runs detect the mutant with a probability of 95%.",
        "The shortest trace comes from `fencepost explore`: its events after the set-up, and the states visited.",
        "`fencepost mutants matrix --out FILE` generates this page.",
        "",
        f"{total} of {len(found)} mutants were found, {always} of them in every search,"
        f" {soon} of them within {EASY_SEEDS_MAX} seeds.",
        "",
        "| mutant | what is wrong | scenarios | found | seeds | seconds | runs for 95% | claims | shortest trace |",
        "|---|---|---|---|---|---|---|---|---|",
    ]
    lines += map(_table_row, found)
    if missing := sorted(set(MUTANTS) - {row.mutant for row in found}):
        names = ", ".join(f"`{name}`" for name in missing)
        lines += ["", *textwrap.wrap(f"Not searched for this page: {names}.", 120, break_on_hyphens=False)]
    lines += ["", "## Runs needed per scenario", ""]
    lines += [
        "The runs needed to detect the scenario's hardest mutant, which is its `weight` in the suite `nightly`.",
        "These count only that scenario's runs. A mutant's row also counts those of the other scenarios aimed at it.",
        "",
    ]
    lines += ["| scenario | runs for 95% |", "|---|---|"]
    lines += [f"| {name} | {runs} |" for name, runs in weights(found).items()]
    return "\n".join(lines) + "\n"


def _runs_to_detect(found: int, runs: int) -> int:
    """Return the runs that find a mutant with 95% probability, at the rate that Laplace's rule estimates."""
    return math.ceil(math.log(0.05) / math.log(1 - (found + 1) / (runs + 2)))
