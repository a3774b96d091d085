"""Ends a trial once its answer is known.

If a story's own calls show its bug, the final phase can add nothing, and may wait minutes for leases. Nor does an
outline say how long a round takes on real nodes. So such a trial ends with a round: its last, or the first that ends
after its time.
"""

from __future__ import annotations

from dataclasses import dataclass

from checker import story
from checker.history import NEMESIS, Event
from checker.timeline import NANOSECONDS
from fencepost.runs.interrupts import STORY_WAS_PLAYED


@dataclass(slots=True)
class TrialEnd:
    """Follows the events of a run, which has time for `rounds_min` rounds and for any that start within `limit_s`."""

    rounds_min: int
    limit_s: float
    _began_ns: int | None = None
    _happened: int = 0

    def __call__(self, event: Event) -> str | None:
        """Return `STORY_WAS_PLAYED` if the run can stop at this event."""
        if event.process != NEMESIS or event.value is None:
            return None
        if event.f == "phase" and event.value.get("name") == "final":
            return STORY_WAS_PLAYED
        if event.f != story.ROUND:
            return None
        if self._began_ns is None:
            self._began_ns = event.time
        self._happened += bool(event.value.get("happened"))
        is_late = event.time - self._began_ns >= self.limit_s * NANOSECONDS
        # At the start of a round, the one before it has been judged and its nodes are back.
        is_between_rounds = "happened" not in event.value
        return STORY_WAS_PLAYED if is_between_rounds and is_late and self._happened >= self.rounds_min else None
