"""Histories from and for other tools."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Any

from checker.formats.detection import Format, detect
from checker.formats.export import Target, export
from checker.formats.files import plain

if TYPE_CHECKING:
    from checker.formats.mapping import Names, Suspicion, lint, numbered, to_events
    from checker.formats.operations import calls, named_for
    from checker.formats.reading import read_file, read_records
    from checker.formats.records import Record

__all__ = [
    "Format",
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

#: What only the histories of others need takes longer to load than most of ours to check.
_LATE = {
    "mapping": ("Names", "Suspicion", "lint", "numbered", "to_events"),
    "operations": ("calls", "named_for"),
    "reading": ("read_file", "read_records"),
    "records": ("Record",),
}


def __getattr__(name: str) -> Any:
    for module, names in _LATE.items():
        if name in names:
            return getattr(importlib.import_module(f"{__name__}.{module}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
