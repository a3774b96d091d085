"""Counts what a period has done so far, from the history that its worker is writing."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from pathlib import Path

import msgspec

from checker.history import NEMESIS, Event
from nemesis.walk.move_names import MOVE, name_of


@dataclass(slots=True)
class RunningCounts:
    history: Path
    faults: int = 0
    calls: int = 0
    move: str = ""
    _read_bytes: int = 0

    def update(self) -> None:
        """Count the lines that have been completed since the last call."""
        # A worker on another machine delivers the file only at the end.
        with contextlib.suppress(OSError, msgspec.DecodeError), self.history.open("rb") as file:
            file.seek(self._read_bytes)
            for line in file:
                if not line.endswith(b"\n"):
                    return
                self._read_bytes += len(line)
                self._count(msgspec.json.decode(line, type=Event))

    def _count(self, event: Event) -> None:
        value = event.value or {}
        if event.process != NEMESIS:
            self.calls += event.type == "ok"
        elif event.f == MOVE:
            self.move = name_of(value[MOVE])
        elif value.get("action") == "injected":
            self.faults += 1
