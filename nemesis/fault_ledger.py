"""The ledger: a write-ahead log of faults, for healing the cluster after the harness dies.

It is JSON Lines, with one entry before a fault is applied (`inject`) and one after it is undone (`healed`). Each
reaches the kernel before `write` returns. A fault with only the first entry may still be in effect.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

import msgspec


class Entry(msgspec.Struct, frozen=True, omit_defaults=True):
    """One ledger line. Its kind, targets and `detail` are enough to undo the fault, and `options` to repeat it."""

    fault: str
    kind: str
    action: Literal["inject", "healed"]
    targets: Sequence[str] = ()
    detail: Mapping[str, Any] = {}
    options: Mapping[str, Any] = {}


def unfinished(path: Path) -> list[Entry]:
    """Return the faults that may still be in effect. A torn last line is ignored, since its fault was not started.
    Raises OSError, or ValueError if the file is not a ledger."""
    injected: dict[str, Entry] = {}
    for entry in _entries(path):
        if entry.action == "inject":
            injected[entry.fault] = entry
        else:
            injected.pop(entry.fault, None)
    return list(injected.values())


def options(path: Path) -> dict[str, Mapping[str, Any]]:
    """Return the options of each fault, by its ID. Raises as `unfinished` does."""
    return {entry.fault: entry.options for entry in _entries(path) if entry.action == "inject"}


def _entries(path: Path) -> list[Entry]:
    text = path.read_bytes()
    return [msgspec.json.decode(line, type=Entry) for line in text[: text.rfind(b"\n") + 1].splitlines()]


class Ledger:
    def __init__(self, path: Path) -> None:
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)

    def write(self, entry: Entry) -> None:
        line = msgspec.json.encode(entry) + b"\n"
        while line:
            line = line[os.write(self._file, line) :]

    def close(self) -> None:
        os.close(self._file)
