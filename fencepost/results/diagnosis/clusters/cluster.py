"""Answers what state a cluster was in during a call: who led, who could reach whom, and who served the call."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Collection, Iterable
from functools import cached_property

from checker import Finding, History, Promises
from checker.faults.affected_clients import CLIENT
from checker.faults.fault_scope import PROBE_NS, is_slight
from checker.faults.traits import Effect, Topology, traits
from checker.history import NEMESIS, OPEN, Event, Operation
from checker.operations import is_answered
from checker.timeline import NANOSECONDS, Leader, Timeline
from checker.verdict import Fault, linked_clients
from fencepost.results.diagnosis.first_violations import shown_at
from nemesis.kinds import MEMBERSHIP, TRANSFER

#: The monitor polls, so a node may have led for this long before the history says so.
LEADER_LAG_S = PROBE_NS / NANOSECONDS
#: No cluster replaces a failed leader sooner.
FAILOVER_MIN_S = 0.15
#: A client has its answer this soon after a node has decided its call.
REPLY_S = 1.0
#: A deposed leader may need this long after a partition to learn of its successor.
REJOIN_S = 1.0


class Cluster:
    """The nodes of one run. Positions are history indexes.

    Each round of a story has its own roles and faults. `shown_s` is the time of the violation, which selects the round.
    """

    def __init__(self, history: History, promises: Promises | None, shown_s: float = math.inf) -> None:
        self.shown_s = shown_s
        self.history = history
        self.promises = promises
        self.timeline = Timeline.of(history.events).with_attempts()
        faults = [fault for fault in self.timeline.faults if traits(fault.kind).group != "clients"]
        severe = [fault for fault in faults if not is_slight(fault.kind, self.timeline.details.get(fault.id, {}))]
        #: The faults of nodes and of their links, in the order in which they began.
        self.faults = severe if severe and severe[0].start_s <= shown_s else faults
        #: The IDs of the slight delays that are left out, because they would hide the other faults.
        self.background = {fault.id for fault in faults} - {fault.id for fault in self.faults}
        self._injected = {fault.id: fault.injected_at for fault in self.timeline.logged}

    @classmethod
    def at(cls, finding: Finding, history: History, promises: Promises | None) -> Cluster:
        """Return the cluster of a violation."""
        events = history.events
        return cls(history, promises, events[shown_at(finding, events)].time / NANOSECONDS if events else math.inf)

    @cached_property
    def nodes(self) -> frozenset[str]:
        """The nodes that the history names. A node without a client, a fault or a leadership is missing."""
        named = {call.node for call in self.history.operations if call.node}
        named.update(leader.node for leader in self.timeline.leaders)
        for fault in self.faults:
            reached = {*fault.targets, *(node for link in fault.cuts for node in link)}
            named.update(reached.difference(self.timeline.other_services(fault)))
        # A partition may cut clients off too.
        return frozenset(name for name in named - self.timeline.entries if not name.startswith(CLIENT))

    @cached_property
    def _round(self) -> list[Event]:
        """The nemesis events of the violation's round, up to the violation."""
        events: list[Event] = []
        for event in self.history.events:
            if event.process == NEMESIS and event.time / NANOSECONDS <= self.shown_s:
                if event.f == "round" and "happened" not in (event.value or {}):
                    events = []
                events.append(event)
        return events

    @property
    def round_start(self) -> int:
        return self._round[0].index if self._round else 0

    @cached_property
    def story_faults(self) -> list[Fault]:
        """The faults that began in the violation's round, before the violation."""
        positions = {event.index for event in self._round}
        return [fault for fault in self.faults if fault.start in positions]

    @cached_property
    def _roles(self) -> dict[str, str]:
        bindings = (event.value for event in self._round if event.f == "role" and event.value)
        return {str(binding.get("node")): str(binding.get("role")) for binding in bindings}

    def named(self, node: str) -> str:
        """Return a node's name for a reader, such as "old (n1)" if the story gives it a role."""
        role = self._roles.get(node, node)
        return node if role == node else f"{role} ({node})"

    @property
    def size(self) -> int:
        return max(self.timeline.nodes or 0, len(self.nodes))

    @property
    def pinned(self) -> bool:
        """Whether each call certainly went to the node that the history names. A driver may choose its own."""
        return not self.timeline.entries and (self.promises is None or self.promises.connects_to == "assigned")

    @cached_property
    def roams(self) -> bool:
        """Whether calls certainly went to other nodes than the history names."""
        if self.timeline.entries or (self.promises is not None and self.promises.connects_to == "any"):
            return True
        succeeded = (call for call in self.history.operations if (call.f, call.outcome) == ("acquire", "ok"))
        return not self.pinned and any(call.node in self.down(self.throughout(call)) for call in succeeded)

    def contact(self, call: Operation) -> str | None:
        """Return the node that a call's client was given; None if there is only one, or if clients choose their own."""
        return None if self.size < 2 or self.roams else call.node

    def in_effect_from(self, fault: Fault) -> int:
        """Return the position from which a fault certainly had its effect."""
        return self._injected.get(fault.id) or OPEN

    def onset_ns(self, fault: Fault) -> int:
        """Return the time at which to show a fault's start.

        A node goes down at some time between the fault's start and its verification, and so after its last answer.
        """
        verified = self._injected.get(fault.id) or fault.start
        begun = (call for call in self.history.operations if call.index < verified)
        answered = (call for call in begun if fault.start < call.end < (fault.healing or OPEN) and is_answered(call))
        stopped = set(fault.targets) if restarts(fault) else self.down([fault])
        own = (call for call in answered if stopped & {call.node, self.server(call)})
        last_ns = max((call.last_time + 1 for call in own), default=round(fault.start_s * NANOSECONDS))
        return min(last_ns, round(self.seconds(verified) * NANOSECONDS))

    def throughout(self, call: Operation) -> list[Fault]:
        """Return the faults that were in effect from the start of a call to its end.

        A fault takes effect before that is verified. So it also counts if the call went on well past the verification.
        """
        begun = (fault for fault in self.timeline.active(call.index, call.index) if fault in self.faults)
        lasting = (fault for fault in begun if call.end < (fault.healing or OPEN))
        return [fault for fault in lasting if self.in_effect_from(fault) < call.index or self._held_up(call, fault)]

    def _held_up(self, call: Operation, fault: Fault) -> bool:
        verified = self.in_effect_from(fault)
        return verified < call.end and self.seconds(verified) + REPLY_S < call.last_time / NANOSECONDS

    def between(self, start: int, end: int) -> list[Fault]:
        """Return the faults that were active at any time between two positions."""
        return [fault for fault in self.faults if fault.start <= end and start <= (fault.end or OPEN)]

    @staticmethod
    def down(faults: Collection[Fault]) -> set[str]:
        return {node for fault in faults if traits(fault.kind).topology is Topology.DOWN for node in fault.targets}

    def side(self, node: str, faults: Collection[Fault]) -> set[str]:
        """Return the nodes that could exchange messages with `node` under these faults, directly or through others."""
        running = self.nodes - self.down(faults)
        cuts = {link for fault in faults if self._cuts_all_ports(fault) for link in fault.cuts}
        links = {(source, target) for source in running for target in running} - cuts
        return _reached(node, links) & _reached(node, {(target, source) for source, target in links})

    def lacks_majority(self, node: str, faults: Collection[Fault]) -> bool:
        """Return whether a running node certainly could not reach a majority under these faults."""
        if node not in self.nodes - self.down(faults) or any(fault.kind == MEMBERSHIP for fault in self.faults):
            return False
        unreachable = self.nodes - self.side(node, faults)
        return 2 * len(unreachable) >= self.size

    def hit_by(self, fault: Fault, names: Iterable[str]) -> list[str]:
        """Return those of the names that a fault hit. A partition hits the nodes that it leaves no majority, if any."""
        alone = [node for node in self.nodes if fault.cuts and self.lacks_majority(node, [fault])]
        return sorted(set(names).intersection(linked_clients(fault.cuts) or alone or fault.targets))

    def takes_out(self, fault: Fault, node: str) -> bool:
        """Return whether a fault stops a node, or leaves it without a majority together with those before it."""
        if node in fault.targets and (restarts(fault) or node in self.down([fault])):
            return True
        before = [other for other in self.between(fault.start, fault.start) if other is not fault]
        return self.lacks_majority(node, [*before, fault]) and not self.lacks_majority(node, before)

    def is_carried_over(self, call: Operation) -> bool:
        """Return whether a call was made in an earlier period of a search. Its time is not known."""
        start = next((event for event in self.history.events if event.f == "phase"), None)
        return start is not None and (start.value or {}).get("name") == "main" and call.end < start.index

    def leader_at(self, position: int) -> str | None:
        """Return the node that was last seen to lead before a position; None if the service names no leader."""
        return next((leader.node for leader in reversed(self.timeline.leaders) if leader.index < position), None)

    def unchallenged_leader(self, fault: Fault) -> str | None:
        """Return the leader at a fault's start, unless another active fault may have made it step down unseen."""
        leader = self.leader_at(fault.start)
        others = [one for one in self.between(fault.start, fault.start) if one.start_s < fault.start_s - LEADER_LAG_S]
        if leader is None or any(one.kind == MEMBERSHIP for one in others) or self.lacks_majority(leader, others):
            return None
        return leader

    def elections(self, start: int, end: int) -> list[Leader]:
        """Return each change of the leader or its term between two positions, and those that were seen just after."""
        until_s = self.seconds(end) + LEADER_LAG_S
        return [new for _, new in self.timeline.leader_changes() if start < new.index and new.time_s <= until_s]

    def may_be_stale(self, leader: Leader) -> bool:
        """Return whether a node that claims to lead may just not have noticed that it was replaced."""
        return leader.counted and self.lacks_majority(leader.node, self.between(leader.index, leader.index))

    def seconds(self, position: int) -> float:
        events = self.history.events
        place = bisect_left(events, position, key=lambda event: event.index)
        return events[min(place, len(events) - 1)].time / NANOSECONDS

    def server(self, call: Operation) -> str | None:
        """Return the node that decided a call, or None if the run does not show which one did."""
        if not (self.pinned or self.timeline.leaders) and len(self.nodes) < self.size:
            return None  # it may be a node that the history never names
        possible = self.possible_servers(call)
        return possible.pop() if len(possible) == 1 else None

    def possible_servers(self, call: Operation) -> set[str]:
        """Return the nodes that may have decided a call.

        That is the leader, unless the client used a node that could not reach it. Near an election, and until a deposed
        leader has rejoined, either leader may have answered a client that can reach both.
        """
        possible = self._possible_servers(call, self.throughout(call))
        if len(possible) > 1:  # a fault that has caused an election is in effect, even before that is verified
            begun = [one for one in self.between(call.index, call.index) if call.end < (one.healing or OPEN)]
            possible = self._possible_servers(call, begun)
        return possible

    def _possible_servers(self, call: Operation, faults: Collection[Fault]) -> set[str]:
        elected = self.elections(call.index, call.end)
        unseen = bool(elected) and self._may_have_failed_over(call)
        seen = [self.leader_at(call.index), *(new.node for new in elected if unseen or new.index < call.end)]
        seen += (self.leader_at(fault.start) for fault in (*faults, *self._just_healed(call)) if fault.cuts)
        leaders = {node for node in seen if node is not None} - self.down(faults)
        contacts = self._contacts(call)
        return leaders & {node for contact in contacts for node in self.side(contact, faults)} or contacts - self.down(
            faults
        )

    def _just_healed(self, call: Operation) -> list[Fault]:
        recent = self.timeline.during(call.invoke.time - round(REJOIN_S * NANOSECONDS), call.invoke.time)
        return [fault for fault in recent if (fault.healing or OPEN) < call.end]

    def _contacts(self, call: Operation) -> set[str]:
        """Return the nodes that a call may have been sent to. A partition can leave a driver only one choice."""
        if self.pinned and call.node is not None:
            return {call.node}
        if self.timeline.entries:
            return set(self.nodes)
        client = f"{CLIENT}{self.timeline.client(call.process)}"
        cuts = (link for fault in self.throughout(call) if self._cuts_all_ports(fault) for link in fault.cuts)
        return set(self.nodes) - {node for link in cuts if client in link for node in link}

    def restarted(self, faults: Collection[Fault], before: int) -> set[str]:
        """Return the nodes that these faults ended, and that were started again before a position."""
        over = (fault for fault in faults if restarts(fault) and (fault.healing or OPEN) < before)
        return {node for fault in over for node in fault.targets} & self.nodes

    def store_members(self, fault: Fault) -> set[str]:
        """Return those of a fault's targets that belong to a store of the nodes."""
        return {member for store in self.timeline.stores(fault) for member in store}.intersection(fault.targets)

    def hits_only_stores(self, faults: Collection[Fault]) -> bool:
        return all(fault.targets and self.store_members(fault) == set(fault.targets) for fault in faults)

    def was_damaged(self, before: int) -> bool:
        """Return whether files were damaged before a position. That can take a write from a node that had stored it."""
        return any(traits(fault.kind).group == "files" for fault in self.between(0, before))

    def all_restarted(self, faults: Collection[Fault]) -> bool:
        """Return whether these faults left no node with its memory at some moment."""
        ending = list(filter(restarts, faults))
        at_once = ([one for one in ending if one.start <= last.start < (one.healing or OPEN)] for last in ending)
        return any(len({node for one in group for node in one.targets} & self.nodes) == self.size for group in at_once)

    def _may_have_failed_over(self, call: Operation) -> bool:
        """Return whether a new leader may have begun to serve by the end of a call, before the monitor saw it."""
        if (leader := self.leader_at(call.end)) is None:
            return True
        elected = max(one.index for one in self.timeline.leaders if one.index < call.end)
        latest_s = call.last_time / NANOSECONDS - FAILOVER_MIN_S
        since = self.between(elected, call.end)
        return any(one.kind == TRANSFER or (one.start_s < latest_s and self.takes_out(one, leader)) for one in since)

    def _cuts_all_ports(self, fault: Fault) -> bool:
        return traits(fault.kind).topology is Topology.CUT and "port" not in self.timeline.details.get(fault.id, {})


def restarts(fault: Fault) -> bool:
    """Return whether a fault ends the processes of its targets, so that they lose their memory."""
    return traits(fault.kind).effect is Effect.RESTARTS


def shifts_clock(fault: Fault) -> bool:
    return traits(fault.kind).effect is Effect.SHIFTS_CLOCK


def _reached(node: str, links: Collection[tuple[str, str]]) -> set[str]:
    reached = {node}
    while more := {target for source, target in links if source in reached} - reached:
        reached |= more
    return reached
