"""Tells whether a majority must serve although it needs a node that has only just returned.

Under a `fixed` quorum it must. A quorum that `shrinks` needs a majority of the group that last served. If the promise
is not declared, the history decides: a cluster that has served after such a swap has shown that its quorum is fixed.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Iterator
from functools import cached_property

from checker.faults.exemptions import Exemptions
from checker.faults.fault_scope import Impact, by_period
from checker.faults.traits import Exit, kinds_with, traits
from checker.history import History, Operation
from checker.intervals import IntervalIndex, between
from checker.promises import Quorum

#: A node that leaves in these ways tells its group, which shrinks at once.
_GRACEFUL = kinds_with(Exit.GRACEFUL)


class Quorums:
    def __init__(self, history: History, exemptions: Exemptions) -> None:
        self._history = history
        self._promises = exemptions.promises
        self._impacts = exemptions.impacts

    @cached_property
    def kind(self) -> Quorum | None:
        """The kind of quorum that is declared or shown; None if it is not known."""
        return self._promises.quorum or ("fixed" if any(map(self._served_after_swap, self._absences)) else None)

    def swap_before(self, time: int) -> Impact | None:
        """Return the fault that left at most half of the group that had last served by `time` (ns); else None."""
        begun = bisect_right(self._grants, time, key=_began)
        served_ns = self._grants[begun - 1].invoke.time if begun else 0
        outages = self._outages.overlapping(0, time)
        leaving = [one for one in outages if one.start > served_ns]
        absent = _nodes([one for one in outages if one.start <= served_ns <= one.heals])
        absent |= _nodes([one for one in leaving if one.kind in _GRACEFUL])
        # A node that has not served since its return may not have been a member.
        returned = [one for one in outages if one.heals < served_ns]
        unsure = {node for one in returned for node in one.nodes if not self._has_served(node, one.heals, time)}
        members = self._impacts.servers - len(absent)
        stayed = self._impacts.servers - len(absent | unsure | _nodes(leaving))
        return outages[-1] if outages and 2 * stayed <= members else None

    def _served_after_swap(self, fault: Impact) -> bool:
        """Return whether the fault halved a group that had served, and a lock was granted all the same."""
        if fault.kind in _GRACEFUL:
            return False
        active = [one for one in self._outages.overlapping(fault.start, fault.start) if one.start < fault.start]
        absent = [one for one in active if one in self._absences and one.heals > fault.start]
        if not absent or any(one.kind in _GRACEFUL and one.start > absent[0].start for one in active):
            return False
        members = self._impacts.servers - len(_nodes(absent))
        if 2 * (members - len(fault.nodes - _nodes(absent))) > members:
            return False
        has_shrunk = any(self._grants_during(absent[-1], fault.start))
        return has_shrunk and any(self._grants_during(fault, fault.heals))

    def _grants_during(self, fault: Impact, end: int) -> Iterator[Operation]:
        grants = between(self._grants, fault.start, end, _began)
        return (grant for grant in grants if grant.index > fault.injected_at and grant.last_time < end)

    def _has_served(self, node: str, start: int, end: int) -> bool:
        return any(grant.node == node and grant.last_time <= end for grant in between(self._grants, start, end, _began))

    @cached_property
    def _outages(self) -> IntervalIndex[Impact]:
        return by_period(one for one in self._impacts.all if one.outage)

    @cached_property
    def _absences(self) -> list[Impact]:
        """The faults that take nodes out of their cluster."""
        return [one for one in self._impacts.all if one.outage and one.nodes and traits(one.kind).topology]

    @cached_property
    def _grants(self) -> list[Operation]:
        return [call for call in self._history.operations if (call.f, call.outcome) == ("acquire", "ok")]


def _nodes(faults: Collection[Impact]) -> set[str]:
    return {node for fault in faults for node in fault.nodes}


def _began(call: Operation) -> int:
    return call.invoke.time
