"""The part of `agreement` that needs only a probe: nodes at the same position have the same digest.

A `replicas` event has one round of readings. Only readings of one round are compared, because a cluster that has lost
its state, as it may be allowed to, passes through the same positions again. Nodes that have diverged stay so, and
give one finding until they agree again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import combinations

import msgspec

from checker.events import NEMESIS, Event
from checker.explain.finding_messages import CIRCUMSTANCES_MAX
from checker.options import Options
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import Finding, Verdict

CLAIM = "agreement"
EVENT = "replicas"


class Reading(msgspec.Struct, frozen=True, omit_defaults=True):
    """The digest of a node's state at a position. Nodes of different groups do not replicate each other."""

    node: str
    position: int
    digest: str
    group: str = ""


class Round(msgspec.Struct, frozen=True, omit_defaults=True):
    """The value of a `replicas` event. `error` says why a node gave no reading."""

    readings: tuple[Reading, ...] = ()
    error: str | None = None
    #: The nodes that stayed `behind` after all faults, without any progress for as long as a recovery may take.
    stalled: tuple[str, ...] = ()

    def positions(self) -> dict[str, int]:
        """Return each node's latest position. A node may also have been read at earlier ones."""
        return {reading.node: reading.position for reading in sorted(self.readings, key=lambda one: one.position)}

    def behind(self) -> list[str]:
        """Return the nodes that most of their group are ahead of."""
        positions, groups = self.positions(), {reading.node: reading.group for reading in self.readings}
        found = []
        for node, own in positions.items():
            peers = [position for peer, position in positions.items() if groups[peer] == groups[node]]
            if 2 * sum(position > own for position in peers) > len(peers):
                found.append(node)
        return found

    def pairs(self) -> Iterator[tuple[Reading, Reading]]:
        """Yield the pairs of readings that must have the same digest."""
        for first, second in combinations(self.readings, 2):
            if (first.group, first.position) == (second.group, second.position):
                yield first, second


def rounds(events: Iterable[Event]) -> Iterator[tuple[Event, Round]]:
    for event in events:
        if event.f == EVENT and event.process == NEMESIS:
            try:
                yield event, msgspec.convert(event.value, Round)
            except msgspec.ValidationError as problem:
                yield event, Round(error=f"event {event.index} is malformed: {problem}")


def is_implied(events: Iterable[Event], options: Options) -> bool:
    """Return whether a run's readings add the claim. If the nodes' logs are known, its rules have it already."""
    return options.plan is not None and options.evidence is None and any(rounds(events))


def compare(events: Iterable[Event], timeline: Timeline) -> tuple[int, list[Finding]]:
    """Return the number of comparisons, and a finding for each time that nodes began to differ."""
    comparisons = 0
    findings = []
    agreed_at: dict[frozenset[str], int] = {}
    differing: set[frozenset[str]] = set()
    for event, one_round in rounds(events):
        for first, second in one_round.pairs():
            comparisons += 1
            nodes = frozenset((first.node, second.node))
            if first.digest == second.digest:
                agreed_at[nodes] = event.index
                differing.discard(nodes)
                continue
            if not differing:
                findings.append(_finding(event, first, second, agreed_at.get(nodes, 0), timeline))
            differing.add(nodes)
    return comparisons, findings


def _finding(event: Event, first: Reading, second: Reading, since: int, timeline: Timeline) -> Finding:
    """Describe two readings that differ. Their nodes last agreed at the history position `since`."""
    read_s = event.time / NANOSECONDS
    faults = timeline.active(since, event.index)
    lines = [f"{first.node} and {second.node} have different states at position {first.position}"]
    lines += [f"- {reading.node} reported digest {reading.digest} at {read_s:.3f} s" for reading in (first, second)]
    if faults:
        lines.append("faults before it: " + ", ".join(fault.describe() for fault in faults[-CIRCUMSTANCES_MAX:]))
    data = {
        "kind": "different-state",
        "nodes": [first.node, second.node],
        "position": first.position,
        "read_s": read_s,
        "between": [since, event.index],
    }
    return Finding(CLAIM, Verdict.INVALID, "\n".join(lines), faults=faults, data=data)


def doubts(events: Iterable[Event]) -> Iterator[Finding]:
    """Yield a finding for each node that stayed behind. It may have diverged or be slow: its digest cannot tell."""
    for _, taken in rounds(events):
        positions = taken.positions()
        for node in sorted(positions.keys() & taken.stalled):
            message = f"{node} stayed at position {positions[node]}, while others reached {max(positions.values())}"
            yield Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": "stalled", "nodes": [node]})


def warnings(events: Iterable[Event]) -> Iterator[str]:
    """Yield why nothing was compared, if the nodes were probed."""
    taken = [one_round for _, one_round in rounds(events)]
    if taken and not any(any(one_round.pairs()) for one_round in taken):
        yield f"the replicas were not compared: {taken[-1].error or 'no two nodes reported the same position'}"
