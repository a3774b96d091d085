"""Edge cases that fuzzing adds to a scenario, besides varying its sizes and faults.

Bugs that survive review usually need an unexpected value: a lease that overflows a counter, two nearly equal names, a
very late message. Each run gets only a few edge cases, so that it stays mostly normal and a bug masked by one can show
in another run.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import replace

from cluster.places.simulation_options import SimulationOptions
from cluster.quantities import NS_PER_MS
from fencepost.scenario import Scenario
from workloads.behaviours.abandoned_locks import FEW
from workloads.similar_keys import ALIKE

#: The possible numbers of edge cases per run.
CASES_PER_RUN = (1, 2, 3)


def with_edge_cases(scenario: Scenario, draws: random.Random) -> Scenario:
    """Apply a few random edge cases, none of which weakens the guarantees of the lock service."""
    for change in draws.sample(_CHANGES, draws.choice(CASES_PER_RUN)):
        scenario = change(scenario, draws)
    return scenario


def _names(scenario: Scenario, draws: random.Random) -> Scenario:
    """Give the workload at least four keys, in pairs whose names are nearly equal."""
    spec = scenario.workload
    return replace(scenario, workload=replace(spec, names=ALIKE, keys=max(spec.keys, draws.choice((4, 8)))))


def _left(scenario: Scenario, draws: random.Random) -> Scenario:
    """Add locks that are never released: a few, or thousands. With thousands, the `ghosts` check is dropped."""
    spec = scenario.workload
    if draws.random() < 0.8:
        return replace(scenario, workload=replace(spec, left=draws.randint(2, FEW)))
    many = replace(spec, left=2_000, rate=max(spec.rate, 250.0), clients=max(spec.clients, 10))
    checks = tuple(claim for claim in scenario.checks if claim != "ghosts")
    return replace(scenario, workload=many, checks=checks, snapshot_every=draws.choice((300, 1_000)))


def _shared(scenario: Scenario, draws: random.Random) -> Scenario:
    """Make two or four clients share each connection to a node."""
    spec = scenario.workload
    shared = draws.choice((2, 4))
    return replace(scenario, workload=replace(spec, shared=shared, clients=max(spec.clients, shared * scenario.nodes)))


def _short_timeouts(scenario: Scenario, draws: random.Random) -> Scenario:
    """Make clients time out while their replies are in flight."""
    return replace(scenario, workload=replace(scenario.workload, timeout_ms=draws.choice((30, 100, 300))))


def _waits_of_one_lease(scenario: Scenario, draws: random.Random) -> Scenario:
    """Make many clients wait for exactly one lease, so that their timeouts coincide with its expiry.

    The nodes also process due events in batches.
    """
    spec = scenario.workload
    patient = replace(
        spec,
        wait_ms=min(spec.lease_ms, scenario.time_limit_ns // (2 * NS_PER_MS)),
        clients=min(200, spec.clients * draws.choice((2, 10))),
        keys=min(spec.keys, 2),
        overrun=max(spec.overrun, 0.1),
    )
    return _with_simulation(replace(scenario, workload=patient), batch_ms=draws.choice((10, 50)))


def _late(scenario: Scenario, draws: random.Random) -> Scenario:
    """Make the simulated network deliver duplicates of messages long after the originals."""
    return _with_simulation(scenario, late=draws.choice((0.02, 0.2)))


def _small(scenario: Scenario, draws: random.Random) -> Scenario:
    """Take snapshots constantly, and send them in small chunks."""
    changed = replace(scenario, snapshot_every=draws.choice((2, 5, 20)))
    return _with_simulation(
        changed, chunk_bytes=draws.choice((20, 100, 500)), append_entries=draws.choice((None, 1, 3))
    )


def _short_election_timeouts(scenario: Scenario, draws: random.Random) -> Scenario:
    """Use short election timeouts."""
    return replace(_with_simulation(scenario, election_ms=draws.choice((100, 200))), leader_changes_max=None)


def _with_simulation(scenario: Scenario, **changes: float | int | None) -> Scenario:
    simulation: SimulationOptions = replace(scenario.simulation, **changes)  # type: ignore[arg-type]
    if simulation.election_ms is not None:
        # A reply takes several batches. A leader with no reply within an election timeout would always step down.
        simulation = replace(simulation, batch_ms=min(simulation.batch_ms, simulation.election_ms // 10))
    return replace(scenario, simulation=simulation)


_CHANGES: tuple[Callable[[Scenario, random.Random], Scenario], ...] = (
    _names, _left, _shared, _short_timeouts, _waits_of_one_lease, _late, _small, _short_election_timeouts,
)  # fmt: skip
