"""The verifier's model of time: how long a lease lasts within the declared clock error.

History positions are too coarse for leases, because seconds may pass between two events. So the verifier uses
*moments*: the event at position k and time T (ns) is the moment T + k, and the integers between two events are the
nanoseconds between them. Moments keep the order of events, and each moment corresponds to a time.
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
    """Converts history positions and times (ns) to moments. An event's moment is its time plus its position."""

    def __init__(self, events: Sequence[Event]) -> None:
        self._times = [event.time for event in events]
        self._numbers = [event.time + place for place, event in enumerate(events)]

    def number(self, event: int) -> int:
        """Return the moment (time plus position) of the event at this history position.

        The position may be past the last event, for an operation whose outcome was resolved from the nodes' log.
        """
        if event >= OPEN or not self._numbers:
            return OPEN
        return self._numbers[event] if event < len(self._numbers) else self._numbers[-1] + 1

    def time(self, moment: int) -> int:
        return moment - (bisect_right(self._numbers, moment) - 1)

    def last(self, time: int) -> int:
        """Return the latest moment that corresponds to `time` (ns)."""
        return time + bisect_right(self._times, time) - 1

    def numbered(self, operations: Sequence[Operation]) -> list[Operation]:
        return [
            msgspec.structs.replace(one, index=self.number(one.index), end=self.number(one.end)) for one in operations
        ]


class Lease:
    """Computes when a grant's lease can expire at the earliest, from the `operations` that use its token.

    Their `index` and `end` must be moments (`Clock.numbered`). Only the last lease counts. A successful renewal
    replaces the previous lease, no earlier than its invocation; a renewal of unknown outcome may have done so. Any of
    several concurrent renewals may have been the last.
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

    def earliest_end_ns(self) -> int:
        """Return the time (ns) before which the lease cannot expire on a reliable clock."""
        return min((self._clock.time(begins) + length for begins, length in self._last), default=OPEN)

    def granted_by(self, left: int) -> int:
        """Return the latest moment at which the grant can have started if its lease expired by the moment `left`."""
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
    """Yield the ranges of history positions in which a fault may have made clocks run faster than declared.

    For a fault that slows clocks, the range starts only when it is healed, because the clocks then jump forward.
    """
    for fault in fault_intervals.active(events):
        begins = fault.heals if fault.slow else fault.begins
        if "clock_error" in fault.breaks and begins < OPEN:
            yield begins, fault.ends
