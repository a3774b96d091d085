"""Lets a plan of timed faults run late, so that a slow machine makes a run longer instead of dropping its last faults.

A late plan catches up at no more than twice its speed: the time from a healing to a later fault, or to the end of the
load, keeps half of its planned length. A fault right after another would find no leader to hit and no lock to test.
"""

from __future__ import annotations

from collections.abc import Iterable

from nemesis.schedule import PlannedFault

#: A run must end even if its faults repeat faster than the place can inject them. Five take this long if every
#: injection and healing uses its whole budget.
OVERTIME_NS_MAX = 180 * 10**9


class Overtime:
    """Follows how late a plan is. All times are in ns since its start."""

    def __init__(self, plan: Iterable[PlannedFault], time_limit_ns: int) -> None:
        # The signal for which a fault waits may never come.
        self._unfinished = {planned.id for planned in plan if not planned.spec.uses_signals}
        self._time_limit_ns = time_limit_ns
        #: When the plan would have begun, had it run at twice its speed up to its latest healing.
        self._origin_ns = 0

    def note_finished(self, planned: PlannedFault, now: int) -> None:
        """Note that a fault was healed or skipped."""
        # The wait for a trigger is part of the plan, and no sign of a slow machine.
        if planned.id in self._unfinished and planned.spec.when is None:
            self._origin_ns = max(self._origin_ns, now - planned.end_ns // 2)
        self._unfinished.discard(planned.id)

    def earliest_ns(self, planned_ns: int) -> int:
        """Return the earliest time for what was planned for `planned_ns`."""
        return self._origin_ns + planned_ns // 2

    def needs_load(self, now: int) -> bool:
        """Return whether the load must go on, although its time limit has passed."""
        if now >= self._time_limit_ns + OVERTIME_NS_MAX:
            return False
        return bool(self._unfinished) or now < self.earliest_ns(self._time_limit_ns)
