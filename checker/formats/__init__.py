"""Reads and writes the history formats of other tools, such as Jepsen and Porcupine."""

from __future__ import annotations

from checker.formats.call_pairing import calls, named_for
from checker.formats.detection import Format, detect
from checker.formats.export import Target, export
from checker.formats.input_decoding import plain
from checker.formats.mapping import Names, Suspicion, lint, numbered, to_events
from checker.formats.normalization import Layout
from checker.formats.reader import read_file, read_records
from checker.formats.records import Record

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
