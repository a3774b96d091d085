"""Detects CPU starvation of a library's clients.

A starved client behaves like a paused one: it misses renewals, pings and timeouts. No fault explains that, so the
checker would blame the library. Linux counts how long each thread has waited in the run queue. The harness's own delay
counts too, because it timestamps the answers, and because it is the only sign that the whole machine was suspended.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from cluster.libraries import process_tree
from cluster.places.processes.cpu_quota import cpu_time_ns
from cluster.ticks import TICK_S, each_tick

SAMPLE_INTERVAL_S = TICK_S
#: A thread is starved if it waits WAITED_S within WITHIN_S. The least patient library known, portalocker, considers a
#: holder dead after one second.
WAITED_S, WITHIN_S = 0.5, 1.0

#: The thread ID that stands for the harness.
TESTBED = 0


class RunQueueSamples:
    """Recent samples of how long each thread has waited for a CPU in total."""

    def __init__(self) -> None:
        self._looks: deque[tuple[float, Mapping[int, float]]] = deque()

    def busy_s(self, now_s: float, waited_s: Mapping[int, float]) -> float:
        """Record a sample, and return for how many seconds up to `now_s` a thread may have been starved of CPU, or 0.

        `waited_s` maps each thread ID to the total time that the thread has waited for a CPU.
        """
        looks = self._looks
        while len(looks) > 1 and looks[1][0] <= now_s - WITHIN_S:
            looks.popleft()
        grown = (total - then.get(thread, total) for _, then in looks for thread, total in waited_s.items())
        longest_s, busy_s = max(grown, default=0.0), 0.0
        if longest_s >= WAITED_S:
            # A wait is counted when it is over, so it may have begun before the first of these samples.
            busy_s = max(now_s - looks[0][0], longest_s + SAMPLE_INTERVAL_S)
            looks.clear()
        looks.append((now_s, waited_s))
        return busy_s


class _Process(NamedTuple):
    root: int
    used_ns: int
    schedstats: Mapping[int, str]


class TreeWaits:
    """Reads how long the threads of process trees have waited for a CPU.

    A wait is counted when its thread runs, and only a thread that runs can start a process. So a process is read again
    only if it has used CPU time, which takes one system call to find out, and only its active threads list children.
    """

    def __init__(self) -> None:
        self._processes: dict[int, _Process] = {}

    def seconds(self, roots: Iterable[int]) -> dict[int, float]:
        """Return the total wait of each thread of these processes and their descendants."""
        known, self._processes = self._processes, {}
        for root in roots:
            pids = [root, *(pid for pid, one in known.items() if one.root == root != pid)]
            if pids[1:]:  # the root adopts their orphans without running
                pids += process_tree.children(root, [root])
            for pid in pids:
                if pid not in self._processes:
                    pids += self._read(pid, known.get(pid) or _Process(root, -1, {}))
        threads = (one for process in self._processes.values() for one in process.schedstats.items())
        return {thread: int(text.split()[1]) / 1e9 for thread, text in threads}

    def _read(self, pid: int, before: _Process) -> list[int]:
        """Sample a process, unless it has exited. Return the children that may be new."""
        try:
            used_ns = cpu_time_ns(pid)
        except OSError:
            return []
        if used_ns == before.used_ns:
            self._processes[pid] = before
            return []
        schedstats = process_tree.thread_files(pid, "schedstat")
        self._processes[pid] = _Process(before.root, used_ns, schedstats)
        # A thread that ends leaves its children to the first one.
        active = {pid, *(thread for thread, _ in schedstats.items() - before.schedstats.items())}
        return process_tree.children(pid, active)


async def watch(roots: Callable[[], Iterable[int]], tell: Callable[[float], object]) -> None:
    """Sample process trees until cancelled, and call `tell` with the length in seconds of each period of starvation."""
    time = asyncio.get_running_loop().time
    samples, trees, sampled_s, late_s = RunQueueSamples(), TreeWaits(), time(), 0.0

    def sample() -> None:
        nonlocal sampled_s, late_s
        before_s, sampled_s = sampled_s, time()
        late_s += max(0.0, sampled_s - before_s - SAMPLE_INTERVAL_S)
        if busy_s := samples.busy_s(sampled_s, {TESTBED: late_s, **trees.seconds(roots())}):
            tell(busy_s)

    sample()
    with each_tick(sample):
        await asyncio.Event().wait()
