"""Reads the progress of an active run from its growing history file."""

from __future__ import annotations

from dataclasses import dataclass

from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import Fault
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.store.index import Run
from fencepost.scenario.reader import read_if_intact

RATE_WINDOW_S = 5.0


@dataclass(frozen=True, slots=True)
class Progress:
    """A snapshot of a run in progress.

    `faults` are those that began within the part of the history that was read. `rate` is successful operations per
    second over the last RATE_WINDOW_S.
    """

    run: Run
    at_s: float
    limit_s: float
    phase: str
    rate: float
    leader: str
    faults: tuple[Fault, ...]

    @property
    def active(self) -> list[Fault]:
        return [fault for fault in self.faults if fault.end_s is None]


def progress(run: Run, folder: RunFolder) -> Progress:
    """Return a run's progress. Fields that cannot be read yet are empty."""
    events = list(StoredRun(folder).last_events())[::-1]
    timeline = Timeline.of(events)
    at_s = events[-1].time / NANOSECONDS if events else 0.0
    recent = sum(event.type == "ok" and event.time / NANOSECONDS > at_s - RATE_WINDOW_S for event in events)
    rate = recent / max(1.0, min(RATE_WINDOW_S, at_s))
    phase = timeline.phases[-1].name if timeline.phases else "start"
    leader = f"{timeline.leaders[-1].node} leads{timeline.leaders[-1].in_term}" if timeline.leaders else ""
    scenario = read_if_intact(folder.scenario)
    limit_s = scenario.time_limit_ns / NANOSECONDS if scenario else 0.0
    return Progress(run, at_s, limit_s, phase, rate, leader, timeline.faults)
