"""Measures what a cluster costs, and decides how many may run at once.

Cluster cases mostly wait, but a starved node misses heartbeats, which spoils its case. So clusters get only a part of
the cores that other work leaves idle. Other programs may keep the machine busy for good, so a few run anyway.
A starved cluster uses less CPU than it needs, so on such a machine its measured cost cannot justify more than those.
Boots that starve one another may never finish, so a busy machine gets one at a time.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import psutil

from cluster.libraries import process_tree

#: The part of the idle cores that clusters may use, and the part of all cores that they get even if none is idle.
IDLE_SHARE, FAIR_SHARE = 0.8, 0.5
#: Starting and restarting nodes needs far more CPU than the average, and each cluster takes a Docker network.
CLUSTERS_PER_CORE, CLUSTERS_MAX = 3, 12
#: With this many processes waiting per core, every further one only starves the others.
OVERLOAD = 8
#: What a cluster is taken to need until one has been measured.
CORES, MEMORY_BYTES = 0.4, 1 << 30
#: What must be idle for a cluster to start while another does.
BOOT_CORES = 0.5
#: The first boot, beside the request cases, would otherwise make the estimated time far too long.
EFFECTIVE_MIN = 1.0
#: The files with a control group's memory limit and its use, in version 2 and version 1.
_CGROUP_MEMORY = (("memory.max", "memory.current"), ("memory/memory.limit_in_bytes", "memory/memory.usage_in_bytes"))


class Usage(NamedTuple):
    """The CPU seconds so far of each part of a cluster, such as a container, and the memory that they all hold."""

    cpu_s: Mapping[str, float]
    memory_bytes: int

    def cpu_s_since(self, before: Usage) -> float:
        """Return the CPU seconds used since `before`. A restarted part counts from 0 again."""
        parts = ((now, before.cpu_s.get(name, 0)) for name, now in self.cpu_s.items())
        return sum(now - then if now >= then else now for now, then in parts)


def own_usage() -> tuple[float, int]:
    """Return the CPU seconds and the bytes of memory of this process and its descendants, including ended ones."""
    cpu_s, memory_bytes = 0.0, 0
    for pid in process_tree.members(os.getpid()):
        with contextlib.suppress(psutil.Error):
            process = psutil.Process(pid)
            cpu_s += sum(process.cpu_times()[:4])
            memory_bytes += process.memory_info().rss
    return cpu_s, memory_bytes


class Machine:
    """Reads what this machine has to spare."""

    def __init__(self) -> None:
        self._cores = sorted(os.sched_getaffinity(0))
        self._sampled_s, self._idle_s, self._idle = time.monotonic(), self._idle_so_far_s(), 0.0

    @property
    def cores(self) -> int:
        return len(self._cores)

    def idle_cores(self) -> float:
        """Return how many cores were idle on average, over at least the last second."""
        if (elapsed_s := time.monotonic() - self._sampled_s) >= 1:
            before, self._idle_s = self._idle_s, self._idle_so_far_s()
            self._sampled_s, self._idle = self._sampled_s + elapsed_s, (self._idle_s - before) / elapsed_s
        return self._idle

    def _idle_so_far_s(self) -> float:
        return sum(times.idle for core, times in enumerate(psutil.cpu_times(percpu=True)) if core in self._cores)

    def is_overloaded(self) -> bool:
        return os.getloadavg()[0] > OVERLOAD * (os.cpu_count() or 1)

    def free_bytes(self) -> int:
        free = [psutil.virtual_memory().available]
        for files in _CGROUP_MEMORY:
            with contextlib.suppress(OSError, ValueError):  # there is no such group, or its limit is "max"
                limit, used = (int(Path("/sys/fs/cgroup", name).read_text()) for name in files)
                free.append(limit - used)
        return min(free)


class Capacity:
    """Decides whether another cluster may start. `limit` is the most that may ever run at once."""

    def __init__(self, machine: Machine, limit: int | None = None) -> None:
        self._machine = machine
        self.limit = min(limit or CLUSTERS_MAX, CLUSTERS_MAX, CLUSTERS_PER_CORE * machine.cores)
        #: How many more clusters run that are not counted here, such as that of the request cases.
        self.beside = 0
        self._cpu_s = self._wall_s = 0.0
        self._memory_bytes = 0

    def measured(self, cpu_s: float, wall_s: float, memory_bytes: int) -> None:
        """Note what one cluster and its clients used during a case."""
        self._cpu_s += cpu_s
        self._wall_s += wall_s
        self._memory_bytes = max(self._memory_bytes, memory_bytes)

    @property
    def cores(self) -> float:
        """The cores that one cluster keeps busy on average."""
        return self._cpu_s / self._wall_s if self._wall_s else CORES

    @property
    def memory_bytes(self) -> int:
        return self._memory_bytes or MEMORY_BYTES

    @property
    def expected(self) -> int:
        """How many clusters get to run even on a busy machine."""
        machine = self._machine
        fair = int(FAIR_SHARE * machine.cores / max(self.cores, 0.01))
        most = machine.cores - self.beside if machine.is_overloaded() else machine.cores + 1
        return max(1, min(self.limit, fair - self.beside, most))

    def effective(self, running: int, elapsed_s: float, cases_s: Sequence[float]) -> float:
        """Return how many cases run at once on average, given the durations of those that ended in `elapsed_s`.

        That is fewer than there are clusters, which also start, rest and repeat failures.
        """
        clusters = max(running, self.expected)
        return clusters if len(cases_s) <= clusters else min(clusters, max(EFFECTIVE_MIN, sum(cases_s) / elapsed_s))

    def has_room(self, running: int, booting: int = 0) -> bool:
        """Return whether a cluster may join the `running` ones, of which `booting` do not hold their memory yet."""
        if not running:
            return self.limit > 0
        machine = self._machine
        spare = IDLE_SHARE * machine.idle_cores()
        fits = running < self.expected or (booting + 1) * self.cores <= spare
        fits &= not booting or (booting < machine.cores and spare >= BOOT_CORES)
        # As much again stays free, for clients and for the rest of the machine.
        fits &= machine.free_bytes() >= (booting + 2) * self.memory_bytes
        return fits and not self.is_exceeded(running + 1)

    def may_go_on(self, running: int) -> bool:
        """Return whether the last of the `running` clusters may begin a case. The load average lags by a minute."""
        idle = running <= self.limit and self.cores <= IDLE_SHARE * self._machine.idle_cores()
        return idle or not self.is_exceeded(running)

    def is_exceeded(self, running: int) -> bool:
        """Return whether one of the `running` clusters should stop, because there is less room than there was."""
        crowded = running * self.cores > self._machine.cores or self._machine.is_overloaded()
        return running > self.limit or (running > self.expected and crowded)
