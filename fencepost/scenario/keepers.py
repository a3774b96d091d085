"""Decides which keepers (`workloads.keepers`) a scenario has. They are numbered after the workload's clients."""

from __future__ import annotations

from checker import Promises
from checker.claims import sole_holder
from cluster import places
from cluster.quantities import NS_PER_MS
from cluster.registry import UnknownNameError
from fencepost.scenario import adapters, fault_plan
from fencepost.scenario.model import Scenario
from fencepost.scenario.workload import keeps_own_locks
from nemesis.kinds import KINDS, TargetType
from workloads import kinds
from workloads.keepers import KeeperPlan

#: They use different nodes, so a fault that ends one's session spares the other's.
HOLDERS = 2
#: The shortest lease of a kept lock. It must outlast a failover, whatever lease the workload has.
LEASE_MS = 60_000
#: These faults choose among the workload's clients, and reach no kept lock.
_AIMED_AT_CLIENTS = {name for name, kind in KINDS.items() if kind.aims is TargetType.CLIENTS}


def usual_count(scenario: Scenario) -> int:
    """Return the number of keepers of a new scenario without the field."""
    workload = scenario.workload
    if keeps_own_locks(workload):
        return 0
    if _is_simulated(scenario) or scenario.system == "files":  # seeds keep their histories; files have no server
        return 0
    if all(spec.fault in _AIMED_AT_CLIENTS for spec in scenario.nemesis):
        return 0
    promises = adapters.promises(scenario) or Promises()
    if sole_holder.CLAIM in scenario.checks and promises.lease != "ends":  # it assumes that no hold outlasts a session
        return 0
    return scenario.nodes + max(HOLDERS, min(promises.permits, workload.clients))


def _is_simulated(scenario: Scenario) -> bool:
    try:
        return places.loop_factory(scenario.place) is not None
    except UnknownNameError:  # a stored run of a plugin that is not installed
        return False


def count(scenario: Scenario) -> int:
    workload = scenario.workload
    if keeps_own_locks(workload):  # a case or a period may be derived from a scenario with the field
        return 0
    return usual_count(scenario) if workload.keepers is None else workload.keepers


def all_clients(scenario: Scenario) -> int:
    """Return the number of clients with the keepers. A process number modulo this is its client."""
    return scenario.workload.clients + count(scenario)


def plan(scenario: Scenario) -> KeeperPlan | None:
    """Return what the keepers do; None if there are none."""
    workload = scenario.workload
    threads = range(workload.clients, all_clients(scenario))
    if not threads:
        return None
    promises = adapters.promises(scenario) or Promises()
    holders = max(1, len(threads) - scenario.nodes)
    longest_ns = max((spec.for_ns for spec in fault_plan.faults(scenario)), default=0)
    lease_ms = max(LEASE_MS, workload.lease_ms, 3 * longest_ns // NS_PER_MS)
    expires = promises.lease != "never" and kinds.longest_lease_ms(workload) > 0
    in_time = (promises.session_timeout_s or workload.lease_ms / 1000) <= scenario.time_limit_ns / 1e9
    abandoned = (f"{workload.prefix}abandoned",) if expires and in_time else ()
    return KeeperPlan(threads[:holders], threads[holders:], lease_ms, abandoned, promises)
