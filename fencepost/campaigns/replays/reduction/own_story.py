"""Makes a draft of a run that was a story already, and leaves out parts of that story.

A retelling knows only the order in which things happened, and not which of them the author made depend on one another.
So it may miss a bug that the story shows every time.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TypeVar

from checker import Finding
from checker.history import History
from fencepost.campaigns.replays.reduction.outline import Outline, Part, Written
from fencepost.scenario import Expectation, Scenario, story
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED, REPLACED, STARTED
from workloads.script_thread_mapping import STEP
from workloads.spec import Step

StepOrFault = TypeVar("StepOrFault", Step, FaultSpec)


def draft(base: Scenario, retelling: Outline, finding: Finding, history: History) -> Outline:
    """Return the draft that is the story `base` itself. `retelling` is the shorter form to try after it."""
    cited = {(history.events[call.index].value or {}).get(STEP) for call in finding.operations} - {None}
    steps = (
        Part(position, story.step_name(step, position), step.do, is_cited=step.id in cited)
        for position, step in enumerate(base.workload.steps or ())
    )
    faults = (
        Part(position, story.fault_name(spec, position), spec.fault) for position, spec in enumerate(base.nemesis)
    )
    return replace(retelling, written=Written(tuple(steps), tuple(faults), base.repeat, story.has_load(base)))


def told(written: Written, base: Scenario, rounds: int) -> Scenario:
    """Return the story `base` with only the parts that `written` has kept, for up to `rounds`."""
    steps = dict(enumerate(base.workload.steps or ()))
    faults = dict(enumerate(base.nemesis))
    kept_steps = [steps.pop(part.position) for part in written.steps]
    kept_faults = [faults.pop(part.position) for part in written.faults]
    left_out: list[Step | FaultSpec] = [*steps.values(), *faults.values()]
    instead = _stand_ins(left_out)
    workload = base.workload
    if workload.steps is not None:
        workload = replace(workload, steps=tuple(_waiting(step, instead) for step in kept_steps))
    nemesis = tuple(_waiting(fault, instead) for fault in kept_faults)
    scenario = replace(
        base, workload=workload, nemesis=nemesis, repeat=rounds, coverage={}, expect=Expectation(), reproduces=None
    )
    if workload.steps is None:
        return scenario
    return replace(scenario, time_limit_ns=story.time_limit_ns(scenario))


def _stand_ins(left_out: list[Step | FaultSpec]) -> dict[str, tuple[str, ...]]:
    """Return what to wait for instead of each event of these parts: what they would have waited for."""
    instead: dict[str, tuple[str, ...]] = {}
    for part in left_out:
        if part.id is not None:
            instead |= {part.id + suffix: part.after for suffix in ("", STARTED, REPLACED)}
            instead[part.id + HEALED] = part.until or part.after
    return instead


def _waiting(part: StepOrFault, instead: dict[str, tuple[str, ...]]) -> StepOrFault:
    def resolved(events: tuple[str, ...], seen: frozenset[str] = frozenset()) -> tuple[str, ...]:
        found: list[str] = []
        for event in events:
            if event not in instead:
                found.append(event)
            elif event not in seen:
                found += resolved(instead[event], seen | {event})
        return tuple(dict.fromkeys(found))

    return replace(part, after=resolved(part.after), until=resolved(part.until))
