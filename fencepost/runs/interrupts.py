"""Handles Ctrl-C, SIGTERM and SIGHUP during a run, and provides the watchdog for hung runs.

The first signal stops the workload; the run then heals, collects logs and checks the partial history. The second heals
and exits without checking. A third signal, or a run that exceeds all its budgets, ends the process immediately, and the
nodes are then stopped by the place's own clean-up.
"""

from __future__ import annotations

import asyncio
import contextlib
import faulthandler
import logging
import math
import os
import signal
import sys
import threading
import time
from collections.abc import Coroutine, Iterator, Sequence
from pathlib import Path
from typing import Any

from fencepost.basics.command_hints import CALLED
from fencepost.basics.exits import Exit

SIGNALS = tuple(getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name))
#: Why a run stopped itself at the time that its caller gave.
TIME_WAS_UP = "the time was up"
#: Why a run stopped whose caller needs only its story's own calls.
STORY_WAS_PLAYED = "the story has had its chance"

logger = logging.getLogger(__name__)


class Interrupts:
    """Tracks the reasons to end a run early. The first signal sets `stop`; the second cancels the run.

    `enough` is the reason if the run stopped itself, such as a violation. `failure` is why the harness could not
    continue.
    """

    def __init__(self) -> None:
        self.stop = asyncio.Event()
        self.first: str | None = None
        self.enough: str | None = None
        self.failure: str | None = None
        self.hurried = False
        self._folder: Path | None = None
        self._body: asyncio.Task[None] | None = None

    async def over(self, body: Coroutine[Any, Any, None], until: float = math.inf) -> None:
        """Run `body` with the signal handlers installed. Must be called on the main thread.

        It is asked to stop at the time `until`, on `time.monotonic`.
        """
        loop = asyncio.get_running_loop()
        if math.isfinite(until):
            loop.call_later(until - time.monotonic(), self.stop_early, TIME_WAS_UP)
        before = {number: signal.getsignal(number) for number in SIGNALS}
        self._body = asyncio.create_task(body)
        for number in SIGNALS:
            loop.add_signal_handler(number, self._on_signal, number)
        try:
            await self._body
        finally:
            for number, handler in before.items():
                loop.remove_signal_handler(number)
                signal.signal(number, handler)

    @contextlib.contextmanager
    def deferred(self, folder: Path) -> Iterator[None]:
        """Only note the first two signals, so that the block can store its results in `folder` and print them."""
        self._folder = folder
        before = {one: signal.signal(one, lambda number, _: self._on_signal(signal.Signals(number))) for one in SIGNALS}
        try:
            yield
        finally:
            for number, handler in before.items():
                signal.signal(number, handler)

    def give_up(self, failure: str) -> None:
        """Stop the workload because the harness failed."""
        self.failure = self.failure or failure
        self.stop.set()

    def stop_early(self, reason: str) -> None:
        """Stop the workload as the first signal would, and record the reason."""
        if self.enough is None:
            self.enough = reason
            logger.warning("%s: stopping the workload, healing faults and checking the partial history", reason)
            self.stop.set()

    def _on_signal(self, number: signal.Signals) -> None:
        name = number.name
        if self.first is None:
            self.first = name
            logger.warning("%s: stopping the workload, healing faults and checking the partial history", name)
            _say(f"{name}: stopping the workload, healing and checking; signal again to skip the check")
            self.stop.set()
        elif not self.hurried:
            self.hurried = True
            logger.warning("%s again: healing faults and exiting", name)
            _say(f"{name}: healing faults and exiting")
            if self._body is not None:
                self._body.cancel()
        else:
            if self._folder is not None:
                with contextlib.suppress(OSError):
                    os.write(2, os.fsencode(f"\n{name}: exiting at once; the finished cases are in {self._folder}\n"))
            os._exit(Exit.HARNESS)


def _say(message: str) -> None:
    # The terminal may be gone, or the signal may have interrupted another write to it.
    with contextlib.suppress(OSError, RuntimeError):
        print(f"\n{message}", file=sys.stderr)


def end_with_caller() -> None:
    """Terminate this process when the program that started it dies, which shows as EOF on standard input."""
    if os.environ.pop(CALLED, None) is None:
        return
    caller = os.dup(0)
    devnull = os.open(os.devnull, os.O_RDWR)
    os.dup2(devnull, 0)  # a child that reads its standard input would wait for ever

    def wait() -> None:
        os.read(caller, 1)
        for output in (1, 2):  # writing to the closed pipes would raise
            os.dup2(devnull, output)
        os.kill(os.getpid(), signal.SIGTERM)

    threading.Thread(target=wait, name="caller", daemon=True).start()


@contextlib.contextmanager
def watchdog(budget_s: float, log: Path) -> Iterator[None]:
    """End the process if the block takes longer than `budget_s` seconds, after dumping all stacks to `log`.

    The timer is a thread, because the event loop itself may be what hangs.
    """

    def expire() -> None:
        with log.open("a", encoding="utf-8") as file:
            file.write(f"watchdog: the run exceeded its time budget of {budget_s:.0f} s; stack traces:\n")
            file.flush()
            faulthandler.dump_traceback(file)
        message = f"Fencepost failed: the run hung for more than {budget_s:.0f} s; stack traces: {log}\n"
        os.write(sys.stderr.fileno(), message.encode())
        os._exit(Exit.HARNESS)

    timer = threading.Timer(budget_s, expire)
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


@contextlib.contextmanager
def terminable(signals: Sequence[signal.Signals] = SIGNALS[1:]) -> Iterator[None]:
    """Within the block, make signals raise KeyboardInterrupt, as Ctrl-C does: by default SIGTERM and SIGHUP."""

    def interrupt(number: int, frame: object) -> None:  # noqa: ARG001
        raise KeyboardInterrupt(signal.Signals(number).name)

    before = {number: signal.signal(number, interrupt) for number in signals}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
