"""Records a search's calls and faults over time, in a size that does not grow with the search.

The periods of all clusters are laid end to end. Their time is cut into slices, whose length doubles whenever there are
too many. A slice counts its latencies in a logarithmic histogram, so that two slices can be merged exactly.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from checker import History
from checker.history import Operation
from checker.operations import is_answered
from checker.timeline import NANOSECONDS
from checker.verdict import Fault
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.incident import is_denial
from fencepost.results.search_figures import Activity, FaultFigures

#: A slice is still several pixels wide in the report.
SLICES_MAX = 240
#: The histogram has this many bins for each doubling, so a latency is right to within 10%.
BINS_PER_DOUBLING = 4
#: A shorter time without a successful call is no outage.
OUTAGE_MIN_S = 1.0


@dataclass(slots=True)
class _Slice:
    answered: int = 0
    failed: int = 0
    latencies: Counter[int] = field(default_factory=Counter)

    def add(self, call: Operation) -> None:
        if not (is_answered(call) or is_denial(call)):
            self.failed += 1
            return
        self.answered += 1
        if not call.value.get("wait_ms"):  # a waiter's time is another client's hold
            latency_ms = max((call.last_time - call.invoke.time) / 1e6, 0.01)
            self.latencies[round(BINS_PER_DOUBLING * math.log2(latency_ms))] += 1

    def __add__(self, other: _Slice) -> _Slice:
        return _Slice(self.answered + other.answered, self.failed + other.failed, self.latencies + other.latencies)

    def percentile_ms(self, share: float) -> float | None:
        rest = share * self.latencies.total()
        for place, count in sorted(self.latencies.items()):
            if (rest := rest - count) <= 0:
                return round(math.pow(2, place / BINS_PER_DOUBLING), 2)
        return None


class ActivityLog:
    def __init__(self) -> None:
        self._seconds = 0.0
        self._slice_s = 1
        self._slices: list[_Slice] = []
        self._bands: defaultdict[str, list[tuple[float, float]]] = defaultdict(list)
        self._on_leader: Counter[str] = Counter()
        self._outage_s: dict[str, float] = {}
        self._knows_leader = False

    def add(self, history: History) -> None:
        """Append one period."""
        if not history.events:
            return
        length_s = history.events[-1].time / NANOSECONDS
        began_s, self._seconds = self._seconds, self._seconds + length_s
        self._make_room()
        for call in history.operations:
            if call.completion is not None:
                self._slices[int((began_s + call.last_time / NANOSECONDS) // self._slice_s)].add(call)
        cluster = Cluster(history, None)
        faults = [fault for fault in cluster.timeline.faults if fault.took_effect]
        self._knows_leader |= bool(cluster.timeline.leaders)
        for fault in faults:
            self._bands[fault.kind].append((began_s + fault.start_s, began_s + (fault.end_s or length_s)))
            self._on_leader[fault.kind] += hits_leader(fault, cluster)
        for fault, outage_s in _outages(history, [fault for fault in faults if fault in cluster.faults]):
            self._outage_s[fault.kind] = max(outage_s, self._outage_s.get(fault.kind, 0))
        for kind, bands in self._bands.items():
            self._bands[kind] = _merged(bands, self._slice_s / 2)

    def _make_room(self) -> None:
        while self._seconds // self._slice_s >= SLICES_MAX:
            self._slices = [sum(self._slices[at : at + 2], _Slice()) for at in range(0, len(self._slices), 2)]
            self._slice_s *= 2
        self._slices += (_Slice() for _ in range(len(self._slices), int(self._seconds // self._slice_s) + 1))

    def figures(self, faults: Counter[str]) -> Activity:
        """Return what was recorded. `faults` counts those that took effect, by kind."""
        kinds = {
            kind: FaultFigures(
                times,
                self._on_leader[kind] if self._knows_leader else None,
                round(self._outage_s[kind], 1) if kind in self._outage_s else None,
                [(round(start_s, 1), round(end_s, 1)) for start_s, end_s in self._bands[kind]],
            )
            for kind, times in faults.most_common()
        }
        # The last slice is incomplete, and would look like an outage.
        slices = self._slices[:-1]
        return Activity(
            self._slice_s,
            answered=[one.answered for one in slices],
            failed=[one.failed for one in slices],
            median_ms=[one.percentile_ms(0.5) for one in slices],
            p99_ms=[one.percentile_ms(0.99) for one in slices],
            faults=kinds,
        )


def hits_leader(fault: Fault, cluster: Cluster) -> bool:
    leader = cluster.leader_at(fault.start)
    if leader is None:
        return False
    return cluster.takes_out(fault, leader) if fault.cuts else leader in fault.targets


def _outages(history: History, faults: Sequence[Fault]) -> Iterator[tuple[Fault, float]]:
    """Yield each time (s) without a successful call, with the active fault that began closest to its start."""
    served_s = sorted(call.last_time / NANOSECONDS for call in history.operations if call.outcome == "ok")
    last_call_s = max((call.last_time for call in history.operations), default=0) / NANOSECONDS
    for start_s, end_s in pairwise([*served_s, last_call_s]):
        if end_s - start_s < OUTAGE_MIN_S:
            continue
        active = (fault for fault in faults if fault.start_s < end_s and start_s < (fault.end_s or math.inf))
        if distances := {abs(fault.start_s - start_s): fault for fault in active}:
            yield distances[min(distances)], end_s - start_s


def _merged(bands: Sequence[tuple[float, float]], gap_s: float) -> list[tuple[float, float]]:
    """Join the bands that are too close to be drawn apart."""
    merged: list[tuple[float, float]] = []
    for start_s, end_s in sorted(bands):
        if merged and start_s - merged[-1][1] < gap_s:
            merged[-1] = merged[-1][0], max(end_s, merged[-1][1])
        else:
            merged.append((start_s, end_s))
    return merged
