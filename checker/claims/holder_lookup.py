"""Uses the replies that clients received to find which client certainly held a key during an operation."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence

from checker.history import Operation
from checker.lock.grant_intervals import LeaseTerms, by_time, calls_by_grant, is_stray
from checker.lock.token_order_exclusion import Hold


class Holders:
    """The periods in which clients held one key, sorted by when each grant was first observed.

    Set `alone` for an exclusive lock, where each grant ends the previous one.
    """

    def __init__(self, operations: Sequence[Operation], terms: LeaseTerms, *, alone: bool = True) -> None:
        self._alone = alone
        self._operations = operations
        self._uses = calls_by_grant(operations)
        self.holds = sorted(by_time(operations, terms), key=lambda hold: hold.shown)
        self._shown = [hold.shown for hold in self.holds]

    def grant(self, hold: Hold) -> Operation:
        return self._operations[hold.grant]

    def uses(self, hold: Hold) -> Sequence[Operation]:
        grant = self.grant(hold)
        own = self._uses[grant.index]
        return [one for one in own if not is_stray(one, grant, own)]

    def after(self, hold: Hold, during: Operation) -> Operation | None:
        """Return the acquire of another client that certainly held the lock throughout the call `during`, or None.

        Only grants observed after `hold` count. The result is always None if the lock is not exclusive.
        """
        if not self._alone:
            return None
        assert during.completion is not None
        began, ended = (during.invoke.time, during.index), (during.completion.time, during.end)
        for other in self.holds[bisect_right(self._shown, hold.shown) : bisect_left(self._shown, began)]:
            grant = self.grant(other)
            if other.over(other.asked) > ended and grant.process != self.grant(hold).process:
                return grant
        return None

    def successor(self, hold: Hold, before: Operation) -> Operation | None:
        """Return another client's acquire that proves that `hold` had ended when the call `before` began, or None.

        That acquire began after `hold` was observed, and its grant was observed before the call began.
        """
        began = before.invoke.time, before.index
        later = self.holds[bisect_right(self._shown, hold.shown) : bisect_left(self._shown, began)]
        grants = (self.grant(other) for other in later if other.asked > hold.shown)
        return next((one for one in grants if self._alone and one.process != self.grant(hold).process), None)
