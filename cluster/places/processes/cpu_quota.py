"""Limits a running process's CPU time without root or cgroups, by stopping it whenever it exceeds its share.

Usage comes from the process's CPU-time clock. Credit accrues continuously at its share of one core, up to BURST_S, like
the kernel's quota. Child processes are stopped with it, but their usage is not counted.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

#: The maximum CPU credit, and so the longest uninterrupted run.
BURST_S = 0.01
#: The shortest sleep. The kernel's period is longer, and anything shorter would only measure the scheduler.
REST_S_MIN = 0.002


def cpu_time_ns(pid: int) -> int:
    """Return the total CPU time of a process. Raises OSError if it does not exist."""
    # clock_getcpuclockid(3), which Python has no function for.
    return time.clock_gettime_ns((~pid << 3) | 2)


class CpuQuota:
    """Limits the process that `pid()` returns, if any, to `share` of one core.

    It calls `stop` to pause the process and `resume` to resume it. Both must be idempotent.
    """

    def __init__(
        self, share: float, pid: Callable[[], int | None], stop: Callable[[], object], go_on: Callable[[], object]
    ) -> None:
        self._share = share
        self._pid = pid
        self._stop = stop
        self._go_on = go_on
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._task = asyncio.create_task(self._keep(), name="cpu quota")

    def abandon(self) -> None:
        """Stop throttling without resuming the process, which has exited for good."""
        if self._task is not None:
            self._task.cancel()

    async def end(self) -> None:
        """Stop throttling and resume the process. Idempotent."""
        if self._task is not None:
            task, self._task = self._task, None
            task.cancel()
            await asyncio.wait({task})
        self._go_on()

    async def _keep(self) -> None:
        burst_ns = BURST_S * 1e9
        saved_ns, at, known = burst_ns, time.monotonic_ns(), (-1, 0)  # `known` is the last (pid, CPU time)
        while True:
            pid = self._pid()
            try:
                used = -1 if pid is None else cpu_time_ns(pid)
            except OSError:
                used = -1
            now = time.monotonic_ns()
            saved_ns = min(burst_ns, saved_ns + (now - at) * self._share)
            at = now
            if pid is None or used < 0:
                await asyncio.sleep(BURST_S)
                continue
            if known[0] == pid:
                saved_ns -= used - known[1]
            known = pid, used
            if saved_ns <= 0:
                self._stop()
                await asyncio.sleep(max(REST_S_MIN, (burst_ns - saved_ns) / self._share / 1e9))
            else:
                self._go_on()
                await asyncio.sleep(max(REST_S_MIN, saved_ns / 1e9))
