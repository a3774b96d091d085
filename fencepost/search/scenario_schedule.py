"""Whose turn it is in a search without end: time is shared, not runs.

One run of a soak costs as much as hundreds of short variants. So the scenarios' own variants have a share of the work
together, and an equal part of that each; short variants have the rest. Work is estimated from what a scenario says and
never measured, so the order is the same on every machine.
"""

from __future__ import annotations

import heapq
import itertools
from collections.abc import Iterator, Sequence
from importlib import resources
from pathlib import Path

from fencepost.scenario import Scenario, load
from fencepost.search import short_variants
from fencepost.search.variants import SHORT_FROM, all_seeds, variant

#: The share of the scenarios' own variants: where somebody has named them, and of all that are shipped.
NAMED_SHARE, SHIPPED_SHARE = 0.7, 0.15

#: Heartbeats cost as much as so many operations a second; and so many seconds come before and after the load.
IDLE_RATE, AROUND_S = 10, 2


def shipped() -> list[Scenario]:
    """All that can be simulated, and in which nothing is violated by design. Raises ScenarioError."""
    folder = Path(str(resources.files("workloads"))) / "scenarios"
    return [one for one in map(load, sorted(folder.glob("*.yaml"))) if one.library is None and not one.expect.invalid]


def cost(plan: Scenario) -> float:
    """About what simulating it takes, in operations on a node."""
    return (plan.time_limit_ns / 1e9 + AROUND_S) * (plan.workload.rate + IDLE_RATE) * plan.nodes


def turns(scenarios: Sequence[Scenario], share: float, first: int = 0) -> Iterator[tuple[Scenario, int]]:
    """Scenarios and seeds without end, from the `first` seed of each kind on."""
    suited = [one for one in scenarios if short_variants.suits(one)]
    shorts = zip(itertools.cycle(suited), itertools.count(SHORT_FROM + first))
    owed = 0.0
    for _, own_cost, scenario, seed in heapq.merge(*(_own(one, first) for one in scenarios), key=lambda turn: turn[0]):
        yield scenario, seed
        owed += own_cost * (1 - share) / share
        while suited and owed > 0:
            turn = next(shorts)
            owed -= cost(variant(*turn))
            yield turn


def _own(scenario: Scenario, first: int) -> Iterator[tuple[float, float, Scenario, int]]:
    """Its seeds, each with what it costs together with all before it, and alone."""
    spent = 0.0
    for seed in all_seeds(first):
        own_cost = cost(variant(scenario, seed))
        spent += own_cost
        yield spent, own_cost, scenario, seed
