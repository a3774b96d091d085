"""Finds the faults that disturbed a call, for `checker.faults.disturbed_time`."""

from __future__ import annotations

from collections.abc import Collection

from checker.bounds import SETTLE_NS, SHORT_PAUSE_NS
from checker.faults.fault_scope import DELAYING_FAULTS, Impact, Impacts
from checker.history import Operation

#: The reason under which claims count the calls that they do not judge.
DISTURBED = "fault during the call"


class FaultWindows:
    """Finds the faults that overlap a call: server faults, and faults of the calling client.

    The fault kinds in `ignored` are left out.
    """

    def __init__(self, impacts: Impacts, ignored: Collection[str] = ()) -> None:
        self._impacts = impacts
        self._ignored = ignored

    def paused_ns(self, operation: Operation) -> int | None:
        """Return how long (ns) the client was paused during the call.

        Return None if that exceeds `SHORT_PAUSE_NS`, or if another kind of fault overlapped the call.
        """
        felt = self.during(operation)
        paused = sum(one.end - one.start for one in felt)
        return paused if paused <= SHORT_PAUSE_NS and all(one.kind == "client-pause" for one in felt) else None

    def until(self, operation: Operation) -> int:
        """Return the time (ns) at which a fault first affected the call, or the end of the call if none did."""
        first = min((one.start for one in self.during(operation)), default=operation.last_time)
        return max(operation.invoke.time, first)

    def since(self, operation: Operation) -> int | None:
        """Return the time (ns) after which no fault affected the call.

        Return None if the call overlapped a server fault, or a client fault that does more than cause a delay.
        """
        felt = self.during(operation)
        if any(one.clients is None or one.kind not in DELAYING_FAULTS for one in felt):
            return None
        return max([operation.invoke.time, *(one.end + SETTLE_NS for one in felt)])

    def ends_during_fault(self, operation: Operation) -> bool:
        """Return whether the call ended while a fault that affects it was still in force, before its healing began."""
        return any(one.heals > operation.last_time for one in self.during(operation))

    def during(self, operation: Operation, since: int | None = None) -> list[Impact]:
        """Return the faults from `since` (default: `SETTLE_NS` before the call) to the end of the call."""
        start = operation.invoke.time - SETTLE_NS if since is None else since
        felt = self._impacts.affecting(operation, start, operation.last_time)
        return [one for one in felt if one.kind not in self._ignored] if self._ignored else felt
