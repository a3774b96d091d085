"""Validates the ids in `after`, `until` and `step`, by which steps and faults wait for one another."""

from __future__ import annotations

from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter

from fencepost.scenario import story_order
from fencepost.scenario.model import Scenario
from fencepost.scenario.syntax.yaml_document import choice
from nemesis.kinds import HOLDS
from nemesis.node_references import LEADS, SERVES, node_of
from nemesis.spec import Problem
from nemesis.step_signals import HEALED, REPLACED, STARTED, TIMEOUT
from workloads.spec import ANSWER


def problems(scenario: Scenario) -> Iterator[Problem]:
    steps = {f"workload.steps[{position}]": step for position, step in enumerate(scenario.workload.steps or ())}
    faults = {f"nemesis[{position}]": fault for position, fault in enumerate(scenario.nemesis)}
    ids = {path: step.id for path, step in steps.items()} | {path: fault.id for path, fault in faults.items()}
    signals: list[str] = []
    for path, name in ids.items():
        if name is None:
            continue
        if name in signals or name == TIMEOUT or "." in name:
            yield Problem(f"{path}.id", repr(name), f"a unique name without a dot, other than {TIMEOUT!r}")
        signals += [name, name + STARTED, *([] if path in steps else [name + REPLACED, name + HEALED])]
    waits = {f"{path}.after": step.after for path, step in steps.items()}
    for path, step in steps.items():
        waits[f"{path}.until"] = tuple(name for name in step.until if name != ANSWER)
        if step.until and not (step.retry_ns or step.turns):
            yield Problem(f"{path}.until", "`until` on a step that is not repeated", "`retry` or `turns` too")
        if step.turns and (step.do != "acquire" or step.grant is not None):
            yield Problem(f"{path}.turns", "this field", "it only on an acquire without `grant`")
        if step.hold_ns and not step.turns:
            yield Problem(f"{path}.hold", "`hold` without `turns`", "`turns` too, or a release step")
    clients = {step.id: f"client-{step.client}" for step in steps.values() if step.id is not None}
    for path, fault in faults.items():
        waits[f"{path}.after"] = fault.after
        waits[f"{path}.until"] = tuple(name for name in fault.until if name != TIMEOUT or fault.fault not in HOLDS)
        if fault.step is not None and fault.step not in clients:
            yield Problem(f"{path}.step", repr(fault.step), "the id of a step")
        elif fault.step is not None and fault.target != (clients[fault.step],):
            yield Problem(
                f"{path}.target", "another target", f"{clients[fault.step]}, which runs the step {fault.step}"
            )
    for path, names in waits.items():
        for name in names:
            if name not in signals and node_of(name) is None:
                yield Problem(path, repr(name), _events_like(name, signals, scenario))
    if signals:
        yield from _cycles(scenario)


def _events_like(name: str, signals: list[str], scenario: Scenario) -> str:
    """Return what may stand in place of an unknown event."""
    subject = name.partition(".")[0]
    if subject not in signals and subject in (*scenario.roles, *scenario.node_names()):
        return choice(name, (subject + SERVES, subject + LEADS))
    return choice(name, signals) if signals else "the id of a step or fault"


def _cycles(scenario: Scenario) -> Iterator[Problem]:
    """Yield a problem if steps and faults wait for one another in a cycle."""
    try:
        TopologicalSorter(story_order.dependencies(scenario)).prepare()
    except CycleError as cycle:
        field = "workload.steps" if scenario.workload.steps else "nemesis"
        yield Problem(field, f"a cycle: {' before '.join(cycle.args[1])}", "an order without cycles")
