"""Decides when the fault of one client can affect the calls of another.

1. *A shared key.* The faulty client has called on the same key. It may have left an entry, or owe the server an answer.
2. *A blocked server.* The fault stopped its client in the middle of something, and left its connections open. An open
   transaction can then block every key. Any later grant shows that it does not.
3. *Peers.* The clients form the cluster themselves, so each is also a server.

Any other client is *uninvolved*, and its faults exempt nothing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property

from checker.faults.fault_scope import CLOCKS, FOREVER, Impact, Impacts
from checker.faults.grant_evidence import completed
from checker.faults.traits import Reach, traits
from checker.grouping import grouped
from checker.intervals import Interval, IntervalIndex, Postponements, between, indexed
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import Operation
from checker.promises import Promises


class InvolvedClients:
    """The rules for one history. All times are in nanoseconds."""

    def __init__(self, promises: Promises, impacts: Impacts, operations: Sequence[Operation]) -> None:
        self._promises = promises
        self._impacts = impacts
        self._operations = operations

    def on_key(self, call: Operation) -> set[int]:
        """Return the clients that had called on this call's key when it ended, including its own."""
        return {client for client, first in self._first_calls[call.key].items() if first <= call.last_time}

    def may_affect_all(self, fault: Impact) -> bool:
        """Return whether a fault can affect clients that share no key with its targets."""
        if fault.clients is None or fault.of_peers:
            return True
        if fault.closes or fault.kind in CLOCKS:
            return False
        if traits(fault.kind).reach is Reach.REQUEST:  # it has met a request, if only one from the background
            return True
        return any(self._busy[client].overlapping(fault.start, fault.heals) for client in fault.clients)

    def affects_until(self, fault: Impact, call: Operation) -> int | None:
        """Return until when a fault can hold up the call; None if it hit only uninvolved clients."""
        if self.on_key(call).intersection(fault.clients or ()):
            return fault.delivered
        return self._affects_all_until(fault)

    def troubled_until(self, call: Operation) -> int | None:
        """Return the latest `affects_until` of the faults that began before the call ended, however slight."""
        concerned = self._troubles.keys() & {None, *self.on_key(call)}
        ends = (self._troubles[client].last_end(call.last_time) for client in concerned)
        return max((end for end in ends if end is not None), default=None)

    def served_during(self, fault: Impact, client: int | None = None) -> int:
        """Return when a client, by default any, first got a lock that it had asked for under the fault; or FOREVER."""
        for grant in between(self._grants, fault.in_effect, fault.heals, lambda grant: grant.invoke.time):
            if client in (None, self._impacts.client(grant)):
                return grant.last_time
        return FOREVER

    def _affects_all_until(self, fault: Impact) -> int | None:
        if fault.clients is None or fault.of_peers:
            return fault.delivered
        if self.may_affect_all(fault):
            return min(fault.delivered, self.served_during(fault))
        return None

    @cached_property
    def _troubles(self) -> dict[int | None, Postponements]:
        """The periods of each client's faults and, under None, those in which a fault can affect any client."""
        periods: defaultdict[int | None, list[Interval]] = defaultdict(list)
        for fault in (*self._impacts.all, *self._impacts.by_id.values()):
            for client in fault.clients or ():
                periods[client].append((fault.start, fault.delivered))
            if (until := self._affects_all_until(fault)) is not None:
                periods[None].append((fault.start, until))
        return {client: Postponements(own) for client, own in periods.items()}

    @cached_property
    def _first_calls(self) -> defaultdict[str, dict[int, int]]:
        """By key: when each client first called on it."""
        first: defaultdict[str, dict[int, int]] = defaultdict(dict)
        for call in self._operations:
            first[call.key].setdefault(self._impacts.client(call), call.invoke.time)
        return first

    @cached_property
    def _grants(self) -> list[Operation]:
        return [call for call in self._operations if (call.f, call.outcome) == ("acquire", "ok")]

    @cached_property
    def _busy(self) -> defaultdict[int, IntervalIndex[Interval]]:
        """By client: when it had a call open, or a grant that its library keeps alive in the background."""
        released: dict[int, int] = {}
        if self._promises.lease in ("renewed", "session"):
            for calls in grouped(self._operations, lambda call: call.key).values():
                for grant, releases in calls_by_grant(calls, ("release",)).items():
                    released[grant] = max(map(completed, releases), default=FOREVER)
        busy: defaultdict[int, IntervalIndex[Interval]] = defaultdict(lambda: indexed(()))
        for client, calls in grouped(self._operations, self._impacts.client).items():
            busy[client] = indexed((call.invoke.time, released.get(call.index, completed(call))) for call in calls)
        return busy
