"""Uses the replies that clients received to find which client certainly held a key during an operation."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from functools import cached_property
from operator import attrgetter

from checker.history import Operation
from checker.lock.grant_intervals import LeaseTerms, by_time, calls_by_grant, is_stray
from checker.lock.token_order_exclusion import Hold, Moment

_END = attrgetter("end")


class Holders:
    """The periods in which clients held one key, sorted by when each grant was first observed.

    `permits` is the number of clients that may hold a semaphore at once.
    """

    def __init__(self, operations: Sequence[Operation], terms: LeaseTerms, *, permits: int = 1) -> None:
        self._permits = permits
        self._operations = operations
        self._uses = calls_by_grant(operations)
        self._terms = terms
        #: The acquires of `holds`, which take much longer to compute.
        self.grants = sorted((one for one in operations if one.index in self._uses and one.settled is None), key=_END)

    @cached_property
    def holds(self) -> list[Hold]:
        return sorted(by_time(self._operations, self._terms), key=lambda hold: hold.shown)

    @cached_property
    def _shown(self) -> list[Moment]:
        return [hold.shown for hold in self.holds]

    def hold(self, grant: Operation) -> Hold:
        return self.holds[bisect_left(self.grants, grant.end, key=_END)]

    def is_latest(self, grant: Operation, call: Operation) -> bool:
        """Return whether no other grant was observed between this one and the start of `call`."""
        return bisect_left(self.grants, call.index, key=_END) <= bisect_right(self.grants, grant.end, key=_END)

    def grant(self, hold: Hold) -> Operation:
        return self._operations[hold.grant]

    def uses(self, hold: Hold) -> Sequence[Operation]:
        return self.calls(self.grant(hold))

    def calls(self, grant: Operation) -> Sequence[Operation]:
        own = self._uses[grant.index]
        return [one for one in own if not is_stray(one, grant, own)]

    def after(self, hold: Hold, during: Operation) -> Operation | None:
        """Return the acquire of another client that certainly held the lock throughout the call `during`, or None.

        Only grants that exclude `hold` count: they were observed after it, are not read locks beside a read lock, and
        together took all permits of a semaphore.
        """
        assert during.completion is not None
        began, ended = (during.invoke.time, during.index), (during.completion.time, during.end)
        taken = 0
        for other in self.holds[bisect_right(self._shown, hold.shown) : bisect_left(self._shown, began)]:
            grant = self.grant(other)
            rival = grant.process != self.grant(hold).process and not (hold.shared and other.shared)
            taken += rival and other.over(other.asked) > ended
            if taken == self._permits:
                return grant
        return None

    def beside(self, hold: Hold, before: Operation) -> Iterator[tuple[Operation, int]]:
        """Yield other clients' grants between `hold` and the call `before`, and until when (ns) each surely lasted."""
        began = before.invoke.time, before.index
        for other in self.holds[bisect_right(self._shown, hold.shown) : bisect_left(self._shown, began)]:
            if self.grant(other).process != self.grant(hold).process:
                yield self.grant(other), min(began, other.over(other.asked))[0]

    def successor(self, hold: Hold, before: Operation) -> Operation | None:
        """Return another client's acquire that proves that `hold` had ended when the call `before` began, or None.

        That acquire began after `hold` was observed, and its grant was observed before the call began. The lock must be
        exclusive.
        """
        began = before.invoke.time, before.index
        later = self.holds[bisect_right(self._shown, hold.shown) : bisect_left(self._shown, began)]
        grants = (self.grant(other) for other in later if other.asked > hold.shown)
        return next((one for one in grants if one.process != self.grant(hold).process), None)
