"""Reads the progress of an active run from its growing history file."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from fencepost.run_folder import RunFolder
from fencepost.scenario import ScenarioError, read
from fencepost.store.index import Run

#: The number of bytes read from the end of a history.
TAIL_MAX = 2_000_000


@dataclass(frozen=True, slots=True)
class Fault:
    kind: str
    targets: str
    start_s: float
    end_s: float | None


@dataclass(frozen=True, slots=True)
class Progress:
    """A snapshot of a run in progress.

    `faults` are those that began within the part of the history that was read. `rate` is successful operations per
    second over the last 5 s.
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
    at_s = events[-1].get("time", 0) / 1e9 if events else 0.0
    faults: dict[str, Fault] = {}
    phase, leader, recent = "start", "", 0
    for event in events:
        payload = event.get("value")
        value: dict[str, Any] = payload if isinstance(payload, dict) else {}
        if event.get("process") != "nemesis":
            recent += event.get("type") == "ok" and event["time"] / 1e9 > at_s - 5
        elif event.get("f") == "leader":
            leader = f"{value.get('node')} leads, term {value.get('term')}"
        elif event.get("f") == "phase":
            phase = str(value.get("name"))
        elif value.get("action") in ("injected", "healed"):
            _note(faults, event, value)
    seconds = max(1.0, min(5.0, at_s))
    return Progress(run, at_s, _limit_s(folder), phase, recent / seconds, leader, tuple(faults.values()))


def _note(faults: dict[str, Fault], event: dict[str, Any], value: dict[str, Any]) -> None:
    name, time_s = str(value.get("fault")), event["time"] / 1e9
    known = faults.get(name)
    if value["action"] == "injected":
        targets = value.get("targets")
        names = ", ".join(map(str, targets)) if isinstance(targets, list) else ""
        faults[name] = Fault(str(event.get("f")), names, time_s, None)
    elif known is not None:
        faults[name] = Fault(known.kind, known.targets, known.start_s, time_s)


def _tail(folder: RunFolder) -> list[dict[str, Any]]:
    try:
        with folder.history.open("rb") as file:
            size = file.seek(0, 2)
            file.seek(max(0, size - TAIL_MAX))
            lines = file.read().split(b"\n")
    except OSError:
        return []
    # The seek may have cut the first line, and the last may be incomplete.
    whole = lines[1:-1] if size > TAIL_MAX else lines[:-1]
    return [event for line in whole if line and isinstance(event := _parsed(line), dict) and "time" in event]


def _parsed(line: bytes) -> Any:
    try:
        return json.loads(line)
    except ValueError:
        return None


def _limit_s(folder: RunFolder) -> float:
    try:
        return read(folder.scenario).time_limit_ns / 1e9
    except ScenarioError:
        return 0.0
