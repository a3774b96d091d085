"""Prints a run's seed, plan and replay command before it starts."""

from __future__ import annotations

from rich.console import Console
from rich.text import Text

from cluster.plurals import counted
from cluster.quantities import format_duration
from cluster.systems import GENERIC
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import indented
from fencepost.runs.analysis import analysis
from fencepost.scenario import Scenario, adapters, fault_plan, keepers, relay, story, story_order
from nemesis.schedule import PlannedFault

#: A long run has hundreds of planned faults, so only the first are printed.
FAULTS_SHOWN_MAX = 12


def show(scenario: Scenario, folder: RunFolder, console: Console) -> None:
    workload = scenario.workload
    mutant = f" (mutant {scenario.mutant})" if scenario.mutant else ""
    size = f"{counted(workload.clients, 'client')}, {counted(workload.keys, 'key')}"
    load = f"up to {workload.rate:g}/s"
    if workload.steps is not None:
        load = f"{counted(len(workload.steps), 'step')}, lease {workload.lease_ms / 1000:g}s"
    if count := keepers.count(scenario):
        load += f"; {count} keepers test locks held across faults"
    if relay.plan(scenario):
        load += "; first each rule of a lock is tried"
    system = "your service" if scenario.system == GENERIC else scenario.system
    lines = [
        ("seed", str(scenario.seed)),
        ("scenario", scenario.name),
        *([] if scenario.library is None else [("library", adapters.describe(scenario))]),
        ("system", f"{counted(scenario.nodes, 'node')} of {system}{mutant}, place: {scenario.place}"),
        ("workload", f"{workload.kind}: {size}, {load}"),
        *([] if analysis.ends_with_its_steps(scenario) else [("time limit", format_duration(scenario.time_limit_ns))]),
        ("checks", vocabulary.checks(scenario.checks)),
        *(("adjusted" if scenario.deployment else "shortened", change) for change in scenario.adjusted),
    ]
    planned = plan_lines(scenario)
    lines += planned[:FAULTS_SHOWN_MAX]
    if len(planned) > FAULTS_SHOWN_MAX:
        lines.append(("", f"and {len(planned) - FAULTS_SHOWN_MAX} more"))
    lines += [("folder", str(folder.path)), ("again", analysis.replay_command(scenario, folder))]
    for name, change in lines:
        console.print(Text.assemble((f"{name:<12}", "dim"), indented(change)), soft_wrap=True)


def plan_lines(scenario: Scenario) -> list[tuple[str, str]]:
    """Return labelled lines: a script in its order and with its author's IDs, or else each planned fault."""
    if not scenario.workload.steps and not story.is_story(scenario):
        return [("fault", describe_fault(fault)) for fault in fault_plan.plan(scenario)]
    setting = {
        "roles": ", ".join(f"{role}: {kind}" for role, kind in scenario.roles.items()),
        "load": f"{counted(scenario.workload.load, 'client')} of {scenario.workload.kind}"
        * bool(scenario.workload.load),
        "repeat": f"up to {scenario.repeat} rounds" * (scenario.repeat > 1),
    }
    told = [("" if position else "story", line) for position, line in enumerate(story_order.lines(scenario))]
    return [*((label, text) for label, text in setting.items() if text), *told]


def describe_fault(planned: PlannedFault) -> str:
    spec = planned.spec
    what = story_order.fault_words(spec)
    if spec.after:  # its times are known only once the steps have run
        return f"{spec.id or planned.id} {what}, after {spec.after[0]}{' and others' * (len(spec.after) > 1)}"
    return f"{spec.id or planned.id} {what}, {planned.start_ns / 1e9:g} s to {planned.end_ns / 1e9:g} s"
