"""Decides by how much the clock faults of servers can have shortened a lease.

One clock stamps a lease, and the same or another one ends it. The lease is short by the second clock's offset at its
end, less the first clock's offset at its start. So:

1. *Size.* Shifts shorten a lease by at most their sum.
2. *Direction.* A clock that is ahead shortens any lease that it judges, since a client may have stamped it. A clock
   that is behind does so only when it is put right, or if it stamps a lease that another server judges.
3. *Reach.* The clocks of the leaders and of the servers that were called are *involved*. Another server's matters only
   if every server ends leases in the background, which a history does not show.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Set
from typing import Any, NamedTuple

from checker.bounds import SETTLE_NS
from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.promises import Promises
from checker.timeline import Timeline
from checker.verdict import Fault

#: The assumption about lease clocks, as faults name it.
CLOCK_ERROR = "clock_error"


class Shift(NamedTuple):
    """A fault that moved the wall clocks of `nodes` by up to `size_ns`. Times are in nanoseconds."""

    fault: Fault
    nodes: frozenset[str]
    start: int
    heals: int
    end: int
    size_ns: int
    #: Whether the clocks only fell behind until the fault was healed.
    backward: bool

    def can_shorten(self, stamped_by: int, lost_by: int, involved: Set[str] | None) -> bool:
        """Return whether it can have ended a lease that had begun by `stamped_by`, and was over by `lost_by`.

        `involved` is None if any server may have been.
        """
        if not self.backward or lost_by >= self.heals:
            return True
        two_clocks = involved is None or bool(involved & self.nodes and involved - self.nodes)
        return two_clocks and stamped_by >= self.start


def declared_shifts(timeline: Timeline, promises: Promises) -> Iterator[Shift]:
    """Yield the shifts of wall clocks that the lock's leases are declared to follow."""
    for fault in timeline.faults:
        detail = timeline.details.get(fault.id, {})
        # The nemesis also knows the default for a lock that declares no clock.
        follows = promises.clock == "wall" or (promises.clock is None and "declared_by" in detail)
        if follows and fault.kind == "clock" and fault.took_effect and detail.get("clock") == "wall":
            yield _shift(fault, detail)


def _shift(fault: Fault, detail: Mapping[str, Any]) -> Shift:
    start = nanoseconds(fault.start_s)
    heals = FOREVER if fault.healing_s is None else nanoseconds(fault.healing_s)
    end = FOREVER if fault.end_s is None else nanoseconds(fault.end_s) + SETTLE_NS
    match detail:
        case {"jump": int(jump_ns)}:
            offset_ns = jump_ns
        case {"strobe": int(step_ns)}:
            offset_ns = abs(step_ns)
        case {"rate": int(rate) | float(rate)}:
            offset_ns = round((rate - 1) * (end - start))
        case _:
            offset_ns = FOREVER
    return Shift(fault, frozenset(fault.targets), start, heals, end, min(FOREVER, abs(offset_ns)), offset_ns < 0)


def broken_assumption(timeline: Timeline, start: int, end: int) -> Fault | None:
    """Return a clock fault that can have made a lease expire early between the history positions `start` and `end`.

    Return None if there is none.
    """
    for fault in timeline.active(start, end):
        if CLOCK_ERROR in fault.breaks and not (fault.slows and (fault.healing is None or end < fault.healing)):
            return fault
    return None


def jumped_ns(timeline: Timeline, start: int, end: int, elapsed_ns: int = FOREVER) -> int:
    """Return by how much clocks exceeded their assumed error between two history positions, at most.

    `elapsed_ns` is the time between them. Only a single jump and the gain of a fast lease clock have a known size. A
    monotonic clock keeps every forward step of a strobe.
    """
    total_ns = 0
    for fault in timeline.active(start, end):
        if CLOCK_ERROR not in fault.breaks:
            continue
        match timeline.details.get(fault.id):
            case {"jump": int(jump_ns)}:
                total_ns += abs(jump_ns)
            case {"clock": "lease", "rate": int(rate) | float(rate)} if rate > 1:
                total_ns += round(min(FOREVER, (rate - 1) * elapsed_ns))
            case _:
                total_ns += FOREVER
    return total_ns
