"""Decides whether the machine has room for another case, so that the cases of a test do not starve one another.

Cases mostly wait, and need the CPU when they start. So only a few start at once, and more are added while nothing lacks
CPU. Other programs may keep the machine busy for good, so a minimum runs anyway. Clusters get their part of it first.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
from collections.abc import AsyncIterator, Callable, Collection, Iterator
from pathlib import Path
from time import process_time

import psutil

from checker.events import NEMESIS, Event
from checker.timeline import BUSY, NANOSECONDS
from fencepost.worker_pools import DaskPool

#: The machine is busy while a timer of TICK_S takes twice as long, and for CALM_S after a process has waited for a CPU.
TICK_S, CALM_S = 0.04, 1.5
#: Every request passes through this process. While it needs more CPU, more cases would only wait for it, and their
#: clients would take memory and caches from the others.
OWN_CORES = 0.5
#: The most per core, and in all. A busy machine runs a quarter. Clients that are not forks need far more memory.
CASES_PER_CORE, UNFORKED_CASES_PER_CORE, CASES_MAX = 32, 8, 96
#: Restarting nodes need far more CPU than the average, and each cluster takes a Docker network.
CLUSTERS_PER_CORE, CLUSTERS_MAX = 3, 12
#: What must be spare for another cluster.
CLUSTER_CORES, CLUSTER_BYTES = 0.5, 2 << 30
#: A search adds a cluster once half of the machine has been idle for this long.
IDLE_S = 20
#: The files with a control group's memory limit and its use, in version 2 and version 1.
_CGROUP_MEMORY = (("memory.max", "memory.current"), ("memory/memory.limit_in_bytes", "memory/memory.usage_in_bytes"))


class Load:
    """`jobs` is the user's limit on the cases, and on the clusters, that run at once."""

    def __init__(self, jobs: int | None = None, *, forks: bool = True) -> None:
        self._cores = cores = len(os.sched_getaffinity(0))
        usual = min(CASES_MAX, cores * (CASES_PER_CORE if forks else UNFORKED_CASES_PER_CORE))
        self._cases_max = jobs or usual
        self._share = usual // 4
        self._clusters_max = min(jobs or CLUSTERS_MAX, CLUSTERS_MAX, cores * CLUSTERS_PER_CORE)
        #: If set, each thread of its workers has room for one cluster.
        self.dask: DaskPool | None = None
        #: How many cases run even on a busy machine.
        self._minimum = self._share
        self._calm = True
        self._starved_s = -math.inf
        self._rested = True
        self._jobs = jobs
        self._busy_s = math.inf
        self._idle_cores = 0.0
        self._sample = (-math.inf, 0.0)
        #: The names of the cases whose clients have not started yet.
        self.starting: set[str] = set()
        self._entrance = asyncio.Lock()
        self._users = 0

    def stop_forking(self) -> None:
        self._cases_max = min(self._cases_max, self._cores * UNFORKED_CASES_PER_CORE)

    async def wait(self, tasks: Collection[asyncio.Task[None]]) -> None:
        """Wait for one tick, or until one of the tasks ends, and measure the machine."""
        time = asyncio.get_running_loop().time
        before_s = time()
        used_s = process_time()
        await asyncio.wait(tasks, timeout=TICK_S, return_when=asyncio.FIRST_COMPLETED)
        self._calm = time() - before_s < 2 * TICK_S and time() - self._starved_s > CALM_S
        self._rested = process_time() - used_s < (time() - before_s) * OWN_CORES
        if (elapsed_s := time() - self._sample[0]) > 2 * CALM_S:
            idle_s = _idle_s()
            self._idle_cores = (idle_s - self._sample[1]) / elapsed_s
            self._sample = (time(), idle_s)

    def has_room(self, cases: int, clusters: int, *, quiet: bool = False) -> bool:
        """Return whether a case without a cluster of its own may join those that run."""
        clusters *= self.dask is None
        # The events of cluster cases are not seen here, so only idle time shows that they have enough CPU.
        spare = self._calm and self._rested and (not clusters or self._idle_cores >= CLUSTER_CORES / 2)
        most = self._cores + 1 if quiet else math.inf if spare else self._minimum // (1 + clusters)
        # More starts than cores only slow down the running cases, unless starts wait for something else than the CPU.
        may_start = len(self.starting) < max(2, self._cores) * (1 + (self._calm and self._idle_cores >= CLUSTER_CORES))
        return may_start and cases < min(self._cases_max, max(self._cores, most))

    def has_room_for_cluster(self, running: int, booting: int, *, quiet: bool = False) -> bool:
        """Return whether a cluster case may join the `running` ones. `booting` includes its own cluster, if new."""
        if self.dask is not None:
            return running < self.dask.latest_threads
        if not running:
            return True
        # Boots that starve one another may never finish.
        if running >= self._clusters_max or booting > (self._cores if self._calm else 1):
            return False
        if running > self._cores - (quiet or not self._calm):
            if self._idle_cores < CLUSTER_CORES:
                return False
            self._idle_cores = 0  # one measurement admits one case
        return not booting or _free_bytes() >= booting * CLUSTER_BYTES

    def has_room_for_search(self, running: int, booting: int) -> bool:
        """Return whether another cluster may join those of a search. `booting` includes it.

        A busy cluster takes a core. It is idle in each election, so only a long idle time shows that there is room.
        """
        if self.dask is not None or not running:
            return self.has_room_for_cluster(running, booting)
        if running >= self._clusters_max or _free_bytes() < booting * CLUSTER_BYTES:
            return False
        if running < (self._jobs or self._cores):
            return True
        time_s = asyncio.get_running_loop().time()
        if booting > 1 or self._idle_cores < self._cores / 2:
            self._busy_s = time_s
        return time_s - self._busy_s > IDLE_S

    @contextlib.contextmanager
    def watching(self, name: str) -> Iterator[Callable[[Event], None]]:
        """Yield an observer of a case's events.

        A call that times out before any fault shows an overwhelmed server. Its clients retry, so it does not recover
        until it gets fewer cases: the minimum is halved, and grows by one with each case that has no such call.
        """
        invoked: dict[int | str, int] = {}
        faulted = overwhelmed = False

        def observe(event: Event) -> None:
            nonlocal faulted, overwhelmed
            self.starting.discard(name)
            if event.process == NEMESIS:
                faulted |= "action" in (event.value or {})
                self._starved_s = asyncio.get_running_loop().time() if event.f == BUSY else self._starved_s
            elif event.type == "invoke":
                invoked[event.process] = event.time
            elif event.type == "info" and not (faulted or overwhelmed):
                overwhelmed = event.time - invoked.get(event.process, event.time) >= NANOSECONDS
                self._minimum //= 1 + overwhelmed

        yield observe
        self._minimum = min(self._share, self._minimum + (not overwhelmed))

    @contextlib.asynccontextmanager
    async def server(self, *, exclusive: bool) -> AsyncIterator[None]:
        """Use the shared server. An `exclusive` user waits for the others to leave, and lets no new one in."""
        async with self._entrance:
            if exclusive:
                while self._users:
                    await asyncio.sleep(TICK_S)
                yield
                return
        self._users += 1
        try:
            yield
        finally:
            self._users -= 1


def _idle_s() -> float:
    cores = os.sched_getaffinity(0)
    return sum(times.idle for core, times in enumerate(psutil.cpu_times(percpu=True)) if core in cores)


def _free_bytes() -> int:
    free = [psutil.virtual_memory().available]
    for files in _CGROUP_MEMORY:
        with contextlib.suppress(OSError, ValueError):  # there is no such group, or its limit is "max"
            limit, used = (int(Path("/sys/fs/cgroup", name).read_text()) for name in files)
            free.append(limit - used)
    return min(free)
