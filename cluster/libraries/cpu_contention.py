"""Notices when the machine is too busy for the clients of a library.

A client that gets no processor stands still, as if the nemesis had stopped it: it renews nothing, answers no ping and
misses its time-outs. Nobody has planned that, so the history would blame the library. Linux counts for each thread how
long it was ready to run and did not. The testbed's own lateness counts as well: answers bear the time at which it read
them, and it is all that shows of a machine that stood still as a whole.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections import deque
from collections.abc import Callable, Iterable, Mapping

LOOK_S = 0.25
#: Busy is when one thread has waited for so long within that time. The least patient library known, portalocker, takes
#: a holder for dead after a second.
WAITED_S, WITHIN_S = 0.5, 1.0

#: Stands for the testbed among the numbers of threads.
TESTBED = 0


class Waits:
    """The last looks at how long each thread has waited in its life."""

    def __init__(self) -> None:
        self._looks: deque[tuple[float, Mapping[int, float]]] = deque()

    def busy_s(self, now_s: float, waited_s: Mapping[int, float]) -> float:
        """One more look. For how long the machine may have been too busy until now; 0 if it was not."""
        looks = self._looks
        while len(looks) > 1 and looks[1][0] <= now_s - WITHIN_S:
            looks.popleft()
        grown = (total - then.get(thread, total) for _, then in looks for thread, total in waited_s.items())
        longest_s, busy_s = max(grown, default=0.0), 0.0
        if longest_s >= WAITED_S:
            # A wait is counted when it is over, so it may have begun before the first of these looks.
            busy_s = max(now_s - looks[0][0], longest_s + LOOK_S)
            looks.clear()
        looks.append((now_s, waited_s))
        return busy_s


async def watch(pids: Callable[[], Iterable[int]], tell: Callable[[float], object]) -> None:
    """Until it is cancelled. `tell` hears for how many seconds until now the machine was too busy."""
    time = asyncio.get_running_loop().time
    waits, late_s = Waits(), 0.0
    while True:
        now_s = time()
        if busy_s := waits.busy_s(now_s, {TESTBED: late_s, **waited(pids())}):
            tell(busy_s)
        await asyncio.sleep(LOOK_S)
        late_s += time() - now_s - LOOK_S


def waited(pids: Iterable[int]) -> dict[int, float]:
    """How many seconds each thread of these processes has waited for a processor, as far as the kernel tells."""
    found = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            for thread in os.listdir(f"/proc/{pid}/task"):
                with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{thread}/schedstat", "rb", 0) as file:
                    found[int(thread)] = int(file.read(100).split()[1]) / 1e9
    return found
