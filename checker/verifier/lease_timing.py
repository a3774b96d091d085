"""The verifier's model of time: how long a lease lasts within the declared clock error.

A gap between two events may last seconds, which is too coarse for a moment. So event k at time T gets the number T + k,
and the numbers between two events stand for the nanoseconds of their gap. This preserves the order of events and gives
every moment a time.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence

import msgspec

from checker.history import OPEN, Event, Operation
from checker.verifier import fault_intervals

#: A bound that no moment satisfies.
NEVER_BEFORE = -2


class Clock:
    """Converts history positions and times (ns) to one scale, on which an event is its time plus its position."""

    def __init__(self, events: Sequence[Event]) -> None:
        self._times = [event.time for event in events]
        self._numbers = [event.time + place for place, event in enumerate(events)]

    def number(self, event: int) -> int:
        """Return the scale value of the event at this position.

        The position may be past the last event, for an operation whose outcome was resolved from the nodes' log.
        """
        if event >= OPEN or not self._numbers:
            return OPEN
        return self._numbers[event] if event < len(self._numbers) else self._numbers[-1] + 1

    def time(self, moment: int) -> int:
        return moment - (bisect_right(self._numbers, moment) - 1)

    def last(self, time: int) -> int:
        """Return the largest scale value that corresponds to `time` (ns)."""
        return time + bisect_right(self._times, time) - 1

    def numbered(self, operations: Sequence[Operation]) -> list[Operation]:
        return [
            msgspec.structs.replace(one, index=self.number(one.index), end=self.number(one.end)) for one in operations
        ]


class Lease:
    """Computes a grant's earliest end from the `operations` on its token, whose positions are on `Clock`'s scale.

    The last lease counts. A successful renewal replaces the previous lease, no earlier than its invoke; a renewal of
    unknown outcome may have done so. Any of several concurrent renewals may have been the last.
    """

    def __init__(self, grant: Operation, operations: Sequence[Operation], clock: Clock, clock_error: float) -> None:
        self.grant = grant
        self._clock = clock
        renewals = [one for one in operations if one.f == "renew" and one.outcome != "fail"]
        renewed = [one for one in renewals if one.outcome == "ok"]
        since = max((one.index for one in renewed), default=grant.index)
        last = [(since, one.lease_ns) for one in renewed or [grant] if one.end > since]
        last += [(max(since, one.index), one.lease_ns) for one in renewals if one.outcome == "info"]
        #: From this moment on the grant may have ended anyway: it was released, or its lease has an unknown length.
        self._free_from = min(
            [one.index for one in operations if one.f == "release" and one.outcome != "fail"]
            + [begins for begins, length in last if length is None],
            default=OPEN,
        )
        self._last = [(begins, int(length * (1 - clock_error))) for begins, length in last if length is not None]

    def granted_by(self, left: int) -> int:
        """Return the latest start of the grant that lets its lease expire by `left`, on `Clock`'s scale."""
        if left >= self._free_from or left >= OPEN:
            return OPEN
        now = self._clock.time(left)
        over = [length for begins, length in self._last if begins <= left and self._clock.time(begins) + length <= now]
        return self._clock.last(now - min(over)) if over else NEVER_BEFORE


def leases(operations: Sequence[Operation], clock: Clock, clock_error: float) -> dict[int, list[Lease]]:
    """Return the leases of a key's acknowledged grants, by token. Only an invalid history has several for one token."""
    moves: dict[int | None, list[Operation]] = {}
    for operation in operations:
        if operation.f in ("release", "renew"):
            moves.setdefault(operation.token, []).append(operation)
    found: dict[int, list[Lease]] = {}
    for grant in operations:
        if grant.f == "acquire" and grant.outcome == "ok" and grant.token is not None:
            lease = Lease(grant, moves.get(grant.token, ()), clock, clock_error)
            found.setdefault(grant.token, []).append(lease)
    return found


def unreliable(events: Sequence[Event]) -> Iterator[tuple[int, int]]:
    """Yield the position ranges in which a fault can have made clocks run faster than declared.

    A fault that slows clocks does so only when it is healed and they jump forward.
    """
    for fault in fault_intervals.active(events):
        begins = fault.heals if fault.slow else fault.begins
        if "clock_error" in fault.breaks and begins < OPEN:
            yield begins, fault.ends
