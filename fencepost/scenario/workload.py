"""Parses a scenario's `workload` field."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TypeVar

from cluster import quantities
from cluster.libraries.adapter_metadata import Adapter
from cluster.quantities import NS_PER_MS
from fencepost.scenario import adapters
from fencepost.scenario.lock_test import LEASE_MS, default_lease_ms
from fencepost.scenario.steps import CLIENTS_MAX, completed, read_steps
from fencepost.scenario.steps import REPEAT_FIELDS as REPEAT_FIELDS
from fencepost.scenario.steps import STEP_FIELDS as STEP_FIELDS
from fencepost.scenario.steps import USAGE_FIELDS as USAGE_FIELDS
from fencepost.scenario.steps import VALUE_FIELDS as VALUE_FIELDS
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.value_parsers import COUNT_MAX
from fencepost.scenario.syntax.yaml_document import InvalidValueError, Item, one_of
from nemesis.spec import FaultSpec
from workloads import kinds
from workloads.behaviours import steady
from workloads.lock_relay import TEAMS
from workloads.similar_keys import ALIKE, PLAIN
from workloads.spec import Step, WorkloadSpec

T = TypeVar("T")

WORKLOAD_FIELDS = (
    "kind",
    "clients",
    "keys",
    "rate",
    "lease",
    "hold",
    "wait",
    "overrun",
    "reads",
    "timeout",
    "operations",
    "names",
    "left",
    "shared",
    "steps",
    "load",
    "keepers",
    "rules",
    "prefix",
    "wire",
    "latency",
    "host_names",
)
RESOURCE_FIELDS = ("write_delay",)
LEFT_MAX = 1_000_000
#: Steps are not paced, so their rate only limits what `coverage` may demand.
SCRIPT_RATE = 100.0
#: The calls a second of each client of a `load`.
LOAD_RATE = 25.0
#: A lock that a `steady` load keeps should outlast a failover.
STEADY_HOLD_MS = 1000, 10_000
#: A placeholder for an unreadable workload, so that the rest of the file can still be checked.
PLACEHOLDER = WorkloadSpec("mutex", 1, 1, 1.0, 1, (0, 0))
#: The placeholder for libraries. Most cannot read a lock's state, and have longer timeouts of their own.
LIBRARY_PLACEHOLDER = replace(PLACEHOLDER, reads=0.0, timeout_ms=20_000)


def read_workload(item: Item, usual: WorkloadSpec = PLACEHOLDER, adapter: Adapter | None = None) -> WorkloadSpec:
    """Parse a scenario's `workload` field. If it omits `reads` or `timeout`, use the values in `usual`."""
    fields = item.fields(WORKLOAD_FIELDS + RESOURCE_FIELDS)
    steps = fields.get("steps", lambda item: read_steps(item, adapter), None)
    load = fields.get("load", _count, 0)
    if steps is None and ("load" in fields or item.document.broken(f"{item.path}.steps")):
        steps = ()
    implied = PLACEHOLDER if steps is None else implied_by(steps, load)
    min_lease_s = _min_lease_s(adapter)
    if steps is not None and min_lease_s and implied.lease_ms < 1000 * min_lease_s:
        implied = replace(implied, lease_ms=default_lease_ms(min_lease_s))

    def need(name: str, parse: Callable[[Item], T], default: T, remedy: str) -> T:
        return fields.need(name, parse, default, remedy) if steps is None else fields.get(name, parse, default)

    a_count = f"a whole number from 1 to {CLIENTS_MAX}"
    kind = need("kind", one_of(kinds.names()), implied.kind, f"one of {', '.join(kinds.names())}")
    if not item.document.broken(f"{item.path}.kind") and not kinds.uses_resource(kind):
        for name in RESOURCE_FIELDS:
            if name in fields:
                remedy = f"{name} only for a kind that writes to the resource"
                item.document.add_problem(f"{item.path}.{name}", f"this field for the kind {kind}", remedy)
    spec = WorkloadSpec(
        kind=kind,
        clients=need("clients", _count, implied.clients, a_count),
        keys=need("keys", _count, implied.keys, a_count),
        rate=need("rate", value_parsers.rate, implied.rate, quantities.A_RATE),
        lease_ms=need("lease", value_parsers.lease_ms, implied.lease_ms, quantities.A_DURATION),
        hold_ms=need("hold", value_parsers.range_ms, implied_hold_ms(kind, load), quantities.A_RANGE_MS),
        wait_ms=fields.get("wait", value_parsers.duration_ms, 0),
        overrun=fields.get("overrun", value_parsers.share, 0.0),
        reads=fields.get("reads", value_parsers.share, usual.reads),
        timeout_ms=fields.get("timeout", value_parsers.lease_ms, usual.timeout_ms),
        operations=fields.get("operations", lambda item: item.integer(1, COUNT_MAX), None),
        write_delay_ms=fields.get("write_delay", value_parsers.range_ms, PLACEHOLDER.write_delay_ms),
        names=fields.get("names", one_of((PLAIN, ALIKE)), PLAIN),
        left=fields.get("left", lambda item: item.integer(0, LEFT_MAX), 0),
        shared=fields.get("shared", lambda item: item.integer(1, CLIENTS_MAX), 1),
        steps=steps,
        load=load,
        keepers=fields.get("keepers", _keepers, None),
        rules=fields.get("rules", Item.boolean, False),
        prefix=fields.get("prefix", value_parsers.text("a prefix for every key's name"), ""),
        wire=fields.get("wire", Item.boolean, None),
        host_names=fields.get("host_names", Item.boolean, False),
        latency_ms=fields.get("latency", value_parsers.duration_ms, 0),
    )
    if spec.keepers and keeps_own_locks(spec):
        found = "keepers beside `steps`, `load` or the kind steady"
        item.document.add_problem(f"{item.path}.keepers", found, "no `keepers`: such a workload holds its own locks")
    if spec.rules and (lack := lacks_for_rules(spec, adapters.promised(adapter).permits if adapter else 1)):
        item.document.add_problem(f"{item.path}.rules", "a workload that cannot try the rules", lack)
    _check_leases(item, spec, min_lease_s)
    return spec if steps is None else replace(spec, steps=completed(spec))


def _min_lease_s(adapter: Adapter | None) -> float:
    return 0 if adapter is None else adapters.promised(adapter).min_lease_s or 0


def _check_leases(item: Item, spec: WorkloadSpec, min_lease_s: float) -> None:
    """Report each lease that the lock would refuse, or lengthen so that it seems to expire late."""
    leases_ms = {f"{item.path}.lease": spec.lease_ms}
    for position, step in enumerate(spec.steps or ()):
        leases_ms[f"{item.path}.steps[{position}].lease"] = dict(step.value).get("lease_ms", math.inf)
    for path, lease_ms in leases_ms.items():
        if lease_ms < 1000 * min_lease_s and not item.document.broken(path):
            found = f"a lease of {quantities.format_duration(lease_ms * NS_PER_MS)}"
            item.document.add_problem(path, found, f"at least {min_lease_s:g}s, the adapter's `min_lease_s`")


def implied_by(steps: Sequence[Step], load: int = 0) -> WorkloadSpec:
    """Return the smallest workload that the steps fit into.

    Only acquires count towards its keys, so that a misspelt key in another step is reported.
    """
    uses_resource = any(step.do in ("write", "read") for step in steps)
    leases_ms = [value for step in steps for name, value in step.value if name == "lease_ms"]
    scripted = max((step.client + 1 for step in steps if step.is_call), default=0)
    return WorkloadSpec(
        kind="guarded-resource" if uses_resource else steady.KIND if load else "mutex",
        clients=max(1, scripted + load),
        keys=len({step.key for step in steps if step.key and step.do == "acquire"}) or 1,
        rate=LOAD_RATE * load or SCRIPT_RATE,
        lease_ms=max(leases_ms, default=0) or LEASE_MS,
        hold_ms=(0, 0),
    )


def implied_hold_ms(kind: str, load: int) -> tuple[int, int]:
    return STEADY_HOLD_MS if load and kind == steady.KIND else (0, 0)


def script_time_limit_ns(spec: WorkloadSpec, faults: Sequence[FaultSpec]) -> int:
    """Return a time limit that suffices even if no step or fault overlaps another. The run ends when they are done."""
    total_ns = (kinds.longest_lease_ms(spec) + spec.wait_ms + spec.timeout_ms) * NS_PER_MS
    total_ns += sum((fault.at_ns or 0) + (fault.every_ns or 0) + fault.for_ns for fault in faults)
    for step in spec.steps or ():
        wait_ms = max(0, dict(step.value).get("wait_ms", 0))
        turn_ns = (wait_ms + spec.timeout_ms) * NS_PER_MS + step.retry_ns + step.within_ns + 2 * step.hold_ns
        total_ns += step.at_ns + turn_ns * (step.turns or 1)
    return min(total_ns, value_parsers.TIME_LIMIT_NS_MAX)


def keeps_own_locks(spec: WorkloadSpec) -> bool:
    """Return whether the workload decides by itself which locks are held across its faults."""
    return spec.steps is not None or spec.kind == steady.KIND


def lacks_for_rules(spec: WorkloadSpec, permits: int) -> str | None:
    """Return what the workload would need for `rules: true`, if anything."""
    if keeps_own_locks(spec):
        return "no `rules` beside `steps`, `load` or the kind steady"
    if spec.lease_ms > kinds.OUTLASTED_MS_MAX:
        return "a lease that ends during the run"
    return f"at least {TEAMS * permits} clients" if spec.clients < TEAMS * permits else None


def _keepers(item: Item) -> int:
    count = item.integer(0, CLIENTS_MAX)
    if count == 1:
        raise InvalidValueError(item.found(), "0, or at least 2: a holder and a rival")
    return count


def _count(item: Item) -> int:
    return item.integer(1, CLIENTS_MAX)
