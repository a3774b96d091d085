"""Reads from a history the situation of each node that was away. What was dealt does not count, only what occurred.

Writes are the acquires and releases of the clients. A service may log each as several entries, or a refusal as none.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from checker import History
from checker.faults.traits import traits
from checker.history import NEMESIS, OPEN, Operation
from checker.operations import is_answered
from checker.timeline import Timeline
from checker.verdict import Fault
from fencepost.runs.floods import FLOOD, GRANTED, IN_FLIGHT
from nemesis import kinds
from nemesis.walk import situations
from nemesis.walk.decks import ISOLATED
from nemesis.walk.service_watch import WRITES
from nemesis.walk.situations import InFlight, Leases, Misses, Pair

#: More writes in flight than this are a flood.
FLOODED = 100
#: A node may need a snapshot after it has missed so many writes. It is ahead only if it has missed fewer than `FEW`.
SNAPSHOT, FEW = 200, 30


@dataclass(frozen=True, slots=True)
class Absence:
    """A node was away from the start of the `first` fault until the `last` was healed. Usually they are the same."""

    node: str
    first: Fault
    last: Fault

    @property
    def start(self) -> int:
        return self.first.start

    @property
    def end(self) -> int:
        return self.last.healing or OPEN


class Absences:
    def __init__(self, history: History, timeline: Timeline) -> None:
        self._timeline = timeline
        self._writes = [call for call in history.operations if call.f in WRITES]
        self._floods = [event for event in history.events if event.process == NEMESIS and event.f == FLOOD]
        self._injected = {fault.id: fault.injected_at or OPEN for fault in timeline.logged}
        self._all = list(filter(self._others_serve, self._taken_away()))

    def pairs(self) -> Iterator[set[Pair]]:
        """Yield the pairs of aspects that each absence had."""
        for absence in self._all:
            in_flight = self._in_flight(absence)
            leases = Leases.END if any(absence.start < at < absence.end for at in self._expiries) else Leases.LAST
            aspects = _leaves(absence.last), _amount(in_flight), self._misses(absence, in_flight), leases
            yield set(situations.pairs(filter(None, aspects)))

    def _taken_away(self) -> list[Absence]:
        absences: list[Absence] = []
        for fault in filter(self._isolates, self._timeline.faults):
            (node,) = fault.targets
            cut = next((one for one in absences if one.node == node and fault.start < one.end), None)
            if cut is not None:
                absences.remove(cut)
            absences.append(Absence(node, fault if cut is None else cut.first, fault))
        return absences

    def _isolates(self, fault: Fault) -> bool:
        if not fault.took_effect or len(fault.targets) != 1 or fault.healing is None:
            return False
        if fault.kind == kinds.PARTITION:
            return self._timeline.details.get(fault.id, {}).get("shape") == ISOLATED
        is_node = not self._timeline.other_services(fault)
        return is_node and fault.kind in (kinds.PAUSE, kinds.KILL, kinds.POWER_CUT)

    def _others_serve(self, absence: Absence) -> bool:
        """Return whether a write succeeded meanwhile. Otherwise the node has merely restarted."""
        since = self._injected[absence.first.id]
        return any(call.outcome == "ok" and since < call.index and call.end < absence.end for call in self._writes)

    def _flood_calls(self, field: str, start: int, end: int, node: str | None = None) -> int:
        values = (event.value or {} for event in self._floods if start < event.index < end)
        return sum(value.get(field, 0) for value in values if node in (None, value["node"]))

    def _confirmed(self, start: int, end: int, *, without: str) -> int:
        """Return how many writes succeeded between two positions."""
        calls = (call for call in self._writes if call.outcome == "ok" and start < call.end < end)
        return sum(call.node != without for call in calls) + self._flood_calls(GRANTED, start, end)

    def _in_flight(self, absence: Absence) -> int:
        """Return how many writes the node was sent while it ran, and did not answer before its return."""
        is_killed = _leaves(absence.last) == kinds.KILL
        sent_until = absence.last.start if is_killed else absence.end
        sent = (call for call in self._writes if call.node == absence.node and call.index < sent_until)
        unanswered = (call for call in sent if call.end > absence.end)  # which includes an unknown outcome
        own = sum(call.completion is None or call.completion.index > absence.start for call in unanswered)
        return own + self._flood_calls(IN_FLIGHT, absence.start, absence.end, absence.node)

    def _misses(self, absence: Absence, in_flight: int) -> Misses:
        confirmed = self._confirmed(absence.start, absence.end, without=absence.node)
        if confirmed >= SNAPSHOT:
            return Misses.SNAPSHOT
        answered = sum(is_answered(call) and absence.start < call.end < absence.end for call in self._writes)
        return Misses.LESS if confirmed < FEW and max(confirmed, answered) < in_flight else Misses.FEW

    @cached_property
    def _expiries(self) -> list[int]:
        """The positions at which a lock was granted that its previous holder had not begun to release."""
        held: set[str] = set()
        positions = []
        for call in sorted(self._writes, key=_takes_effect):
            if call.f == "release":
                held.discard(call.key)
            elif call.outcome == "ok":
                if call.key in held:
                    positions.append(call.end)
                held.add(call.key)
        return positions


def _leaves(fault: Fault) -> str:
    return kinds.KILL if traits(fault.kind).may_end_process else fault.kind


def _amount(in_flight: int) -> InFlight | None:
    if in_flight > FLOODED:
        return InFlight.MANY
    return InFlight.FEW if in_flight else None


def _takes_effect(call: Operation) -> int:
    """Return the earliest position at which a release may free its lock, or the latest at which a grant may begin."""
    return call.index if call.f == "release" else call.end
