"""Decides whether shifted clocks can have used up a lease, from the size and the direction of each shift.

A lease on a wall clock is stamped by one node, and later compared with the clock of the same or another node. It is
shortened by as much as the second clock is then ahead of what the first one was. So a clock that is set back shortens a
lease only when it is set right again, or when another node takes over.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import product

from checker.history import OPEN, Operation
from checker.timeline import NANOSECONDS
from fencepost.results.diagnosis.clusters.cluster import Cluster, shifts_clock


def may_end_lease(cluster: Cluster, grant: Operation, answer: Operation) -> bool:
    """Return whether the clocks of any nodes, or of their store, can have ended a grant before an answer."""
    return _ends_lease(cluster, grant, answer, [*product(cluster.nodes, cluster.nodes), *_of_stores(cluster)])


def may_end_lease_at_server(cluster: Cluster, grant: Operation, answer: Operation) -> bool:
    """Return whether the clocks of the nodes that decided the two calls can have ended the grant."""
    if cluster.timeline.leaders:
        pairs = set(product(cluster.possible_servers(grant), cluster.possible_servers(answer)))
    else:  # any node may lead, or each may decide the calls that it gets
        pairs = {(grant.node or "", answer.node or ""), *((node, node) for node in cluster.nodes)}
    return _ends_lease(cluster, grant, answer, [*pairs, *_of_stores(cluster)])


def _of_stores(cluster: Cluster) -> list[tuple[str, str]]:
    """Return the pairs in which a store stamps a lease and reads it. It does so whichever node serves the call."""
    return [(member, member) for fault in cluster.faults for member in cluster.store_members(fault)]


def _ends_lease(cluster: Cluster, grant: Operation, answer: Operation, pairs: Iterable[tuple[str, str]]) -> bool:
    left_ns = max(0, grant.invoke.time + (grant.lease_ns or 0) - answer.last_time)
    return any(_gain_ns(cluster, grant, answer, stamper, reader) > left_ns for stamper, reader in pairs)


def _gain_ns(cluster: Cluster, grant: Operation, answer: Operation, stamper: str, reader: str) -> float:
    """Return the most by which the `reader`'s clock was ahead of what the `stamper`'s was at the lease's start."""
    calls = cluster.history.by_key[grant.key]
    gain_ns = 0.0
    for fault in filter(shifts_clock, cluster.between(grant.index, answer.end)):
        details = cluster.timeline.details.get(fault.id, {})
        lasted_ns = answer.last_time - fault.start_s * NANOSECONDS
        offset_ns = details.get("jump") or details.get("strobe") or (details.get("rate", 1) - 1) * lasted_ns
        is_steady = "jump" in details and stamper in fault.targets and reader in fault.targets
        if offset_ns > 0:
            cancels_out = is_steady and cluster.in_effect_from(fault) < grant.index
            counts = reader in fault.targets and not cancels_out
        else:
            cancels_out = is_steady and answer.end < (fault.healing or OPEN)
            renewals = (call for call in calls if call.f == "renew" and grant.end < call.index < answer.end)
            in_background = cluster.promises is not None and cluster.promises.lease != "ends"
            is_stamped = in_background or any(fault.start < call.end for call in (grant, *renewals))
            counts = stamper in fault.targets and is_stamped and not cancels_out
        if counts:
            gain_ns += abs(offset_ns)
    return gain_ns
