"""Derives the periods of leadership from the nodes' own reports."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from checker.faults.traits import Topology, traits
from checker.timeline import NANOSECONDS, Timeline
from fencepost.results.diagnosis.clusters.cluster import restarts


@dataclass(frozen=True, slots=True)
class LeadershipPeriod:
    """A period of leadership, in ns: from when a node was seen as leader until a leader of another term was seen.

    Simultaneous leaders are drawn in different rows. `term` is None unless the service reported it.
    `index` is the history's event.
    """

    time: int
    end: int
    node: str
    term: int | None
    row: int
    index: int


def leaders(timeline: Timeline, last: int, times: Mapping[int, int] | None = None) -> list[LeadershipPeriod]:
    """Return all observed periods of leadership.

    Two leaders in one term are a bug, so neither ends the other's period. `times` replaces the times (ns) of events.
    """
    seen = [((times or {}).get(one.index, round(one.time_s * NANOSECONDS)), one) for one in timeline.leaders]
    ends: list[int] = []
    reigns = []
    for position, (time, one) in enumerate(seen):
        term = one.reported_term
        end = next(
            (later for later, other in seen[position + 1 :] if term is None or other.reported_term != term), last
        )
        row = next((row for row, busy in enumerate(ends) if busy <= time), len(ends))
        ends[row : row + 1] = [end]
        reigns.append(LeadershipPeriod(time, max(time, end), one.node, term, row, one.index))
    return reigns


def while_up(reign: LeadershipPeriod, timeline: Timeline) -> list[tuple[int, int]]:
    """Return the parts (ns) of a period in which its node ran. Leadership outlasts a pause, but no restart."""
    parts = [(reign.time, reign.end)]
    for fault in timeline.faults:
        is_down = restarts(fault) or traits(fault.kind).topology is Topology.DOWN
        if is_down and fault.took_effect and reign.node in fault.targets and reign.index < fault.start:
            down = round(fault.start_s * NANOSECONDS)
            up = reign.end if restarts(fault) or fault.healing_s is None else round(fault.healing_s * NANOSECONDS)
            before = [(start, min(end, down)) for start, end in parts if start <= down]
            parts = before + [(max(start, up), end) for start, end in parts if up < end]
    return parts
