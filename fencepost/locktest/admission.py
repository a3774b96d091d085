"""Decides when the next case may start, so that the cases of a test do not starve one another or their server."""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator

from checker.events import NEMESIS, Event
from checker.timeline import BUSY

#: The machine is busy while timers are later than LAG_S_MAX, and for CALM_S after a process has waited for a CPU.
LAG_S_MAX, CALM_S = 0.02, 1.5
#: Other programs may keep the machine busy for good. So this many cases per core start after PATIENCE_S anyway.
CASES_PER_CORE, UNFORKED_CASES_PER_CORE, PATIENCE_S = 5, 2, 1.0
#: A call without an answer for this long, before its case's first fault, shows that the server is overwhelmed.
UNANSWERED_NS = 10**9
#: So many fewer cases then start on a busy machine. Each case that shows no such call gives one back.
BACK_OFF = 3


class Slots:
    """Lets `jobs` cases run at once, in the order in which they ask. The first `breadth` of each row go ahead.

    An `urgent` case goes ahead of those.
    """

    def __init__(self, jobs: int, breadth: float = 1) -> None:
        self.jobs, self._breadth, self._free = jobs, breadth, jobs
        self._started: Counter[str] = Counter()
        self._waiting: list[tuple[str, bool, asyncio.Event]] = []

    @contextlib.asynccontextmanager
    async def turn(self, row: str, *, urgent: bool = False) -> AsyncIterator[None]:
        self._waiting.append(entry := (row, urgent, (granted := asyncio.Event())))
        asyncio.get_running_loop().call_soon(self._grant)  # once the cases that start together have all asked
        try:
            await granted.wait()
            yield
        finally:
            if granted.is_set():
                self._free += 1
                self._grant()
            else:
                self._waiting.remove(entry)

    def _grant(self) -> None:
        while self._free and self._waiting:
            entry = min(self._waiting, key=lambda one: -1 if one[1] else min(self._started[one[0]], self._breadth))
            row, _, granted = entry
            self._waiting.remove(entry)
            self._started[row] += 1
            self._free -= 1
            granted.set()


class Admission:
    def __init__(self, *, forks: bool = True) -> None:
        self._cores = cores = len(os.sched_getaffinity(0))
        self._quiet = asyncio.Semaphore(cores + 1)
        # Starting is the only part of a case that needs much CPU time.
        self._starting = asyncio.Semaphore(cores + 1)
        self._running, self._floor = 0, cores * (CASES_PER_CORE if forks else UNFORKED_CASES_PER_CORE)
        self._starved_s = -math.inf
        self._withheld = 0
        self._boots = 0
        #: Limits the servers that are started for single runs.
        self.servers = asyncio.Semaphore(cores * UNFORKED_CASES_PER_CORE)
        self._entrance, self._users, self._unused = asyncio.Lock(), 0, asyncio.Event()

    def starved(self) -> None:
        """Note that a client, a node or the harness has waited for a CPU."""
        self._starved_s = asyncio.get_running_loop().time()

    @contextlib.contextmanager
    def watching(self) -> Iterator[Callable[[Event], None]]:
        """Yield an observer of one case's events.

        The clients of an overwhelmed server retry, so it does not recover until it gets fewer cases.
        """
        invoked: dict[int | str, int] = {}
        faulted = overwhelmed = False

        def observe(event: Event) -> None:
            nonlocal faulted, overwhelmed
            if event.process == NEMESIS:
                faulted |= "action" in (event.value or {})
                if event.f == BUSY:
                    self.starved()
            elif event.type == "invoke":
                invoked[event.process] = event.time
            elif event.type == "info" and not (faulted or overwhelmed):
                overwhelmed = event.time - invoked.get(event.process, event.time) >= UNANSWERED_NS
                self._withheld = min(self._withheld + overwhelmed * BACK_OFF, self._floor - self._cores)

        yield observe
        self._withheld = max(0, self._withheld - (not overwhelmed))

    @contextlib.contextmanager
    def booting(self) -> Iterator[None]:
        """Leave the CPU to a cluster that starts: meanwhile, a busy machine gets only one case per core."""
        self._boots += 1
        try:
            yield
        finally:
            self._boots -= 1

    @contextlib.asynccontextmanager
    async def admitted(self) -> AsyncIterator[Callable[[], None]]:
        """Wait until a case may start. Yield a function for the case to call once its clients have started."""
        with contextlib.ExitStack() as starting:
            await self._starting.acquire()
            starting.callback(self._starting.release)
            await self._spare_capacity()
            self._running += 1
            try:
                yield starting.close
            finally:
                self._running -= 1

    @contextlib.asynccontextmanager
    async def server(self, *, exclusive: bool) -> AsyncIterator[None]:
        """Use the shared server. An `exclusive` user waits for the others to leave, and lets no new one in."""
        async with self._entrance:
            if exclusive:
                if self._users:
                    await self._unused.wait()
                yield
                return
        self._users += 1
        self._unused.clear()
        try:
            yield
        finally:
            self._users -= 1
            if not self._users:
                self._unused.set()

    @contextlib.asynccontextmanager
    async def quiet(self) -> AsyncIterator[None]:
        """Wait until few cases are left, and let only few through. A starved case would starve again among many."""
        async with self._quiet:
            while self._running > self._cores:
                await asyncio.sleep(CALM_S)
            yield

    def _most_when_busy(self) -> int:
        return self._cores if self._boots else self._floor - self._withheld

    async def _spare_capacity(self) -> None:
        time = asyncio.get_running_loop().time
        deadline = time() + PATIENCE_S
        while (before := time()) < deadline or self._running >= self._most_when_busy():
            await asyncio.sleep(LAG_S_MAX)
            if time() - before < 2 * LAG_S_MAX and time() - self._starved_s > CALM_S:
                return
