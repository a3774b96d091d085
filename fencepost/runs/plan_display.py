"""Prints a run's seed, plan and replay command before it starts."""

from __future__ import annotations

from rich.console import Console
from rich.text import Text

from cluster.plurals import counted
from cluster.quantities import format_duration
from fencepost.run_folder import RunFolder
from fencepost.runs.results import analysis
from fencepost.scenario import Scenario, adapters, fault_plan
from fencepost.terminal_escaping import indented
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
    lines = [
        ("seed", str(scenario.seed)),
        ("scenario", scenario.name),
        *([] if scenario.library is None else [("library", adapters.describe(scenario))]),
        ("system", f"{counted(scenario.nodes, 'node')} of {scenario.system}{mutant} at {scenario.place}"),
        ("workload", f"{workload.kind}: {size}, {load}"),
        ("time limit", format_duration(scenario.time_limit_ns)),
        ("checks", ", ".join(scenario.checks)),
        *(("adjusted" if scenario.deployment else "shortened", change) for change in scenario.adjusted),
    ]
    planned = fault_plan.plan(scenario)
    lines += [("fault", describe_fault(fault)) for fault in planned[:FAULTS_SHOWN_MAX]]
    if len(planned) > FAULTS_SHOWN_MAX:
        lines.append(("", f"and {len(planned) - FAULTS_SHOWN_MAX} more"))
    lines += [("folder", str(folder.path)), ("again", analysis.replay_command(scenario, folder))]
    for name, change in lines:
        console.print(Text.assemble((f"{name:<12}", "dim"), indented(change)), soft_wrap=True)


def describe_fault(planned: PlannedFault) -> str:
    spec = planned.spec
    target = ", ".join(spec.target) if isinstance(spec.target, tuple) else spec.target
    what = " ".join(filter(None, [spec.fault, spec.shape, f"of {target}" if target else None]))
    if spec.cuts is not None:
        what += " " + " ".join(f"{source}→{sink}" for source, sink in spec.cuts)
    if spec.after:  # its times are known only once the steps have run
        return f"{planned.id} {what}, after {spec.after[0]}{' and others' * (len(spec.after) > 1)}"
    return f"{planned.id} {what}, {planned.start_ns / 1e9:g} s to {planned.end_ns / 1e9:g} s"
