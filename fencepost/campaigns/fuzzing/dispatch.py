"""Names the four engines of `fuzz`, and chooses one for each scenario.

The choice depends only on the scenario and on `--sequences`, never on the other scenarios of the command.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Any

from checker.grouping import grouped
from fencepost.basics.exits import Exit, worst
from fencepost.campaigns.locktest import seeded_runs
from fencepost.scenario import Scenario


class Engine(Enum):
    """The engines run in this order. Each value is the name that `fuzz` prints."""

    #: `fencepost.campaigns.fuzzing.simulated`: variants of a lockd scenario in simulated time.
    SIMULATION = "simulation"
    #: `fencepost.campaigns.locktest.periods`: random node faults on clusters that keep running.
    CLUSTER_SEARCH = "cluster search"
    #: `locktest.sequences`: the cases of `test`, then random sequences of actions, on one shared server.
    LIBRARY_SEARCH = "library search"
    #: `gates.suites.per_seed`: a whole run for each seed, in the places that cannot keep a server between runs.
    PER_SEED = "one run per seed"


#: The options that only some engines use.
USED_BY = {
    "--engine": {Engine.SIMULATION, Engine.CLUSTER_SEARCH},
    "--guide": {Engine.SIMULATION},
    "--no-guide": {Engine.SIMULATION},
    "--corpus": {Engine.SIMULATION},
    "--seed": {Engine.CLUSTER_SEARCH, Engine.LIBRARY_SEARCH, Engine.PER_SEED},
    "--sequences": {Engine.LIBRARY_SEARCH},
}


@dataclass(frozen=True, slots=True)
class Options:
    """What the command line asks of every engine. Exactly one of `seeds` and `for_s` is set."""

    store: Path
    seeds: Sequence[int] | None
    for_s: float | None
    #: The first seed of a search on real servers.
    seed: int
    keep_going: bool = False
    jobs: int | None = None
    #: The address of a Dask scheduler.
    dask: str | None = None
    sequences: bool = False
    as_json: bool = False
    verbose: bool = False


def engine_of(scenario: Scenario, *, sequences: bool = False) -> Engine:
    if scenario.library is None:
        return Engine.SIMULATION
    if not seeded_runs.is_searched_whole(scenario):
        return Engine.PER_SEED
    if seeded_runs.searches_cluster(scenario, sequences=sequences):
        return Engine.CLUSTER_SEARCH
    return Engine.LIBRARY_SEARCH


def by_engine(scenarios: Iterable[Scenario], *, sequences: bool = False) -> dict[Engine, list[Scenario]]:
    """Return the scenarios of each engine that has any, in the order in which the engines run."""
    groups = grouped(scenarios, lambda scenario: engine_of(scenario, sequences=sequences))
    return {engine: groups[engine] for engine in Engine if engine in groups}


def ignored(engine: Engine, given: Collection[str]) -> list[str]:
    """Return those of the `given` options that have no effect on the engine."""
    return [option for option, users in USED_BY.items() if option in given and engine not in users]


@dataclass(frozen=True, slots=True)
class Searched:
    """What one search gives to `fuzz --json`."""

    #: The fields of `Tally.to_dict`, which every engine has, and `folders`.
    totals: Mapping[str, Any]
    #: The fields of `test.json`, for a search that wrote one.
    test: Mapping[str, Any] | None = None

    @property
    def exit(self) -> Exit:
        return Exit(self.totals["exit_code"])

    @property
    def interrupted(self) -> bool:
        return bool(self.totals["interrupted"])


def combined(searches: Sequence[Searched]) -> Searched:
    """Return the sum of the searches, with the `test` of the first one that decides the exit code."""
    code = worst(search.exit for search in searches)
    totals: dict[str, Any] = {}
    for search in searches:
        totals = _sum(totals, search.totals)
    totals["exit_code"] = int(code)
    totals["interrupted"] = any(search.interrupted for search in searches)
    decisive = (search.test for search in searches if search.test and search.exit is code)
    return Searched(totals, next(decisive, None))


def _sum(first: Mapping[str, Any], second: Mapping[str, Any]) -> dict[str, Any]:
    """Add two JSON objects of one shape: numbers are summed, and lists are joined."""
    total = {**first, **second}
    for key in first.keys() & second.keys():
        total[key] = _sum(first[key], second[key]) if isinstance(first[key], Mapping) else first[key] + second[key]
    return total
