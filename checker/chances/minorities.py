"""Finds the chances of a grant by a minority: both sides of a partition were asked for the same lock.

A node that is cut off still refuses the locks that it knew of, so only one that the majority granted later counts.
If the service has a leader, the minority must include it: a follower has no authority to lose.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence

from checker.chances.key_calls import END, KeyCalls
from checker.chances.occasions import Occasion, answered_at
from checker.faults.traits import Row, traits
from checker.intervals import IntervalIndex, between
from checker.operations import OPEN, Operation
from checker.timeline import Timeline


def chances(
    keys: Sequence[KeyCalls], occasions: Iterable[Occasion], timeline: Timeline, nodes: int
) -> Iterator[Operation]:
    """Yield an acquire at each occasion's minority for each key that the majority had granted meanwhile."""
    acquires = ((key, call) for key in keys for call in key.operations if call.f == "acquire")
    denials = IntervalIndex(
        ((key, call) for key, call in acquires if call.outcome != "ok"),
        lambda denial: (denial[1].index, answered_at(denial[1])),
    )
    for occasion in occasions:
        fault = occasion.fault
        if fault is None or traits(fault.kind).row is not Row.PARTITIONS:
            continue
        minority = _without_quorum(fault.cuts, nodes)
        if seen := bisect_left(timeline.leaders, occasion.in_effect, key=lambda leader: leader.index):
            minority &= {timeline.leaders[seen - 1].node}
        healing = fault.healing or OPEN
        counted: set[str] = set()
        for key, call in denials.overlapping(occasion.in_effect, healing):
            if call.key in counted or call.node not in minority or call.index <= occasion.began:
                continue
            grants = between(key.grants, occasion.in_effect, healing, END)
            if any(grant.node not in minority and _clash(key, grant, call) for grant in grants):
                counted.add(call.key)
                yield call


def _without_quorum(cuts: Sequence[tuple[str, str]], nodes: int) -> set[str]:
    lost: dict[str, set[str]] = {}
    for source, target in cuts:
        lost.setdefault(source, set()).add(target)
        lost.setdefault(target, set()).add(source)
    return {node for node, peers in lost.items() if 2 * len(peers) >= nodes}


def _clash(key: KeyCalls, grant: Operation, call: Operation) -> bool:
    """Return whether the grant was held during the call."""
    hold = key.holds[grant.index]
    return grant.last_time < call.last_time and call.invoke.time < hold.over(hold.asked)[0]
