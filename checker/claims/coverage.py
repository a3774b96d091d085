"""The claim `coverage`: the run met its minimums of operations, faults and other events.

The minimums are the defaults (`coverage_floor`) and those that the scenario sets. A fault counts only with evidence
that it took effect. The numbers of expired leases and of ghost grants (grants that no client knows it holds) come from
the system's own counters. They are 0 if the run recorded no counters.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from checker.faults.traits import GROUPS, TRAITS
from checker.history import History
from checker.options import OptionsError
from checker.timeline import Timeline
from checker.verdict import COVERAGE, ClaimResult, Finding, Verdict

#: The coverage minimums that count faults, and the fault kinds that each counts.
FAULT_KINDS: Mapping[str, tuple[str, ...]] = {
    group: tuple(kind for kind, one in TRAITS.items() if one.group == group)
    for group in dict.fromkeys(one.group for one in TRAITS.values())
    if group is not None
}

#: What is counted in every history.
COVERAGE_KEYS: Mapping[str, str] = {
    "operations": "operations that completed as ok or fail",
    "leader_changes": "changes of leader or term after the first leader",
    "expiries": "leases that expired",
    "ghosts": "grants that the system revoked because their client was gone",
    "faults": "faults of any kind that verifiably took effect",
    **{name: group.counted for name, group in GROUPS.items()},
    "nodes_with_clients": "nodes on which at least one client operation completed",
}

#: What the floor counts. These are measured only for a run, or if one of them has a minimum.
FLOOR_KEYS: Mapping[str, str] = {
    "grants": "acquires of the workload that succeeded",
    "releases": "releases that succeeded",
    "contended": "acquires that started while another client was acquiring or holding the key",
    "fault_kinds": "kinds of fault that verifiably took effect",
}

#: Everything that can have a minimum.
MINIMUM_KEYS: Mapping[str, str] = {**COVERAGE_KEYS, **FLOOR_KEYS}


def measure(history: History, timeline: Timeline) -> dict[str, int]:
    """Return the run's count of each quantity in `COVERAGE_KEYS`, for which a scenario can set a minimum."""
    completed = [operation for operation in history.operations if operation.outcome != "info"]
    nodes = len({operation.node for operation in completed if operation.node is not None})
    return measured(len(completed), nodes, timeline)


def measured(operations: int, nodes: int, timeline: Timeline) -> dict[str, int]:
    """Return a count for each of `COVERAGE_KEYS`, given the numbers of completed operations and of serving nodes."""
    effective = [fault for fault in timeline.faults if fault.took_effect]
    counters = timeline.counters or {}
    return {
        "operations": operations,
        "leader_changes": len(timeline.leader_changes()),
        "expiries": counters.get("expiries", 0),
        "ghosts": counters.get("ghosts", 0),
        "faults": len(effective),
        **{name: sum(fault.kind in kinds for fault in effective) for name, kinds in FAULT_KINDS.items()},
        "nodes_with_clients": nodes,
    }


def check(
    found: Mapping[str, int], demanded: Mapping[str, int], timeline: Timeline, below_floor: Sequence[Finding] = ()
) -> ClaimResult:
    """Compare the counts with the minimums. Raises OptionsError for an unknown minimum."""
    findings = list(below_floor)
    for name, needed in demanded.items():
        if name not in MINIMUM_KEYS:
            raise OptionsError(f"unknown coverage minimum {name!r}; expected one of {', '.join(MINIMUM_KEYS)}")
        if found[name] < needed:
            why = ""
            if name in ("expiries", "ghosts") and (timeline.counters is None or name not in timeline.counters):
                why = "; the history has no such counter"
            message = f"{name}: {found[name]} found, {needed} needed ({MINIMUM_KEYS[name]}){why}"
            data = {"demand": name, "found": found[name], "needed": needed}
            findings.append(Finding(COVERAGE, Verdict.UNKNOWN, message, data=data))
    numbers = {name: found[name] for name in demanded}
    return ClaimResult(Verdict.UNKNOWN if findings else Verdict.VALID, tuple(findings), numbers)
