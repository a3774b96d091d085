"""Draws a cluster's faults and lock states from a seed."""

from __future__ import annotations

import random
from dataclasses import replace

from fencepost.locktest.clusters import faults
from fencepost.locktest.clusters.cases import Plan, usable
from fencepost.locktest.clusters.rounds import ClusterScript
from fencepost.scenario import Scenario, adapters

#: A run ends with the fault that reaches this many rounds. Each takes about ten seconds.
ROUNDS = 5
#: The share of the lock states that a round leaves out. With fewer callers, other interleavings occur.
OMITTED = 0.4
#: Up to this many nodes get a fault in turn, so that it usually hits the leader.
TURNS_MAX = 3
#: A search gains more from many faults than from a long one. This is past failure detectors of 5 or 10 s.
LONG_S = 12


def draw(plan: Plan, seed: int) -> Scenario:
    """Return a scenario of several rounds on one cluster, in which what one fault leaves behind meets the next.

    Consecutive seeds start with different faults, and go through all of them before any is repeated.
    """
    draws = random.Random(f"{seed}/cluster")
    singles, pairs = (usable(group, plan.base) for group in (faults.FAULTS[1:], list(faults.pairs())))
    singles = [replace(one, min_s=min(one.min_s, LONG_S)) for one in singles]
    if adapters.wall_clock_limit(plan.base) is not None:  # a jump would only leave the run without a verdict
        singles, pairs = ([one for one in group if not one.shifts_clock] for group in (singles, pairs))
    script, fault = ClusterScript(plan.subject, plan.base), singles[seed % len(singles)]
    while len(script.rounds) < ROUNDS:
        for node in draws.sample(plan.nodes, 1 if fault.untargeted else min(TURNS_MAX, len(plan.nodes))):
            placements = [one for one in plan.placements if draws.random() >= OMITTED] or plan.placements
            delay_s = draws.choice((0, draws.uniform(0, plan.subject.lease_s)))
            script.add_round(fault, faults.aim_at(node, plan.nodes), placements, delay_s)
        fault = draws.choice([*singles, *pairs])
    return script.scenario(plan.base.name)
