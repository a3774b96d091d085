"""Schedules the scenarios of an open-ended fuzzing search by cost rather than by number of runs.

One soak run costs as much as hundreds of short variants, which last a few seconds. So the full-length variants get a
fixed share of the work, divided equally, and short variants get the rest. Cost is estimated from the scenario and never
measured, so the order is the same on every machine.
"""

from __future__ import annotations

import heapq
import itertools
from collections.abc import Iterator, Sequence

from fencepost.campaigns.fuzzing.simulated import short_variants
from fencepost.campaigns.fuzzing.simulated.variants import SHORT_FROM, all_seeds, variant
from fencepost.scenario import Scenario, load
from fencepost.scenario.shipped import HOME

#: The share of full-length variants: if the user named the scenarios, and for the shipped default set.
NAMED_SHARE, SHIPPED_SHARE = 0.7, 0.15

#: For the cost estimate: heartbeats as operations per second, and the seconds for set-up and recovery.
IDLE_RATE, AROUND_S = 10, 2


def shipped() -> list[Scenario]:
    """Return the shipped scenarios that can be simulated and expect no violation. Raises ScenarioError."""
    folder = HOME / "scenarios"
    return [one for one in map(load, sorted(folder.glob("*.yaml"))) if one.library is None and not one.expect.invalid]


def cost(plan: Scenario) -> float:
    """Estimate the cost of simulating a scenario, in operations times nodes."""
    return (plan.time_limit_ns / 1e9 + AROUND_S) * (plan.workload.rate + IDLE_RATE) * plan.nodes


def schedule(scenarios: Sequence[Scenario], share: float, first: int = 0) -> Iterator[tuple[Scenario, int]]:
    """Yield (scenario, seed) pairs forever, starting from the `first` seed of each kind of variant.

    Full-length variants get the fraction `share` of the estimated cost, and short variants get the rest.
    """
    suited = [one for one in scenarios if short_variants.applies_to(one)]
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
    """Yield (cumulative cost, cost, scenario, seed) for each full-length variant of the scenario."""
    spent = 0.0
    for seed in all_seeds(first):
        own_cost = cost(variant(scenario, seed))
        spent += own_cost
        yield spent, own_cost, scenario, seed
