"""Detects CPU starvation of a library's clients.

A starved client behaves like a paused one: it misses renewals, pings and timeouts. No fault explains that, so the
checker would blame the library. Linux counts how long each thread has waited in the run queue. The harness's own delay
counts too, because it timestamps the answers, and because it is the only sign that the whole machine was suspended.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections import deque
from collections.abc import Callable, Iterable, Mapping

from cluster.libraries import process_tree
from cluster.libraries.polled_file import PolledFile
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
        earliest = dict(waited_s)  # totals only grow, so a thread's first sample is its smallest
        for _, then in reversed(looks):
            earliest.update(then)
        grown = [total - earliest[thread] for thread, total in waited_s.items()]
        longest_s, busy_s = max(grown, default=0.0), 0.0
        if longest_s >= WAITED_S:
            # A wait is counted when it is over, so it may have begun before the first of these samples.
            busy_s = max(now_s - looks[0][0], longest_s + SAMPLE_INTERVAL_S)
            looks.clear()
        looks.append((now_s, waited_s))
        return busy_s


class _Thread:
    def __init__(self, pid: int, thread: str) -> None:
        self.id = int(thread)
        self.waited_s = 0.0
        self.children = PolledFile(f"/proc/{pid}/task/{thread}/children")
        self._schedstat = PolledFile(f"/proc/{pid}/task/{thread}/schedstat")
        self._counters = b""

    def sample(self) -> bool:
        """Update `waited_s`, and return whether the thread has run since the last call. Raises OSError."""
        counters = self._schedstat.read()
        if counters == self._counters:
            return False
        self._counters = counters
        self.waited_s = int(counters.split()[1]) / 1e9
        return True


class _Process:
    def __init__(self, pid: int) -> None:
        self.threads: dict[str, _Thread] = {}
        self._pid = pid
        self._used_ns = -1

    def sample(self) -> list[int]:
        """Update `threads`, and return the children that may be new. Raises OSError if the process has exited."""
        before_ns, self._used_ns = self._used_ns, cpu_time_ns(self._pid)
        if self._used_ns == before_ns:
            return []
        known, self.threads = self.threads, {}
        children: list[int] = []
        for name in os.listdir(f"/proc/{self._pid}/task"):
            thread = known.get(name) or _Thread(self._pid, name)
            try:
                # A thread that ends leaves its children to the first one.
                if (thread.sample() or thread.id == self._pid) and process_tree.LISTS_CHILDREN:
                    children += map(int, thread.children.read().split())
            except OSError:  # it has just ended
                continue
            self.threads[name] = thread
        return children if process_tree.LISTS_CHILDREN else process_tree.children(self._pid)


class TreeWaits:
    """Reads how long the threads of process trees have waited for a CPU.

    A wait is counted when its thread runs, and only a thread that runs can start a process. So a process is read again
    only if it has used CPU time, which takes one system call to find out, and only its active threads list children.
    """

    def __init__(self) -> None:
        self._trees: dict[int, dict[int, _Process]] = {}

    def seconds(self, roots: Iterable[int]) -> dict[int, float]:
        """Return the total wait of each thread of these processes and their descendants."""
        self._trees = {root: _sample_tree(root, self._trees.get(root, {})) for root in roots}
        processes = (process for tree in self._trees.values() for process in tree.values())
        return {thread.id: thread.waited_s for process in processes for thread in process.threads.values()}

    def close(self) -> None:
        """Close the threads' files now. A cancelled task's variables may last until a garbage collection."""
        self._trees = {}


def _sample_tree(root: int, known: Mapping[int, _Process]) -> dict[int, _Process]:
    """Sample the processes of a tree, and return those that have not exited, by PID."""
    pids = [root, *known]
    if known.keys() - {root}:  # the root adopts their orphans without running
        pids += process_tree.children(root, [root])
    alive = {}
    for pid in pids:
        if pid not in alive:
            process = known.get(pid) or _Process(pid)
            with contextlib.suppress(OSError):
                pids += process.sample()
                alive[pid] = process
    return alive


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
    with contextlib.closing(trees), each_tick(sample):
        await asyncio.Event().wait()
