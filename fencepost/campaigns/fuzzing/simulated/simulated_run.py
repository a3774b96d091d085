"""Runs and checks one scenario in simulated time, without output or a report, for fuzzing and shrinking."""

from __future__ import annotations

import functools
import os
import shutil
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import psutil

import checker
from checker.history import Event, paused_collector
from cluster import places
from cluster.places.sim import SimPlace
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.fuzzing.simulated.history_coverage import call_edges
from fencepost.runs import event_loop, phases, time_budgets
from fencepost.runs.analysis import judging, node_evidence
from fencepost.runs.analysis.record import Rules
from fencepost.runs.interrupts import Interrupts
from fencepost.scenario import Scenario, adapters
from nemesis.spec import FaultSpec

#: The prefix of temporary directories; the process ID follows it.
_PREFIX = "fencepost-sim-"

#: The approximate cost of a run's set-up and of each history event, in steps of a node's core.
RUN_STEPS, EVENT_STEPS = 100, 12


@dataclass(frozen=True, slots=True)
class SimulatedRun:
    """The result of one simulated run.

    If the harness failed, `failure` says why and `results` is None. `resolved` lists the faults as they actually ran.
    """

    scenario: Scenario
    events: Sequence[Event]
    results: checker.Results | None
    resolved: tuple[FaultSpec, ...]
    failure: str | None = None
    #: The coverage edges reached, if requested (`cluster.places.sim.coverage_ids`), and the run's cost in core steps.
    #: The cost is counted, not timed, so it is the same on every machine.
    edges: frozenset[int] = frozenset()
    effort: int = 1

    @property
    def violated(self) -> tuple[str, ...]:
        return self.results.violated if self.results is not None else ()

    @property
    def simulated_s(self) -> float:
        return self.events[-1].time / 1e9 if self.events else 0.0


@paused_collector()
def simulate(scenario: Scenario, *, edges: bool = False) -> SimulatedRun:
    """Simulate and check a scenario whose place is `sim`. Errors in the run are returned as `failure`."""
    events: list[Event] = []
    _remove_stale_directories()
    with tempfile.TemporaryDirectory(prefix=f"{_PREFIX}{os.getpid()}-") as folder:
        run = phases.Run(scenario, RunFolder(Path(folder)), Interrupts(), events.append, keeps=False)
        run.narrates = True
        place = run.service.place
        if edges and isinstance(place, SimPlace):
            place.note_edges()
        try:
            event_loop.run_until_interrupted(run.run, places.loop_factory(scenario.place))
        except time_budgets.PhaseError as problem:
            return SimulatedRun(scenario, events, None, run.resolved, str(problem))
        except Exception as problem:
            return SimulatedRun(scenario, events, None, run.resolved, f"{type(problem).__name__}: {problem}")
        found = node_evidence.from_place(place, run.origin_ns)
    rules = judging.rules_of(scenario, run.service.system.tokens_span_keys, adapters.promises(scenario))
    rules = Rules(rules.claims, replace(rules.options, prefilter=True))
    results = judging.judge(events, judging.with_evidence(rules, found), parts=False)
    if not (edges and isinstance(place, SimPlace)):
        return SimulatedRun(scenario, events, results, run.resolved)
    reached = place.edges().union(call_edges(events, scenario))
    effort = RUN_STEPS + place.steps() + EVENT_STEPS * len(events)
    return SimulatedRun(scenario, events, results, run.resolved, edges=reached, effort=effort)


@functools.cache
def _remove_stale_directories() -> None:
    """Remove the temporary directories of killed workers, once per process."""
    for folder in Path(tempfile.gettempdir()).glob(f"{_PREFIX}*"):
        pid = folder.name.removeprefix(_PREFIX).partition("-")[0]
        if pid.isdecimal() and not psutil.pid_exists(int(pid)):
            shutil.rmtree(folder, ignore_errors=True)
