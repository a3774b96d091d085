"""One bug of a result."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from fencepost.report.bug_entry import BugEntry


@dataclass(frozen=True, slots=True)
class Bug:
    entry: BugEntry
    #: Why it does not fail the command; empty if it does.
    tolerated: str = ""
    #: The directory of the run that shows it.
    folder: Path | None = None
    #: What a list of bugs calls it instead of a number, such as "NEW".
    label: str = ""
