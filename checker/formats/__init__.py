"""Reads and writes the history formats of other tools, such as Jepsen and Porcupine."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

from checker.formats.detection import Format, detect
from checker.formats.export import Target, export
from checker.formats.input_decoding import plain
from checker.formats.mapping import Names, Suspicion, lint, numbered, to_events
from checker.formats.normalization import Layout
from checker.formats.records import Record

if TYPE_CHECKING:
    from checker.formats.call_pairing import calls, named_for
    from checker.formats.reader import read_file, read_records

__all__ = [
    "Format",
    "Layout",
    "Names",
    "Record",
    "Suspicion",
    "Target",
    "calls",
    "detect",
    "export",
    "lint",
    "named_for",
    "numbered",
    "plain",
    "read_file",
    "read_records",
    "to_events",
]

#: Imported on first use: a history in Fencepost's own format needs neither the readers nor the model search.
_HOMES = {"calls": "call_pairing", "named_for": "call_pairing", "read_file": "reader", "read_records": "reader"}


if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        if name not in _HOMES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(importlib.import_module(f"{__name__}.{_HOMES[name]}"), name)
