"""Notices foreign code that blocks the event loop, and interrupts it.

While a call blocks the loop, nothing else of the run happens: no time-out, no healing, no Ctrl-C. A thread sees that
the loop has stopped turning, finds the call on the main thread's stack, and has an exception raised in the middle of it
by a signal, which also ends a wait for the operating system. Code of our own is left alone: that is the watchdog's.
"""

from __future__ import annotations

import asyncio
import signal
import sys
import threading
from collections.abc import Callable, Coroutine
from types import FrameType
from typing import Any, TypeVar

from cluster.systems.contract import Stalled, calling

T = TypeVar("T")

LOOK_S = 1.0
#: So many looks in a row without a turn of the loop are a stall. Counted and not timed, so that a process that was
#: stopped meanwhile, with all its threads, has not stalled.
LOOKS = 15
#: Nobody needs it, and a stray one does no harm: ignoring it is the default.
SIGNAL = getattr(signal, "SIGURG", signal.SIGABRT)  # Windows runs only simulations, which never send it


class StallWatch:
    """On the main thread, as a context. `stalled` hears which call was interrupted."""

    def __init__(self, stalled: Callable[[str], None]) -> None:
        self._stalled = stalled
        self._turns = 0
        self._patience = LOOKS
        self._main = threading.main_thread().ident
        self._over = threading.Event()
        self._before: Any = None

    def __enter__(self) -> StallWatch:
        self._over = threading.Event()
        self._before = signal.signal(SIGNAL, self._interrupt)
        threading.Thread(target=self._look, args=[self._over], name="stalls", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        signal.signal(SIGNAL, self._before)

    async def over(self, work: Coroutine[Any, Any, T]) -> T:
        """Do the work on a loop that is watched."""
        beat = asyncio.create_task(self._beat(), name="beat")
        try:
            return await work
        finally:
            beat.cancel()

    async def _beat(self) -> None:
        while True:
            self._turns += 1
            await asyncio.sleep(LOOK_S / 4)

    def _look(self, over: threading.Event) -> None:
        seen, still = -1, 0
        while not over.wait(LOOK_S):
            turns = self._turns
            still = still + 1 if turns == seen and self._calling() else 0
            seen = turns
            if still >= self._patience and self._main is not None:
                signal.pthread_kill(self._main, SIGNAL)
                still = 0

    def _calling(self) -> str | None:
        return calling(sys._current_frames().get(self._main or 0))

    def _interrupt(self, number: int, frame: FrameType | None) -> None:
        call = calling(frame)
        if call is None:
            return  # it has just ended
        words = f"{call} blocked the event loop for {self._patience * LOOK_S:g} s, instead of awaiting"
        if self._patience == LOOKS:
            self._stalled(words)
        self._patience = 1  # the run is lost; what else blocks must not hold up its end
        raise Stalled(words)
