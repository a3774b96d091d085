"""Finds the faults that disturbed a call, for `checker.faults.disturbed_time`."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from checker.bounds import SETTLE_NS, SHORT_PAUSE_NS
from checker.faults.fault_scope import DELAYING_FAULTS, Impact, Impacts
from checker.history import Operation
from checker.intervals import between

#: The reason under which claims count the calls that they do not judge.
DISTURBED = "fault during the call"


class FaultWindows:
    """Finds the faults that overlap a call: server faults, and faults of the calling client.

    The fault kinds in `ignored` are left out. Under frequent faults most calls begin in an outage or just after one;
    `in_outage` has the positions of those among `operations`, so that a rule can pass over them quickly.
    """

    def __init__(self, impacts: Impacts, ignored: Collection[str] = (), operations: Sequence[Operation] = ()) -> None:
        self._impacts = impacts
        self._ignored = ignored
        outages = (one for one in impacts.all if one.outage and one.kind not in ignored)
        self.in_outage = frozenset(_begun_during(outages, operations) if operations else ())

    def disturbed_ns(self, operation: Operation) -> int | None:
        """Return how much (ns) of the call's duration faults explain; None if they affected it from its start.

        Client pauses of up to `SHORT_PAUSE_NS` explain their own length, and anything else the rest of the call.
        """
        if operation.index in self.in_outage:
            return None
        if not (felt := self.during(operation)):
            return 0
        if {one.kind for one in felt} == {"client-pause"}:
            paused = sum(one.end - one.start for one in felt)
            if paused <= SHORT_PAUSE_NS:
                return paused
        return operation.last_time - felt[0].start if felt[0].start > operation.invoke.time else None

    def since(self, operation: Operation) -> int | None:
        """Return the time (ns) after which no fault affected the call.

        Return None if the call overlapped a server fault, or a client fault that does more than cause a delay.
        """
        if operation.index in self.in_outage:
            return None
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


def _begun_during(faults: Iterable[Impact], operations: Sequence[Operation]) -> Iterator[int]:
    """Yield the positions of the calls that began during these faults, or within `SETTLE_NS` after one."""
    done = 0
    for fault in faults:
        calls = between(operations, max(done, fault.start), fault.end + SETTLE_NS, lambda call: call.invoke.time)
        yield from [call.index for call in calls]
        done = max(done, fault.end + SETTLE_NS)
