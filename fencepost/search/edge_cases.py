"""What fuzzing makes unusual about a scenario, beside its sizes and faults.

Faults that reviews overlook mostly need a value that nobody had in mind: a lease that outlasts a counter, two names
that are nearly the same, a message that comes when everybody has forgotten it. A run gets a few such things at once, so
that most of it stays as it is, and what one of them hides another run still shows.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import replace

from cluster.places.simulation_options import SimulationOptions
from cluster.quantities import NS_PER_MS
from fencepost.scenario import Scenario
from workloads.abandoned_locks import FEW
from workloads.key_names import ALIKE

#: Of the things below, one run has so many.
AT_ONCE = (1, 2, 3)


def unusual(scenario: Scenario, draws: random.Random) -> Scenario:
    """With some things that are unusual; each leaves the promises of a lock service as they are."""
    for change in draws.sample(_CHANGES, draws.choice(AT_ONCE)):
        scenario = change(scenario, draws)
    return scenario


def _names(scenario: Scenario, draws: random.Random) -> Scenario:
    """At least two pairs of keys that are nearly the same."""
    spec = scenario.workload
    return replace(scenario, workload=replace(spec, names=ALIKE, keys=max(spec.keys, draws.choice((4, 8)))))


def _left(scenario: Scenario, draws: random.Random) -> Scenario:
    """Locks that outlast the run: a few; or thousands, which nobody can ask for one by one in the end."""
    spec = scenario.workload
    if draws.random() < 0.8:
        return replace(scenario, workload=replace(spec, left=draws.randint(2, FEW)))
    many = replace(spec, left=2_000, rate=max(spec.rate, 250.0), clients=max(spec.clients, 10))
    checks = tuple(claim for claim in scenario.checks if claim != "ghosts")
    return replace(scenario, workload=many, checks=checks, snapshot_every=draws.choice((300, 1_000)))


def _shared(scenario: Scenario, draws: random.Random) -> Scenario:
    """Several clients on each connection."""
    spec = scenario.workload
    shared = draws.choice((2, 4))
    return replace(scenario, workload=replace(spec, shared=shared, clients=max(spec.clients, shared * scenario.nodes)))


def _impatient(scenario: Scenario, draws: random.Random) -> Scenario:
    """Clients that give up while their answers are on the way."""
    return replace(scenario, workload=replace(scenario.workload, timeout_ms=draws.choice((30, 100, 300))))


def _punctual(scenario: Scenario, draws: random.Random) -> Scenario:
    """Many who wait as long as a lease lasts, on nodes that do at once what has come due."""
    spec = scenario.workload
    patient = replace(
        spec,
        wait_ms=min(spec.lease_ms, scenario.time_limit_ns // (2 * NS_PER_MS)),
        clients=min(200, spec.clients * draws.choice((2, 10))),
        keys=min(spec.keys, 2),
        overrun=max(spec.overrun, 0.1),
    )
    return _odd(replace(scenario, workload=patient), batch_ms=draws.choice((10, 50)))


def _late(scenario: Scenario, draws: random.Random) -> Scenario:
    """Copies of messages that come when nobody expects them any more."""
    return _odd(scenario, late=draws.choice((0.02, 0.2)))


def _small(scenario: Scenario, draws: random.Random) -> Scenario:
    """Snapshots all the time, in many small parts."""
    changed = replace(scenario, snapshot_every=draws.choice((2, 5, 20)))
    return _odd(changed, chunk_bytes=draws.choice((20, 100, 500)), append_entries=draws.choice((None, 1, 3)))


def _restless(scenario: Scenario, draws: random.Random) -> Scenario:
    """Nodes that are soon at an election."""
    return replace(_odd(scenario, election_ms=draws.choice((100, 200))), leader_changes_max=None)


def _odd(scenario: Scenario, **changes: float | int | None) -> Scenario:
    simulation: SimulationOptions = replace(scenario.simulation, **changes)  # type: ignore[arg-type]
    if simulation.election_ms is not None:
        # An answer takes several batches; a leader that has none within an election's time gives up, for ever anew.
        simulation = replace(simulation, batch_ms=min(simulation.batch_ms, simulation.election_ms // 10))
    return replace(scenario, simulation=simulation)


_CHANGES: tuple[Callable[[Scenario, random.Random], Scenario], ...] = (
    _names, _left, _shared, _impatient, _punctual, _late, _small, _restless,
)  # fmt: skip
