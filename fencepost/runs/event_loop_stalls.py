"""Detects and interrupts third-party code that blocks the event loop.

A blocking call stops everything else in the run: timeouts, healing and Ctrl-C. A thread notices that the loop is not
advancing, finds the call on the main thread's stack and sends a signal whose handler raises inside it. The signal also
interrupts a system call. Hangs in Fencepost's own code are left to the watchdog.
"""

from __future__ import annotations

import asyncio
import signal
import sys
import threading
from collections.abc import Callable, Coroutine
from types import FrameType
from typing import Any, TypeVar

from cluster.systems.contract_enforcement import Stalled, calling

T = TypeVar("T")

CHECK_INTERVAL_S = 1.0
#: The number of consecutive checks without progress that count as a stall. Counting instead of timing avoids a false
#: alarm after the whole process was suspended.
STALLED_CHECKS = 15
#: SIGURG is otherwise unused and ignored by default, so a stray one is harmless.
SIGNAL = getattr(signal, "SIGURG", signal.SIGABRT)  # Windows runs only simulations, which never send it


class StallDetector:
    """A context manager that interrupts third-party calls that block the event loop. Enter it on the main thread.

    The callback `stalled` receives a description of the first interrupted call.
    """

    def __init__(self, stalled: Callable[[str], None]) -> None:
        self._stalled = stalled
        self._turns = 0
        self._patience = STALLED_CHECKS
        self._main = threading.main_thread().ident
        self._over = threading.Event()
        self._before: Any = None

    def __enter__(self) -> StallDetector:
        self._over = threading.Event()
        self._before = signal.signal(SIGNAL, self._interrupt)
        threading.Thread(target=self._look, args=[self._over], name="stalls", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        signal.signal(SIGNAL, self._before)

    async def over(self, work: Coroutine[Any, Any, T]) -> T:
        """Await `work` while a heartbeat shows that the loop is advancing."""
        beat = asyncio.create_task(self._beat(), name="beat")
        try:
            return await work
        finally:
            beat.cancel()

    async def _beat(self) -> None:
        while True:
            self._turns += 1
            await asyncio.sleep(CHECK_INTERVAL_S / 4)

    def _look(self, over: threading.Event) -> None:
        seen, still = -1, 0
        while not over.wait(CHECK_INTERVAL_S):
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
            return  # the call has just returned
        message = f"{call} blocked the event loop for {self._patience * CHECK_INTERVAL_S:g} s, instead of awaiting"
        if self._patience == STALLED_CHECKS:
            self._stalled(message)
        self._patience = 1  # the run has failed; further blocking calls must not delay its end
        raise Stalled(message)
