"""Fits a scenario into a shorter time limit.

The result is a prefix of the full run: faults after the new limit are dropped. If that would drop all of them, they are
moved earlier instead. Coverage minimums are lowered and leases shortened. `Scenario.adjusted` lists the changes, so
that the run is not mistaken for the full scenario.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace

from checker.claims.coverage import FAULT_KINDS, FLOOR_KEYS
from cluster.quantities import NS_PER_MS, format_duration
from fencepost.scenario.model import Scenario
from fencepost.scenario.rules.validation import coverage_bounds, rule_violations
from fencepost.scenario.story_order import fault_words
from nemesis.spec import FaultSpec, first_start_ns
from workloads.kinds import OUTLASTED_MS_MAX
from workloads.spec import WorkloadSpec

#: Fault fields whose problems a longer run would fix.
TIMING_FIELDS = ("at", "every", "for", "age")

#: Coverage counts that do not grow with the run's length.
UNSCALED = ("nodes_with_clients",)


def with_time_limit(scenario: Scenario, time_limit_ns: int) -> Scenario:
    share = time_limit_ns / scenario.time_limit_ns
    notes = list(scenario.adjusted)
    faults = scenario.nemesis
    if not any(first_start_ns(fault) + fault.for_ns <= time_limit_ns for fault in faults):
        faults = tuple(_earlier(fault, share, time_limit_ns, notes) for fault in faults)
    changed = replace(scenario, time_limit_ns=time_limit_ns, nemesis=faults)
    changed = replace(changed, workload=_within(changed.workload, time_limit_ns, notes))
    changed = without_faults(changed, set(_faults_past_limit(changed)), notes)
    most = coverage_bounds(changed)
    coverage = {
        name: min(_scaled(name, demand, share), most[name].most if name in most else demand)
        for name, demand in scenario.coverage.items()
    }
    if coverage != scenario.coverage:
        notes.append(f"coverage of {', '.join(f'{name} {demand}' for name, demand in coverage.items())}")
    return replace(changed, coverage=coverage, adjusted=tuple(notes))


def without_faults(scenario: Scenario, positions: Collection[int], notes: list[str]) -> Scenario:
    """Return the scenario without the faults at these positions, and describe each in `notes`."""
    faults = scenario.nemesis
    notes += [f"without {_describe(fault)}" for place, fault in enumerate(faults) if place in positions]
    kept = tuple(fault for place, fault in enumerate(faults) if place not in positions)
    return _without_events_of({faults[place].id for place in positions}, replace(scenario, nemesis=kept))


def _without_events_of(dropped: Collection[str | None], scenario: Scenario) -> Scenario:
    """Remove all waits for the `dropped` faults from the scenario's steps and other faults."""

    def kept(events: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(event for event in events if event.partition(".")[0] not in dropped)

    steps = scenario.workload.steps and tuple(
        replace(one, after=kept(one.after), until=kept(one.until)) for one in scenario.workload.steps
    )
    faults = tuple(replace(one, after=kept(one.after), until=kept(one.until)) for one in scenario.nemesis)
    return replace(scenario, workload=replace(scenario.workload, steps=steps), nemesis=faults)


def _scaled(name: str, minimum: int, share: float) -> int:
    """Multiply a coverage minimum by `share`, rounding down.

    A positive minimum that overrides a default one stays at least 1, because 0 would turn that check off.
    """
    if name in UNSCALED:
        return minimum
    waives_floor = name == "faults" or name in FAULT_KINDS or name in FLOOR_KEYS
    return max(int(minimum * share), min(minimum, 1) if waives_floor else 0)


def _earlier(fault: FaultSpec, share: float, time_limit_ns: int, notes: list[str]) -> FaultSpec:
    first = first_start_ns(fault)
    if fault.for_ns > time_limit_ns // 2:
        return fault
    ms = min(int(first * share), time_limit_ns - fault.for_ns) // NS_PER_MS
    notes.append(f"{_describe(fault)} from {format_duration(ms * NS_PER_MS)} on, not {format_duration(first)}")
    return replace(fault, at_ns=ms * NS_PER_MS)


def _within(spec: WorkloadSpec, time_limit_ns: int, notes: list[str]) -> WorkloadSpec:
    """Cap any lease or wait that would outlast the run at half of the run's length."""
    most = max(time_limit_ns // NS_PER_MS // 2, 1)
    changed = spec
    if time_limit_ns <= spec.lease_ms * NS_PER_MS <= OUTLASTED_MS_MAX * NS_PER_MS:
        hold = tuple(min(ms * most // spec.lease_ms, most - 1) for ms in spec.hold_ms)
        changed = replace(changed, lease_ms=most, hold_ms=(hold[0], hold[1]))
        notes.append(f"leases of {format_duration(most * NS_PER_MS)}, not {format_duration(spec.lease_ms * NS_PER_MS)}")
    if spec.wait_ms * NS_PER_MS >= time_limit_ns:
        changed = replace(changed, wait_ms=most)
        notes.append(f"waits of {format_duration(most * NS_PER_MS)}, not {format_duration(spec.wait_ms * NS_PER_MS)}")
    return changed


def _faults_past_limit(scenario: Scenario) -> Iterator[int]:
    """Yield the indexes of the faults that do not fit into the time limit."""
    for complaint in rule_violations(scenario):
        path, _, field = complaint.field.partition("].")
        if path.startswith("nemesis[") and field in TIMING_FIELDS:
            yield int(path.removeprefix("nemesis["))
        elif complaint.field == "nemesis":  # `random`, in a run too short for any fault
            yield from range(len(scenario.nemesis))


def _describe(fault: FaultSpec) -> str:
    return f"'{fault.fault if fault.cuts else fault_words(fault)}'"
