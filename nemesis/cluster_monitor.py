"""Monitors a running cluster's leaders, counters and clocks.

Each node is polled independently, so a paused node does not delay the others. A place that can inspect its nodes
directly needs no requests. A clock reading is compared with the harness's clock at the midpoint of the request. Only
changes in that offset matter, because clocks have arbitrary origins.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from checker.history import NEMESIS
from checker.timeline import ANSWERS_AGAIN
from cluster.places.base import Place, SupportsNodeInspection
from cluster.systems.base import NodeStatus, NodeUnreachable, roles
from nemesis.nemesis import Recorder
from nemesis.roles import PRIMARY
from nemesis.targets import Leader, ask_node

#: A leader that lasts less than this may be missed, but faster polling would add noticeable load.
INTERVAL_S = 0.2
#: For a library's single server, and for nodes that neither report a leader nor are restarted.
LONE_INTERVAL_S = 1.0
TIMEOUT_S = 0.5

#: Enough for plots. Clock faults take their own readings as evidence.
CLOCKS_INTERVAL_S = 1.0

#: Counters derived from the replicated log. All nodes agree on them and rebuild them after a restart.
REPLICATED = frozenset({"grants", "releases", "expiries"})

#: Per-node counters that can trigger faults but are left out of the run's totals.
PER_NODE = frozenset({"snapshots"})

#: The event of a node that begins to call itself the primary. Unlike a leader, it has no term to prove that.
BECAME_PRIMARY = "primary"


class _Reading(NamedTuple):
    """One measurement of a node's clocks. `ahead_ns` maps each clock's name to its offset from the harness's clock.

    The offsets are measured against the midpoint of the request, so `error_ns` is half of the round-trip time.
    """

    ahead_ns: Mapping[str, int]
    error_ns: int


class ClockSamples:
    """Tracks each node's clock drift since the start of the run.

    Each sample uses the reading with the shortest round trip since the previous sample, which is the most precise. The
    baseline is the most precise reading before the first sample.
    """

    def __init__(self) -> None:
        self._first: dict[str, _Reading] = {}
        self._fresh: dict[str, _Reading] = {}
        self._sampled: set[str] = set()

    def see(self, node: str, status: NodeStatus, middle_ns: int, error_ns: int) -> None:
        readings = {"lease_ms": status.lease_ns, "wall_ms": status.wall_ns}
        reading = _Reading({clock: ns - middle_ns for clock, ns in readings.items() if ns is not None}, error_ns)
        if not reading.ahead_ns:
            return
        if node not in self._sampled and error_ns < self._first.setdefault(node, reading).error_ns:
            self._first[node] = reading
        if node not in self._fresh or error_ns <= self._fresh[node].error_ns:
            self._fresh[node] = reading

    def take(self) -> dict[str, dict[str, float]]:
        """Return the drift in ms by clock and node, for nodes that replied since the last call. `error_ms` gives each
        node's uncertainty, if any."""
        sample: dict[str, dict[str, float]] = {"lease_ms": {}, "wall_ms": {}, "error_ms": {}}
        for node, (ahead_ns, error_ns) in sorted(self._fresh.items()):
            first = self._first[node]
            for clock, ns in ahead_ns.items():
                sample[clock][node] = _ms(ns - first.ahead_ns.get(clock, ns))
            if error_ms := _ms(error_ns + first.error_ns):
                sample["error_ms"][node] = error_ms
        self._sampled |= self._fresh.keys()
        self._fresh.clear()
        return {name: reading for name, reading in sample.items() if reading}


def _ms(ns: int) -> float:
    return round(ns / 1e6, 1)


class Monitor:
    """Polls the nodes. Run `run()` until it is cancelled, then call `record_counters()`.

    `on_leader` is called with the name of each new leader.
    """

    def __init__(
        self,
        place: Place,
        *,
        record: Recorder,
        interval_s: float = INTERVAL_S,
        on_leader: Callable[[str], object] = lambda _: None,
    ) -> None:
        self._on_leader = on_leader
        self._interval_s = interval_s
        self._place = place
        self._record = record
        self._leaders: list[Leader] = []
        self._latest: dict[str, NodeStatus | None] = dict.fromkeys(place.nodes)
        self._counted: dict[tuple[str, int], Mapping[str, int]] = {}
        self._clocks = ClockSamples()
        self._roles: dict[str, str | None] = {}

    @property
    def leader(self) -> Leader | None:
        """The leader of the highest term that was seen, whether or not it still leads."""
        return self._leaders[-1] if self._leaders else None

    @property
    def leaders(self) -> Sequence[Leader]:
        """All observed leaders, in term order."""
        return tuple(self._leaders)

    @property
    def latest(self) -> Mapping[str, NodeStatus | None]:
        """Each node's latest status, or None while it is unreachable."""
        return dict(self._latest)

    def totals(self) -> dict[str, int]:
        """Return the run's counters. They miss whatever a killed node did after its last reply."""
        totals: defaultdict[str, int] = defaultdict(int)
        for counters in self._counted.values():
            for name, count in counters.items():
                if name in PER_NODE:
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
        """Poll every node now, to bring the totals up to date."""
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
        """Poll a node, and record when it answers after a silence: a restarted server may take long to boot."""
        loop = asyncio.get_running_loop()
        answered_s, silent = None, False
        while True:
            started = loop.time()
            await self._ask(node)
            if self._latest[node] is not None:
                if silent and answered_s is not None:
                    ms = round((loop.time() - answered_s) * 1000)
                    self._record(NEMESIS, "info", ANSWERS_AGAIN, value={"node": node, "ms": ms})
                answered_s = loop.time()
            silent = self._latest[node] is None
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
            self._see(Leader.of(status))
        elif status.role == PRIMARY != self._roles.get(node) and PRIMARY in roles(self._place.system):
            self._record(NEMESIS, "info", BECAME_PRIMARY, value={"node": node})
        self._roles[node] = status.role

    def _see(self, leader: Leader) -> None:
        """Record a new leader. Two leaders in one term are a bug in the system, so both are recorded."""
        known = self.leader
        if known is not None and (leader.term < known.term or leader in self._leaders):
            return
        self._leaders.append(leader)
        counted = {"counted": True} if leader.counted else {}
        self._record(NEMESIS, "info", "leader", value={"node": leader.node, "term": leader.term, **counted})
        self._on_leader(leader.node)
