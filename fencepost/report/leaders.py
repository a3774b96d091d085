"""Derives the periods of leadership from the nodes' own reports."""

from __future__ import annotations

from dataclasses import dataclass

from checker.timeline import NANOSECONDS, Timeline


@dataclass(frozen=True, slots=True)
class LeadershipPeriod:
    """A period of leadership, in ns: from when a node was seen as leader until a leader of another term was seen.

    Simultaneous leaders are drawn in different rows. `term` is None unless the service reported it.
    """

    time: int
    end: int
    node: str
    term: int | None
    row: int


def leaders(timeline: Timeline, last: int) -> list[LeadershipPeriod]:
    """Return all observed periods of leadership.

    Two leaders in one term are a bug, so neither ends the other's period.
    """
    seen = [(round(one.time_s * NANOSECONDS), one.node, one.reported_term) for one in timeline.leaders]
    ends: list[int] = []
    reigns = []
    for position, (time, node, term) in enumerate(seen):
        end = next((later for later, _, other in seen[position + 1 :] if term is None or other != term), last)
        row = next((row for row, busy in enumerate(ends) if busy <= time), len(ends))
        ends[row : row + 1] = [end]
        reigns.append(LeadershipPeriod(time, end, node, term, row))
    return reigns
