"""Skews the wall clock of a process and all its descendants.

A server is often several processes: PostgreSQL has one per connection, and an entrypoint script may run the server as
its child. A fork inherits its parent's patched vDSO, so it is shifted from birth and must be healed too. `exec` maps a
fresh vDSO, so a program started during a fault has the true time until the next change.

Run as a module, it applies each line of its input, such as ["shift", 1000000000], to PID 1, and prints a line with the
result and the error. It needs only the standard library.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import sys
import time
from collections import defaultdict
from collections.abc import Callable
from typing import TypeVar

from cluster.concurrency import uncancellable
from cluster.errors import PlaceError
from cluster.places.fault_values import ClockOffset
from cluster.places.processes import vdso_clock
from cluster.places.processes.vdso_clock import Skew, VdsoClock, VdsoError

T = TypeVar("T")

#: A process can fork just before it is patched; the next pass finds that child.
PASSES = 3


def descendants(pid: int) -> list[int]:
    """Return the process IDs of all descendants; none if the process has exited."""
    children = defaultdict(list)
    for other in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError, IndexError), open(f"/proc/{other}/stat", "rb", buffering=0) as stat:
            children[int(stat.read().rpartition(b")")[2].split()[1])].append(int(other))
    found = children.pop(pid, [])
    for child in found:
        found += children.pop(child, [])
    return found


class TreeClock:
    """Applies one skew to process `pid` and the `others`, by default its descendants. Methods raise VdsoError."""

    def __init__(self, pid: int, others: Callable[[int], list[int]] = descendants) -> None:
        self._pid = pid
        self._others = others

    def ping(self) -> None:
        """Do nothing. The answer shows that a helper is ready."""

    def shift(self, step_ns: int, rate: float = 1.0) -> None:
        """Add `step_ns` to the clock, and let it run at `rate` from now on."""
        self._apply(VdsoClock(self._pid, adopt=True).skew.changed(step_ns, rate))

    def reset(self) -> None:
        """Restore the true time."""
        self._apply(Skew())

    def offset(self) -> ClockOffset:
        """Return the wall clock's offset, read from each process's patched vDSO. If they differ, return the largest."""
        skews = [VdsoClock(self._pid, adopt=True).skew]
        for pid in self._others(self._pid):
            _unless_exited(pid, lambda clock: skews.append(clock.skew))
        now_ns = time.time_ns()
        return ClockOffset(now_ns, max((skew.offset_ns(now_ns) for skew in skews), key=abs))

    def _apply(self, skew: Skew) -> None:
        VdsoClock(self._pid, adopt=True).apply(skew)
        done: set[int] = set()
        for _ in range(PASSES):
            fresh = [pid for pid in self._others(self._pid) if pid not in done]
            if not fresh:
                return
            for pid in fresh:
                _unless_exited(pid, lambda clock: clock.apply(skew))
            done.update(fresh)


def _unless_exited(pid: int, work: Callable[[VdsoClock], object]) -> None:
    for last_attempt in (False, True):  # the first may coincide with an exec
        try:
            work(VdsoClock(pid, adopt=True))
        except VdsoError:
            if last_attempt and not vdso_clock.exited(pid):
                raise
        else:
            return


async def patching(step: Callable[[], T]) -> T:
    """Run a clock operation in a thread, to completion even if cancelled. Raises PlaceError."""
    try:
        return await uncancellable(asyncio.to_thread(step))
    except VdsoError as problem:
        raise PlaceError(str(problem)) from problem


if __name__ == "__main__":
    for request in sys.stdin:
        method, *arguments = json.loads(request)
        try:
            print(json.dumps([getattr(TreeClock(1), method)(*arguments), None]), flush=True)
        except VdsoError as error:
            print(json.dumps([None, str(error)]), flush=True)
