"""Puts a script's steps and faults into the order in which they wait for one another, and into words."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter

from checker.operations import SHARED
from cluster.quantities import format_duration
from fencepost.scenario import story
from fencepost.scenario.model import Scenario
from nemesis import kinds
from nemesis.node_references import OF_STEP, signals_among
from nemesis.spec import ROLES, FaultSpec
from nemesis.step_signals import HEALED, REPLACED, STARTED
from workloads import script_thread_mapping
from workloads.spec import ANSWER, LEAD, WAIT, Step

_TARGETS = {
    "one": "a random node",
    "all": "all nodes",
    "leader": "the leader",
    **{name: f"a {name}" for name in ("follower", "minority", "majority", "holder", *ROLES)},
}
_VERBS = {
    **dict.fromkeys((kinds.KILL, kinds.CLIENT_KILL), "kill"),
    **dict.fromkeys((kinds.PAUSE, kinds.CLIENT_PAUSE), "pause"),
    **dict.fromkeys((kinds.CLOCK, kinds.CLIENT_CLOCK), "shift the clock of"),
    kinds.STOP: "stop",
    kinds.POWER_CUT: "cut the power of",
}
_ACTIONS = {
    "acquire": "acquires {key}",
    "release": "releases {key}",
    "renew": "renews {key}",
    "lost": "asks whether it holds {key}",
    "inspect": "asks who holds {key}",
    "write": "writes under {key}",
    "read": "reads the resource of {key}",
    "die": "dies while holding {key}",
    "raise": "raises while holding {key}",
    "fork": "releases {key} in a forked child",
    "drop": "drops its lock objects",
}


def dependencies(scenario: Scenario) -> dict[str, tuple[str, ...]]:
    """Return the signals that must come before each signal.

    A fault's `until` counts only if nothing else can end it. The order of a client's steps counts only in a story,
    because a plain script that ignores it has always run until its time limit.
    """
    before: dict[str, tuple[str, ...]] = {}
    for name, part in _named(scenario).items():
        nodes = (node for field, node in story.references(part) if field != "until")
        observed = [node.removesuffix(OF_STEP) for node in nodes if node.endswith(OF_STEP)]
        before[name + STARTED] = *signals_among(part.after if isinstance(part, Step) else part.waits_for), *observed
        before[name] = (name + STARTED,)
        if isinstance(part, FaultSpec):
            before[name + REPLACED] = (name,)
            before[name + HEALED] = name, *(part.until if part.is_open_ended and len(part.until) == 1 else ())
    for earlier, later in _successions(scenario) if story.is_story(scenario) else ():
        before[later + STARTED] += (earlier,)
    return before


def deadlock(scenario: Scenario) -> list[str]:
    """Return the names of steps and faults that wait for one another, given each client's order; empty if none do."""
    try:
        _graph(scenario).prepare()
    except CycleError as cycle:
        return [name for name in _named(scenario) if name + STARTED in cycle.args[1]]
    return []


def _graph(scenario: Scenario) -> TopologicalSorter[str]:
    graph = TopologicalSorter(dependencies(scenario))
    for earlier, later in _successions(scenario):
        graph.add(later + STARTED, earlier)
    return graph


def _named(scenario: Scenario) -> dict[str, Step | FaultSpec]:
    steps = {story.step_name(step, position): step for position, step in enumerate(scenario.workload.steps or ())}
    return {**steps, **{story.fault_name(fault, position): fault for position, fault in enumerate(scenario.nemesis)}}


def _successions(scenario: Scenario) -> Iterator[tuple[str, str]]:
    """Yield the names of each two steps that one thread takes in turn."""
    latest: dict[int, str] = {}
    for step in script_thread_mapping.assign(scenario.workload):
        if step.is_call:
            name = story.step_name(step, step.position)
            if step.client in latest:
                yield latest[step.client], name
            latest[step.client] = name


def lines(scenario: Scenario) -> list[str]:
    """Return a line for each step and fault of a valid scenario, in the order in which they can start."""
    named = _named(scenario)
    width = max(map(len, named), default=0)
    return [f"{name:<{width}}  {_describe(named[name])}" for name in _ordered(scenario)]


def _ordered(scenario: Scenario) -> list[str]:
    """Return the names by their earliest start, as if calls took no time."""
    named, before = _named(scenario), dependencies(scenario)
    delays = {name + STARTED: part.at_ns or 0 for name, part in named.items()}
    delays |= {name + HEALED: part.for_ns for name, part in named.items() if isinstance(part, FaultSpec)}
    ends = _early_ends(named)
    delays |= {name: part.retry_ns for name, part in named.items() if isinstance(part, Step) and name in ends}
    graph = _graph(scenario)
    with contextlib.suppress(CycleError):  # the steps that can never start come last
        graph.prepare()
    # Calls do take time, so a fault that can start comes before the steps that follow those which start with it.
    faults = [name + STARTED for name, part in named.items() if isinstance(part, FaultSpec)]
    positions = {signal: position for position, signal in enumerate(dict.fromkeys((*faults, *before)))}
    times: dict[str, int] = {}
    due: dict[str, int] = {}
    now_ns = 0
    while graph.is_active():
        for signal in graph.get_ready():
            due_ns = delays.get(signal, 0) + max(map(times.__getitem__, before.get(signal, ())), default=0)
            due[signal] = max(now_ns, due_ns)
        due |= {signal: now_ns for signal in due if times.keys() & ends.get(signal, ())}
        signal = min(due, key=lambda signal: (due[signal], positions.get(signal, 0), signal))
        now_ns = times[signal] = due.pop(signal)
        graph.done(signal)
    started = [signal.removesuffix(STARTED) for signal in times if signal.endswith(STARTED)]
    return list(dict.fromkeys((*started, *named)))


def _early_ends(named: dict[str, Step | FaultSpec]) -> dict[str, tuple[str, ...]]:
    """Return the events of each `until`, by the signal of the end that the first of them brings forward."""
    return {
        name if isinstance(part, Step) else name + HEALED: part.until
        for name, part in named.items()
        if signals_among(part.until) and ANSWER not in part.until
    }


def action(do: str, client: int | str | None, key: str, node: str | None, *, shared: bool = False) -> str:
    """Return what a step does, as a clause."""
    if do == LEAD:
        return f"{node} is made the leader"
    if do == WAIT:
        return "the wait ends"
    what = _ACTIONS[do].format(key=key) + " in shared mode" * (shared and do == "acquire")
    return f"client {client} {what}" + (f" through {node}" if node else "")


def fault_words(spec: FaultSpec) -> str:
    """Return a fault as a phrase, such as "kill a random node" or "shift the clock of a follower"."""
    noun = "client" if kinds.KINDS[spec.fault].aims is kinds.TargetType.CLIENTS else "node"
    if isinstance(spec.target, tuple):
        target = ", ".join(spec.target)
    else:
        target = _TARGETS.get(spec.target or "", spec.target or "").replace("node", noun)
    if target and spec.fault in _VERBS:
        return f"{_VERBS[spec.fault]} {target}"
    cuts = (f"{source}→{sink}" for source, sink in spec.cuts or ())
    if spec.fault == kinds.PARTITION and spec.shape in (None, "one") and not spec.cuts:
        return f"cut off {target or 'a random node'}"
    return " ".join(filter(None, [spec.fault, spec.shape, target and f"on {target}", *cuts]))


def _describe(part: Step | FaultSpec) -> str:
    clauses: dict[str, str | int | None] = {"until": " or ".join(part.until)}
    if isinstance(part, Step):
        what = action(part.do, part.client, part.key, part.node, shared=(SHARED, True) in part.value)
        clauses |= {"trying for": part.retry_ns, "needs": " or ".join(part.needs)}
        clauses |= {"expects": " or ".join(part.expect), "within": part.within_ns}
    else:
        what = fault_words(part)
        clauses |= {"during": part.step, "every": part.every_ns, "for at most" if part.until else "for": part.for_ns}
    details = (
        f"{word} {format_duration(value) if isinstance(value, int) else value}"
        for word, value in clauses.items()
        if value
    )
    return ", ".join([what, *_cue(part), *details])


def _cue(part: Step | FaultSpec) -> Iterator[str]:
    delay = format_duration(part.at_ns) if part.at_ns else ""
    if part.after:
        yield f"{delay} after {' and '.join(part.after)}".lstrip()
    elif delay:
        yield f"at {delay}"
    if (trigger := part.when) is not None:
        node = trigger.node or "a node"
        yield f"when {node} logs {trigger.log!r}" if trigger.log else f"when {trigger.counter} of {node} grows"
