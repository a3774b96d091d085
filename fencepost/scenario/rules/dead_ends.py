"""Finds the steps and faults of a story that can never happen, whatever the cluster does."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from cluster.places.base import Capability
from fencepost.scenario import story, story_order
from fencepost.scenario.model import Scenario
from nemesis import kinds
from nemesis.node_references import node_of, targets_of
from nemesis.spec import FaultSpec, Problem
from nemesis.step_signals import HEALED, STARTED
from workloads import step_results
from workloads.spec import LEAD, Step
from workloads.step_results import ERROR, GRANTED

_DOWN = [name for name, kind in kinds.KINDS.items() if kind.keeps_down]
_OF_DISKS = [name for name, kind in kinds.KINDS.items() if kind.needs is Capability.BREAK_DISKS]


def problems(scenario: Scenario) -> Iterator[Problem]:
    """Yield the dead ends of a scenario whose events are valid."""
    if story.is_story(scenario):
        yield from _contradictions(scenario)
        yield from _decisive_skips(scenario)
        yield from _blocked(scenario)


def without_grant(scenario: Scenario) -> Iterator[tuple[str, Step, Step]]:
    """Yield the path of each step whose lock must not be granted, with that step and its acquire."""
    acquires: dict[str, Step] = {}
    for position, step in enumerate(scenario.workload.steps or ()):
        if step.grant is not None and step.do == "acquire":
            acquires[step.grant] = step
        elif step.grant in acquires and not _allows(acquires[step.grant], GRANTED):
            yield f"workload.steps[{position}]", step, acquires[step.grant]


def unanswered(scenario: Scenario) -> Iterator[tuple[str, str, str]]:
    """Yield the path of each step that requires an answer from a node which is down, with the node and the fault."""
    before = story_order.dependencies(scenario)
    for position, step in enumerate(scenario.workload.steps or ()):
        if step.node is None or story.is_kind(scenario, step.node) or _allows(step, ERROR):
            continue
        name = story.step_name(step, position)
        for fault in scenario.nemesis:
            if fault.id is None or fault.fault not in _DOWN or step.node not in targets_of(fault):
                continue
            if fault.id in _earlier(name + STARTED, before) and name in _earlier(fault.id + HEALED, before):
                yield f"workload.steps[{position}]", step.node, fault.id


def _allows(step: Step, result: str) -> bool:
    return all(step_results.meets(result, wanted) for wanted in (step.needs, step.expect) if wanted)


def _contradictions(scenario: Scenario) -> Iterator[Problem]:
    for position, step in enumerate(scenario.workload.steps or ()):
        if not any(_allows(step, result) for result in step_results.words(step.do)):
            found = f"{' or '.join(step.expect)}, although the step needs {' or '.join(step.needs)}"
            yield Problem(f"workload.steps[{position}].expect", found, "a result that `needs` allows")


def _decisive_skips(scenario: Scenario) -> Iterator[Problem]:
    awaited = {event.removesuffix(STARTED) for event in story.events(scenario)}
    for path, step, acquire in without_grant(scenario):
        # After a failed `expect`, a release that nothing depends on is only a needless clean-up.
        if acquire.expect and step.do == "release" and not (step.id in awaited or step.needs or step.expect):
            continue
        found = "a step that can never run, because the acquire of its lock must not be granted"
        yield Problem(path, found, "the `grant` of another acquire; a call on a refused lock belongs in the adapter")


def _blocked(scenario: Scenario) -> Iterator[Problem]:
    """Yield a problem for each part that needs a node or disk which a fault keeps until after that part."""
    before = story_order.dependencies(scenario)
    steps = [story.step_name(step, position) for position, step in enumerate(scenario.workload.steps or ())]
    faults = {story.fault_name(fault, position): fault for position, fault in enumerate(scenario.nemesis)}
    for blocker, fault in faults.items():
        nodes = {node for node in targets_of(fault) if not story.is_kind(scenario, node)}
        if fault.is_open_ended and fault.fault in _DOWN and nodes.issuperset(map(node_of, fault.until)):
            found = f"{' or '.join(fault.until)}, which this {fault.fault} prevents"
            yield Problem(f"nemesis[{scenario.nemesis.index(fault)}].until", found, "another event, or `for`")
        before_healing = _earlier(blocker + HEALED, before)
        for name, (path, part) in zip([*steps, *faults], story.parts(scenario).items(), strict=False):
            need = _denied(part, fault, nodes) if name + STARTED in before_healing else None
            if need and blocker + STARTED in _earlier(name + STARTED, before):
                found = f"{need} during the {fault.fault} `{blocker}`, which lasts until after that"
                yield Problem(path, found, f"it after {blocker}{HEALED}, with another `until` or a `for` there")


def _denied(part: Step | FaultSpec, fault: FaultSpec, nodes: set[str]) -> str | None:
    """Return what the part needs and cannot get while the fault lasts on these nodes."""
    if fault.fault in _DOWN:
        if isinstance(part, Step) and part.do == LEAD and part.node in nodes:
            return f"the election of {part.node}"
        return next((f"a wait for {event}" for event in part.after if node_of(event) in nodes), None)
    if isinstance(part, Step) or part.fault not in _OF_DISKS or fault.fault not in _OF_DISKS:
        return None
    if fault.fault == kinds.DISK_STALL and part.fault in kinds.FAILING_DISKS:
        return None
    return "a second fault of one disk" if targets_of(part) and nodes.issuperset(targets_of(part)) else None


def _earlier(signal: str, before: Mapping[str, Sequence[str]]) -> set[str]:
    """Return all signals that must come before this one."""
    found: set[str] = set()
    pending = [signal]
    while pending:
        new = set(before.get(pending.pop(), ())) - found
        found |= new
        pending += new
    return found
