"""Works out from a partition's cut links which nodes it left without a majority."""

from __future__ import annotations

from checker.timeline import Timeline
from checker.verdict import Fault


def isolated(partition: Fault, timeline: Timeline) -> list[str]:
    """Return the nodes that could not exchange messages with a majority of the nodes during a partition."""
    peers: dict[str, set[str]] = {}
    for source, target in partition.cuts:
        if not (source.startswith("client-") or target.startswith("client-")):
            peers.setdefault(source, set()).add(target)
            peers.setdefault(target, set()).add(source)
    nodes = timeline.nodes or len(peers)
    return sorted(node for node, lost in peers.items() if nodes - len(lost) <= nodes // 2)


def was_cut_off(node: str, first: int, last: int, timeline: Timeline) -> bool:
    """Return whether a partition is known to have isolated the node from one history position until another."""
    confirmed = {one.id for one in timeline.logged if one.injected_at is not None and one.injected_at < first}
    return any(
        fault.kind == "partition"
        and fault.id in confirmed
        and all(end is None or last < end for end in (fault.healing, fault.end))
        and node in isolated(fault, timeline)
        for fault in timeline.faults
    )
