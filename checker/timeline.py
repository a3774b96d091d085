"""Extracts a run's timeline from the nemesis events: faults, leaders, phases, counters and readiness.

These events have the process "nemesis". A fault's events share the id in `value.fault`, and `value.action` goes from
"inject" through "injected" (or "skipped") and "heal" to "healed". Events of any other shape are ignored, so that an
unknown one does not stop a check. A "skipped" with `refuted` withdraws an earlier "injected".

Reports and progress displays read the nemesis events through this module too, so they show what the checker saw.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise
from math import inf
from typing import Any

import msgspec

from checker.events import NEMESIS, Event
from checker.grouping import grouped
from checker.intervals import IntervalIndex
from checker.verdict import Fault
from checker.witness_calls import TWO_LOCKS, WITNESS, Call, calls_in

NANOSECONDS = 1_000_000_000

#: The event that reports that the clients, or the server `node`, were short of CPU for the preceding `ms`.
BUSY = "busy"
#: The event that reports that the server `node` answers the monitor again, after `ms` without an answer.
ANSWERS_AGAIN = "answers-again"


class Leader(msgspec.Struct, frozen=True):
    """A node that was observed as the leader from this history position on.

    If `counted`, the service reports no terms, and `term` only numbers the periods of leadership that a probe saw.
    """

    index: int
    time_s: float
    node: str
    term: int | None
    counted: bool = False

    @property
    def reported_term(self) -> int | None:
        """The term, if the service knows it by this number. No other term may be shown to users."""
        return None if self.counted else self.term

    @property
    def in_term(self) -> str:
        """The words that follow the node's name, such as ", term 3"; empty without a reported term."""
        return "" if self.reported_term is None else f", term {self.term}"


class Phase(msgspec.Struct, frozen=True):
    """A phase of the run that began at `time_ns`, such as "main" or "recovery"."""

    time_ns: int
    name: str


class LoggedFault(msgspec.Struct):
    """A fault as the nemesis reported it, even if it was skipped before it began. Reports list these.

    `end_ns` is when it was healed or skipped. `evidence` is what showed its effect or, if it was `skipped`, the reason.
    An `inapplicable` fault was skipped because the system gave it nothing to act on.
    """

    id: str
    kind: str
    start_ns: int
    end_ns: int | None = None
    targets: tuple[str, ...] = ()
    injected: bool = False
    skipped: bool = False
    evidence: str = ""
    healing_evidence: str = ""
    #: The history positions at which the fault was reported as injected, and as healed.
    injected_at: int | None = None
    healed_at: int | None = None
    cuts: tuple[tuple[str, str], ...] = ()
    inapplicable: bool = False
    injected_ns: int | None = None


class Ready(msgspec.Struct, frozen=True):
    """The readiness probe after healing: the cluster served again after `seconds`, or `error` says why it did not."""

    index: int
    seconds: float | None
    error: str | None
    #: The nodes that were not ready, if the history names them.
    missing: tuple[str, ...] = ()


@dataclass(frozen=True)
class Timeline:
    """The faults and cluster events of a run.

    `counters` has the run's totals and `clients` the number of clients; each is None if it was not recorded. `busy` has
    the sorted, disjoint intervals (ns) in which CPU starvation may have paused clients. `attempts` has the faults that
    were started and then skipped. They do not count towards coverage, but may have had a partial effect: a fault that
    failed to lose a write has still killed the node.
    """

    faults: tuple[Fault, ...]
    leaders: tuple[Leader, ...]
    ready: tuple[Ready, ...]
    counters: dict[str, int] | None
    busy: tuple[tuple[int, int], ...] = ()
    clients: int | None = None
    attempts: tuple[Fault, ...] = ()
    #: The parameters of each fault, by its id.
    details: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    #: The number of servers, if it is known.
    nodes: int | None = None
    #: The position at which the final phase began.
    final: int | None = None
    #: Like `busy`, for the servers: the intervals (ns) in which any of them was starved of CPU.
    starved: tuple[tuple[int, int], ...] = ()
    phases: tuple[Phase, ...] = ()
    #: Every fault that the nemesis mentioned, in order of its first event.
    logged: tuple[LoggedFault, ...] = ()
    #: The time (ns) and the value of each sample of the nodes' clocks.
    clocks: tuple[tuple[int, Mapping[str, Any]], ...] = ()
    #: The periods in which a server did not answer the monitor: its name, its last answer (ns), and its next.
    unanswered: tuple[tuple[str, int, int], ...] = ()
    #: The balancers through which clients connect. Their calls have one as `node`, so the server is not known.
    entries: frozenset[str] = frozenset()
    #: The parts of `starved`: a server's name, and from when to when (ns).
    starved_servers: tuple[tuple[str, int, int], ...] = ()
    #: The calls that were made beside the workload, and how many connections a client had for two locks.
    witnessed: tuple[Call, ...] = ()
    connections: int | None = None
    #: Whether the nodes keep their state in another service, such as a database.
    has_store: bool = False

    @classmethod
    def of(cls, events: Iterable[Event]) -> Timeline:
        """Build the timeline from all events of a history, or from the nemesis events alone."""
        return TimelineBuilder(events).build()

    def client(self, process: int) -> int:
        """Return the stable number of the client behind a process.

        After each unknown outcome, a client's process number grows by the number of clients.
        """
        return process % self.clients if self.clients else process

    def other_services(self, fault: Fault) -> tuple[str, ...]:
        """Return the names in a fault's targets and cuts that are not nodes, such as a balancer."""
        return _names(self.details.get(fault.id, {}).get("services"))

    def stores(self, fault: Fault) -> tuple[tuple[str, ...], ...]:
        """Return all members of each store that a fault touched, directly or through a link."""
        stores = self.details.get(fault.id, {}).get("stores")
        return tuple(map(_names, stores)) if isinstance(stores, list) else ()

    def with_attempts(self) -> Timeline:
        """Return a timeline that includes faults that were started and then undone, as they may have had an effect."""
        undone = [fault for fault in self.attempts if fault.end is not None]
        return replace(self, faults=tuple(sorted([*self.faults, *undone], key=lambda fault: fault.start)), attempts=())

    def active(self, start: int, end: int) -> tuple[Fault, ...]:
        """Return the faults that were active at any time between two history positions, inclusive."""
        return tuple(self._by_position.overlapping(start, end))

    def during(self, start_ns: int, end_ns: int) -> tuple[Fault, ...]:
        """Return the faults that were active at any time in the interval."""
        return tuple(self._by_time.overlapping(start_ns / NANOSECONDS, end_ns / NANOSECONDS))

    @cached_property
    def _by_position(self) -> IntervalIndex[Fault]:
        return IntervalIndex(self.faults, lambda fault: (fault.start, inf if fault.end is None else fault.end))

    @cached_property
    def _by_time(self) -> IntervalIndex[Fault]:
        return IntervalIndex(self.faults, lambda fault: (fault.start_s, inf if fault.end_s is None else fault.end_s))

    @cached_property
    def witnessed_by_key(self) -> Mapping[str, list[Call]]:
        return grouped(self.witnessed, lambda call: call.key)

    def busy_ns(self, start_ns: int, end_ns: int) -> int:
        """Return the nanoseconds of CPU starvation within the interval."""
        return sum(max(0, min(end, end_ns) - max(start, start_ns)) for start, end in self.busy)

    def leader_changes(self) -> list[tuple[Leader, Leader]]:
        """Return (before, after) for each change of leader or term."""
        return [
            (before, after)
            for before, after in pairwise(self.leaders)
            if (before.node, before.term) != (after.node, after.term)
        ]


class TimelineBuilder:
    """Builds a timeline event by event. `leaders`, `phases` and `logged` are up to date after each one."""

    def __init__(self, events: Iterable[Event] = ()) -> None:
        self.leaders: list[Leader] = []
        self.phases: list[Phase] = []
        self.logged: dict[str, LoggedFault] = {}
        self._faults: dict[str, list[Event]] = {}
        self._details: dict[str, dict[str, Any]] = {}
        self._ready: list[Ready] = []
        self._counters: dict[str, int] | None = None
        self._busy: list[tuple[int, int]] = []
        self._starved: list[tuple[int, int]] = []
        self._starved_servers: list[tuple[str, int, int]] = []
        self._clocks: list[tuple[int, Mapping[str, Any]]] = []
        self._unanswered: list[tuple[str, int, int]] = []
        self._clients: int | None = None
        self._nodes: int | None = None
        self._final: int | None = None
        self._entries: set[str] = set()
        self._witnessed: list[Event] = []
        self._connections: int | None = None
        self._has_store = False
        for event in events:
            if event.process == NEMESIS:
                self.add(event)

    def add(self, event: Event) -> None:
        """Take the next event of the history. A client's event is ignored."""
        value = event.value
        if event.process != NEMESIS or value is None:
            return
        if event.f == "leader" and isinstance(value.get("node"), str):
            term, counted = _whole(value.get("term")), value.get("counted") is True
            self.leaders.append(Leader(event.index, _seconds(event), value["node"], term, counted))
        elif event.f == "ready":
            seconds, error = value.get("seconds"), value.get("error")
            seconds = float(seconds) if isinstance(seconds, int | float) else None
            missing = _names(value.get("missing"))
            self._ready.append(Ready(event.index, seconds, None if error is None else str(error), missing))
        elif event.f == BUSY and (ms := _whole(value.get("ms")) or 0) > 0:
            start = max(0, event.time - ms * 1_000_000)
            stalls = self._starved if isinstance(value.get("node"), str) else self._busy
            if stalls is self._starved:
                self._starved_servers.append((value["node"], start, event.time))
            while stalls and stalls[-1][1] >= start:
                start = min(start, stalls.pop()[0])
            stalls.append((start, event.time))
        elif event.f == ANSWERS_AGAIN and (ms := _whole(value.get("ms")) or 0) > 0:
            self._unanswered.append((str(value.get("node")), event.time - ms * 1_000_000, event.time))
        elif event.f == "phase":
            self.phases.append(Phase(event.time, str(value.get("name"))))
            self._clients = max(0, _whole(value.get("clients")) or 0) or self._clients
            self._nodes = _whole(value.get("nodes")) or self._nodes
            self._has_store |= bool(value.get("stores"))
            self._final = event.index if value.get("name") == "final" else self._final
        elif event.f == WITNESS:
            self._witnessed.append(event)
        elif event.f == TWO_LOCKS:
            self._connections = _whole(value.get("connections"))
        elif event.f == "entry":
            self._entries.add(str(value.get("address")))
        elif event.f == "counters":
            self._counters = {name: number for name, number in value.items() if _whole(number) is not None}
        elif event.f == "clocks":
            self._clocks.append((event.time, value))
        elif isinstance(value.get("fault"), str) and isinstance(value.get("action"), str):
            self._add_fault(event, value)

    def _add_fault(self, event: Event, value: Mapping[str, Any]) -> None:
        name, action = value["fault"], value["action"]
        self._faults.setdefault(name, []).append(event)
        if isinstance(value.get("detail"), dict):
            self._details.setdefault(name, {}).update(value["detail"])
        fault = self.logged.setdefault(name, LoggedFault(name, event.f, event.time))
        fault.targets = _names(value.get("targets")) or fault.targets
        fault.cuts = _cuts(value.get("detail")) or fault.cuts
        if action == "injected":
            fault.injected, fault.skipped, fault.evidence = True, False, str(value.get("evidence") or "")
            fault.injected_at, fault.injected_ns = event.index, event.time
        elif action == "skipped" and (not fault.injected or value.get("refuted") is True):
            fault.injected, fault.injected_at, fault.injected_ns = False, None, None
            fault.skipped, fault.evidence, fault.end_ns = True, str(value.get("reason") or ""), event.time
            fault.inapplicable = value.get("inapplicable") is True
        elif action == "healed":
            fault.end_ns, fault.healing_evidence = event.time, str(value.get("evidence") or "")
            fault.healed_at = event.index

    def build(self) -> Timeline:
        """Return the timeline of the events so far."""
        begun = [fault for events in self._faults.values() if (fault := _fault(events)) is not None]
        return Timeline(
            faults=tuple(fault for fault in begun if not self.logged[fault.id].skipped),
            leaders=tuple(self.leaders),
            ready=tuple(self._ready),
            counters=self._counters,
            busy=tuple(self._busy),
            clients=self._clients,
            attempts=tuple(fault for fault in begun if self.logged[fault.id].skipped),
            details={name: dict(detail) for name, detail in self._details.items()},
            nodes=self._nodes,
            final=self._final,
            starved=tuple(self._starved),
            starved_servers=tuple(self._starved_servers),
            phases=tuple(self.phases),
            logged=tuple(map(msgspec.structs.replace, self.logged.values())),
            clocks=tuple(self._clocks),
            entries=frozenset(self._entries),
            unanswered=tuple(self._unanswered),
            witnessed=tuple(calls_in(self._witnessed)),
            connections=self._connections,
            has_store=self._has_store,
        )


def _fault(events: list[Event]) -> Fault | None:
    """Build a fault from its events; None if it was never started."""
    by_action = {event.value["action"]: event for event in reversed(events) if event.value is not None}
    start = by_action.get("inject") or by_action.get("injected")
    if start is None or start.value is None:
        return None
    end = by_action.get("healed")
    healing = by_action.get("heal") or end
    is_refuted = any((event.value or {}).get("refuted") is True for event in events)
    injected = None if is_refuted else by_action.get("injected")
    value = {**start.value, **((injected.value or {}) if injected else {})}
    evidence = value.get("evidence") if injected else None
    return Fault(
        id=str(value["fault"]),
        kind=start.f,
        targets=_names(value.get("targets")),
        start_s=_seconds(start),
        end_s=_seconds(end) if end else None,
        start=start.index,
        end=end.index if end else None,
        took_effect=bool(evidence),
        evidence=str(evidence) if evidence else None,
        breaks=_names(value.get("breaks")),
        slows=_slows(value.get("detail")),
        cuts=_cuts(value.get("detail")),
        healing=healing.index if healing else None,
        healing_s=_seconds(healing) if healing else None,
    )


def _slows(detail: Any) -> bool:
    """Return whether a fault can only slow a node's monotonic lease clock.

    A lower rate does that. So does a backward jump, which pauses a monotonic clock.
    """
    if not isinstance(detail, dict) or detail.get("clock") != "lease" or "strobe" in detail:
        return False
    rate, jump = detail.get("rate", 1), detail.get("jump", 0)
    return isinstance(rate, int | float) and isinstance(jump, int | float) and rate <= 1 and jump <= 0


def _cuts(detail: Any) -> tuple[tuple[str, str], ...]:
    cuts = detail.get("cuts") if isinstance(detail, dict) else None
    links = cuts if isinstance(cuts, list) else []
    return tuple((str(link[0]), str(link[1])) for link in links if isinstance(link, list) and len(link) == 2)


def _names(value: Any) -> tuple[str, ...]:
    return tuple(str(item) for item in value) if isinstance(value, list) else ()


def _whole(value: Any) -> int | None:
    return value if type(value) is int else None


def _seconds(event: Event) -> float:
    return event.time / NANOSECONDS
