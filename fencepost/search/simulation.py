"""One scenario in virtual time, without a report or a word: what fuzzing and shrinking run by the thousand."""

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
from fencepost.run_folder import RunFolder
from fencepost.runs import analysis, budgets, event_loop, node_evidence, phases
from fencepost.runs.interrupts import Interrupts
from fencepost.scenario import Scenario
from fencepost.search.client_coverage import call_edges
from nemesis.spec import FaultSpec

#: Of the folders in which runs are simulated, before the number of their process.
_PREFIX = "fencepost-sim-"

#: A run by itself, and each event of its history, cost about as much as so many steps of a core.
RUN_STEPS, EVENT_STEPS = 100, 12


@dataclass(frozen=True, slots=True)
class Simulated:
    """`failure` says what the harness failed at; `results` are then None. `resolved` are the faults as they took
    place."""

    scenario: Scenario
    events: Sequence[Event]
    results: checker.Results | None
    resolved: tuple[FaultSpec, ...]
    failure: str | None = None
    #: What nodes and clients have reached (`cluster.places.sim.coverage_ids`), where that was asked for; and what the
    #: run cost, in steps of a core: counted, so the same on every machine.
    edges: frozenset[int] = frozenset()
    effort: int = 1

    @property
    def violated(self) -> tuple[str, ...]:
        return self.results.violated if self.results is not None else ()

    @property
    def simulated_s(self) -> float:
        return self.events[-1].time / 1e9 if self.events else 0.0


def simulate(scenario: Scenario, *, edges: bool = False) -> Simulated:
    """Run it at the place `sim`, whatever its place is, and check it. Never raises for what the run does."""
    with paused_collector():
        return _simulate(scenario, edges)


def _simulate(scenario: Scenario, note_edges: bool) -> Simulated:
    events: list[Event] = []
    _remove_those_of_the_dead()
    with tempfile.TemporaryDirectory(prefix=f"{_PREFIX}{os.getpid()}-") as folder:
        run = phases.Run(scenario, RunFolder(Path(folder)), Interrupts(), events.append, _ignore, keeps=False)
        place = run.service.place
        if note_edges and isinstance(place, SimPlace):
            place.note_edges()
        try:
            event_loop.run_until_interrupted(run.run, places.loop_factory(scenario.place))
        except budgets.PhaseError as problem:
            return Simulated(scenario, events, None, run.resolved, str(problem))
        except Exception as problem:
            return Simulated(scenario, events, None, run.resolved, f"{type(problem).__name__}: {problem}")
        found = node_evidence.of(place, run.origin_ns)
    options = analysis.options(scenario, run.service.system.tokens_span_keys, found)
    results = checker.check(events, analysis.claims(scenario, found), replace(options, prefilter=True))
    if not (note_edges and isinstance(place, SimPlace)):
        return Simulated(scenario, events, results, run.resolved)
    edges = place.edges().union(call_edges(events, scenario))
    effort = RUN_STEPS + place.steps() + EVENT_STEPS * len(events)
    return Simulated(scenario, events, results, run.resolved, edges=edges, effort=effort)


@functools.cache
def _remove_those_of_the_dead() -> None:
    """A worker that is killed removes no folder; the next process that simulates does, once."""
    for folder in Path(tempfile.gettempdir()).glob(f"{_PREFIX}*"):
        pid = folder.name.removeprefix(_PREFIX).partition("-")[0]
        if pid.isdecimal() and not psutil.pid_exists(int(pid)):
            shutil.rmtree(folder, ignore_errors=True)


def _ignore(phase: str) -> None:
    """Nobody watches."""
