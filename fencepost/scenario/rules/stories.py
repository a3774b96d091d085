"""Validates a story's roles, its references to nodes, and its steps' `node`, `needs` and `expect`."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.plurals import counted
from fencepost.scenario import fault_plan, story
from fencepost.scenario.model import Scenario
from fencepost.scenario.syntax.yaml_document import choice
from nemesis import elections, roles
from nemesis.node_references import LEADS, OF_STEP, targets_of, with_targets
from nemesis.spec import CLIENT, LEADER_TARGETS, ROLES, TARGETS, FaultSpec, Problem
from workloads.spec import LEAD, Step

_NO_PROBE = "but nothing reports which node leads"
_A_PROBE = "a `leader` probe for containers (`fencepost docs compose`)"


def problems(scenario: Scenario) -> Iterator[Problem]:
    """Yield the story's mistakes. Raises UnknownNameError."""
    for position, step in enumerate(scenario.workload.steps or ()):
        yield from _step(scenario, step, f"workload.steps[{position}]")
    if not story.is_story(scenario):
        return
    yield from _roles(scenario)
    for path, part in story.parts(scenario).items():
        yield from _references(scenario, part, path)
    for position, fault in enumerate(scenario.nemesis):
        if fault.is_walk or (fault.is_recurring and scenario.repeat > 1):
            found = "`pace: cluster` in a story" if fault.is_walk else "a repeated or random fault beside `repeat`"
            yield Problem(f"nemesis[{position}].fault", found, "a fault that happens once in each round")
    if scenario.workload.load and not (scenario.workload.steps or scenario.nemesis):
        yield Problem("workload.load", "a load without steps or faults", "a story for it to run beside")
    if scenario.workload.load > scenario.workload.clients:
        yield Problem("workload.clients", "fewer clients than `load`", "all clients, including those of `load`")
    if scenario.library is not None:
        yield from _moved_holders(scenario)


def with_stand_ins(fault: FaultSpec, scenario: Scenario) -> FaultSpec:
    """Return the fault with a node in place of each role and `STEP.node`, so that its shape can be validated."""
    names = targets_of(fault)
    symbolic = [name for name in names if story.is_symbolic(scenario, name)]
    unnamed = [node for node in scenario.node_names() if node not in names]
    nodes = dict(zip(symbolic, unnamed, strict=False))
    return with_targets(fault, lambda name: nodes.get(name, name))


def _roles(scenario: Scenario) -> Iterator[Problem]:
    nodes = scenario.node_names()
    if len(scenario.roles) > len(nodes):
        found = f"{counted(len(scenario.roles), 'role')} for {counted(len(nodes), 'node')}"
        yield Problem("roles", found, "a node for each; `do: lead` makes the node of an earlier role lead again")
    for role, kind in scenario.roles.items():
        path = f"roles.{role}"
        if role in (*TARGETS, *ROLES, *nodes, *scenario.other_services()) or CLIENT.fullmatch(role):
            yield Problem(path, f"a role named {role}", "a name that no target, node or client has, such as old")
        elif kind in roles.KINDS:
            yield from _kind(scenario, kind, path)
        elif kind not in nodes:
            yield Problem(path, repr(kind), choice(kind, (*roles.KINDS, *nodes)))
        elif list(scenario.roles.values()).count(kind) > 1:
            yield Problem(path, f"{kind} for two roles", "a different node for each role")


def _kind(scenario: Scenario, kind: str, path: str) -> Iterator[Problem]:
    if kind in LEADER_TARGETS and not fault_plan.has_leader(scenario):
        remedy = f"{_A_PROBE}, or a role of the kind `one`: `repeat` and replays then try each node"
        yield Problem(path, f"{kind}, {_NO_PROBE}", remedy)
    elif kind == roles.FOLLOWER and scenario.nodes == 1:
        yield Problem(path, "follower of 1 node", "at least 2 nodes")
    elif kind in ROLES and kind not in fault_plan.roles(scenario):
        yield Problem(path, f"{kind!r}, a role that this system does not have", "leader, follower or one")


def _references(scenario: Scenario, part: Step | FaultSpec, path: str) -> Iterator[Problem]:
    of_steps = [step.id + OF_STEP for step in scenario.workload.steps or () if step.id and (step.is_call or step.node)]
    known = (*scenario.roles, *scenario.node_names(), *of_steps)
    for field, name in story.references(part):
        if field in ("target", "cuts") and not story.is_symbolic(scenario, name):
            continue  # validated with the fault, which may also name clients and other services
        if field == "when.node" and name in scenario.other_services() and part.when and part.when.log is not None:
            continue  # any service has a log
        if story.is_kind(scenario, name):
            yield from _kind(scenario, name, f"{path}.{field}")
        elif name not in known:
            yield Problem(f"{path}.{field}", f"no node or role {name!r}", choice(name, known))
    for field, events in (("after", part.after), ("until", part.until)):
        for event in events:
            if event.endswith(LEADS) and not _shows_leader(scenario):
                yield Problem(f"{path}.{field}", f"{event}, {_NO_PROBE}", f"{_A_PROBE}, or a step that needs a grant")


def _shows_leader(scenario: Scenario) -> bool:
    return fault_plan.has_leader(scenario) or roles.PRIMARY in fault_plan.roles(scenario)


def _step(scenario: Scenario, step: Step, path: str) -> Iterator[Problem]:
    if step.within_ns and not step.expect:
        yield Problem(f"{path}.within", "`within` without `expect`", "`expect` too, or `retry`")
    if step.within_ns and step.retry_ns:
        yield Problem(f"{path}.within", "both `within` and `retry`", "one of them: `within` also repeats the call")
    if step.turns and (step.needs or step.expect):
        yield Problem(f"{path}.turns", "`turns` with `needs` or `expect`", "a step of its own for that call")
    if step.do == LEAD and step.node is None:
        yield Problem(f"{path}.node", "nothing", "the node or role that is to lead")
    elif step.do == LEAD and not fault_plan.has_leader(scenario):
        yield Problem(f"{path}.do", f"lead, {_NO_PROBE}", _A_PROBE)
    elif step.do == LEAD and not elections.means(fault_plan.capabilities(scenario)):
        yield Problem(f"{path}.do", f"lead at the place {scenario.place}", "a place that can partition or pause nodes")


def _moved_holders(scenario: Scenario) -> Iterator[Problem]:
    """Reject the use of a grant after its client has moved: an adapter learns its node when its process starts."""
    nodes: dict[int, str | None] = {}
    granted_at: dict[str, str | None] = {}
    for position, step in enumerate(scenario.workload.steps or ()):
        if not step.is_call:
            continue
        node = nodes[step.client] = step.node or nodes.get(step.client)
        if step.grant is not None and granted_at.setdefault(f"{step.client}/{step.grant}", node) != node:
            found = f"a call through {node} on a lock that client {step.client} acquired through another node"
            remedy = "one `node` from the acquire on: a library's client restarts when it moves, and loses its locks"
            yield Problem(f"workload.steps[{position}].node", found, remedy)
