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

SAMPLE_INTERVAL_S = 0.25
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


async def watch(pids: Callable[[], Iterable[int]], tell: Callable[[float], object]) -> None:
    """Sample until cancelled, and call `tell` with the length in seconds of each period of starvation."""
    time = asyncio.get_running_loop().time
    waits, late_s = RunQueueSamples(), 0.0
    while True:
        now_s = time()
        if busy_s := waits.busy_s(now_s, {TESTBED: late_s, **run_queue_seconds(pids())}):
            tell(busy_s)
        await asyncio.sleep(SAMPLE_INTERVAL_S)
        late_s += time() - now_s - SAMPLE_INTERVAL_S


def run_queue_seconds(pids: Iterable[int]) -> dict[int, float]:
    """Return the seconds that each thread of these processes has waited for a CPU."""
    found = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            for thread in os.listdir(f"/proc/{pid}/task"):
                with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{thread}/schedstat", "rb", 0) as file:
                    found[int(thread)] = int(file.read(100).split()[1]) / 1e9
    return found
