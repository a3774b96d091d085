"""Decides which runs get a witness, and connects it to their clients and their nemesis."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from checker import Promises
from cluster.libraries.clients import LibraryClients
from fencepost.runs.witness.control_locks import ControlLocks
from fencepost.runs.witness.probes import Probes, RecordedCalls
from fencepost.runs.witness.witness import Witness
from fencepost.scenario import Scenario, adapters, fault_plan
from nemesis import kinds
from nemesis.nemesis import Nemesis
from workloads import script_thread_mapping
from workloads.behaviours import steady
from workloads.interpreter import Interpreter
from workloads.op_dispatch import Recorder


def is_needed(scenario: Scenario) -> bool:
    """Return whether a fault of this run could exempt a second holder of a library's exclusive lock on a cluster."""
    faults = {fault.fault for fault in fault_plan.faults(scenario)}
    # A fault that is aimed at a client's request would hit that of its control lock.
    if scenario.nodes == 1 or not faults or not faults.isdisjoint(kinds.MESSAGE_FAULTS):
        return False
    adapter, promises = adapters.for_scenario(scenario), adapters.promises(scenario)
    if adapter is None or promises is None or adapter.form == "election":  # a candidate cannot ask without waiting
        return False
    return promises.lease in ("session", "renewed") and not promises.several


def attach(
    scenario: Scenario,
    processes: LibraryClients,
    names: Mapping[str, str],
    clients: Interpreter,
    nemesis: Nemesis,
    record: Recorder,
    clock: Callable[[], int],
) -> Witness:
    """Return the run's witness. `names` has its client process for each node."""
    workload = scenario.workload
    calls = RecordedCalls(record, clock, workload.prefix, workload.lease_ms)
    probes = Probes(processes, names, calls)
    promises = adapters.promises(scenario) or Promises()
    witness = Witness(
        clients,
        probes,
        ControlLocks(clients, processes, calls, probes, promises, workload.timeout_ms / 1000),
        lambda: list(filter(nemesis.spares, names)),
        lanes=script_thread_mapping.count(workload),
        scripted=workload.steps is not None,
        hold_s=0 if workload.kind == steady.KIND else workload.hold_ms[1] / 1000,  # its rivals release at once
    )
    clients.supervise(witness.admits, witness.see)
    nemesis.origin_ns = clock()  # the workload's times also include the taking of the control locks
    if workload.steps is None:  # a script's faults keep their place among its steps
        nemesis.before_fault = witness.settled
    return witness
