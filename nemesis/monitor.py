"""Watching the cluster while it runs: who leads, what the nodes have counted, and how their clocks run.

Every node is asked on its own beat, so one that is paused and answers nothing delays no other; where the place sees
into its nodes, nobody is asked. What a clock says is
compared with our own in the middle of the question, and what counts is by how much that changes: where a clock starts
from means nothing.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from checker.history import NEMESIS
from cluster.places.base import Place, SupportsNodeInspection
from cluster.systems.base import NodeStatus, NodeUnreachable
from nemesis.nemesis import Recorder
from nemesis.targets import Leader, ask_node

#: A leader that lasted less than this may go unseen; asking more often would be load of its own.
INTERVAL_S = 0.2
#: A library's only server has no leaders to tell of, and the questions would be most of its work.
LONE_INTERVAL_S = 1.0
TIMEOUT_S = 0.5

#: Often enough to plot; a fault is shown to have taken effect by readings of its own.
CLOCKS_INTERVAL_S = 1.0

#: Counters of the replicated log: nodes agree on them, and a node that starts again counts them anew from its log.
REPLICATED = frozenset({"grants", "releases", "expiries"})

#: How often a node tidies its log is a moment to wait for, and says nothing of the run.
OF_A_NODE = frozenset({"snapshots"})


class _Reading(NamedTuple):
    """How far a node's clocks, by their names in a sample, were ahead of ours.

    They were read at some moment between question and answer, ours is taken for the middle, and `error_ns` is half of
    the time between.
    """

    ahead_ns: Mapping[str, int]
    error_ns: int


class ClockSamples:
    """How far each node's clocks have moved against ours. Of the readings since the last sample the quickest counts,
    and what a sample says is how that differs from the quickest of the first ones."""

    def __init__(self) -> None:
        self._first: dict[str, _Reading] = {}
        self._fresh: dict[str, _Reading] = {}
        self._sampled: set[str] = set()

    def see(self, node: str, status: NodeStatus, middle_ns: int, error_ns: int) -> None:
        says = {"lease_ms": status.lease_ns, "wall_ms": status.wall_ns}
        reading = _Reading({clock: ns - middle_ns for clock, ns in says.items() if ns is not None}, error_ns)
        if not reading.ahead_ns:
            return
        if node not in self._sampled and error_ns < self._first.setdefault(node, reading).error_ns:
            self._first[node] = reading
        if node not in self._fresh or error_ns <= self._fresh[node].error_ns:
            self._fresh[node] = reading

    def take(self) -> dict[str, dict[str, float]]:
        """In milliseconds, by clock and node, of the nodes that have answered since the last time; `error_ms` says of
        each node by how much that may be off, if by anything."""
        sample: dict[str, dict[str, float]] = {"lease_ms": {}, "wall_ms": {}, "error_ms": {}}
        for node, (ahead_ns, error_ns) in sorted(self._fresh.items()):
            first = self._first[node]
            for clock, ns in ahead_ns.items():
                sample[clock][node] = _ms(ns - first.ahead_ns.get(clock, ns))
            if error_ms := _ms(error_ns + first.error_ns):
                sample["error_ms"][node] = error_ms
        self._sampled |= self._fresh.keys()
        self._fresh.clear()
        return {name: said for name, said in sample.items() if said}


def _ms(ns: int) -> float:
    return round(ns / 1e6, 1)


class Monitor:
    """`await run()` until it is cancelled; then `record_counters()`."""

    def __init__(self, place: Place, *, record: Recorder, interval_s: float = INTERVAL_S) -> None:
        self._interval_s = interval_s
        self._place = place
        self._record = record
        self._leaders: list[Leader] = []
        self._latest: dict[str, NodeStatus | None] = dict.fromkeys(place.nodes)
        self._counted: dict[tuple[str, int], Mapping[str, int]] = {}
        self._clocks = ClockSamples()

    @property
    def leader(self) -> Leader | None:
        """The leader of the highest term that was seen, whether or not it still leads."""
        return self._leaders[-1] if self._leaders else None

    @property
    def leaders(self) -> Sequence[Leader]:
        """All that were seen, in the order of their terms."""
        return tuple(self._leaders)

    @property
    def latest(self) -> Mapping[str, NodeStatus | None]:
        """Each node's last answer; None while it gives none."""
        return dict(self._latest)

    def totals(self) -> dict[str, int]:
        """The run's counters. A node's own work since its last answer before it was killed is not in them."""
        totals: defaultdict[str, int] = defaultdict(int)
        for counters in self._counted.values():
            for name, count in counters.items():
                if name in OF_A_NODE:
                    continue
                totals[name] = max(totals[name], count) if name in REPLICATED else totals[name] + count
        return dict(sorted(totals.items()))

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            if isinstance(self._place, SupportsNodeInspection):
                group.create_task(self._look(self._place))
            else:
                for node in self._place.nodes:
                    group.create_task(self._watch(node))
            group.create_task(self._sample_clocks())

    async def ask_once(self) -> None:
        """Ask every node now, so that the totals are the last word."""
        await asyncio.gather(*map(self._ask, self._place.nodes))

    def record_counters(self) -> None:
        self._record(NEMESIS, "info", "counters", value=self.totals())

    async def _look(self, place: SupportsNodeInspection) -> None:
        time = asyncio.get_running_loop().time
        while True:
            for node in self._place.nodes:
                self._note(node, place.seen(node), round(time() * 1e9))
            await asyncio.sleep(self._interval_s)

    async def _watch(self, node: str) -> None:
        loop = asyncio.get_running_loop()
        while True:
            started = loop.time()
            await self._ask(node)
            await asyncio.sleep(max(0.0, started + self._interval_s - loop.time()))

    async def _sample_clocks(self) -> None:
        while True:
            await asyncio.sleep(CLOCKS_INTERVAL_S)
            if sample := self._clocks.take():
                self._record(NEMESIS, "info", "clocks", value=sample)

    async def _ask(self, node: str) -> None:
        time = asyncio.get_running_loop().time
        before_s = time()
        try:
            status = await ask_node(self._place, node, TIMEOUT_S)
        except NodeUnreachable:
            status = None
        after_s = time()
        self._note(node, status, round((before_s + after_s) / 2 * 1e9), round((after_s - before_s) / 2 * 1e9))

    def _note(self, node: str, status: NodeStatus | None, middle_ns: int, error_ns: int = 0) -> None:
        self._latest[node] = status
        if status is None:
            return
        self._clocks.see(node, status, middle_ns, error_ns)
        self._counted[node, status.incarnation] = status.counters
        if status.leads:
            self._see(Leader(status.id, status.term))

    def _see(self, leader: Leader) -> None:
        """Two leaders of one term are a bug of the system; both are recorded."""
        known = self.leader
        if known is not None and (leader.term < known.term or leader in self._leaders):
            return
        self._leaders.append(leader)
        self._record(NEMESIS, "info", "leader", value={"node": leader.node, "term": leader.term})
