"""Draws the run that a search makes for a library and a seed. The same seed gives the same run on every machine."""

from __future__ import annotations

from dataclasses import replace

from cluster.places.base import Capability
from fencepost.locktest import random_workloads
from fencepost.locktest.cases import combined_cases
from fencepost.locktest.cases.server_cases import is_clustered
from fencepost.locktest.clusters import random_cases
from fencepost.locktest.clusters.cases import Plan
from fencepost.locktest.lock_under_test import subject_of
from fencepost.scenario import Scenario, fault_plan
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.workload import LIBRARY_PLACEHOLDER

#: Timed faults rarely fall between two requests, so the last of every CYCLE seeds runs combined cases of a test. On a
#: cluster, the one before it runs a random workload, and the others run cluster faults. CYCLE is prime, so that each
#: kind of run meets all its own rotations.
CYCLE = 7


def has_cluster(scenario: Scenario) -> bool:
    return scenario.nodes > 1 and is_clustered(scenario) and Capability.KILL in fault_plan.capabilities(scenario)


def draw(scenario: Scenario, seed: int) -> Scenario:
    """Return the seed's run for the scenario's library and servers: an ordinary scenario, or a part of a test."""
    spec = scenario.test or LockTestSpec()
    base = random_workloads.without_expectations(scenario, seed)
    place = seed % CYCLE
    if place == CYCLE - 1 and (base.place == "local" or base.deployment is not None):
        spec = replace(spec, only=(combined_cases.PREFIX,))
        workload = replace(LIBRARY_PLACEHOLDER, asks=scenario.workload.asks, handover=scenario.workload.handover)
        return replace(base, workload=workload, nemesis=(), coverage={}, time_limit_ns=spec.usual_ns, test=spec)
    if place >= CYCLE - 2 or not has_cluster(base):
        return random_workloads.variant(scenario, seed)
    return random_cases.draw(Plan(subject_of(replace(base, test=replace(spec, thorough=True))), base), seed)
