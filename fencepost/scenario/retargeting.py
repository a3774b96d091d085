"""Points a scenario that was written for another lock, such as a shipped one, at a user's adapter and cluster.

The workload and the fault schedule are kept. What described the original system is replaced or dropped, and
`Scenario.adjusted` lists the changes to the faults.
"""

from __future__ import annotations

from dataclasses import replace

from cluster.places.simulation_options import DEFAULT_OPTIONS
from fencepost.scenario import fault_plan
from fencepost.scenario.model import Expectation, Scenario
from fencepost.scenario.rules.truncation import without_faults
from fencepost.scenario.rules.validation import rule_violations
from fencepost.scenario.syntax.yaml_document import Problem, ScenarioError
from nemesis.spec import LEADER_TARGETS, FaultSpec
from workloads import kinds


def retargeted(scenario: Scenario, lock: Scenario) -> Scenario:
    """Return `scenario` with the library, system and nodes of `lock`. Raises ScenarioError if no fault is possible."""
    uses_resource = kinds.uses_resource(scenario.workload.kind)
    changed = replace(
        scenario,
        **{name: getattr(lock, name) for name in _OF_THE_LOCK},
        workload=replace(scenario.workload, asks=lock.workload.asks, handover=lock.workload.handover, shared=1),
        checks=tuple(claim for claim in lock.checks if claim != "resource" or uses_resource),
        simulation=DEFAULT_OPTIONS,
        # Minimums and expectations were measured on the original system. The default coverage floor still applies.
        coverage=scenario.waived_coverage(),
        expect=Expectation(),
        leader_changes_max=None,
    ).with_service_names()
    notes = []
    if not fault_plan.has_leader(changed) and any(fault.needs_leader for fault in changed.nemesis):
        changed = replace(changed, nemesis=tuple(map(_on_any_node, changed.nemesis)))
        notes.append("faults hit a random node instead of the leader or a follower, which no `leader` probe identifies")
    problems = [one for one in rule_violations(changed) if one.field.startswith("nemesis[")]
    unfit = {int(one.field.removeprefix("nemesis[").partition("]")[0]) for one in problems}
    if unfit and len(unfit) == len(changed.nemesis):
        raise ScenarioError(Problem(str(scenario.path), None, one.field, one.found, one.remedy) for one in problems)
    return replace(without_faults(changed, unfit, notes), adjusted=tuple(notes))


_OF_THE_LOCK = (
    *("library", "version", "python", "system", "server_version", "mutant", "snapshot_every", "nodes", "path"),
    *("place", "network", "hosts", "servers", "deployment", "auth", "tls", "ready_timeout_ns"),
)


def _on_any_node(fault: FaultSpec) -> FaultSpec:
    if fault.shape == "isolated-leader":
        return replace(fault, shape="one")
    return replace(fault, target="one") if fault.target in LEADER_TARGETS else fault
