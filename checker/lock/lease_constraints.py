"""Expresses leases as constraints on a linearization: an unreleased grant does not end before its lease can expire.

`checker.lock.sweep` places each grant's start (`enter`) and end (`exit`) in a *gap* between two consecutive events.
That is too coarse for leases, because a gap may last seconds. So the events are renumbered: the key's k-th event, at
time T, gets the number T + k. Each gap between these numbers stands for one nanosecond of one original gap, the order
of moments is preserved, and `checker.lock.sweep` applies unchanged.

A lease that begins at `enter` ends no earlier than `enter + length * (1 - e)`, where e is the declared clock error. A
renewal at r replaces this with `r + length * (1 - e)` for its own length, and r may be as early as its invoke. Any of
several concurrent renewals may have been the last, as may any renewal of unknown outcome, so the earliest of their ends
counts. A release of unknown outcome may end the grant at any time after its invoke. A successful release did end it, so
its lease adds no constraint.

What remains is `earliest end(enter) <= exit`, which is monotonic in `enter` and so equivalent to `enter <= g(exit)` for
a monotonic function g. A grant to an acquire of unknown outcome has no lease to honour: its client was never told, so
the service may have revoked it.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from checker.lock.operation_index import OperationIndex
from checker.operations import OPEN, Operation

#: A bound that no moment satisfies.
NEVER_BEFORE = -2


class Lease(NamedTuple):
    """The minimum duration of one grant.

    The grant's final lease comes from its acquire or from a renewal, and the history may not show which. `ends` lists
    the candidates, as (earliest start position, length in ns); none starts before the grant. `released` is the first
    position at which the grant may have been released.
    """

    grant: Operation
    ends: tuple[tuple[int, int], ...]
    released: int


class Clock(NamedTuple):
    """A time scale for one key's events, on which each event has a distinct value and their order is preserved.

    An event's value is its time in ns plus its index among the key's events. `numbers` has these values, and
    `positions` has the same events' positions in the history.
    """

    positions: Sequence[int]
    numbers: Sequence[int]

    def time(self, moment: int) -> int:
        return moment - (bisect_right(self.numbers, moment) - 1)

    def last_at(self, time: int) -> int:
        """Return the largest value on this clock's scale that corresponds to `time` (ns)."""
        low, high = 0, len(self.numbers)
        while low < high:
            middle = (low + high) // 2
            if self.numbers[middle] - middle <= time:
                low = middle + 1
            else:
                high = middle
        return time + low - 1

    def start(self, time: int) -> int:
        """Return the value on this clock's scale that lies just before all events at or after `time` (ns)."""
        return self.last_at(time - 1) + 1

    def placed(self, moment: int, times: Sequence[int]) -> tuple[int, int]:
        """Return the last history position at or before `moment`, and the time (ns) of `moment`.

        `moment` is a value on this clock's scale. `times` has the time of every event of the history.
        """
        time, place = self.time(moment), bisect_right(self.numbers, moment)
        following = self.positions[place] if place < len(self.positions) else OPEN
        return min(bisect_right(times, time), following) - 1, time


class TimedOperations(msgspec.Struct, frozen=True):
    """One key's operations with their positions converted to `Clock`'s time scale, and each token's lease."""

    operations: Sequence[Operation]
    clock: Clock
    leases: Mapping[int, Lease]

    @classmethod
    def of(
        cls,
        operations: Sequence[Operation],
        clock_error: float,
        trusted: Callable[[Operation, int], bool] = lambda _, __: True,
    ) -> TimedOperations:
        """Convert the operations' positions to the time scale of `Clock`, and collect their leases.

        A lease is ignored if its length is unknown, or if `trusted(grant, position)` returns False. `position` is that
        of the event that shows the next token, or OPEN if there is none.
        """
        numbered, clock = _numbered(operations)
        return cls(numbered, clock, _leases(numbered, clock_error, trusted))

    def latest_enter(self, token: int, left: int) -> int:
        """Return the latest moment at which the grant of `token` can start if its lease must have expired by `left`.

        Both moments are values on the time scale of `Clock`.
        """
        lease = self.leases.get(token)
        if lease is None or left >= lease.released or left >= OPEN:
            return OPEN
        time = self.clock.time(left)
        enough = [
            length for begins, length in lease.ends if begins <= left and self.clock.time(begins) + length <= time
        ]
        return self.clock.last_at(time - min(enough)) if enough else NEVER_BEFORE


def _numbered(operations: Sequence[Operation]) -> tuple[list[Operation], Clock]:
    events = sorted(
        {
            (event.index, event.time)
            for operation in operations
            for event in (operation.invoke, operation.completion)
            if event is not None
        }
    )
    positions = [position for position, _ in events]
    numbers = [time + place for place, (_, time) in enumerate(events)]

    def numbered(position: int) -> int:
        # A settled operation may end between two events of its key.
        place = bisect_left(positions, position)
        return numbers[place] if place < len(numbers) else OPEN

    stamped = [
        msgspec.structs.replace(operation, index=numbered(operation.index), end=numbered(operation.end))
        for operation in operations
    ]
    return stamped, Clock(positions, numbers)


def _leases(
    operations: Sequence[Operation], clock_error: float, trusted: Callable[[Operation, int], bool]
) -> dict[int, Lease]:
    """Return the lease of each token that has a successful acquire but no successful release."""
    moves: dict[int, list[Operation]] = {}
    for operation in operations:
        if operation.f in ("release", "renew") and operation.outcome != "fail" and operation.token is not None:
            moves.setdefault(operation.token, []).append(operation)
    leases: dict[int, Lease] = {}
    over = OPEN
    for evidence in reversed(OperationIndex.of(operations).token_evidence):
        until = over
        shown = None if evidence.first_shown is None else evidence.first_shown.completion
        over = over if shown is None else shown.index
        if evidence.grant is None or evidence.release is not None or not trusted(evidence.grant, until):
            continue
        of_token = moves.get(evidence.token, [])
        lease = lease_of(evidence.grant, of_token, clock_error)
        if lease.ends:
            leases[evidence.token] = lease
    return leases


def lease_of(grant: Operation, moves: Sequence[Operation], clock_error: float) -> Lease:
    """Return the grant's lease, given `moves`: its releases and renewals that may have taken effect."""
    released = min((move.index for move in moves if move.f == "release"), default=OPEN)
    renewals = [move for move in moves if move.f == "renew" and move.outcome == "ok"]
    unknown = [move for move in moves if move.f == "renew" and move.outcome != "ok"]
    begun = max((renewal.index for renewal in renewals), default=grant.index)
    last = [(begun, one.lease_ns) for one in renewals or [grant] if one.end > begun]
    last += [(max(begun, one.index), one.lease_ns) for one in unknown]
    ends: list[tuple[int, int]] = []
    for begins, length in last:
        if length is None:
            # A lease of unknown length may end at any time.
            released = min(released, begins)
        else:
            ends.append((begins, int(length * (1 - clock_error))))
    return Lease(grant, tuple(ends), released)
