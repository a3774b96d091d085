"""Extracts a run's timeline from the nemesis events: faults, leaders, phases, counters and readiness.

These events have the process "nemesis". A fault's events share the id in `value.fault`, and `value.action` goes from
"inject" through "injected" (or "skipped") and "heal" to "healed". Events of any other shape are ignored, so that an
unknown one does not stop a check.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Any

import msgspec

from checker.events import NEMESIS, Event
from checker.verdict import Fault

NANOSECONDS = 1_000_000_000

#: The event that reports that the clients, or the server `node`, were short of CPU for the preceding `ms`.
BUSY = "busy"


class Leader(msgspec.Struct, frozen=True):
    """A node that was observed as the leader from this history position on."""

    index: int
    time_s: float
    node: str
    term: int | None


class Ready(msgspec.Struct, frozen=True):
    """The readiness probe after healing: the cluster served again after `seconds`, or `error` says why it did not."""

    index: int
    seconds: float | None
    error: str | None


@dataclass(frozen=True, slots=True)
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

    @classmethod
    def of(cls, events: Iterable[Event]) -> Timeline:
        """Build the timeline from all events of a history, or from the nemesis events alone."""
        faults: dict[str, list[Event]] = {}
        leaders: list[Leader] = []
        ready: list[Ready] = []
        counters: dict[str, int] | None = None
        busy: list[tuple[int, int]] = []
        starved: list[tuple[int, int]] = []
        clients = nodes = final = None
        details: dict[str, dict[str, Any]] = {}
        for event in events:
            if event.process != NEMESIS or event.value is None:
                continue
            value = event.value
            if event.f == "leader" and isinstance(value.get("node"), str):
                leaders.append(Leader(event.index, _seconds(event), value["node"], _whole(value.get("term"))))
            elif event.f == "ready":
                seconds = value.get("seconds")
                error = value.get("error")
                ready.append(
                    Ready(
                        event.index,
                        float(seconds) if isinstance(seconds, int | float) else None,
                        None if error is None else str(error),
                    )
                )
            elif event.f == BUSY and (ms := _whole(value.get("ms")) or 0) > 0:
                start = max(0, event.time - ms * 1_000_000)
                stalls = starved if isinstance(value.get("node"), str) else busy
                while stalls and stalls[-1][1] >= start:
                    start = min(start, stalls.pop()[0])
                stalls.append((start, event.time))
            elif event.f == "phase":
                clients = max(0, _whole(value.get("clients")) or 0) or clients
                nodes = _whole(value.get("nodes")) or nodes
                final = event.index if value.get("name") == "final" else final
            elif event.f == "counters":
                counters = {name: number for name, number in value.items() if _whole(number) is not None}
            elif isinstance(value.get("fault"), str) and isinstance(value.get("action"), str):
                faults.setdefault(value["fault"], []).append(event)
                if isinstance(value.get("detail"), dict):
                    details.setdefault(value["fault"], {}).update(value["detail"])
        begun = [(fault, _skipped(phases)) for phases in faults.values() if (fault := _fault(phases)) is not None]
        return cls(
            tuple(fault for fault, skipped in begun if not skipped),
            tuple(leaders),
            tuple(ready),
            counters,
            tuple(busy),
            clients,
            tuple(fault for fault, skipped in begun if skipped),
            details,
            nodes,
            final,
            tuple(starved),
        )

    def client(self, process: int) -> int:
        """Return the stable number of the client behind a process.

        After each unknown outcome, a client's process number grows by the number of clients.
        """
        return process % self.clients if self.clients else process

    def with_attempts(self) -> Timeline:
        """Return a timeline that includes faults that were started and then undone, as they may have had an effect."""
        undone = [fault for fault in self.attempts if fault.end is not None]
        return replace(self, faults=tuple(sorted([*self.faults, *undone], key=lambda fault: fault.start)), attempts=())

    def active(self, start: int, end: int) -> tuple[Fault, ...]:
        """Return the faults that were active at any time between two history positions, inclusive."""
        return tuple(fault for fault in self.faults if fault.start <= end and (fault.end is None or fault.end >= start))

    def during(self, start_ns: int, end_ns: int) -> tuple[Fault, ...]:
        """Return the faults that were active at any time in the interval."""
        start_s, end_s = start_ns / NANOSECONDS, end_ns / NANOSECONDS
        return tuple(
            fault for fault in self.faults if fault.start_s <= end_s and (fault.end_s is None or fault.end_s >= start_s)
        )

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


def _skipped(events: list[Event]) -> bool:
    actions = {event.value["action"] for event in events if event.value is not None}
    return "skipped" in actions and "injected" not in actions


def _fault(events: list[Event]) -> Fault | None:
    """Build a fault from its events; None if it was never started."""
    by_action = {event.value["action"]: event for event in reversed(events) if event.value is not None}
    start = by_action.get("inject") or by_action.get("injected")
    if start is None or start.value is None:
        return None
    end = by_action.get("healed")
    healing = by_action.get("heal") or end
    injected = by_action.get("injected")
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
