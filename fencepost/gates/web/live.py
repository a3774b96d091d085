"""Reads the progress of an active run from its growing history file."""

from __future__ import annotations

from dataclasses import dataclass

import msgspec

from checker.history import UNREADABLE, Event
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import Fault
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.store.index import Run
from fencepost.scenario import ScenarioError, read

#: The number of bytes read from the end of a history.
TAIL_MAX = 2_000_000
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
    events = _tail(folder)
    timeline = Timeline.of(events)
    at_s = events[-1].time / NANOSECONDS if events else 0.0
    recent = sum(event.type == "ok" and event.time / NANOSECONDS > at_s - RATE_WINDOW_S for event in events)
    rate = recent / max(1.0, min(RATE_WINDOW_S, at_s))
    phase = timeline.phases[-1].name if timeline.phases else "start"
    leader = f"{timeline.leaders[-1].node} leads{timeline.leaders[-1].in_term}" if timeline.leaders else ""
    return Progress(run, at_s, _limit_s(folder), phase, rate, leader, timeline.faults)


def _tail(folder: RunFolder) -> list[Event]:
    try:
        with folder.history.open("rb") as file:
            size = file.seek(0, 2)
            file.seek(max(0, size - TAIL_MAX))
            lines = file.read().split(b"\n")
    except OSError:
        return []
    # The seek may have cut the first line, and the last may be incomplete.
    whole = lines[1:-1] if size > TAIL_MAX else lines[:-1]
    return [event for line in whole if (event := _parsed(line)) is not None]


def _parsed(line: bytes) -> Event | None:
    try:
        return msgspec.json.decode(line, type=Event)
    except UNREADABLE:
        return None


def _limit_s(folder: RunFolder) -> float:
    try:
        return read(folder.scenario).time_limit_ns / 1e9
    except ScenarioError:
        return 0.0
