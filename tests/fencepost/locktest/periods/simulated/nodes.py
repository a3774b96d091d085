"""Simulated nodes that show the search no more than containers would, and take as long as those to restart."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster.faulty.power import Activity, Keeps, Loss, Trap
from cluster.places.base import Capability
from cluster.places.sim.network import MS, Latency
from cluster.places.sim.place import RunConditions, SimPlace
from cluster.places.simulation_options import SimulationOptions
from cluster.systems.base import Address, NodeStatus, NodeUnreachable
from cluster.systems.lockd import Lockd

#: What Docker takes to confirm a kill, and to start a container.
KILL_S, START_S = 0.2, 0.4


@dataclass(frozen=True)
class Speed:
    """A kind of service. An election takes one to two timeouts, and a boot one to two times `boot_ms`.

    Messages and syncs take up to `latency_ms`, which gives the throughput of a service that shares two cores with its
    clients.
    """

    election_ms: int
    boot_ms: int
    latency_ms: int
    has_leader_probe: bool


SPEEDS = {
    "fast": Speed(election_ms=700, boot_ms=500, latency_ms=40, has_leader_probe=False),
    "slow": Speed(election_ms=5000, boot_ms=4000, latency_ms=100, has_leader_probe=True),
}
SNAPSHOT_EVERY = 200


class OpaqueLockd(Lockd):
    """Has no digest of its state, and counts as ready once its port is open."""

    replica_state = None

    async def ready(self, address: Address, timeout: float) -> bool:
        return await self.probe(address, timeout)


class Disk:
    """A `MountedDisk` whose calls cannot be trapped, so a power cut that waits for one is skipped."""

    def __init__(self) -> None:
        self.lost = Loss()
        self.has_power = True

    async def begin_run(self) -> None:
        pass

    async def watch(self, trap: Trap | None) -> None:
        pass

    async def activity(self) -> Activity:
        return Activity({}, None, used=True)

    async def written_elsewhere(self) -> list[str]:
        return []

    async def cut(self, keeps: Keeps) -> None:
        self.has_power = False


class BlackBox(SimPlace):
    capabilities = SimPlace.capabilities - {Capability.MOVE_LEADERSHIP, Capability.CHANGE_MEMBERS} | {
        Capability.CUT_POWER
    }
    # These would let the harness look inside the nodes.
    seen = applied = read_log = None

    def __init__(self, mutant: str | None, speed: Speed, nodes: Sequence[str], folder: Path, seed: int) -> None:
        super().__init__(OpaqueLockd(mutant), nodes, folder, seed=seed)
        self._speed = speed
        self._disks = {node: Disk() for node in nodes}
        latency = Latency(MS, speed.latency_ms * MS, 0, 0)
        self.conditions = RunConditions(latency, latency, SNAPSHOT_EVERY, (speed.boot_ms * MS, 2 * speed.boot_ms * MS))
        self.oddities = SimulationOptions(election_ms=speed.election_ms, batch_ms=speed.latency_ms // 2)

    def disks(self) -> Mapping[str, Disk]:
        return self._disks

    async def kill_node(self, node: str) -> None:
        disk = self._disks[node]
        self._node(node).kill(keeps_cache=disk.has_power)
        disk.lost = Loss(self._node(node).disk_report().unsynced_bytes)
        disk.has_power = True
        await asyncio.sleep(KILL_S)

    async def start_node(self, node: str) -> None:
        await asyncio.sleep(START_S)
        await super().start_node(node)

    async def account(self, node: str) -> str:
        return f"{node} is {await self.state(node)}"

    async def probe_leader(self, node: str, timeout: float) -> NodeStatus:
        status = self._node(node).seen()
        if status is None:
            raise NodeUnreachable(f"{node} does not answer")
        if self._speed.has_leader_probe:
            return NodeStatus(node, 0, status.term, status.leads, None, term_is_counted=True)
        return NodeStatus(node, 0, 0, False, None)

    def leader_probe_problem(self) -> None:
        return None
