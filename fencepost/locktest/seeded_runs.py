"""Draws the run that a search makes for a library and a seed. The same seed gives the same run on every machine."""

from __future__ import annotations

from dataclasses import replace

from cluster.places.base import Capability
from fencepost.locktest import random_workloads
from fencepost.locktest.cases import combined_cases
from fencepost.locktest.cases.server_cases import is_clustered
from fencepost.locktest.clusters.cases import Plan
from fencepost.locktest.lock_under_test import subject_of
from fencepost.locktest.search import periods
from fencepost.scenario import Scenario, fault_plan
from fencepost.scenario.lock_test import LockTestSpec, SearchSpec
from fencepost.scenario.workload import LIBRARY_PLACEHOLDER

#: Timed faults rarely fall between two requests, so the last of every CYCLE seeds runs combined cases of a test. CYCLE
#: is prime, so that each kind of run meets all its own rotations.
CYCLE = 7


def has_cluster(scenario: Scenario) -> bool:
    return scenario.nodes > 1 and is_clustered(scenario) and Capability.KILL in fault_plan.capabilities(scenario)


def is_searched_whole(scenario: Scenario) -> bool:
    """Return whether the scenario's lock gets one continuous search, instead of a run for each seed."""
    return scenario.library is not None and has_cluster(scenario) and _can_be_tested(scenario)


def search(scenario: Scenario, seed: int, budget_ns: int | None, spec: SearchSpec) -> Scenario:
    """Return the continuous search of the scenario's library and cluster."""
    test = scenario.test or LockTestSpec()
    nodes = None if scenario.deployment else scenario.nodes
    if test.search is not None:
        spec = replace(spec, kinds=test.search.kinds)
    test = replace(test, only=(), budget_ns=budget_ns, search=replace(spec, nodes=nodes))
    return _as_test(random_workloads.without_expectations(scenario, seed), test)


def draw(scenario: Scenario, seed: int) -> Scenario:
    """Return the seed's run for the scenario's library and servers: an ordinary scenario, or a part of a test.

    For a cluster it is one period of a search, for a place that cannot keep clusters between runs.
    """
    spec = scenario.test or LockTestSpec()
    base = random_workloads.without_expectations(scenario, seed)
    if has_cluster(base):
        return periods.alone(Plan(subject_of(replace(base, test=spec)), base), seed)
    if seed % CYCLE == CYCLE - 1 and _can_be_tested(base):
        return _as_test(base, replace(spec, only=(combined_cases.PREFIX,)))
    return random_workloads.variant(scenario, seed)


def _can_be_tested(scenario: Scenario) -> bool:
    return scenario.place == "local" or scenario.deployment is not None


def _as_test(base: Scenario, spec: LockTestSpec) -> Scenario:
    workload = replace(LIBRARY_PLACEHOLDER, asks=base.workload.asks, handover=base.workload.handover)
    return replace(base, workload=workload, nemesis=(), coverage={}, time_limit_ns=spec.usual_ns, test=spec)
