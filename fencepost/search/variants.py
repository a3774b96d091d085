"""Variants of a scenario: the same idea with sizes and faults drawn from a seed.

Swarm testing (Groce, Zhang, Eide, Chen, Regehr, ISSTA 2012): runs that differ in what they can do at all find more
than runs that can all do everything. So a variant draws, once, how many nodes, clients and keys there are, how long
leases last and how often clients overrun them, and which of the scenario's faults are on; some get the nemesis' own
`random` faults on top, and some a fault that strikes at a node's transitions: when it begins an election, votes, or
leads, which lasts for milliseconds and is hardly ever met by a fault at a time. A quarter of the seeds, and seed 0,
run the scenario as it is written.

What a seed stands for never changes, so what came later has seeds of its own: those from `UNUSUAL_FROM` on also get
things that are unusual (`fencepost.search.edge_cases`), and those from `SHORT_FROM` on stand for short variants
(`fencepost.search.short_variants`).
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator, Sequence
from dataclasses import replace

from cluster.quantities import parse_numbers
from cluster.registry import UnknownNameError
from fencepost.scenario import Scenario
from fencepost.scenario.model import RECOVER_ALL, RECOVER_QUORUM
from fencepost.scenario.rules import complaints
from fencepost.scenario.values import SEED_MAX
from fencepost.search import short_variants
from fencepost.search.edge_cases import unusual
from nemesis.kinds import CRASH_LOOP, KILL, MEMBERSHIP, PARTITION, PAUSE, RANDOM, TRANSFER
from nemesis.spec import FaultSpec, Moment
from workloads.spec import WorkloadSpec

MS = 1_000_000

#: Faults of these kinds are added; each leaves the promises of a lock service as they are.
ADDED_KINDS = (PARTITION, KILL, PAUSE, TRANSFER, MEMBERSHIP)

#: What a node logs when it begins an election, when it takes on a later term to vote in it, and when it leads.
TRANSITIONS = (r"role=candidate", r"role=follower term=\d+ leader=None", r"role=leader")

PLAIN_SHARE = 0.25
ADDED_SHARE = 0.5
TRANSITION_SHARE = 0.15

#: More seeds than anybody has tried.
UNUSUAL_FROM = 10**12
SHORT_FROM = 2 * UNUSUAL_FROM


def variant(scenario: Scenario, seed: int) -> Scenario:
    """The scenario that `seed` stands for, at the place `sim`. Demands for coverage are gone: one run need not show
    everything. The same for the same seed everywhere."""
    plain = replace(scenario, place="sim", seed=seed, coverage=scenario.waived_coverage())
    draws = random.Random(f"{seed}/variant/{scenario.name}")
    if is_short(plain):
        return short_variants.short(scenario, seed, draws)
    if seed == 0 or (seed < UNUSUAL_FROM and draws.random() < PLAIN_SHARE):
        return plain
    drawn = replace(
        plain,
        leader_changes_max=None,  # a bound for the scenario's own number of nodes
        nodes=draws.choice((3, 3, 5, scenario.nodes)),
        workload=_workload(scenario.workload, draws),
        nemesis=_faults(scenario, draws),
        recovery=draws.choice((RECOVER_ALL, RECOVER_QUORUM)),
    )
    if seed >= UNUSUAL_FROM:
        drawn = unusual(drawn, draws)
    drawn = _with_bounds_for(scenario.nemesis, drawn)
    return drawn if _sound(drawn) else plain


def is_short(plan: Scenario) -> bool:
    """Whether a variant is a short one."""
    return SHORT_FROM <= plan.seed < SHORT_FROM + UNUSUAL_FROM and short_variants.suits(plan)


def all_seeds(first: int = 0) -> Iterator[int]:
    """Without end, those of ordinary and of unusual variants in turn."""
    for number in itertools.count(first):
        yield number
        yield UNUSUAL_FROM + number


def _with_bounds_for(own: Sequence[FaultSpec], drawn: Scenario) -> Scenario:
    """What a scenario bounds, changes of leaders and the time that a lock lives past its lease, it bounds for its own
    faults. With others there is no bound: a lease can't end without a majority, and nodes that start count it anew."""
    if set(drawn.nemesis) <= set(own):
        return drawn
    return replace(drawn, leader_changes_max=None, late_ns=None)


def changed(scenario: Scenario, number: int) -> Scenario:
    """A variant of a variant: the same with another seed, and mostly one thing about it drawn anew. The same for the
    same number everywhere."""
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
            drawn = unusual(seeded, draws)
        case 4:
            drawn = replace(seeded, nemesis=(*scenario.nemesis, _at_a_transition(draws)))
        case _:
            drawn = replace(seeded, nemesis=tuple(fault for fault in scenario.nemesis if draws.random() < 0.7))
    drawn = _with_bounds_for(scenario.nemesis, drawn)
    return drawn if _sound(drawn) else seeded


def _workload(spec: WorkloadSpec, draws: random.Random) -> WorkloadSpec:
    """Kinds differ in what they rest on, so what they do stays; only how many do it, and how fast, is drawn."""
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
        when=Moment(log=draws.choice(TRANSITIONS), after_ns=draws.choice((0, 20, 150)) * MS),
    )


def _sound(scenario: Scenario) -> bool:
    try:
        return not any(True for _ in complaints(scenario))
    except UnknownNameError:
        return False


def seeds_of(text: str) -> Sequence[int]:
    """ "A..B" or one number, both ends included. Raises ValueError with what would do."""
    try:
        seeds = parse_numbers(text)
    except ValueError:
        raise ValueError("seeds such as 0..999, the smaller one first, or one number") from None
    if seeds.stop > SEED_MAX + 1:
        raise ValueError(f"seeds up to {SEED_MAX}")
    return seeds
