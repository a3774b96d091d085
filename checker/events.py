"""The events of a history, and the writer that records them."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, Literal

import msgspec

EventType = Literal["invoke", "ok", "fail", "info"]

NEMESIS = "nemesis"


class Event(msgspec.Struct, frozen=True, omit_defaults=True):
    """One line of a history.

    `process` is a client's number, or a name such as "nemesis" for other events. `node` is the node that the client is
    pinned to, if the recorder knows it.
    """

    index: int
    time: int
    process: int | str
    type: EventType
    f: str
    key: str | None = None
    value: dict[str, Any] | None = None
    error: str | None = None
    node: str | None = None


class HistoryError(ValueError):
    """The file or list of events is not a valid history. `line` counts from 1; None if no single line is at fault."""

    def __init__(self, problem: str, *, line: int | None = None, path: str | None = None) -> None:
        self.problem = problem
        self.line = line
        self.path = path
        where = ", ".join([*([path] if path else []), *([f"line {line}"] if line else [])])
        super().__init__(f"{where}: {problem}" if where else problem)


def escape_surrogates(value: Any) -> Any:
    """Return a JSON value that UTF-8 can encode. Python reads a file name's undecodable byte as a surrogate."""
    if isinstance(value, str):
        return value.encode(errors="backslashreplace").decode()
    if isinstance(value, dict):
        return {escape_surrogates(name): escape_surrogates(part) for name, part in value.items()}
    if isinstance(value, list | tuple):
        return [escape_surrogates(part) for part in value]
    return value


class Recorder:
    """Numbers the events of a run without storing them. `clock` returns monotonic nanoseconds since the run began."""

    def __init__(self, clock: Callable[[], int]) -> None:
        self._clock = clock
        self._next = 0

    def append(
        self,
        process: int | str,
        type: EventType,
        f: str,
        *,
        key: str | None = None,
        value: dict[str, Any] | None = None,
        error: str | None = None,
        node: str | None = None,
    ) -> Event:
        """Return the next event, with its index and time."""
        event = Event(self._next, self._clock(), process, type, f, key, value, error, node)
        self._next += 1
        return event

    def close(self) -> None:
        """Do nothing: a plain recorder has no file."""


class HistoryWriter(Recorder):
    """Appends events to a history file. A run has a single writer, which orders all its events.

    Every event reaches the kernel before `append` returns, so a harness that is killed still leaves a checkable
    history.
    """

    def __init__(self, path: Path, clock: Callable[[], int]) -> None:
        super().__init__(clock)
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND, 0o644)
        self._encoder = msgspec.json.Encoder()

    def append(
        self,
        process: int | str,
        type: EventType,
        f: str,
        *,
        key: str | None = None,
        value: dict[str, Any] | None = None,
        error: str | None = None,
        node: str | None = None,
    ) -> Event:
        """Record one event and return it."""
        event = super().append(process, type, f, key=key, value=value, error=error, node=node)
        try:
            line = self._encoder.encode(event) + b"\n"
        except UnicodeEncodeError:
            event = Event(*map(escape_surrogates, msgspec.structs.astuple(event)))
            line = self._encoder.encode(event) + b"\n"
        self._write(line)
        return event

    def _write(self, line: bytes) -> None:
        while line:
            line = line[os.write(self._file, line) :]

    def close(self) -> None:
        os.close(self._file)
