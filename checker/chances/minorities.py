"""Finds the chances of a grant by a minority: both sides of a partition were asked for the same lock.

A node that is cut off still refuses the locks that it knew of, so only one that the majority granted later counts.
If the service has a leader, the minority must include it: a follower has no authority to lose.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence

from checker.chances.key_calls import END, KeyCalls
from checker.chances.occasions import Occasion
from checker.faults.traits import Row, traits
from checker.operations import OPEN, Operation
from checker.timeline import Timeline


def chances(keys: Sequence[KeyCalls], occasion: Occasion, timeline: Timeline, nodes: int) -> Iterator[Operation]:
    """Yield an acquire at the occasion's minority for each key that the majority had granted meanwhile."""
    fault = occasion.fault
    if fault is None or traits(fault.kind).row is not Row.PARTITIONS:
        return
    minority = _without_quorum(fault.cuts, nodes)
    leaders = [leader.node for leader in timeline.leaders if leader.index < occasion.in_effect]
    if leaders:
        minority &= {leaders[-1]}
    healing = fault.healing or OPEN
    for key in keys:
        first = bisect_left(key.grants, occasion.in_effect, key=END)
        last = bisect_left(key.grants, healing, key=END)
        grants = [grant for grant in key.grants[first:last] if grant.node not in minority]
        for call in key.calls.overlapping(occasion.in_effect, healing):
            is_denied = call.f == "acquire" and call.outcome != "ok" and call.node in minority
            if is_denied and call.index > occasion.began and any(_clash(key, grant, call) for grant in grants):
                yield call
                break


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
