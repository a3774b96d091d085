"""Chooses what `fuzz` runs for a library and a seed."""

from __future__ import annotations

import random
from dataclasses import replace

from checker.claims import guarded_resource
from cluster.places.base import Capability
from fencepost.campaigns.locktest.cases.server_cases import is_clustered
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.periods import periods
from fencepost.campaigns.locktest.sequences import generation, scripts
from fencepost.campaigns.locktest.sequences.model import traits_of
from fencepost.scenario import Expectation, Scenario, adapters, fault_plan
from fencepost.scenario.lock_test import ExploreSpec, LockTestSpec, SearchSpec
from fencepost.scenario.model import RECOVER_ALL
from fencepost.scenario.reader import NAME_CHARACTERS_MAX
from fencepost.scenario.workload import LIBRARY_PLACEHOLDER

#: How many random cases stand for one seed of `fuzz --seeds`.
CASES_PER_SEED = 20


def has_cluster(scenario: Scenario) -> bool:
    return scenario.nodes > 1 and is_clustered(scenario) and Capability.KILL in fault_plan.capabilities(scenario)


def is_searched_whole(scenario: Scenario) -> bool:
    """Return whether the scenario's lock gets one continuous search, instead of a run for each seed."""
    return scenario.library is not None and can_be_tested(scenario)


def searches_cluster(scenario: Scenario, *, sequences: bool = False) -> bool:
    """Return whether a continuous search injects node faults, instead of drawing sequences of actions."""
    asks_for_sequences = sequences or (scenario.test is not None and scenario.test.explore is not None)
    return not asks_for_sequences and has_cluster(scenario)


def search(
    scenario: Scenario, seed: int, budget_ns: int | None, spec: SearchSpec, *, sequences: bool = False
) -> Scenario:
    """Return the continuous search of the scenario's cluster. Without one, or with `sequences`, that of its library."""
    test = replace(scenario.test or LockTestSpec(), only=(), promises=(), budget_ns=budget_ns)
    if not searches_cluster(scenario, sequences=sequences):
        explore = ExploreSpec(spec.periods and spec.periods * CASES_PER_SEED, spec.keep_going)
        return _as_test(without_expectations(scenario, seed), replace(test, search=None, explore=explore))
    nodes = None if scenario.is_deployed else scenario.nodes
    if test.search is not None:
        spec = replace(spec, kinds=test.search.kinds, until=test.search.until, skip=(*test.search.skip, *spec.skip))
        spec = replace(spec, races=tuple(dict.fromkeys((*test.search.races, *spec.races))))
        nodes = test.search.nodes or nodes
    return _as_test(without_expectations(scenario, seed), replace(test, search=replace(spec, nodes=nodes)))


def draw(scenario: Scenario, seed: int) -> Scenario:
    """Return one run for the seed, for a place that cannot keep its servers between runs.

    For a cluster it is one period of a search, and otherwise one sequence of actions.
    """
    base = without_expectations(scenario, seed)
    subject = subject_of(replace(base, test=scenario.test or LockTestSpec()))
    if has_cluster(base):
        return periods.alone(Plan(subject, base), seed)
    workload = replace(LIBRARY_PLACEHOLDER, asks=base.workload.asks, handover=base.workload.handover)
    subject = replace(subject, base=replace(base, workload=workload), cannot_try=subject.may_block)
    moves = generation.drawn(traits_of(subject), random.Random(f"{seed}/sequences"))
    return replace(scripts.case(subject, moves).scenario, name=base.name, network=base.network)


def test_of_case(case: Scenario, spec: LockTestSpec) -> Scenario:
    """Return a `fencepost test` of the code and the servers that one of its cases has."""
    base = replace(without_expectations(case, 0), name=name_of_test(case.name), connects_to=None)
    return _as_test(base, spec)


def test_of_lock(scenario: Scenario, spec: LockTestSpec, name: str) -> Scenario:
    """Return a `fencepost test` of the code and the servers of any scenario, without what its own steps needed."""
    base = replace(without_expectations(scenario, 0), roles={}, repeat=1, recovery=RECOVER_ALL, leader_changes_max=None)
    return _as_test(replace(base, name=name[:NAME_CHARACTERS_MAX], adjusted=()), spec)


def name_of_test(case: str) -> str:
    """Return the scenario name of `test_of_case`."""
    return f"test-{case}"[:NAME_CHARACTERS_MAX]


def without_expectations(scenario: Scenario, seed: int) -> Scenario:
    """Return the scenario with this seed, its library's usual checks, and nothing that was meant for its own faults."""
    usual = scenario.checks if scenario.path is None else adapters.defaults(scenario.library, scenario.path).checks
    checks = tuple(claim for claim in usual if claim != guarded_resource.CLAIM)  # no client writes to the resource
    coverage = scenario.waived_coverage()
    return replace(
        scenario, seed=seed, checks=checks, coverage=coverage, expect=Expectation(), test=None, reproduces=None
    )


def can_be_tested(scenario: Scenario) -> bool:
    return scenario.place == "local" or scenario.is_deployed


def _as_test(base: Scenario, spec: LockTestSpec) -> Scenario:
    workload = replace(LIBRARY_PLACEHOLDER, asks=base.workload.asks, handover=base.workload.handover)
    return replace(base, workload=workload, nemesis=(), coverage={}, time_limit_ns=spec.usual_ns, test=spec)
