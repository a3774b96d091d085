"""Puts a cluster's faults, elections and answers in causal order.

A history has the times at which the harness learned of things, and by those a dead node can seem to grant a lock. So:

1. A fault ends when its healing begins. A restarted node can serve before that is verified.
2. A node goes down after its last answer, even if that reaches the client later.
3. A leader is elected before its first answer, even if the monitor sees it later.
4. A long story omits whole faults, and never only the end of one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checker.history import OPEN, Operation
from checker.timeline import NANOSECONDS, Leader
from fencepost.results.diagnosis.clusters.cluster import Cluster, restarts
from fencepost.results.diagnosis.clusters.incident import is_failure


def sent_ns(call: Operation, node: str | None, cluster: Cluster) -> int:
    """Return the latest time at which a node can have answered a call."""
    if is_failure(call):
        return call.last_time
    lasting = (fault for fault in cluster.between(call.end, call.end) if call.end < (fault.healing or OPEN))
    stopping = (fault for fault in lasting if node in (fault.targets if restarts(fault) else cluster.down([fault])))
    onsets_ns = [cluster.onset_ns(fault) for fault in stopping if call.index < cluster.in_effect_from(fault)]
    return min([call.last_time, *(onset_ns - 1 for onset_ns in onsets_ns)])


def elections(cluster: Cluster, start: int, end: int, calls: Sequence[Operation]) -> Iterator[tuple[int, Leader]]:
    """Yield each leader that was elected between two positions, with the time (ns) to show among these calls."""
    answered = [call for call in calls if call.outcome != "info"]
    for leader in cluster.elections(start, end):
        own = (call for call in answered if cluster.server(call) == leader.node != cluster.leader_at(call.end))
        unseen_ns = [call.last_time for call in own if leader in cluster.elections(call.end, call.end)]
        if unseen_ns or leader.index <= end or _has_no_known_start(leader, cluster):
            yield min(unseen_ns, default=round(leader.time_s * NANOSECONDS)), leader


def _has_no_known_start(leader: Leader, cluster: Cluster) -> bool:
    """Return whether no fault began since the previous leader was seen, so that the election may be long past.

    A node that returns with a higher term causes such an election.
    """
    previous = max(one.index for one in cluster.timeline.leaders if one.index < leader.index)
    return not any(previous < fault.start < leader.index for fault in cluster.faults)
