"""Decides whether the machine has room for another case or cluster, so that a test or a search does not starve itself.

The measure is the idle time of the cores. It counts containers, health checks and other programs, which no count of our
own processes would. Under a CPU quota, no more is idle than the quota leaves.

1. Clusters come first. `ClusterRoom` raises their number while the idle cores would carry another one, and lowers it
   when no core is idle.
2. Request cases get what the clusters leave. They mostly wait, and need the CPU when they start. So only a few start at
   once, and more are added while nothing lacks CPU.
3. Other programs may keep the machine busy indefinitely, so a minimum of each runs anyway. Beside a user's own cluster
   that is one case at work. Those that wait for a lease to end cost nothing, so their waits may overlap.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
from collections.abc import AsyncIterator, Callable, Collection, Iterator
from time import process_time

import psutil

from checker import cgroups
from checker.events import NEMESIS, Event
from checker.parallel import usable_cpus
from checker.timeline import BUSY, NANOSECONDS
from fencepost.workers.remote.sessions import DaskWorkers

#: The machine is busy while a timer of TICK_S takes twice as long, and for CALM_S after a process has waited for a CPU.
TICK_S, CALM_S = 0.04, 1.5
#: A cluster takes many seconds to start, so it can wait this long for its turn.
CLUSTER_TICK_S = 0.5
#: Every request passes through this process. While it needs more CPU, more cases would only wait for it, and their
#: clients would take memory and caches from the others.
OWN_CORES = 0.5
#: The most per core, and in all. A busy machine runs a quarter. Clients that are not forks need far more memory.
CASES_PER_CORE, UNFORKED_CASES_PER_CORE, CASES_MAX = 32, 8, 96
#: Restarting nodes need far more CPU than the average, and each cluster takes a Docker network.
CLUSTERS_PER_CORE, CLUSTERS_MAX = 3, 12
#: The memory that must be free for another cluster, and for each case that starts.
CLUSTER_BYTES, CASE_BYTES = 2 << 30, 64 << 20
#: The cores that a cluster is taken to need until that is measured, and at most: other programs may use the rest.
CLUSTER_CORES_MAX = 2
#: The share of the cores that must stay idle for work to be added, since elections and restarts come in bursts.
HEADROOM = 0.2
#: What a second cluster adds to the load of the first, which includes Docker and all other work; measured on etcd.
SECOND_CLUSTER_SHARE = 0.7
#: With a smaller idle share, the machine is saturated.
SATURATED = 0.05
#: For how long idle time is measured. A cluster needs longer than a case, because it is idle during each election.
CASE_WINDOW_S, CLUSTER_WINDOW_S = 1, 15
#: Cases only wait while, over the last CASE_WINDOW_S, they have had fewer calls in progress than this on average.
WAITING_CALLS = 0.25
#: After a saturation no cluster is added for this long, since each wrong guess costs a start.
BACKOFF_S = 120


class IdleMeter:
    """Measures the mean number of idle cores in consecutive windows."""

    def __init__(self, window_s: float) -> None:
        self._window_s = window_s
        #: When the current window began, and the cores' total idle seconds then.
        self._start: tuple[float, float] | None = None
        self._quotas: dict[str, cgroups.Quota] = {}

    def restart(self) -> None:
        self._start = None

    def read(self, now_s: float) -> float | None:
        """Return the idle cores of the window that has just ended; None while it lasts."""
        start = self._start
        if start is not None and now_s - start[0] < self._window_s:
            return None
        self._start = now_s, _idle_s()
        before, self._quotas = self._quotas, cgroups.cpu_quotas()
        if start is None:
            return None
        window_s = now_s - start[0]
        idle = (self._start[1] - start[1]) / window_s
        for group, quota in self._quotas.items():
            used_s = (quota.used_s or 0) - (before.get(group, quota).used_s or 0)
            idle = min(idle, quota.cores - used_s / window_s)
        return max(0, idle)


class ClusterRoom:
    """Keeps `limit`, the number of clusters that the CPU carries. It is never below `least`."""

    def __init__(self, cores: int, least: int) -> None:
        self._cores = cores
        self._least = least
        self.limit = max(least, cores // CLUSTER_CORES_MAX)
        self._meter = IdleMeter(CLUSTER_WINDOW_S)
        self._saturated_s = -math.inf

    def measure(self, now_s: float, running: int, *, booting: bool) -> None:
        """Adjust the limit to the CPU that the `running` clusters leave."""
        if booting:  # a start shows nothing about the load of a cluster at work
            self._meter.restart()
            return
        if (idle := self._meter.read(now_s)) is None:
            return
        if idle < SATURATED * self._cores:
            if running > self._least:
                self.limit = min(self.limit, running - 1)
                self._saturated_s = now_s
        elif running >= self.limit and now_s - self._saturated_s > BACKOFF_S:
            self.limit = max(self.limit, running + self._further(running, idle))

    def _further(self, running: int, idle: float) -> int:
        """Return how many more clusters fit if each needs as much as a running one. Their number at most doubles."""
        spare = idle - HEADROOM * self._cores
        each = min(CLUSTER_CORES_MAX, (self._cores - idle) / running)
        if running == 1:  # a second one halves the time, so it needs no headroom
            return int(idle - SATURATED * self._cores >= SECOND_CLUSTER_SHARE * each)
        if spare >= each * running:
            return running
        return max(0, math.floor(spare / each))


class Load:
    """`jobs` is the user's limit on the cases, and on the clusters, that run at once.

    A `light` test is that of a library on a shipped server. Its cluster cases are few and short, and run beside request
    cases that would hide their load, so it has a cluster per core. `clusters_min` clusters run whatever they need.
    With `only_clusters`, no request case waits for room, so the machine is measured less often.
    """

    def __init__(
        self,
        jobs: int | None = None,
        *,
        forks: bool = True,
        light: bool = False,
        clusters_min: int = 1,
        only_clusters: bool = False,
    ) -> None:
        self._cores = cores = usable_cpus()
        usual = min(CASES_MAX, cores * (CASES_PER_CORE if forks else UNFORKED_CASES_PER_CORE))
        self._cases_max = jobs or usual
        self._share = usual // 4
        self._light = light
        self.clusters_max = min(jobs or CLUSTERS_MAX, CLUSTERS_MAX, cores * CLUSTERS_PER_CORE)
        self._room = ClusterRoom(cores, cores if light else clusters_min)
        #: If set, each thread of its workers has room for one cluster.
        self.dask: DaskWorkers | None = None
        #: How many cases run even on a busy machine. A user's own service has yet to show that it carries them.
        self._minimum = self._share if light else min(self._share, cores)
        self._calm = True
        self._starved_s = -math.inf
        self._rested = True
        self._tick_s = CLUSTER_TICK_S if only_clusters else TICK_S
        self._meter = IdleMeter(CLUSTER_WINDOW_S if only_clusters else CASE_WINDOW_S)
        self._idle_cores = 0.0
        #: The free memory at the last measurement, less `CASE_BYTES` for each case that has begun since.
        self._spare_bytes = _free_bytes()
        #: When the machine was last measured, on the event loop's clock.
        self._now_s = 0.0
        #: The names of the cases whose clients have not started yet.
        self.starting: set[str] = set()
        #: The case and the process of each call in progress that was not asked to wait, and their recent mean number.
        self._calls: set[tuple[str, int | str]] = set()
        self._calls_mean = 0.0
        self._entrance = asyncio.Lock()
        self._users = 0

    def stop_forking(self) -> None:
        self._cases_max = min(self._cases_max, self._cores * UNFORKED_CASES_PER_CORE)

    async def wait(self, tasks: Collection[asyncio.Task[None]]) -> None:
        """Wait for one tick, or until one of the tasks ends, and measure the machine."""
        time = asyncio.get_running_loop().time
        before_s = time()
        used_s = process_time()
        await asyncio.wait(tasks, timeout=self._tick_s, return_when=asyncio.FIRST_COMPLETED)
        self._calm = time() - before_s < self._tick_s + TICK_S and time() - self._starved_s > CALM_S
        self._rested = process_time() - used_s < (time() - before_s) * OWN_CORES
        self._now_s = time()
        weight = 1 - math.exp((before_s - self._now_s) / CASE_WINDOW_S)
        self._calls_mean += weight * (len(self._calls) - self._calls_mean)
        if (idle := self._meter.read(self._now_s)) is not None:
            self._idle_cores = idle
            self._spare_bytes = _free_bytes()

    def has_room(self, cases: int, clusters: int, *, urgent: bool = False) -> bool:
        """Return whether a case without a cluster of its own may join the `cases` and `clusters` that run.

        The `urgent` cases are few, and a test cannot go on without them, so they overlap even on a busy machine.
        """
        if self.dask is not None:
            clusters = 0  # they run on other machines
        has_idle_cpu = self._idle_cores >= HEADROOM * self._cores
        if len(self.starting) >= self._starts_max(has_idle_cpu=has_idle_cpu) or cases >= self._cases_max:
            return False
        if cases and self._spare_bytes < (1 + len(self.starting)) * CASE_BYTES:
            return False
        if urgent and not self._light and self._calls_mean < 1:
            return True
        # The events of the cases show a lack of CPU only in their own clients and in a shipped server.
        sees_all = self._light and not clusters
        if self._calm and self._rested and (sees_all or has_idle_cpu):
            return True
        if clusters and not self._light:
            return cases == 0 or (self._calm and self._cases_only_wait and cases < self._minimum)
        return cases < max(self._cores, self._minimum // (1 + clusters))

    @property
    def _cases_only_wait(self) -> bool:
        return not self.starting and self._calls_mean < WAITING_CALLS

    def _starts_max(self, *, has_idle_cpu: bool) -> int:
        """Return how many cases may be starting at once."""
        if not self._light:
            # A case may cost a user's own service a core, which shows only once its clients have started.
            return max(1, self._cores // 2)
        # More starts than cores only slow down the running cases, unless starts wait for something else than the CPU.
        return max(2, self._cores) * (2 if self._calm and has_idle_cpu else 1)

    def has_room_for_cluster(self, running: int, booting: int, *, boots: bool) -> bool:
        """Return whether work on a cluster may join that on the `running` ones, of which `booting` are still starting.

        With `boots`, it needs a new cluster.
        """
        if self.dask is not None:
            return running < self.dask.latest_threads
        if not running:
            return True
        self._room.measure(self._now_s, running, booting=booting > 0)
        if running >= min(self.clusters_max, self._room.limit):
            return False
        if not boots:
            return True
        # Boots that starve one another may never finish.
        boots_max = self._cores if self._calm else 1
        return booting < boots_max and _free_bytes() >= (booting + 1) * CLUSTER_BYTES

    def has_room_for_search(self, running: int, booting: int) -> bool:
        """Return whether another cluster may join those of a search. `booting` includes it."""
        return self.has_room_for_cluster(running, booting - 1, boots=True)

    def has_too_many(self, running: int) -> bool:
        """Return whether the `running` clusters have saturated the machine, so that one of them should end."""
        return self.dask is None and running > self._room.limit

    @contextlib.contextmanager
    def watching(self, name: str) -> Iterator[Callable[[Event], None]]:
        """Yield an observer of a case's events.

        A call that times out before any fault shows an overwhelmed server. Its clients retry, so it does not recover
        until it gets fewer cases: the minimum is halved, and grows by one with each case that has no such call. A
        user's own nodes count as overwhelmed once they wait for a CPU, since a lost case costs a run alone.
        """
        invoked: dict[int | str, int] = {}
        faulted = overwhelmed = False
        self._spare_bytes -= CASE_BYTES
        self._calls_mean += 1  # its first calls are about to come

        def overwhelm() -> None:
            nonlocal overwhelmed
            if not overwhelmed:
                self._minimum //= 2
            overwhelmed = True

        def timed_out(event: Event) -> bool:
            return event.type == "info" and event.time - invoked.get(event.process, event.time) >= NANOSECONDS

        def observe(event: Event) -> None:
            nonlocal faulted
            self.starting.discard(name)
            if event.process == NEMESIS:
                faulted |= "action" in (event.value or {})
                self._starved_s = asyncio.get_running_loop().time() if event.f == BUSY else self._starved_s
                if event.f == BUSY and "node" in (event.value or {}) and not self._light:
                    overwhelm()
            elif event.type == "invoke":
                invoked[event.process] = event.time
                if not (event.value or {}).get("wait_ms"):
                    self._calls.add((name, event.process))
            else:
                self._calls.discard((name, event.process))
                if timed_out(event) and not faulted:
                    overwhelm()

        try:
            yield observe
        finally:
            self._calls -= {(name, process) for process in invoked}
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
    return min([psutil.virtual_memory().available, *cgroups.free_bytes()])
