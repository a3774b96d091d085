"""Finds the periods in which a client can hold nothing, because its servers have not heard from it for too long.

A client that is paused or cut off renews nothing. So its locks and its places in queues must expire, and the fault
explains no refusal from then until it is healed. Afterwards a delayed request or a renewal may take the lock again.

1. The lock must promise an expiry. A session without a declared timeout may last as long as its connection.
2. The client must really be silent. A proxy does not cut off a client that has found a route around it.
3. The timeout runs from the last message that another fault may have delayed, and again after a restart or failover.
4. Only a session ends everything that its client has begun. A lease does not cover a call that the fault interrupted:
   the server may grant it later, or keep its transaction open.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property

from checker.bounds import SETTLE_NS
from checker.faults.affected_clients import CLIENT
from checker.faults.causes import latest_expiry_ns
from checker.faults.fault_scope import FOREVER, Impact, by_period
from checker.faults.grant_evidence import completed
from checker.faults.tolerated_faults import ToleratedFaults
from checker.faults.traits import Topology, traits
from checker.grouping import grouped
from checker.intervals import Interval, IntervalIndex, between
from checker.operations import Operation


class SilentHolders:
    """The rules for one history. `lease_ends_by` and `round_trips` are those of `Exemptions`. Times are in ns."""

    def __init__(
        self,
        tolerated: ToleratedFaults,
        lease_ends_by: Callable[[Operation, int, int], int],
        round_trips: Mapping[int, Sequence[Interval]],
    ) -> None:
        self._tolerated = tolerated
        self._lease_ends_by = lease_ends_by
        self._promises = tolerated.promises
        self._impacts = tolerated.impacts
        self._operations = tolerated.operations
        self._round_trips = round_trips

    def expired(self, calls: Sequence[Operation], until: int, grace_ns: int) -> Iterator[Interval]:
        """Yield the periods in which an acquire can hold nothing. `calls` are that acquire and those on its grant."""
        acquire = calls[0]
        silences = self._silences.get(self._impacts.client(acquire))
        if silences is None:
            return
        lease_ns = None if acquire.lease_ns is None else max(call.lease_ns or 0 for call in calls)
        # Servers look for silent clients only now and then: ZooKeeper does so every 2 s.
        life_ns = latest_expiry_ns(self._promises, lease_ns) + SETTLE_NS + grace_ns
        for silence in silences.overlapping(acquire.invoke.time, until):
            is_interrupted = any(call.invoke.time <= silence.in_effect <= completed(call) for call in calls)
            if is_interrupted and self._promises.lease != "session":
                continue
            expiry = self._lease_ends_by(acquire, self._last_heard(acquire, silence), life_ns)
            if expiry < silence.heals:
                yield expiry, silence.heals

    def session_end(self, fault: Impact, waiter: Operation) -> int:
        """Return when the sessions that a fault has silenced no longer block a waiter; FOREVER if they may go on."""
        if self._promises.session_timeout_s is None:
            return FOREVER
        if not all(self._is_silenced(client, fault) for client in fault.clients or ()):
            return FOREVER
        return self._lease_ends_by(waiter, fault.in_effect, latest_expiry_ns(self._promises, None))

    def _last_heard(self, call: Operation, silence: Impact) -> int:
        """Rule 3: return when the last message that the client had sent before its silence has arrived."""
        heard = silence.in_effect
        for fault in self._impacts.delaying(call, silence.heals, since=heard):
            if fault.start > heard or fault.closes or self._tolerated.spares(call, fault):
                continue
            if fault.lag < FOREVER:
                heard += fault.lag
            elif fault.delivered < silence.heals:  # otherwise it delivers nothing during the silence
                heard = max(heard, fault.delivered)
            elif fault.clients is None:  # a server that is only degraded may still deliver at any time
                return silence.heals
        return heard

    @cached_property
    def _silences(self) -> dict[int, IntervalIndex[Impact]]:
        """By client: the faults that kept it from all servers."""
        if self._promises.lease == "session" and self._promises.session_timeout_s is None:
            return {}
        found: dict[int, list[Impact]] = {}
        for fault in self._impacts.all:
            for client in fault.clients or ():
                if self._is_silenced(client, fault):
                    found.setdefault(client, []).append(fault)
        return {client: by_period(faults) for client, faults in found.items()}

    def _is_silenced(self, client: int, fault: Impact) -> bool:
        """Rule 2."""
        if fault.of_peers:  # it also takes out a server, perhaps the one that ends leases
            return False
        if fault.kind == "client-pause":
            return True
        grants = self._grants.get(client, [])
        if any(grant.last_time < fault.heals for grant in between(grants, fault.in_effect, fault.heals, _began)):
            return False
        if fault.kind == "client-disconnect":
            earlier = bisect_left(grants, fault.start, key=_began)
            return not earlier or self._passed_proxy(client, grants[earlier - 1])
        if traits(fault.kind).topology is not Topology.CUT or self._tolerated.timeline.entries:
            return False
        unreached = {target for source, target in fault.cuts if source == f"{CLIENT}{client}"}
        return len(unreached & fault.nodes) >= self._impacts.servers

    def _passed_proxy(self, client: int, grant: Operation) -> bool:
        """Return whether the acquire went through its client's proxy, as is assumed if no requests were recorded."""
        if not self._round_trips:
            return True
        return any(grant.invoke.time <= sent <= grant.last_time for sent, _ in self._round_trips.get(client, ()))

    @cached_property
    def _grants(self) -> dict[int, list[Operation]]:
        grants = (call for call in self._operations if (call.f, call.outcome) == ("acquire", "ok"))
        return grouped(grants, self._impacts.client)


def _began(call: Operation) -> int:
    return call.invoke.time
