"""The faults and leader changes of a history, as the events across which chances are counted."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from checker.chance_counts import FAILOVER, FULL_CRASH, STORE_CLOCK, STORE_CRASH, STORE_OUTAGE, STORE_POWER, Count
from checker.events import Event
from checker.faults import affected_clients
from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.faults.traits import Exit, Row, Topology, traits
from checker.intervals import IntervalIndex
from checker.operations import OPEN, Operation
from checker.timeline import Timeline
from checker.verdict import Fault


class Occasion(NamedTuple):
    """A fault that took effect, or a change of leader. It counts for each of its `kinds`.

    `began`, `in_effect` and `healed` are history positions. `clients` are the only ones that it reached, if it is not a
    fault of servers.
    """

    kinds: tuple[str, ...]
    began: int
    in_effect: int
    in_effect_ns: int
    healed: int
    clients: frozenset[int] | None = None
    fault: Fault | None = None
    #: The one of its `kinds` whose promise it does not test, because that is about nodes and it hit other services.
    misses: str | None = None

    def overlaps(self, start_ns: int, end_ns: int) -> bool:
        if self.fault is None:
            return start_ns <= self.in_effect_ns
        ends_ns = FOREVER if self.fault.end_s is None else nanoseconds(self.fault.end_s)
        return start_ns <= ends_ns and nanoseconds(self.fault.start_s) <= end_ns


class Chance(NamedTuple):
    """A call that could have got a wrong answer at `time_ns`, about the `grant`. It has no occasion without faults."""

    guarantee: str
    occasion: Occasion | None
    grant: Operation
    call: Operation
    time_ns: int
    counted: Count


class Occasions:
    """The occasions of one history, in the order in which they took effect."""

    def __init__(self, timeline: Timeline, events: Sequence[Event], servers: int) -> None:
        self._timeline = timeline
        self._servers = servers
        self._events = events
        self.all = sorted([*self._faults(), *self._failovers()], key=lambda occasion: occasion.in_effect)
        self._by_start = IntervalIndex(self.all, lambda occasion: (occasion.began, occasion.in_effect))

    def between(self, first: int, last: int) -> list[Occasion]:
        """Return those that began or took effect between two history positions."""
        return self._by_start.overlapping(first, last)

    def _faults(self) -> Iterator[Occasion]:
        timeline, servers = self._timeline, self._servers
        injected = {fault.id: fault.injected_at for fault in timeline.logged}
        dead_until: dict[str, int] = {}
        for fault in timeline.faults:
            if not fault.took_effect or (in_effect := injected.get(fault.id)) is None:
                continue
            kind = traits(fault.kind)
            crashes = kind.exit is Exit.KILLED and kind.topology is Topology.DOWN
            if crashes:
                dead_until |= dict.fromkeys(
                    set(fault.targets) - set(timeline.other_services(fault)), fault.healing or OPEN
                )
            hits_all = sum(until > in_effect for until in dead_until.values()) >= servers > 1
            kinds = (fault.kind, FULL_CRASH) if crashes and hits_all else (fault.kind,)
            healed = OPEN if fault.end is None else fault.end
            clients = affected_clients.affected_by(fault)
            time_ns = self._events[bisect_left(self._events, in_effect, key=lambda event: event.index)].time
            of_store = tuple(self._of_store(fault))
            # A power cut matters where the data is, and nodes with a store may have none.
            misses = None if self._hits_nodes(fault) or STORE_POWER in of_store else fault.kind
            yield Occasion((*kinds, *of_store), fault.start, in_effect, time_ns, healed, clients, fault, misses)

    def _hits_nodes(self, fault: Fault) -> bool:
        """Return whether a fault hit anything but other services and the links to them."""
        services = set(self._timeline.other_services(fault))
        hit = fault.cuts or [(target,) for target in fault.targets]
        return not services or any(map(services.isdisjoint, hit))

    def _of_store(self, fault: Fault) -> Iterator[str]:
        """Yield what a fault did to a store. A member that crashes alone gets its data back from the others."""
        stores = self._timeline.stores(fault)
        if not stores:
            return
        row = traits(fault.kind).row
        hits_all_members = any(set(members) <= set(fault.targets) for members in stores)
        if row in (Row.KILLS, Row.POWER) and hits_all_members:
            yield STORE_CRASH
        if row is Row.POWER and hits_all_members:
            yield STORE_POWER
        if row in (Row.PARTITIONS, Row.PAUSES) and self._timeline.details[fault.id].get("outage"):
            yield STORE_OUTAGE
        if row is Row.CLOCKS:
            yield STORE_CLOCK

    def _failovers(self) -> Iterator[Occasion]:
        """Yield the changes of leader. A new leader is seen late, so each begins with the fault that preceded it."""
        timeline = self._timeline
        for before, after in timeline.leader_changes():
            faults = timeline.active(before.index, after.index)
            causes = [fault for fault in faults if fault.took_effect and affected_clients.affected_by(fault) is None]
            began = max(before.index, causes[-1].start) if causes else after.index
            yield Occasion((FAILOVER,), began, after.index, nanoseconds(after.time_s), after.index)


def answered_at(call: Operation) -> int:
    """Return the history position at which a call ended, even with an unknown outcome; its start if it never did."""
    return (call.completion or call.invoke).index
