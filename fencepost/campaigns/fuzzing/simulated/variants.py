"""Variants of a scenario, with sizes and faults drawn from a seed.

This is swarm testing (Groce, Zhang, Eide, Chen, Regehr, ISSTA 2012): runs with different subsets of features find more
than runs that all enable everything. A variant draws the numbers of nodes, clients and keys, the lease, the overrun
rate and a subset of the scenario's faults. Some variants add `random` faults. Some add a fault triggered by a node's
state transition (starting an election, voting or becoming leader), which lasts milliseconds and is rarely hit by a
timed fault. Seed 0 and a quarter of the others run the scenario unchanged.

A seed's variant must never change, so later features have their own seed ranges: seeds from `UNUSUAL_FROM` add edge
cases (`edge_case_inputs`), and seeds from `SHORT_FROM` give short variants
(`short_variants`).
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator, Sequence
from dataclasses import replace

from cluster.quantities import parse_numbers
from cluster.registry import UnknownNameError
from fencepost.campaigns.fuzzing.simulated import short_variants
from fencepost.campaigns.fuzzing.simulated.edge_case_inputs import with_edge_cases
from fencepost.scenario import Scenario
from fencepost.scenario.model import RECOVER_ALL, RECOVER_QUORUM
from fencepost.scenario.rules.validation import rule_violations
from fencepost.scenario.syntax.value_parsers import SEED_MAX
from nemesis.kinds import CRASH_LOOP, KILL, MEMBERSHIP, PARTITION, PAUSE, RANDOM, TRANSFER
from nemesis.spec import FaultSpec, Trigger
from workloads.spec import WorkloadSpec

MS = 1_000_000

#: The kinds of fault that variants add. None weakens the guarantees of the lock service.
ADDED_KINDS = (PARTITION, KILL, PAUSE, TRANSFER, MEMBERSHIP)

#: Log patterns for a node starting an election, adopting a later term to vote, and becoming leader.
TRANSITIONS = (r"role=candidate", r"role=follower term=\d+ leader=None", r"role=leader")

PLAIN_SHARE = 0.25
ADDED_SHARE = 0.5
TRANSITION_SHARE = 0.15

#: Far above any seed in ordinary use.
UNUSUAL_FROM = 10**12
SHORT_FROM = 2 * UNUSUAL_FROM


def variant(scenario: Scenario, seed: int) -> Scenario:
    """Return the simulated variant of the scenario for `seed`. A seed gives the same variant on every machine.

    Coverage minimums are dropped, because a single variant need not exercise everything.
    """
    plain = replace(scenario, place="sim", seed=seed, coverage=scenario.waived_coverage())
    draws = random.Random(f"{seed}/variant/{scenario.name}")
    if is_short(plain):
        return short_variants.short(scenario, seed, draws)
    if seed == 0 or (seed < UNUSUAL_FROM and draws.random() < PLAIN_SHARE):
        return plain
    drawn = replace(
        plain,
        leader_changes_max=None,  # the limit assumes the scenario's own number of nodes
        nodes=draws.choice((3, 3, 5, scenario.nodes)),
        workload=_workload(scenario.workload, draws),
        nemesis=_faults(scenario, draws),
        recovery=draws.choice((RECOVER_ALL, RECOVER_QUORUM)),
    )
    if seed >= UNUSUAL_FROM:
        drawn = with_edge_cases(drawn, draws)
    drawn = _with_bounds_for(scenario.nemesis, drawn)
    return drawn if is_valid(drawn) else plain


def is_short(plan: Scenario) -> bool:
    """Return whether `plan` is a variant with a short duration, which `short_variants` generates.

    Those have their own range of seeds.
    """
    return SHORT_FROM <= plan.seed < SHORT_FROM + UNUSUAL_FROM and short_variants.applies_to(plan)


def all_seeds(first: int = 0) -> Iterator[int]:
    """Yield seeds forever, alternating between ordinary and edge-case variants."""
    for number in itertools.count(first):
        yield number
        yield UNUSUAL_FROM + number


def _with_bounds_for(own: Sequence[FaultSpec], drawn: Scenario) -> Scenario:
    """Return the variant `drawn`, without its limits on leader changes and late lease expiry if it has new faults.

    Those limits hold only for the scenario's original faults, `own`: a lease cannot expire without a majority, and a
    restarted node restarts its countdown.
    """
    if set(drawn.nemesis) <= set(own):
        return drawn
    return replace(drawn, leader_changes_max=None, late_ns=None)


def mutate(scenario: Scenario, number: int) -> Scenario:
    """Mutate a variant: give it a new seed and usually redraw one aspect. `number` determines the mutation."""
    draws = random.Random(f"{number}/changed/{scenario.name}/{scenario.seed}")
    if is_short(scenario):
        return short_variants.redrawn(replace(scenario, seed=SHORT_FROM + draws.randrange(UNUSUAL_FROM)), draws)
    seeded = replace(scenario, seed=draws.randrange(2**32))
    match draws.randrange(6):
        case 0:
            return seeded
        case 1:
            drawn = replace(seeded, workload=_workload(scenario.workload, draws))
        case 2:
            drawn = replace(seeded, nemesis=(*scenario.nemesis, _random_faults(draws)))
        case 3:
            drawn = with_edge_cases(seeded, draws)
        case 4:
            drawn = replace(seeded, nemesis=(*scenario.nemesis, _at_a_transition(draws)))
        case _:
            drawn = replace(seeded, nemesis=tuple(fault for fault in scenario.nemesis if draws.random() < 0.7))
    drawn = _with_bounds_for(scenario.nemesis, drawn)
    return drawn if is_valid(drawn) else seeded


def _workload(spec: WorkloadSpec, draws: random.Random) -> WorkloadSpec:
    """Return the workload with a random size, rate and timing.

    The workload type is not changed, because different types make different assumptions.
    """
    factor = draws.choice((0.3, 0.5, 1.0, 1.0, 2.0))
    shortest_ms = max(200, 2 * spec.hold_ms[1])
    return replace(
        spec,
        clients=max(2, draws.choice((2, spec.clients // 2, spec.clients))),
        keys=draws.choice((1, max(1, spec.keys // 2), spec.keys)),
        rate=spec.rate * draws.choice((0.5, 1.0, 2.0)),
        lease_ms=max(min(spec.lease_ms, shortest_ms), int(spec.lease_ms * factor)),
        wait_ms=int(spec.wait_ms * draws.choice((0.5, 1.0, 4.0))),
        overrun=draws.choice((0.0, spec.overrun, min(0.3, 4 * spec.overrun + 0.02))),
        reads=draws.choice((0.0, spec.reads, 0.4)),
    )


def _faults(scenario: Scenario, draws: random.Random) -> tuple[FaultSpec, ...]:
    kept = [fault for fault in scenario.nemesis if draws.random() < 0.7]
    if draws.random() < ADDED_SHARE:
        kept.append(_random_faults(draws))
    if draws.random() < TRANSITION_SHARE:
        kept.append(_at_a_transition(draws))
    return tuple(kept)


def _random_faults(draws: random.Random) -> FaultSpec:
    every_ms = draws.choice((1_500, 3_000, 6_000))
    lasts_ms = draws.choice((600, 1_000, every_ms // 2, every_ms * 3 // 4))
    return FaultSpec(RANDOM, every_ns=every_ms * MS, for_ns=lasts_ms * MS, options=(("kinds", ADDED_KINDS),))


def _at_a_transition(draws: random.Random) -> FaultSpec:
    kind = draws.choice((KILL, PAUSE, CRASH_LOOP, PARTITION))
    return FaultSpec(
        kind,
        target=None if kind == PARTITION else draws.choice(("leader", "follower", "one")),
        shape="isolated-leader" if kind == PARTITION else None,
        every_ns=draws.choice((2_000, 4_000)) * MS,
        for_ns=800 * MS,
        when=Trigger(log=draws.choice(TRANSITIONS), after_ns=draws.choice((0, 20, 150)) * MS),
    )


def is_valid(scenario: Scenario) -> bool:
    try:
        return not any(True for _ in rule_violations(scenario))
    except UnknownNameError:
        return False


def seeds_of(text: str) -> Sequence[int]:
    """Parse an inclusive range A..B or one number. Raises ValueError with the expected form."""
    try:
        seeds = parse_numbers(text)
    except ValueError:
        raise ValueError("seeds such as 0..999, the smaller one first, or one number") from None
    if seeds.stop > SEED_MAX + 1:
        raise ValueError(f"seeds up to {SEED_MAX}")
    return seeds
