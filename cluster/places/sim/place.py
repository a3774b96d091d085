"""The place `sim`: a cluster in this process, in virtual time, from one seed.

Nodes are the cores of `lockd` (or of a mutant); the testbed's clients, nemesis and monitor run as they do anywhere, on
a `VirtualLoop`, through the client library of `lockd`. The same scenario and seed give the same history, byte for byte.

Besides the faults, the seed also determines the conditions of the run: how fast links and disks are, and how often a
node takes a snapshot.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.node.core import Applied, Core
from cluster.node.leader_requests import Proposed
from cluster.node.members import Members
from cluster.node.snapshots import SNAPSHOT_EVERY
from cluster.node.storage import Storage
from cluster.places.base import (
    Capability,
    Clock,
    ClockSetting,
    DiskReport,
    Limits,
    Link,
    LinkCounts,
    ProcessState,
    Shaping,
    Usage,
)
from cluster.places.processes import log_limits
from cluster.places.sim.coverage import Coverage
from cluster.places.sim.election_quorum_check import Elections
from cluster.places.sim.lock_table_check import differences
from cluster.places.sim.loop import VirtualLoop
from cluster.places.sim.network import MS, PLAIN, US, Connection, Duplication, Gateway, Latency, SimLink, connect
from cluster.places.sim.node import BOOT_NS, SimNode
from cluster.places.sim.random_streams import SplitMix64, stream
from cluster.places.simulation_options import DEFAULT_OPTIONS
from cluster.systems.base import Address, NodeStatus, System, TakesSnapshots

#: Clients and the monitor use different ports, so that client faults do not affect the monitor.
CLIENT_PORT, WATCH_PORT = 1, 2

#: The same time that a real process gets to stop.
STOP_BUDGET_S = 3.0
STOP_POLL_S = 0.01


@dataclass(frozen=True, slots=True)
class RunConditions:
    """The network latency, fsync latency, snapshot interval and boot time of a run."""

    latency: Latency
    fsync: Latency
    snapshot_every: int
    boot_ns: tuple[int, int] = BOOT_NS

    @classmethod
    def of(cls, seed: int) -> RunConditions:
        # Renaming this stream would change the run of every seed.
        draws = stream(seed, "weather")
        far = draws.choice((1, 2, 2, 5))
        disk = draws.choice((1, 2, 2, 8))
        return cls(
            Latency(100 * US, far * MS, 30 * far * MS, draws.choice((0.0, 0.001, 0.01))),
            Latency(200 * US, disk * MS, 50 * disk * MS, draws.choice((0.0, 0.001, 0.01))),
            draws.choice((100, 1_000, SNAPSHOT_EVERY)),
        )


class SimPlace:
    """The simulated `cluster.places.base.Place`. It must run on a loop created by `new_loop`."""

    name = "sim"
    capabilities = frozenset(Capability) - {
        Capability.HAVE_CLIENT_PROCESSES,
        Capability.LOSE_REPLIES,
        Capability.HOST_CLIENTS,
        Capability.CUT_PORTS,
        Capability.STARVE_MEMORY,
        Capability.MOUNT_DISKS,
        Capability.MOUNT_VOLUMES,
        Capability.CUT_POWER,
        Capability.RUN_COMMANDS,
        Capability.REPLACE_IMAGES,
    }
    new_loop = VirtualLoop

    def __init__(self, system: System, nodes: Sequence[str], folder: Path, *, seed: int = 0) -> None:
        """Create the place without starting its nodes. Raises PlaceError for a system that can't be simulated."""
        reason = self.unfit(system)
        if reason is not None:
            raise PlaceError(f"the place sim can't run {system.name}: {reason}")
        self.system = system
        self.nodes: Sequence[str] = tuple(nodes)
        self._folder = folder
        self._seed = seed
        self._core_type: type[Core] = getattr(system, "core_type", Core)
        self._storage_type: type[Storage] = getattr(system, "storage_type", Storage)
        self._nodes: dict[str, SimNode] = {}
        self._links: dict[Link, SimLink] = {}
        self._gateways = {node: Gateway() for node in nodes}
        self._closed = False
        self._differences: tuple[str, ...] = ()
        self._reached: Coverage | None = None
        self.oddities = DEFAULT_OPTIONS
        self.conditions = RunConditions.of(seed)
        self._elections = Elections()

    @staticmethod
    def unfit(system: System) -> str | None:
        return None if hasattr(system, "core_type") else "it simulates only lockd and its mutants"

    # ---- processes

    async def start(self) -> None:
        loop = asyncio.get_running_loop()
        if not isinstance(loop, VirtualLoop):
            raise PlaceError("the place sim needs an event loop in virtual time")
        self._loop = loop
        loop.connector = self._connect
        conditions, odd = self.conditions, self.oddities
        wished = self.system.snapshot_every if isinstance(self.system, TakesSnapshots) else None
        members = Members.of_voters({node: f"{node}:{CLIENT_PORT}" for node in self.nodes})
        for node in self.nodes:
            self._nodes[node] = SimNode(
                loop, self._seed, node, members, self._core_type, self._storage_type, conditions.fsync,
                wished or conditions.snapshot_every, self._elections, odd,
            )  # fmt: skip
            self._nodes[node].reached = self._reached
            self._nodes[node].boot_ns = conditions.boot_ns
        for source in self.nodes:
            for target in self.nodes:
                if source != target:
                    link = Link(source, target)
                    draws = stream(self._seed, "link", source, target)
                    late = Duplication(odd.late, stream(self._seed, "copies", source, target)) if odd.late else None
                    self._links[link] = SimLink(loop, source, self._nodes[target], conditions.latency, draws, late)
                    self._nodes[source].links[target] = self._links[link]
        for made in self._nodes.values():
            made.start()

    async def _connect(self, host: str, port: int, protocol: asyncio.Protocol) -> Connection:
        node = self._node(host)
        index = self.nodes.index(host)
        draws = SplitMix64(self._seed, index, port, self._loop.now)
        gateway = self._gateways[host] if port == CLIENT_PORT else Gateway()
        return await connect(self._loop, node, gateway, protocol, draws)

    def address(self, node: str) -> Address:
        return Address(node, WATCH_PORT)

    def client_address(self, node: str) -> Address:
        return Address(node, CLIENT_PORT)

    async def start_node(self, node: str) -> None:
        self._node(node).start()

    async def starve_node(self, node: str, limits: Limits) -> None:
        self._node(node).starve(limits.cpu)

    async def usage(self, node: str) -> Usage:
        if self._node(node).state is ProcessState.DEAD:
            raise PlaceError(f"cannot read the resource usage of {node}: it is not running")
        return self._node(node).usage()

    async def kill_node(self, node: str) -> None:
        self._node(node).kill()

    async def stop_node(self, node: str) -> None:
        target = self._node(node)
        deadline = self._loop.time() + STOP_BUDGET_S
        if target.leave():
            while target.core is not None and target.core.leads and self._loop.time() < deadline:
                await asyncio.sleep(STOP_POLL_S)
        target.stop()

    async def pause_node(self, node: str) -> None:
        self._node(node).pause()

    async def resume_node(self, node: str) -> None:
        self._node(node).resume()

    async def state(self, node: str) -> ProcessState:
        return self._node(node).state

    async def account(self, node: str) -> str:
        return self._node(node).account()

    async def close(self) -> None:
        """Stop all nodes immediately and write their logs to the run directory."""
        if self._closed:
            return
        self._closed = True
        self._differences = tuple(differences(node.core for node in self._nodes.values() if node.core is not None))
        for name, node in self._nodes.items():
            home = self._folder / "nodes" / name
            home.mkdir(parents=True, exist_ok=True)
            (home / "node.log").write_text("".join(f"{line}\n" for line in node.log), encoding="utf-8")
            log_limits.cut(home / "node.log")
            node.stop()

    # ---- links

    async def set_cuts(self, links: Iterable[Link]) -> None:
        cut = set(links)
        for unknown in cut - self._links.keys():
            raise PlaceError(f"there is no link {unknown}")
        for link, wire in self._links.items():
            wire.set_cut(link in cut)

    async def probe_link(self, link: Link, timeout: float) -> bool:
        """Return whether a probe sent over `link` is answered within `timeout` seconds.

        Faults on the reverse link do not affect the answer. A dead or paused target does not answer.
        """
        passed: asyncio.Future[bool] = self._loop.create_future()
        target = self._node(link.target)

        def arrived() -> None:
            if not passed.done() and target.seen() is not None:
                self._loop.after(US, answer)

        def answer() -> None:
            if not passed.done():
                passed.set_result(True)

        self._links[link].probe(arrived)
        try:
            async with asyncio.timeout(timeout):
                return await passed
        except TimeoutError:
            return False

    async def shape_links(self, shapings: Mapping[Link, Shaping]) -> None:
        for link, wire in self._links.items():
            wire.shape(shapings.get(link, PLAIN))

    async def reset_links(self, links: Collection[Link]) -> int:
        for link in links:
            self._links[link].reset()
        return len(links)

    async def link_counts(self, link: Link) -> LinkCounts:
        return self._links[link].measure()

    async def cut_clients(self, nodes: Collection[str]) -> None:
        for node, gateway in self._gateways.items():
            gateway.set_cut(node in nodes)

    # ---- clocks and disks

    async def skew_clock(self, node: str, clock: Clock, setting: ClockSetting) -> None:
        if self._node(node).state is ProcessState.DEAD:
            raise PlaceError(f"cannot skew the clock of {node}: it is not running")
        self._node(node).skew_clock(clock, setting)

    async def reset_clock(self, node: str, clock: Clock) -> None:
        self._node(node).reset_clock(clock)

    async def break_disk(self, node: str, mode: DiskMode | None, slow_ms: int = 0) -> None:
        self._node(node).break_disk(mode, slow_ms)

    async def disk_report(self, node: str) -> DiskReport:
        return self._node(node).disk_report()

    async def read_data(self, node: str) -> Mapping[str, bytes]:
        return self._node(node).read_data()

    async def replace_data(self, node: str, files: Mapping[str, bytes]) -> None:
        self._dead(node).replace_data(files)

    async def wipe_node(self, node: str) -> None:
        self._dead(node).wipe()

    def _dead(self, node: str) -> SimNode:
        if self._node(node).state is not ProcessState.DEAD:
            raise PlaceError(f"cannot replace the data of {node} while it is running")
        return self._node(node)

    # ---- inspection

    async def read_log(self, node: str, offset: int) -> tuple[bytes, int]:
        lines = self._node(node).log
        if offset < 0:
            return b"", len(lines)
        return "".join(f"{line}\n" for line in lines[offset:]).encode(), len(lines)

    def applied(self) -> Mapping[str, Sequence[tuple[int, int, Applied]]]:
        """Return each node's applied entries in order, as (incarnation, time in ns, entry)."""
        return {name: node.applied.entries for name, node in self._nodes.items()}

    def proposed(self) -> Mapping[str, Sequence[Proposed]]:
        """Return the log entries that each node proposed for requests that clients tagged with an identifier."""
        return {name: node.proposed for name, node in self._nodes.items()}

    def note_edges(self) -> None:
        """Enable coverage collection for `edges`. Call this before `start`."""
        self._reached = Coverage()

    def edges(self) -> frozenset[int]:
        """Return the coverage edges reached (see `cluster.places.sim.coverage`)."""
        return frozenset(() if self._reached is None else self._reached.edges())

    def steps(self) -> int:
        """Return the total number of times that the nodes' state machines have run."""
        return sum(node.steps for node in self._nodes.values())

    def seen(self, node: str) -> NodeStatus | None:
        return self._node(node).seen()

    def failures(self) -> Sequence[str]:
        """Describe node crashes, terms with two leaders, leaders without a majority, and lock tables that had diverged
        when the place was closed."""
        ended = (failure for node in self._nodes.values() for failure in node.failures)
        return [*self._elections.wrong, *ended, *self._differences]

    def _node(self, node: str) -> SimNode:
        try:
            return self._nodes[node]
        except KeyError:
            raise PlaceError(f"there is no node {node}; the place has {', '.join(self._nodes) or 'none yet'}") from None
