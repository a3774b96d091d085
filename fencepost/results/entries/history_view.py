"""A history as the checker reads it, computed once for all parts of a report."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from checker.history import Event
from checker.operations import Operation, readable_operations
from checker.options import Options
from checker.timeline import Timeline
from fencepost.results.entries.hold_intervals import Grant, grants_of


@dataclass(frozen=True, slots=True)
class HistoryView:
    """A history's timeline, calls and grants under the options of its check. `end` is its last time, in ns."""

    events: Sequence[Event]
    options: Options
    timeline: Timeline
    grants: Sequence[Grant]
    end: int
    operations: Sequence[Operation] = ()

    @staticmethod
    def of(events: Sequence[Event], options: Options) -> HistoryView:
        """Read a history, which may be damaged or empty."""
        operations, timeline = readable_operations(events), Timeline.of(events)
        end = max((event.time for event in events), default=0)
        grants = grants_of(operations, timeline, options, end)
        return HistoryView(events, options, timeline, grants, end, operations)
