"""Estimates which clients and servers each fault of a run can have affected, when, and how severely.

Whether that exempts a lock from a claim is decided in `checker.faults.exemptions`.
"""

from __future__ import annotations

import math
import re
from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple

from checker.faults import affected_clients
from checker.faults.traits import Effect, kinds_with, traits
from checker.intervals import IntervalIndex, Postponements
from checker.operations import OPEN, Operation
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import Fault

FOREVER = 1 << 62

RESTARTS = kinds_with(Effect.RESTARTS)
DELAYING_FAULTS = kinds_with(Effect.DELAYS)
CLOCKS = kinds_with(Effect.SHIFTS_CLOCK)
_PACKETS = kinds_with(Effect.LOSES_PACKETS)
#: Faults that hit one message and add no delay.
_OF_ONE_MESSAGE = kinds_with(Effect.DROPS, Effect.REJECTS)

#: In a client fault's detail: its targets are members of a cluster that the clients form among themselves.
PEERS = "peers"
#: The kind of impact that such faults have on all clients while they leave no majority.
PEER_OUTAGE = "peer-outage"

#: A call or a renewal is assumed to need at most two round trips, or as many disk syncs.
MESSAGES_PER_CALL = 4
#: A smaller added latency is within the jitter of a healthy system.
NEGLIGIBLE_NS = NANOSECONDS // 20
#: The monitor may notice this late that a server answers again: its longest interval, and the time limit of a probe.
PROBE_NS = 3 * NANOSECONDS // 2
#: Linux's shortest and longest TCP retransmission timeouts.
_RETRANSMIT_NS_MIN, _RETRANSMIT_NS_MAX = NANOSECONDS // 5, 120 * NANOSECONDS
#: How long a majority that has just formed again may take to elect a leader.
_ELECTION_NS = 2 * NANOSECONDS
#: A series of lost packets that is less likely than this is not expected in a run.
_UNLIKELY = 1e-4


class Impact(NamedTuple):
    """The period, severity and reach of one fault. All times are in nanoseconds."""

    kind: str
    start: int
    #: When healing began, and when it was confirmed.
    heals: int
    end: int
    #: The only clients that it reached; None for a server fault.
    clients: frozenset[int] | None
    #: The servers that could not serve their clients normally.
    nodes: frozenset[str]
    #: Whether these servers were also lost to their peers.
    outage: bool
    #: Whether the service as a whole was affected: its leader, or so many servers that no majority was left.
    quorum: bool
    #: The most that it adds to a call, or shifts a clock by; FOREVER if nothing gets through.
    lag: int
    closes: bool
    restarts: bool
    #: The links that it affected, as (source, target).
    cuts: tuple[tuple[str, str], ...] = ()
    #: Whether `end` follows from when the restarted servers answered the monitor again, to within `PROBE_NS`.
    probed: bool = False
    #: The history position from which it was known to be in effect.
    injected_at: int = OPEN
    #: Whether it shifted the wall clocks of servers.
    wall_clock: bool = False
    #: Whether it hit a service that is not a node, such as a balancer.
    other_services: bool = False
    #: The fault in words, with its ID and times.
    name: str = ""
    #: The time of `injected_at`.
    in_effect: int = FOREVER
    #: Whether its `clients` are members of a cluster that the clients form among themselves.
    of_peers: bool = False
    #: Whether it lost packets, so that TCP may stay silent after it.
    backs_off: bool = False
    #: The members of the stores that it touched, directly or through a link. `nodes` may include them.
    stores: frozenset[str] = frozenset()
    #: Whether it reached so much of a store that every node may have felt it.
    store_outage: bool = False

    @property
    def delivered(self) -> int:
        """Return the time (ns) by which the messages that this fault delayed have arrived."""
        if self.backs_off:
            return self.end + min(self.end - self.start, self.lag, _RETRANSMIT_NS_MAX)
        return self.end + (self.lag if self.kind == "delay" and self.lag < FOREVER else 0)


def by_period(impacts: Iterable[Impact]) -> IntervalIndex[Impact]:
    """Return an index of the periods in which the faults were active."""
    return IntervalIndex(impacts, lambda one: (one.start, one.end))


class _ClientImpacts:
    """The faults that can affect one client, indexed for each kind of question."""

    def __init__(self, impacts: Sequence[Impact]) -> None:
        self.active = by_period(impacts)
        delaying = [one for one in impacts if one.kind not in CLOCKS]
        self.delaying = IntervalIndex(delaying, lambda one: (one.start, one.delivered))
        self.deliveries = Postponements((one.start, one.delivered) for one in delaying if not one.closes)


class Impacts:
    """The faults of a run that were severe enough to affect a lock or a call, ordered by start time."""

    def __init__(self, timeline: Timeline, operations: Sequence[Operation]) -> None:
        self._timeline = timeline
        self._leader_times = [nanoseconds(one.time_s) for one in timeline.leaders]
        self._unanswered = IntervalIndex(timeline.unanswered, lambda gap: gap[1:])
        faults = timeline.with_attempts().faults
        self._clients = timeline.clients or affected_clients.count(operations)
        named = {name for fault in faults for name in _servers(fault)} | {one.node for one in timeline.leaders}
        self.servers = max(timeline.nodes or 1, len(named.difference(*map(timeline.other_services, faults))))
        #: Every fault, even a negligible one.
        self.by_id = {fault.id: self._impact(fault) for fault in faults}
        found = list(filter(_is_felt, self.by_id.values()))
        found = [one._replace(quorum=one.outage and (one.quorum or self._reaches_quorum(one))) for one in found]
        minor = [one for one in found if one.outage and not one.quorum]
        outages = by_period(minor)
        joint = [part for one in minor for part in self.joint_losses(one, outages)]
        self.all = sorted([*found, *joint, *self._peer_outages()], key=lambda one: one.start)
        self._of_any_client = _ClientImpacts([one for one in self.all if one.clients is None])
        self._of_client = {
            client: _ClientImpacts([one for one in self.all if one.clients is None or client in one.clients])
            for client in {client for one in self.all for client in one.clients or ()}
        }

    def client(self, operation: Operation) -> int:
        """Return the number of the client that made the call."""
        return operation.process % self._clients

    def affecting(self, operation: Operation, start: int = 0, end: int = FOREVER) -> list[Impact]:
        """Return the faults between two times that can affect the operation: those of servers, and of its client.

        A rule that asks for each call must give the times, or its cost grows with calls times faults.
        """
        return self._of(operation).active.overlapping(start, end)

    def of_servers(self, start: int, end: int) -> list[Impact]:
        """Return the server faults between two times."""
        return self._of_any_client.active.overlapping(start, end)

    def delaying(self, operation: Operation, time: int, since: int | None = None) -> list[Impact]:
        """Return the faults that may be holding up a message of the operation's client at `time`, or from `since`."""
        return self._of(operation).delaying.overlapping(time if since is None else since, time)

    def delivered_by(self, operation: Operation, sent: int) -> int:
        """Return the time by which a message that the operation's client had `sent` has arrived, if it ever does."""
        return self._of(operation).deliveries.postpone(sent)

    def _of(self, operation: Operation) -> _ClientImpacts:
        return self._of_client.get(operation.process % self._clients, self._of_any_client)

    def leaders(self, start: int, end: int) -> set[str]:
        """Return the servers that were seen to lead between two times."""
        first = max(0, bisect_right(self._leader_times, start) - 1)
        after = max(first + 1, bisect_right(self._leader_times, end))
        return {one.node for one in self._timeline.leaders[first:after]}

    def _impact(self, fault: Fault) -> Impact:
        kind, detail = fault.kind, self._timeline.details.get(fault.id, {})
        start = nanoseconds(fault.start_s)
        end = FOREVER if fault.end_s is None else nanoseconds(fault.end_s)
        heals = end if fault.healing_s is None else nanoseconds(fault.healing_s)
        touched = affected_clients.affected_by(fault)
        nodes = _servers(fault)
        if not any(name.startswith(affected_clients.CLIENT) for link in fault.cuts for name in link):
            nodes = self.isolated(fault.cuts, self.leaders(start, end)) or nodes
        outage = touched is None and not traits(kind).client_facing and kind not in CLOCKS
        restarts = outage and (kind in RESTARTS or "memory" in detail)
        closes = detail.get("closes", traits(kind).closes and detail.get("mode") != "silent")
        lag = _lag_ns(kind, detail)
        gaps = self._unanswered.overlapping(heals, end) if restarts else []
        back = [until - PROBE_NS for node, _, until in gaps if node in nodes]
        end, closes = max([end, *back]), restarts or bool(closes)
        vital = detail.get("outage") is True  # the nodes lost another service, which they may all need
        impact = Impact(kind, start, heals, end, touched, nodes, outage, vital, lag, closes, restarts, fault.cuts)
        injected_at, in_effect = self._injected.get(fault.id, (OPEN, FOREVER))
        stores = frozenset(member for store in self._timeline.stores(fault) for member in store)
        return impact._replace(
            stores=stores,
            store_outage=vital and bool(stores),
            name=fault.describe(),
            probed=bool(back),
            injected_at=injected_at,
            in_effect=in_effect,
            backs_off=kind in _PACKETS or (detail.get("mode"), detail.get("connect")) == ("silent", "fails"),
            of_peers=bool(detail.get(PEERS)),
            wall_clock=kind == "clock" and detail.get("clock") == "wall",
            other_services=bool(self._timeline.other_services(fault)),
        )

    def _peer_outages(self) -> Iterator[Impact]:
        """Yield the periods without a quorum, and the elections after them, where the clients are the cluster."""
        losses = [fault for fault in self.by_id.values() if fault.of_peers]
        index = by_period(losses)
        for loss in losses:
            out: set[int] = set()
            # The majority is back when so many of the active faults have ended that the rest leave one.
            for other in sorted(index.overlapping(loss.start, loss.start), key=lambda other: -other.end):
                out.update(other.clients or ())
                if 2 * len(out) >= self._clients:
                    end = min(FOREVER, other.end + _ELECTION_NS)
                    period = other._replace(start=loss.start, end=end, closes=False)
                    yield period._replace(kind=PEER_OUTAGE, clients=frozenset(range(self._clients)))
                    break

    @cached_property
    def _injected(self) -> dict[str, tuple[int, int]]:
        """By fault: the history position and the time at which it was reported as injected."""
        logged = self._timeline.logged
        return {fault.id: (fault.injected_at or 0, fault.injected_ns or 0) for fault in logged if fault.injected}

    def isolated(self, cuts: Iterable[tuple[str, str]], leaders: Collection[str]) -> frozenset[str]:
        """Return the servers that are cut off from a majority, or from a leader that has one."""
        apart: dict[str, set[str]] = {}
        for source, target in cuts:
            apart.setdefault(source, set()).add(target)
            apart.setdefault(target, set()).add(source)
        isolated = {node for node, others in apart.items() if self.no_majority_without(others)}
        return frozenset(isolated.union(*(apart.get(node, ()) for node in leaders if node not in isolated)))

    def _reaches_quorum(self, one: Impact) -> bool:
        if not one.nodes or one.kind == "transfer" or one.nodes & self.leaders(one.start, one.end):
            return True
        return self.no_majority_without(one.nodes)

    def joint_losses(self, one: Impact, outages: IntervalIndex[Impact]) -> Iterator[Impact]:
        """Yield the periods in which the outage `one` and other `outages` together left no quorum.

        Only outages that are at least as severe as `one` count.
        """
        others = [other for other in outages.overlapping(one.start, one.end) if other.lag >= one.lag]
        for start in sorted({max(one.start, other.start) for other in others}):
            active = [other for other in others if other.start <= start <= other.end]
            ends = [
                last.end
                for last in active
                if self.no_majority_without({node for other in active if other.end >= last.end for node in other.nodes})
            ]
            if ends:
                end = min(one.end, max(ends) + _ELECTION_NS)
                yield one._replace(start=start, heals=max(start, min(one.heals, end)), end=end, quorum=True)

    def no_majority_without(self, nodes: Collection[str]) -> bool:
        """Return whether the other servers are too few for a majority."""
        return 2 * len(nodes) >= self.servers


def _is_felt(fault: Impact) -> bool:
    return fault.lag >= NEGLIGIBLE_NS or fault.closes or fault.kind in _OF_ONE_MESSAGE


def _servers(fault: Fault) -> frozenset[str]:
    names = [name for link in fault.cuts for name in link] or fault.targets
    return frozenset(name for name in names if not name.startswith(affected_clients.CLIENT))


def is_slight(kind: str, detail: Mapping[str, Any]) -> bool:
    """Return whether a fault only slows its servers, by no more than a healthy system's jitter."""
    return traits(kind).only_slows and _lag_ns(kind, detail) < NEGLIGIBLE_NS


def _lag_ns(kind: str, detail: Mapping[str, Any]) -> int:
    if kind in _OF_ONE_MESSAGE:
        return 0
    if (option := traits(kind).lag) is not None:
        return min(FOREVER, MESSAGES_PER_CALL * _duration_ns(detail.get(option)))
    if kind in CLOCKS:
        step_ns = detail.get("jump", detail.get("strobe"))
        return abs(step_ns) if isinstance(step_ns, int) else FOREVER
    if kind == "loss" and isinstance(share := detail.get("share"), float) and 0 < share < 0.5:
        return round(_RETRANSMIT_NS_MIN * 2 ** math.log(_UNLIKELY, share))
    return FOREVER


def _duration_ns(value: object) -> int:
    """Convert a fault's duration option to ns; FOREVER if it cannot be parsed.

    It may be a number of milliseconds, a range of them (the upper end counts), or text such as "1ms".
    """
    if isinstance(value, list | tuple):
        return max(map(_duration_ns, value), default=FOREVER)
    if isinstance(value, str) and (found := re.search(r"(\d+(?:\.\d+)?) ?(ms|s)$", value)):
        value = float(found[1]) * (1000 if found[2] == "s" else 1)
    return round(min(FOREVER, abs(value) * 1_000_000)) if isinstance(value, int | float) else FOREVER


def nanoseconds(seconds: float) -> int:
    return round(seconds * NANOSECONDS)
