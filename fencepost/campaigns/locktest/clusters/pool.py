"""Keeps the clusters of a test between their cases, and starts one when no idle cluster suits a fault."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.clusters import faults, worker
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.clusters.faults import ClusterFault
from fencepost.campaigns.locktest.clusters.rounds import Round
from fencepost.campaigns.locktest.running.case_executor import Ending
from fencepost.scenario import Scenario
from nemesis.spec import FaultSpec


@dataclass(slots=True, eq=False)
class Cluster:
    worker: worker.Worker
    #: Whether its nodes have faulty disks, which are slower.
    on_disk: bool = False
    skewed: bool = False
    #: The faults that need proxies between the nodes, if it has none.
    lacks: Collection[ClusterFault] = ()
    #: The cases with a fault that it has had, and the nodes that those took away, the latest last.
    used: list[str] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    #: The rounds of all its cases, with or without a fault.
    rounds: list[Round] = field(default_factory=list)

    def lost_at(self, node: str | None) -> int:
        return max((place for place, one in enumerate(self.lost) if one == node), default=-1)

    def suits(self, fault: ClusterFault) -> bool:
        fresh = fault.upgrades or fault in self.lacks or (fault is faults.NONE and self.used)
        return not fresh and self.on_disk >= fault.on_disk and self.skewed <= fault.shifts_clock


class Pool:
    def __init__(self, plan: Plan, folder: RunFolder) -> None:
        self._plan = plan
        self._folder = folder.path / "clusters"
        self._stacks: dict[Cluster, contextlib.AsyncExitStack] = {}
        self.idle: list[Cluster] = []
        self.booting = 0
        #: How long the first cluster took to start. Later ones compete for the CPU.
        self.boot_s = 0.0
        #: Whether a new cluster may start while the one that it replaces is being removed.
        self.overlaps = False
        self._removals: list[asyncio.Task[object]] = []

    def __len__(self) -> int:
        return len(self._stacks)

    def find(self, fault: ClusterFault) -> Cluster | None:
        return max((one for one in self.idle if one.suits(fault)), key=lambda one: one.skewed, default=None)

    async def take(self, fault: ClusterFault, specs: Sequence[FaultSpec], lacks: Collection[ClusterFault]) -> Cluster:
        """Return a cluster for a fault. A new one is equipped for the faults `specs`. Raises PlaceError."""
        if (cluster := self.find(fault)) is not None:
            self.idle.remove(cluster)
            return cluster
        paths = (self._folder / str(number) for number in itertools.count(1))
        folder = RunFolder(next(path for path in paths if not path.exists()))
        began = time.monotonic()
        folder.path.mkdir(parents=True)
        self.booting += 1
        try:
            cluster = await self._new(self._plan.base, folder)
            cluster.lacks = lacks
            equipped = replace(self._plan.base, nemesis=tuple(specs))
            await cluster.worker.start(equipped, folder, self._plan.subject.forks, True)
        except Exception:
            await self.discard(*filter(None, [cluster]))
            raise
        finally:
            self.booting -= 1
        cluster.on_disk, self.boot_s = fault.on_disk, self.boot_s or time.monotonic() - began
        return cluster

    async def record_alone(self, scenario: Scenario, folder: RunFolder) -> Ending:
        """Run a case on a fresh cluster, and return how it ended."""
        cluster = await self._new(scenario, folder)
        try:
            return await cluster.worker.record(scenario, folder)
        finally:
            await self.discard(cluster)

    async def _new(self, base: Scenario, folder: RunFolder) -> Cluster:
        if self.idle and self.overlaps:
            self._removals.append(asyncio.create_task(self._stacks.pop(self.idle.pop(0)).aclose()))
        elif self.idle:  # it has the memory, and perhaps the addresses, that the new one needs
            await self.discard(self.idle.pop(0))
        stack = contextlib.AsyncExitStack()
        self._stacks[cluster := Cluster(await stack.enter_async_context(worker.started(base, folder.log)))] = stack
        return cluster

    async def discard(self, *clusters: Cluster) -> None:
        await asyncio.gather(*(self._stacks.pop(one).aclose() for one in clusters))

    async def discard_idle(self, spared: Cluster | None = None) -> None:
        surplus = [cluster for cluster in self.idle if cluster is not spared]
        self.idle = [cluster for cluster in self.idle if cluster is spared]
        await self.discard(*surplus)

    async def close(self) -> None:
        await asyncio.gather(self.discard(*self._stacks), *self._removals)
