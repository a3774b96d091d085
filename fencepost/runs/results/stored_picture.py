"""Draws a bug from the directory of its run, for a page that lists several bugs."""

from __future__ import annotations

import checker
from checker.history import HistoryError
from fencepost.basics.run_folder import RunFolder
from fencepost.output.report import picture_svg
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.history_view import HistoryView
from fencepost.runs.results.stored_run import StoredRun


def of(entry: BugEntry, run: RunFolder) -> picture_svg.Drawn | None:
    """Return the picture of an entry of this run; None if the history is gone, or the entry cites nothing in it."""
    try:
        events = checker.read(run.history).events
    except (OSError, HistoryError):
        return None
    stored = StoredRun(run)
    return picture_svg.drawn(entry, HistoryView.of(events, stored.diagnosis_options), stored.wire)
