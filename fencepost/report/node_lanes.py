"""What a sequence diagram shows of a cluster: a lane for each node, with its faults and its leadership."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from checker.history import History
from checker.timeline import NANOSECONDS
from checker.verdict import Fault, Finding
from fencepost.diagnosis.clusters import wording
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.first_violations import shown_s
from fencepost.report.history_view import HistoryView
from fencepost.report.leaders import leaders, while_up


class NodeEvent(NamedTuple):
    time: int
    text: str
    lanes: tuple[int, ...]
    fault: bool


class NodeLanes:
    """`names` is empty for a single server, and for nodes that had neither a fault nor a leader. Times are in ns."""

    def __init__(self, view: HistoryView, finding: Finding) -> None:
        self.cluster = cluster = Cluster(
            History(view.events, view.operations, {}), view.options.promises, shown_s(finding)
        )
        eventful = cluster.size > 1 and (cluster.faults or cluster.timeline.leaders)
        self.names = sorted(cluster.nodes) if eventful else []
        self._reigns = [(one.node, while_up(one, view.timeline)) for one in leaders(view.timeline, view.end + 1)]
        self._calls = {call.index: call for call in view.operations}
        cited = [self._calls[call.index] for call in finding.operations if call.index in self._calls]
        self._onsets = {fault.id: cluster.onset_ns(fault, cited) for fault in cluster.faults}
        self._hit = [
            (fault, tuple(map(self.names.index, hit_by(fault, cluster, self.names)))) for fault in cluster.faults
        ]

    def events(self) -> Iterator[NodeEvent]:
        for fault, lanes in self._hit:
            yield NodeEvent(self._onsets[fault.id], wording.happening(fault, self.cluster), lanes, fault=True)
            if fault.healing_s is not None:
                yield NodeEvent(_ns(fault.healing_s), wording.ending(fault, self.cluster), lanes, fault=False)
        for _, leader in self.cluster.timeline.leader_changes():
            lanes = (self.names.index(leader.node),)
            yield NodeEvent(_ns(leader.time_s), wording.election(leader, self.cluster), lanes, fault=False)

    def faulty(self, time: int) -> tuple[int, ...]:
        active = (lanes for fault, lanes in self._hit if self._is_active(fault, time))
        return tuple(sorted({lane for lanes in active for lane in lanes}))

    def leading(self, time: int) -> tuple[int, ...]:
        """Return the lanes of the nodes that were last seen to lead, unless they have been down since."""
        current = (node for node, parts in self._reigns if any(start <= time < end for start, end in parts))
        return tuple(map(self.names.index, current))

    def server(self, index: int) -> tuple[int, ...]:
        """Return the lane of the node that decided the call at a history index, if the run shows it."""
        call = self._calls.get(index)
        if call is None or call.outcome == "info":
            return ()
        node = self.cluster.server(call)
        if self.cluster.contact(call) not in (None, node):  # a follower may have answered from its own state
            return ()
        return (self.names.index(node),) if node in self.names else ()

    def _is_active(self, fault: Fault, time: int) -> bool:
        return self._onsets[fault.id] <= time and (fault.healing_s is None or time < _ns(fault.healing_s))


def hit_by(fault: Fault, cluster: Cluster, lanes: Iterable[str]) -> list[str]:
    """Return those of the lanes that a fault hit. A partition hits the nodes that it leaves no majority, if any."""
    alone = [node for node in cluster.nodes if fault.cuts and cluster.lacks_majority(node, [fault])]
    return sorted(set(lanes).intersection(alone or fault.targets))


def _ns(seconds: float) -> int:
    return round(seconds * NANOSECONDS)
