"""Recognises the faults that a lock promises to serve through, and says how long the service may take to adjust.

A call's client must be served in spite of faults if all of these hold:

1. Together they take out only a minority, and the lock `survives` that. If they take out the leader, or the leader is
   not known, it must also survive a failover. Independent servers need none.
2. They spare the client and its own server. Behind a balancer, that server is not known.
3. They leave no doubt about who is out. A one-way or partial cut stops some correct services for as long as it lasts.

A shifted wall clock takes out no server of a lock that declares `clock: monotonic`. Otherwise a slight shift of a
follower takes out at most that follower. A larger one may keep ending sessions and leases for as long as it lasts,
which explains errors, but not that a free lock is refused.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from checker.bounds import DETECTION_NS, FAILOVER_NS_MAX, LONG_NS, SETTLE_NS
from checker.faults.affected_clients import CLIENT
from checker.faults.fault_scope import CLOCKS, FOREVER, Impact, Impacts
from checker.faults.traits import Topology, traits
from checker.intervals import IntervalIndex, between, indexed
from checker.operations import LOST, Operation, refused
from checker.promises import Promises
from checker.timeline import Timeline


@dataclass(frozen=True)
class ToleratedFaults:
    """The rules for one history. `independent` is set if the servers elect no leader."""

    promises: Promises
    impacts: Impacts
    timeline: Timeline
    elections: IntervalIndex[tuple[int, int]]
    independent: bool
    recovery_ns: int
    operations: Sequence[Operation]

    def is_ignored_clock(self, fault: Impact) -> bool:
        """Return whether the fault shifts a server's clock that the lock's leases do not follow."""
        return fault.wall_clock and self.promises.clock == "monotonic"

    def is_slight_shift(self, fault: Impact) -> bool:
        """Return whether the fault shifts only followers' wall clocks, by less than any failure detector notices."""
        return fault.lag < DETECTION_NS and self.is_followers_shift(fault)

    def is_followers_shift(self, fault: Impact) -> bool:
        """Return whether the fault shifts only followers' wall clocks, by a known amount."""
        return fault.wall_clock and fault.lag < FOREVER and self._spares_leaders(fault)

    def slight_shifts_ns(self, faults: Sequence[Impact]) -> int:
        """Return by how much (ns) the slight shifts among the faults can move the end of a lease."""
        return sum(fault.lag for fault in faults if self.is_slight_shift(fault) and not self.is_ignored_clock(fault))

    def must_serve(self, call: Operation, faults: Sequence[Impact]) -> bool:
        """Return whether the lock promises to serve the call's client while all these faults are active."""
        outages = [fault for fault in faults if not self.is_ignored_clock(fault)]
        if not outages:
            return True
        clean = (self._is_clean(fault) or (refused(call) and self.is_followers_shift(fault)) for fault in outages)
        if "minority" not in self.promises.survives or not all(clean):
            return False
        out = {node for fault in outages for node in fault.nodes}
        if self.impacts.no_majority_without(out):
            return False
        if self.independent:  # every client asks all servers
            return True
        if call.node is None or call.node in out or call.node in self.timeline.entries:
            return False
        spares_leader = bool(self.timeline.leaders) and not any(fault.quorum for fault in outages)
        return spares_leader or "failover" in self.promises.survives

    def is_bystander(self, call: Operation, faults: Sequence[Impact]) -> bool:
        """Return whether the faults touched nothing that the call needs: only followers that it does not use."""
        if self.elections.overlapping(faults[0].start, call.last_time + SETTLE_NS):
            return False
        outages = [fault for fault in faults if not self.is_ignored_clock(fault)]
        if outages and (self.promises.connects_to == "any" or not self.timeline.leaders):
            return False
        return not any(fault.quorum for fault in outages) and self.must_serve(call, outages)

    def spares(self, call: Operation, fault: Impact) -> bool:
        """Return whether the fault holds up no request of the caller: it hit only followers that it does not use."""
        if fault.quorum or not self.timeline.leaders:
            return False
        return self._is_pinned and self.must_serve(call, [fault])

    def unaffected_since(self, call: Operation, faults: Sequence[Impact]) -> int | None:
        """Return since when (ns) the call's node served others in spite of bystanders' faults; None if not shown.

        A faulty node that was asked for the same key is no bystander: it may have left an entry, or lost a release.
        """
        if not (self._is_pinned and self.is_bystander(call, faults)):
            return None
        if self.next_served(call.node, max(faults[0].start, call.last_time - LONG_NS)) > call.last_time + SETTLE_NS:
            return None
        faulty = {node for fault in faults for node in fault.nodes}
        if not all(map(self._spares_leaders, faults)):  # `is_bystander` ignores a clock that leases do not follow
            return None
        if any(self._asked_during(call.key, node, faults[0].start, call.last_time) for node in faulty):
            return None
        return self.next_served(call.node, max(faults[0].start, call.invoke.time - SETTLE_NS))

    def next_served(self, node: str | None, since: int) -> int:
        """Return when (ns) the node answered the first prompt grant that was asked for after `since`; else FOREVER."""
        grants = between(self._prompt_grants[node], since, FOREVER, lambda grant: grant.invoke.time)
        return next((grant.last_time for grant in grants), FOREVER)

    def next_answer(self, waiter: Operation, since: int) -> int:
        """Return when (ns) a node that the waiter can use first served a call that began after `since`, or FOREVER."""
        calls = between(self.operations, since, waiter.last_time, lambda call: call.invoke.time)
        usable = (call for call in calls if call.node == waiter.node or not self._is_pinned)
        served = (call for call in usable if call.outcome == "ok" and call.f != LOST and is_prompt(call))
        return next((call.last_time for call in served), FOREVER)

    def _asked_during(self, key: str, node: str, start: int, end: int) -> bool:
        calls = self._by_key_and_node.get((key, node))
        return calls is not None and bool(calls.overlapping(start, end))

    @cached_property
    def _by_key_and_node(self) -> dict[tuple[str, str | None], IntervalIndex[tuple[int, int]]]:
        periods = defaultdict(list)
        refusing = {call.key for call in self.operations if call.outcome != "ok" or not is_prompt(call)}
        for call in self.operations:
            if call.key in refusing:
                periods[call.key, call.node].append((call.invoke.time, call.last_time))
        return {place: indexed(own) for place, own in periods.items()}

    @cached_property
    def _prompt_grants(self) -> defaultdict[str | None, list[Operation]]:
        grants = defaultdict(list)
        for call in self.operations:
            if (call.f, call.outcome) == ("acquire", "ok") and is_prompt(call):
                grants[call.node].append(call)
        return grants

    @cached_property
    def _is_pinned(self) -> bool:
        """Whether clients use their own nodes. The client of a session usually picks one, unless that is declared."""
        if self.promises.connects_to is not None:
            return self.promises.connects_to == "assigned"
        bypassed = (self._granted_through(fault) for fault in self.impacts.all if traits(fault.kind).topology)
        return self.promises.lease != "session" and not any(bypassed)

    def has_adjusted(self, call: Operation, served: Operation, faults: Sequence[Impact]) -> bool:
        """Return whether the service had adjusted to the faults: none has changed since the caller was `served`.

        Independent servers do not adjust, because none of them learns of the grants that it has missed.
        """
        felt = [fault for fault in faults if not self.is_ignored_clock(fault)]
        if self._may_be_independent or any(fault.kind in CLOCKS for fault in felt):
            return False
        active = [fault for fault in felt if fault.end >= served.invoke.time]
        unchanged = all(fault.injected_at < served.index and call.last_time < fault.heals for fault in active)
        return unchanged and self.must_serve(call, active)

    def failed_over_by(self, fault: Impact) -> int:
        """Return the time (ns) by which the other servers had a leader among them, or should have had one."""
        if self.independent or not fault.outage or (self.timeline.leaders and not fault.quorum):
            return fault.start
        seen = (time for _, time in self.elections.overlapping(fault.start, fault.end))
        replaced = (time for time in seen if fault.nodes.isdisjoint(self.impacts.leaders(time, time)))
        return next(replaced, min(fault.end, fault.start + FAILOVER_NS_MAX))

    def transitions(self, fault: Impact, end: int) -> list[tuple[int, int]]:
        """Return the periods (ns) until `end` in which the fault can lose or restart leases.

        A minority that is down does so only as it leaves and as it returns, and so does a slightly shifted clock.
        """
        silent = traits(fault.kind).topology is Topology.DOWN and not self.impacts.no_majority_without(fault.nodes)
        steady = silent or self.is_slight_shift(fault)
        settled = self.failed_over_by(fault) + self.recovery_ns
        if steady and not fault.other_services and "minority" in self.promises.survives and settled < fault.heals:
            return [(fault.start, settled), (fault.heals, end)]
        return [(fault.start, end)]

    @cached_property
    def _may_be_independent(self) -> bool:
        """Whether no server is known to lead, and clients use other servers than their own, as those of Redlock do."""
        if self.timeline.leaders:
            return False
        return self.independent or self.promises.connects_to == "any" or any(map(self._was_bypassed, self.impacts.all))

    def _was_bypassed(self, fault: Impact) -> bool:
        """Return whether a client was granted a lock while the fault kept its own server down."""
        return traits(fault.kind).topology is Topology.DOWN and self._granted_through(fault)

    def _granted_through(self, fault: Impact) -> bool:
        calls = between(self.operations, fault.start, fault.heals, lambda call: call.invoke.time)
        grants = (call for call in calls if call.node in fault.nodes and (call.f, call.outcome) == ("acquire", "ok"))
        return any(fault.injected_at < grant.index and grant.last_time < fault.heals for grant in grants)

    def _spares_leaders(self, fault: Impact) -> bool:
        if fault.stores:  # a store is no follower, and the leader relies on it
            return False
        leaders = self.impacts.leaders(fault.start, fault.end)
        return (self.independent or bool(leaders)) and not leaders & fault.nodes

    def _is_clean(self, fault: Impact) -> bool:
        """Return whether the fault takes its servers out entirely, or only slows them, and touches no others."""
        if fault.clients is not None or not fault.nodes or fault.other_services:
            return False
        topology = traits(fault.kind).topology
        if topology is Topology.DOWN or self.is_slight_shift(fault):
            return True
        if topology is not Topology.CUT:  # no server takes over from a leader that its peers still hear
            return traits(fault.kind).only_slows and self._spares_leaders(fault)
        if any(name.startswith(CLIENT) for link in fault.cuts for name in link):
            return False
        crossing = {link for link in fault.cuts if len(fault.nodes.intersection(link)) == 1}
        whole = 2 * len(fault.nodes) * (self.impacts.servers - len(fault.nodes))
        return len(crossing) == whole and all(fault.nodes.intersection(link) for link in fault.cuts)


def is_prompt(call: Operation) -> bool:
    return call.last_time - call.invoke.time < DETECTION_NS
