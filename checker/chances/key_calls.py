"""The calls on one key, indexed for the few moments at which a fault met them."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from functools import cached_property
from operator import attrgetter

from checker.chances.occasions import Occasion, answered_at
from checker.faults.exemptions import Exemptions
from checker.intervals import IntervalIndex
from checker.lock.grant_intervals import by_time, calls_by_grant
from checker.lock.token_order_exclusion import Hold
from checker.operations import OPEN, Operation, is_answered

END = attrgetter("end")
#: How many grants on either side of a fault matter: the holder, the next one, and the one that ends its hold.
GRANTS_AROUND = 3


def near(operations: Sequence[Operation], occasions: Sequence[Occasion]) -> list[Operation]:
    """Return the calls on an exclusive lock that are within a few grants of an occasion, with those grants' own."""
    ends = sorted(call.end for call in operations if call.f == "acquire" and call.outcome == "ok")
    moments = {bisect_left(ends, position) for one in occasions for position in (one.began, one.in_effect)}
    places = sorted({place + offset for place in moments for offset in range(-GRANTS_AROUND, GRANTS_AROUND)})

    def is_near(call: Operation) -> bool:
        following = bisect_left(places, bisect_left(ends, call.index))
        return following < len(places) and places[following] <= bisect_left(ends, answered_at(call))

    calls = {call.index: call for call in operations if is_near(call)}
    uses = calls_by_grant(operations)
    calls |= {own.index: own for index in calls for own in uses.get(index, ())}
    return [calls[index] for index in sorted(calls)]


class KeyCalls:
    def __init__(self, operations: Sequence[Operation], exemptions: Exemptions) -> None:
        self.operations = operations
        self._exemptions = exemptions
        self.acquires = [call for call in operations if call.f == "acquire" and is_answered(call)]
        #: In the order of their answers.
        self.grants = sorted((call for call in self.acquires if call.outcome == "ok"), key=END)

    @cached_property
    def calls(self) -> IntervalIndex[Operation]:
        """All calls, by their history positions."""
        return IntervalIndex(self.operations, lambda call: (call.index, answered_at(call)))

    @cached_property
    def holds(self) -> dict[int, Hold]:
        """How long each grant had to last without any exemption, by its history position."""
        return {self.operations[hold.grant].index: hold for hold in by_time(self.operations, self._exemptions.strict)}

    @cached_property
    def _by_period(self) -> IntervalIndex[Hold]:
        return IntervalIndex(self.holds.values(), lambda hold: (hold.shown[0], hold.over(hold.asked)[0]))

    def holders(self, time_ns: int) -> list[Operation]:
        """Return the grants that had been reported before this time, and had to last beyond it."""
        holds = self._by_period.overlapping(time_ns, time_ns)
        inside = (hold for hold in holds if hold.shown[0] <= time_ns < hold.over(hold.asked)[0])
        return [self.operations[hold.grant] for hold in inside]

    def granted_before(self, position: int) -> list[Operation]:
        """Return the grants that can be in force at a history position: the latest, unless holders share the lock."""
        count = bisect_left(self.grants, position, key=END)
        if not self._exemptions.promises.several:
            return self.grants[max(0, count - 1) : count]
        return [self.grants[count - 1], *self._unreleased.overlapping(position, position)] if count else []

    def granted_next(self, position: int) -> list[Operation]:
        """Return the first grant that was reported after a history position, if there is one."""
        count = bisect_left(self.grants, position, key=END)
        return self.grants[count : count + 1]

    def is_reached_by(self, occasion: Occasion) -> bool:
        """Return whether a fault hit the servers, or a client that held this key or was in a call on it."""
        if occasion.clients is None:
            return True
        client = self._exemptions.impacts.client
        if any(client(call) in occasion.clients for call in self.calls.overlapping(occasion.began, occasion.in_effect)):
            return True
        own = (grant for grant in self.granted_before(occasion.began) if client(grant) in occasion.clients)
        return any(self._released_at[grant.index] > occasion.began for grant in own)

    @cached_property
    def _released_at(self) -> dict[int, int]:
        """The history position of each grant's first release, by that of the grant."""
        uses = self.uses.items()
        return {grant: next((call.index for call in calls if call.f == "release"), OPEN) for grant, calls in uses}

    @cached_property
    def _unreleased(self) -> IntervalIndex[Operation]:
        return IntervalIndex(self.grants, lambda grant: (grant.end, self._released_at[grant.index]))

    def during(self, grants: Sequence[Operation], rival: Operation) -> list[Operation]:
        """Return the calls from the first of the grants until their last call, or the end of the rival's."""
        own = (call for grant in grants for call in self.uses[grant.index])
        return self.calls.overlapping(min(grant.index for grant in grants), max(map(answered_at, (rival, *own))))

    @cached_property
    def uses(self) -> dict[int, list[Operation]]:
        """The releases, renewals and checks of each grant, by its history position."""
        return calls_by_grant(self.operations)
