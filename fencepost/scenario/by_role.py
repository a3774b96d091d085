"""Replaces the names of nodes by the roles that they had in a run, so that a replay does not depend on an election.

1. A node is used by the faults that name it, and by the scripted clients that connect to it.
2. It gets the role that it had at its first use, because that is when a replay binds the role.
3. A timed fault on whichever node led then says `leader`, unless the identity of that node matters.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from checker.history import Event
from checker.timeline import NANOSECONDS, Timeline
from cluster import systems
from cluster.systems.base import client_nodes, roles
from fencepost.scenario import fault_plan, story
from fencepost.scenario.model import Scenario
from nemesis import node_references
from nemesis.kinds import KINDS, PARTITION
from nemesis.partition_shapes import isolate
from nemesis.spec import TARGETS, FaultSpec, first_start_ns
from workloads.spec import Step


def by_role(scenario: Scenario, events: Sequence[Event], planned: Scenario | None = None) -> Scenario:
    """Return the scenario of a run by role. It is unchanged if it has roles already, or if no leader was seen.

    `planned` is the scenario that ran, if `scenario` has its faults as they occurred.
    """
    timeline = Timeline.of(events)
    if not timeline.leaders or not has_equal_nodes(scenario) or story.is_story(scenario):
        return scenario
    simple = with_targets(_with_drawn_nodes(scenario, planned or scenario, timeline))
    simple = _with_leader_targets(simple, timeline)
    used_s = _first_uses_s(simple, events, timeline)
    kinds: dict[str, str] = {}
    for node in sorted(used_s, key=used_s.__getitem__):
        kinds[node] = _kind(node, used_s[node], timeline, kinds)
    names = _role_names(kinds, scenario)
    cast = replace(renamed(simple, names), roles={names[node]: kind for node, kind in kinds.items()})
    if scenario.workload.steps is not None and scenario.time_limit_ns == story.time_limit_ns(scenario):
        return replace(cast, time_limit_ns=story.time_limit_ns(cast))  # it stays implied
    return cast


def has_equal_nodes(scenario: Scenario) -> bool:
    """Return whether any node may get any role. Otherwise its name, such as that of a fixed primary, is its role."""
    if scenario.nodes < 2 or scenario.test is not None:
        return False
    system = systems.create(scenario.system, scenario.mutant)
    nodes = scenario.node_names()
    has_fixed_roles = bool(roles(system)) or tuple(client_nodes(system, nodes)) != nodes
    return not has_fixed_roles and getattr(system, "fails_over", None) is not False


def uses(scenario: Scenario) -> Counter[str]:
    """Return how many faults and scripted clients depend on each node."""
    nodes = scenario.node_names()
    named = [name for fault in scenario.nemesis for name in node_references.targets_of(fault) if name in nodes]
    return Counter([*named, *_client_nodes(scenario).values()])


def renamed(scenario: Scenario, names: Mapping[str, str]) -> Scenario:
    """Return the scenario with other nodes, or roles, in its faults and for its scripted clients."""
    faults = (renamed_fault(fault, names) for fault in scenario.nemesis)
    homes = {client: names.get(node, node) for client, node in _client_nodes(scenario).items()}
    steps = scenario.workload.steps and tuple(_seated(scenario.workload.steps, homes))
    return replace(scenario, nemesis=tuple(faults), workload=replace(scenario.workload, steps=steps))


def renamed_fault(fault: FaultSpec, names: Mapping[str, str]) -> FaultSpec:
    """Return the fault with other nodes in its target, its cuts and its option `node`."""
    return node_references.with_targets(fault, lambda name: names.get(name, name))


def with_targets(scenario: Scenario) -> Scenario:
    """Return the scenario with faults that name only the nodes that they single out."""
    nodes = scenario.node_names()

    def simplified(fault: FaultSpec) -> FaultSpec:
        if isinstance(fault.target, tuple) and set(fault.target) == set(nodes) and _takes(fault, "all"):
            return replace(fault, target="all")
        for node in nodes if fault.cuts else ():
            if set(fault.cuts or ()) == _isolating(nodes, [node]):
                return replace(fault, cuts=None, shape="one", target=(node,))
        return fault

    return replace(scenario, nemesis=tuple(map(simplified, scenario.nemesis)))


def _seated(steps: Sequence[Step], homes: Mapping[int, str]) -> Iterator[Step]:
    """Yield the steps, with its client's node on each that may be the first of that client."""
    clients_until: dict[str | None, set[int]] = {}
    for step in steps:
        seated = {client for event in step.after for client in clients_until.get(event, ())}
        clients_until[step.id] = {*seated, step.client}
        yield step if step.client in seated else replace(step, node=homes[step.client])


def names_in(fault: FaultSpec) -> Iterable[str]:
    targets = fault.target if isinstance(fault.target, tuple) else ()
    return dict.fromkeys((*targets, *(end for link in fault.cuts or () for end in link)))


def _client_nodes(scenario: Scenario) -> dict[int, str]:
    """Return the node of each scripted client. A random load has clients on every node."""
    nodes = scenario.node_names()
    return {step.client: nodes[step.client % len(nodes)] for step in scenario.workload.steps or ()}


def _takes(fault: FaultSpec, target: str) -> bool:
    return target in (KINDS[fault.fault].targets or TARGETS)


def _leader_at(time_s: float, timeline: Timeline) -> str:
    """Return the leader at a time. The first one was elected before the monitor saw it."""
    seen = [leader for leader in timeline.leaders if leader.time_s <= time_s]
    return (seen[-1] if seen else timeline.leaders[0]).node


def _with_drawn_nodes(scenario: Scenario, planned: Scenario, timeline: Timeline) -> Scenario:
    """Name the nodes that a script's faults chose. It matters whether they are those of its clients."""
    happened = {fault.id: fault for fault in timeline.faults}
    drawn = {}
    for plan in fault_plan.plan(planned):
        spec = plan.spec
        fault = happened.get(plan.id)
        if fault is None or fault.kind != spec.fault or not spec.uses_signals or list(names_in(spec)):
            continue
        if spec.needs_leader and _leader_at(fault.start_s, timeline) != timeline.leaders[0].node:
            continue  # the next election may have another winner
        if fault.cuts:
            drawn[spec] = replace(spec, shape=None, target=None, cuts=fault.cuts)
        elif spec.target in TARGETS and fault.targets and set(fault.targets) <= set(scenario.node_names()):
            drawn[spec] = replace(spec, target=fault.targets)
    return replace(scenario, nemesis=tuple(drawn.get(spec, spec) for spec in scenario.nemesis))


def _with_leader_targets(scenario: Scenario, timeline: Timeline) -> Scenario:
    faults = [_on_leader(fault, timeline) for fault in scenario.nemesis]
    # Beside other roles, the first leader needs one too. A later leader may be a node that has a role already.
    if uses(replace(scenario, nemesis=tuple(faults))):
        leader = timeline.leaders[0].node
        for position, fault in enumerate(scenario.nemesis):
            if leader in names_in(fault):
                faults[position] = fault
                break
    return replace(scenario, nemesis=tuple(faults))


def _on_leader(fault: FaultSpec, timeline: Timeline) -> FaultSpec:
    """Return the fault with the target `leader`, if it has a fixed time and its node led then."""
    if fault.waits_for or fault.when or fault.every_ns or not _takes(fault, "leader"):
        return fault
    if fault.target != (_leader_at((fault.at_ns or 0) / NANOSECONDS, timeline),):
        return fault
    if fault.fault == PARTITION and fault.shape == "one":
        return replace(fault, shape="isolated-leader", target=None)
    return replace(fault, target="leader")


def _first_uses_s(scenario: Scenario, events: Sequence[Event], timeline: Timeline) -> dict[str, float]:
    """Return when each node that the scenario depends on was first used; infinity if the run ended before."""
    moments: list[tuple[str, float]] = []
    for spec in scenario.nemesis:
        start_s = _start_s(spec, scenario.node_names(), timeline)
        moments += [(name, start_s) for name in node_references.targets_of(spec)]
    homes = _client_nodes(scenario)
    for event in events if homes else ():
        if isinstance(event.process, int) and (node := homes.get(timeline.client(event.process))):
            moments.append((node, event.time / NANOSECONDS))
    return {
        node: min((time_s for name, time_s in moments if name == node), default=math.inf) for node in uses(scenario)
    }


def _start_s(spec: FaultSpec, nodes: Sequence[str], timeline: Timeline) -> float:
    """Return when a fault began. One that waits for an event is recognized by its kind and its nodes."""
    if not spec.waits_for and spec.when is None:
        return first_start_ns(spec) / NANOSECONDS
    names = list(names_in(spec))
    cuts = set(spec.cuts or _isolating(nodes, names))
    for fault in timeline.faults:
        if fault.kind == spec.fault and (set(fault.targets) == set(names) or set(fault.cuts) == cuts):
            return fault.start_s
    return math.inf


def _isolating(nodes: Sequence[str], group: Sequence[str]) -> set[tuple[str, str]]:
    return {(link.source, link.target) for link in isolate(nodes, group)}


def _kind(node: str, used_s: float, timeline: Timeline, earlier: Mapping[str, str]) -> str:
    if math.isinf(used_s):
        return "one"
    leader = _leader_at(used_s, timeline)
    if node == leader:
        return "leader"
    # After a fault, the node that is left for this role may win the election, and `follower` would never bind.
    is_disturbed = any(fault.start_s < used_s for fault in timeline.faults)
    return "one" if leader in earlier and is_disturbed else "follower"


def _role_names(kinds: Mapping[str, str], scenario: Scenario) -> dict[str, str]:
    """Return a name for the role of each node, such as leader1, which nothing else in the scenario has."""
    taken = {*scenario.node_names(), *scenario.other_services(), *(fault.id for fault in scenario.nemesis)}
    taken |= {step.id for step in scenario.workload.steps or ()}
    names = {}
    for node, kind in kinds.items():
        word = "other" if kind == "one" else kind
        names[node] = next(name for number in range(1, len(taken) + 2) if (name := f"{word}{number}") not in taken)
        taken.add(names[node])
    return names
