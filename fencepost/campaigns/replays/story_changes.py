"""Compares today's version of a story with the one that failed.

An *edit* changes or removes something that the failed story had. An *addition* leaves all that in place, and so the
stored story can still be replayed. Renaming a step or a fault is neither.
"""

from __future__ import annotations

from dataclasses import replace

from fencepost.results.bugs.own_steps import phrase
from fencepost.scenario import Scenario
from fencepost.scenario.story import step_name
from nemesis.spec import FaultSpec
from workloads.spec import Step


def edited_step(origin: Scenario, current: Scenario) -> str:
    """Return how the first edited step has changed; empty if steps have at most been appended."""
    today = anonymous(current).workload.steps or ()
    named = origin.workload.steps or ()
    for position, old in enumerate(anonymous(origin).workload.steps or ()):
        name = phrase(step_name(named[position], position))
        if position >= len(today):
            return f"the story no longer has {name}"
        if not _is_kept(old, today[position]):
            return f"the story has changed at {name}"
    return ""


def addition(origin: Scenario, current: Scenario) -> str:
    """Return what else differs in a story without an edited step; empty if nothing does."""
    old, new = anonymous(origin), anonymous(current)
    if len(old.workload.steps or ()) != len(new.workload.steps or ()):
        return "the story has further steps"
    if old.nemesis != new.nemesis:
        return "the story's faults have changed"
    if replace(old.workload, steps=None) != replace(new.workload, steps=None):
        return "the story's workload has changed"
    return "the story's nodes have changed" if (old.nodes, old.roles) != (new.nodes, new.roles) else ""


def anonymous(story: Scenario) -> Scenario:
    """Return the story with the positions of its steps and faults in place of their IDs."""
    steps = story.workload.steps or ()
    names = {step.id: f"step {position}" for position, step in enumerate(steps)}
    names |= {fault.id: f"fault {position}" for position, fault in enumerate(story.nemesis)}

    def rename(reference: str) -> str:
        name, dot, event = reference.partition(".")
        return names.get(name, name) + dot + event

    def of_step(step: Step) -> Step:
        after, until = tuple(map(rename, step.after)), tuple(map(rename, step.until))
        return replace(step, id=None, after=after, until=until, node=step.node and rename(step.node))

    def of_fault(fault: FaultSpec) -> FaultSpec:
        after, until = tuple(map(rename, fault.after)), tuple(map(rename, fault.until))
        target = tuple(map(rename, fault.target)) if isinstance(fault.target, tuple) else fault.target
        return replace(fault, id=None, after=after, until=until, target=target, step=fault.step and rename(fault.step))

    workload = replace(story.workload, steps=story.workload.steps and tuple(map(of_step, steps)))
    return replace(story, workload=workload, nemesis=tuple(map(of_fault, story.nemesis)))


def _is_kept(old: Step, new: Step) -> bool:
    """Return whether a step makes the same calls as before, and still demands what it did."""
    if new.do == "acquire":  # its grant gets a name once a later step uses it
        new = replace(new, grant=old.grant)
    keeps_expectation = not old.expect or set(old.expect) == set(new.expect)
    keeps_need = not old.needs or set(old.needs) in (set(new.needs), set(new.expect))
    return keeps_expectation and keeps_need and replace(new, expect=old.expect, needs=old.needs) == old
