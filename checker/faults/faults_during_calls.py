"""Finds the faults that disturbed a call, for `checker.faults.disturbed_time`."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from checker.bounds import SETTLE_NS
from checker.faults.fault_scope import Impact, Impacts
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

    def is_within_outage(self, operation: Operation, recovery_ns: int) -> bool:
        """Return whether the call began in an outage, and was too short to outlast the recovery from it."""
        return operation.index in self.in_outage and operation.last_time - operation.invoke.time <= recovery_ns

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
