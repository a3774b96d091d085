"""Generates short variants of a scenario: runs of a few seconds with many edge cases and closely spaced faults.

A run's cost grows with its operations, and those after the first few hundred reveal little. Finding a bug that no
scenario was written for takes two or three conditions that coincide, and a claim that detects the effect.

So a short variant is almost entirely random: of the original scenario's workload it keeps at most the kind. Its three
*parts* (workload, faults and node settings) are drawn independently, and so is each feature within a part (swarm
testing, as in `variants`). Any small combination then occurs within a few dozen runs. lockd must keep
its guarantees in every variant, so all applicable claims are checked, not only those that the scenario lists.
"""

from __future__ import annotations

import random
from dataclasses import replace

from cluster.places.simulation_options import SimulationOptions
from cluster.quantities import NS_PER_MS
from fencepost.scenario import Scenario
from fencepost.scenario.model import RECOVER_ALL, RECOVER_QUORUM
from nemesis.dense_schedule import dense_faults
from workloads import kinds
from workloads.behaviours.abandoned_locks import FEW
from workloads.similar_keys import ALIKE, PLAIN
from workloads.spec import WorkloadSpec

#: Long enough for a few elections and lease expiries.
TIME_LIMIT_NS = 3_000 * NS_PER_MS

KINDS = ("mutex", "waiters", "retries", "late-ghost", "several-locks")
CLAIMS = ("linearizable", "mutual-exclusion", "fencing", "leases", "recovery")

#: Longer than any fault-free simulated request takes to reach the leader: 150 ms per link plus two batches.
OVERTAKING_NS = 300 * NS_PER_MS

HOUR_MS = 3_600_000


def applies_to(scenario: Scenario) -> bool:
    """Return whether the scenario can have short variants.

    It cannot if it has scripted steps or expects a violation, because both depend on its exact details.
    """
    return scenario.workload.steps is None and not scenario.expect.invalid


def short(scenario: Scenario, seed: int, draws: random.Random) -> Scenario:
    """Return a short variant of the scenario, with a random workload, faults and node settings."""
    plan = Scenario(
        scenario.name, scenario.workload, TIME_LIMIT_NS, scenario.system, mutant=scenario.mutant, place="sim", seed=seed
    )
    for part in _PARTS:
        plan = part(plan, draws)
    return _with_claims(plan)


def redrawn(plan: Scenario, draws: random.Random) -> Scenario:
    """Return the short variant with its workload, its faults or its node settings drawn again."""
    return _with_claims(draws.choice(_PARTS)(plan, draws))


def _load(plan: Scenario, draws: random.Random) -> Scenario:
    lease_ms = _log_uniform(draws, 150, 1_490)
    spec = WorkloadSpec(
        kind=plan.workload.kind if draws.random() < 0.5 else draws.choice(KINDS),
        clients=draws.choice((6, 12, 24)),
        keys=draws.choice((1, 2, 4, 12)),
        rate=draws.choice((20.0, 40.0, 60.0)),
        lease_ms=lease_ms,
        hold_ms=(0, draws.choice((10, 100, lease_ms // 2))),
        # A client that waits exactly one lease times out just as the lock becomes free.
        wait_ms=draws.choice((0, 100, lease_ms, 2 * lease_ms)),
        overrun=draws.choice((0.0, 0.1, 0.5)),
        reads=draws.choice((0.0, 0.1, 0.4)),
        timeout_ms=draws.choice((1_000, _log_uniform(draws, 30, 400))),
        names=draws.choice((PLAIN, ALIKE)),
        left=draws.choice((0, 0, 0, 4)),
        shared=draws.choice((1, 8)),
    )
    (extreme,) = draws.choices((None, "lasting", "crowded", "vast"), (78, 20, 1, 1))
    match extreme:
        case "lasting":
            # No expiry hides a leaked lock, and few keys have a holder that would explain it.
            spec = replace(spec, lease_ms=HOUR_MS, overrun=0.0, clients=24, keys=24, left=0, wait_ms=0, hold_ms=(0, 10))
        case "crowded":
            spec = replace(spec, clients=200, keys=1, rate=200.0, wait_ms=2 * lease_ms)
        case "vast":
            spec = replace(spec, left=20_000, clients=60, rate=900.0, wait_ms=0, overrun=0.0, timeout_ms=1_000)
    return replace(plan, workload=spec)


def _faults(plan: Scenario, draws: random.Random) -> Scenario:
    return replace(
        plan,
        nodes=draws.choice((3, 3, 3, 3, 4, 5)),
        nemesis=dense_faults(draws, draws.choice((0, 1, 2, 2, 3, 3)), TIME_LIMIT_NS),
        recovery=draws.choice((RECOVER_ALL, RECOVER_QUORUM)),
    )


def _settings(plan: Scenario, draws: random.Random) -> Scenario:
    election_ms = draws.choice((None, 200))
    simulation = SimulationOptions(
        late=draws.choice((0.0, 0.0, 0.2, 0.8)),
        election_ms=election_ms,
        chunk_bytes=draws.choice((None, 20, 100)),
        append_entries=draws.choice((None, None, 1, 3)),
        # A vote takes several batches, and must arrive before the next election starts.
        batch_ms=draws.choice((0, 0, 5, 10 if election_ms else 30)),
    )
    return replace(plan, simulation=simulation, snapshot_every=draws.choice((2, 5, 20, 300)))


def _with_claims(plan: Scenario) -> Scenario:
    """Return the scenario with `checks` set to all the claims that its workload and faults allow checking."""
    claims = list(CLAIMS)
    if plan.workload.left <= FEW:
        claims.append("ghosts")
    else:
        # Thousands of locks cannot be probed one by one at the end, or sent in time in 20-byte chunks.
        plan = replace(plan, snapshot_every=300, simulation=SimulationOptions(election_ms=plan.simulation.election_ms))
    if kinds.uses_resource(plan.workload.kind):
        claims.append("resource")
    if not plan.nemesis:
        claims.append("order")
    return replace(plan, checks=tuple(claims), overtaking_ns=OVERTAKING_NS)


def _log_uniform(draws: random.Random, low: int, high: int) -> int:
    """Draw from a log-uniform distribution, which rarely gives round numbers."""
    return int(low * (high / low) ** draws.random())


_PARTS = (_load, _faults, _settings)
