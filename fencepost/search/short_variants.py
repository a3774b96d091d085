"""Short variants: a few seconds in which much is unusual and faults follow each other closely.

Problem. What a run costs are its operations, and after the first few hundred they show little that is new. A bug that
nobody wrote a scenario for needs two or three things to come together, and a claim that looks at what comes of it.

So a short variant keeps only the kind of its scenario's clients, and that not always. Its load, its faults and the
settings of its nodes are three *parts*, each drawn without a look at the others, and within a part each thing is on or
off by itself (swarm testing, as in `fencepost.search.variants`): any few of them meet within some dozen runs. Nothing
that is drawn releases `lockd` from a promise, so all claims about it are checked, whichever the scenario names.
"""

from __future__ import annotations

import random
from dataclasses import replace

from cluster.places.simulation_options import SimulationOptions
from cluster.quantities import NS_PER_MS
from fencepost.scenario import Scenario
from fencepost.scenario.model import RECOVER_ALL, RECOVER_QUORUM
from nemesis.dense import dense_faults
from workloads import kinds
from workloads.abandoned_locks import FEW
from workloads.key_names import ALIKE, PLAIN
from workloads.spec import WorkloadSpec

#: Time for some elections, and for some leases to end.
TIME_LIMIT_NS = 3_000 * NS_PER_MS

KINDS = ("mutex", "waiters", "retries", "late-ghost", "several-locks")
CLAIMS = ("linearizable", "mutual-exclusion", "fencing", "leases", "recovery")

#: Without faults no simulated request takes so long to the leader: 150 ms on a link, and a batch at either end.
OVERTAKING_NS = 300 * NS_PER_MS

HOUR_MS = 3_600_000


def suits(scenario: Scenario) -> bool:
    """A story, or a violation by design, is nothing without the very things that it says."""
    return scenario.workload.steps is None and not scenario.expect.invalid


def short(scenario: Scenario, seed: int, draws: random.Random) -> Scenario:
    """With all parts drawn."""
    plan = Scenario(
        scenario.name, scenario.workload, TIME_LIMIT_NS, scenario.system, mutant=scenario.mutant, place="sim", seed=seed
    )
    for part in _PARTS:
        plan = part(plan, draws)
    return _with_claims(plan)


def redrawn(plan: Scenario, draws: random.Random) -> Scenario:
    """A short variant with one of its parts drawn anew."""
    return _with_claims(draws.choice(_PARTS)(plan, draws))


def _load(plan: Scenario, draws: random.Random) -> Scenario:
    lease_ms = _spread(draws, 150, 1_490)
    spec = WorkloadSpec(
        kind=plan.workload.kind if draws.random() < 0.5 else draws.choice(KINDS),
        clients=draws.choice((6, 12, 24)),
        keys=draws.choice((1, 2, 4, 12)),
        rate=draws.choice((20.0, 40.0, 60.0)),
        lease_ms=lease_ms,
        hold_ms=(0, draws.choice((10, 100, lease_ms // 2))),
        # Who waits just as long as a lease lasts gives up when the lock comes free.
        wait_ms=draws.choice((0, 100, lease_ms, 2 * lease_ms)),
        overrun=draws.choice((0.0, 0.1, 0.5)),
        reads=draws.choice((0.0, 0.1, 0.4)),
        timeout_ms=draws.choice((1_000, _spread(draws, 30, 400))),
        names=draws.choice((PLAIN, ALIKE)),
        left=draws.choice((0, 0, 0, 4)),
        shared=draws.choice((1, 8)),
    )
    (extreme,) = draws.choices((None, "lasting", "crowded", "vast"), (78, 20, 1, 1))
    match extreme:
        case "lasting":
            # No expiry covers up a lock that was left behind, and few keys have a holder that would excuse it.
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
        # A vote takes several batches, and has to be there before the next election begins.
        batch_ms=draws.choice((0, 0, 5, 10 if election_ms else 30)),
    )
    return replace(plan, simulation=simulation, snapshot_every=draws.choice((2, 5, 20, 300)))


def _with_claims(plan: Scenario) -> Scenario:
    """With all that can be demanded of it."""
    claims = list(CLAIMS)
    if plan.workload.left <= FEW:
        claims.append("ghosts")
    else:
        # Thousands of locks are not asked for one by one in the end, nor sent in time by twenty bytes at once.
        plan = replace(plan, snapshot_every=300, simulation=SimulationOptions(election_ms=plan.simulation.election_ms))
    if kinds.uses_resource(plan.workload.kind):
        claims.append("resource")
    if not plan.nemesis:
        claims.append("order")
    return replace(plan, checks=tuple(claims), overtaking_ns=OVERTAKING_NS)


def _spread(draws: random.Random, low: int, high: int) -> int:
    """Each order of magnitude equally often, and hardly ever a round number."""
    return int(low * (high / low) ** draws.random())


_PARTS = (_load, _faults, _settings)
