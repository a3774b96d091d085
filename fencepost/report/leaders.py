"""Derives the periods of leadership from the nodes' own reports."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from checker.history import Event
from fencepost.report import plot_data


@dataclass(frozen=True, slots=True)
class LeadershipPeriod:
    """A period of leadership, in ns: from when a node was seen as leader until a leader of another term was seen.

    Simultaneous leaders are drawn in different rows.
    """

    time: int
    end: int
    node: str
    term: int | None
    row: int


def leaders(events: Iterable[Event], last: int) -> list[LeadershipPeriod]:
    """Return all observed periods of leadership.

    Two leaders in one term are a bug, so neither ends the other's period.
    """
    seen = [(time, str(value.get("node")), value.get("term")) for time, value in plot_data.marks(events, "leader")]
    ends: list[int] = []
    reigns = []
    for position, (time, node, term) in enumerate(seen):
        end = next((later for later, _, other in seen[position + 1 :] if term is None or other != term), last)
        row = next((row for row, busy in enumerate(ends) if busy <= time), len(ends))
        ends[row : row + 1] = [end]
        reigns.append(LeadershipPeriod(time, end, node, term, row))
    return reigns
