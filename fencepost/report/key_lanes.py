"""Lays out the intervals in which clients held locks as a timeline, with one lane per key.

Each grant is drawn as a bar, which spans the time in which the client certainly held the lock. A tail after the bar
spans the time in which the client may still have relied on the lock. A bar is red if it is part of an overlap, repeats
a token, or is cited by a violation.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from fencepost.report.hold_intervals import Grant

#: Limits that keep the plot legible and small. The page says what was omitted.
LANES_MAX = 40
GRANTS_MAX = 20_000
#: Overlapping bars of one key are stacked in at most this many rows.
ROWS_MAX = 4


@dataclass(slots=True)
class Lane:
    key: str
    grants: list[Grant]
    rows: int
    total: int


@dataclass(slots=True)
class Lanes:
    lanes: list[Lane] = field(default_factory=list)
    keys_total: int = 0
    grants_total: int = 0
    grants_drawn: int = 0


def lanes(grants: Iterable[Grant], named: Collection[tuple[str, int]] = ()) -> Lanes:
    """Group grants, given in start order, into a timeline row per key.

    `named` holds the (key, token) pairs that violations cite, whose grants are highlighted.
    """
    by_key: dict[str, list[Grant]] = {}
    for grant in grants:
        grant.red = grant.red or (grant.key, grant.token) in named
        by_key.setdefault(grant.key, []).append(grant)
    total = sum(map(len, by_key.values()))
    # If not all keys fit, prefer those with violations.
    chosen = sorted(by_key, key=lambda key: (-sum(grant.red for grant in by_key[key]), -len(by_key[key]), key))
    chosen = sorted(chosen[:LANES_MAX], key=_natural)
    budget = GRANTS_MAX // max(1, len(chosen))
    shown = [_lane(key, by_key[key], budget) for key in chosen]
    return Lanes(shown, len(by_key), total, sum(len(lane.grants) for lane in shown))


def _natural(key: str) -> list[tuple[int, str]]:
    """Return a natural sort key, which puts k2 before k10."""
    return [(int(part), "") if part.isdecimal() else (-1, part) for part in re.split(r"([0-9]+)", key)]


def _lane(key: str, grants: list[Grant], budget: int) -> Lane:
    ends: list[int] = []
    for grant in grants:
        free = next((row for row, busy in enumerate(ends) if busy <= grant.start), None)
        if free is None and len(ends) < ROWS_MAX:
            ends.append(0)
            free = len(ends) - 1
        grant.row = free if free is not None else min(range(len(ends)), key=ends.__getitem__)
        ends[grant.row] = max(ends[grant.row], grant.end)
    drawn = grants
    if len(grants) > budget:
        red = [grant for grant in grants if grant.red][:budget]
        others = [grant for grant in grants if not grant.red]
        keep = max(0, budget - len(red))
        chosen = [others[position * len(others) // keep] for position in range(min(keep, len(others)))] if keep else []
        drawn = sorted([*red, *chosen], key=lambda grant: grant.start)
    return Lane(key, drawn, max(1, len(ends)), len(grants))
