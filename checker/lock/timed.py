"""What leases say about the moments of a key: no grant ends, unless it is released, before its lease can be over.

Time makes gaps too coarse: two moments in one gap may be seconds apart. So events are numbered anew: the k-th event of
the key, at time T, gets the number T + k. A gap between such numbers stands for one nanosecond of one gap, moments of
one gap follow each other, and all that `checker.lock.sweep` says of gaps goes on as before.

A lease that began at `enter` ends at `enter + length * (1 - e)` at the earliest, where e is the declared error of the
clocks; a renewal at r replaces this by `r + length * (1 - e)` of its own, and it may take effect as early as it was
invoked. Of renewals that were open at once any may have been the last one, and one of unknown outcome may always have
been, so the least of these ends counts. A release of unknown outcome may end a grant from its invoke on. An ok release
ended it, so then nothing is asked of its lease. What remains is `earliest end(enter) <= exit` with an end that grows
with `enter`: the same as `enter <= g(exit)`. A grant to an acquire of unknown outcome has no lease to be kept: its
client was never told, so the service may have taken it back.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from checker.lock.facts import Facts
from checker.operations import OPEN, Operation

#: No moment at all.
NEVER_BEFORE = -2


class Lease(NamedTuple):
    """What a grant's exit says about its enter. `ends` are (not before, length): of each lease that may have been the
    last one, where in the history it begins at the earliest, if not with the grant, and how long it is in nanoseconds.
    From `released` on the grant may have been released."""

    grant: Operation
    ends: tuple[tuple[int, int], ...]
    released: int


class Clock(NamedTuple):
    """The positions of a key's events, and the numbers in which each stands for a nanosecond of a gap."""

    positions: Sequence[int]
    numbers: Sequence[int]

    def time(self, moment: int) -> int:
        return moment - (bisect_right(self.numbers, moment) - 1)

    def last_at(self, time: int) -> int:
        """The last moment at that time."""
        low, high = 0, len(self.numbers)
        while low < high:
            middle = (low + high) // 2
            if self.numbers[middle] - middle <= time:
                low = middle + 1
            else:
                high = middle
        return time + low - 1

    def start(self, time: int) -> int:
        """A number after all moments before that time, and before all events from then on."""
        return self.last_at(time - 1) + 1

    def placed(self, moment: int, times: Sequence[int]) -> tuple[int, int]:
        """The last gap between events of all keys, at these times, in which the moment can lie, and its own time."""
        time, place = self.time(moment), bisect_right(self.numbers, moment)
        following = self.positions[place] if place < len(self.positions) else OPEN
        return min(bisect_right(times, time), following) - 1, time


class Timed(msgspec.Struct, frozen=True):
    """The operations of one key, their ends numbered by time, and by their tokens the leases that must be kept."""

    operations: Sequence[Operation]
    clock: Clock
    leases: Mapping[int, Lease]

    @classmethod
    def of(
        cls,
        operations: Sequence[Operation],
        clock_error: float,
        trusted: Callable[[Operation, int], bool] = lambda _, __: True,
    ) -> Timed:
        """Leases of None promise nothing, nor do those of grants that are not `trusted` up to the position of the event
        by which a later token was shown (OPEN without any)."""
        numbered, clock = _numbered(operations)
        return cls(numbered, clock, _leases(numbered, clock_error, trusted))

    def latest_enter(self, token: int, left: int) -> int:
        """The last moment at which a grant can begin that ends at the moment `left` at the latest."""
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
        # What was settled may end between the events of its key.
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
    """For each token that an ok acquire got and no ok release ended, what its lease demands."""
    moves: dict[int, list[Operation]] = {}
    for operation in operations:
        if operation.f in ("release", "renew") and operation.outcome != "fail" and operation.token is not None:
            moves.setdefault(operation.token, []).append(operation)
    leases: dict[int, Lease] = {}
    over = OPEN
    for evidence in reversed(Facts.of(operations).token_evidence):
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
    """What a grant demands if these are the releases and renewals of it that may have happened."""
    released = min((move.index for move in moves if move.f == "release"), default=OPEN)
    renewals = [move for move in moves if move.f == "renew" and move.outcome == "ok"]
    unknown = [move for move in moves if move.f == "renew" and move.outcome != "ok"]
    begun = max((renewal.index for renewal in renewals), default=grant.index)
    last = [(begun, one.lease_ns) for one in renewals or [grant] if one.end > begun]
    last += [(max(begun, one.index), one.lease_ns) for one in unknown]
    ends: list[tuple[int, int]] = []
    for begins, length in last:
        if length is None:
            # Whoever knows no length knows no end.
            released = min(released, begins)
        else:
            ends.append((begins, int(length * (1 - clock_error))))
    return Lease(grant, tuple(ends), released)
