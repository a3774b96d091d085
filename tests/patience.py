"""Waiting for what has to come. It costs nothing when all is well, and a busy machine can stand still for seconds."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

#: For one thing to happen that takes much less than a second on a quiet machine.
PATIENCE_S = 180.0

#: A lease that ends in no test, however busy the machine is.
HOUR_MS = 3_600_000

#: A run of a few real seconds may be over before enough has happened in it. Then it is made so many times as long;
#: never because of what did happen.
STRETCHES = (1, 4, 16)


def until(condition: Callable[[], object], what: str, seconds: float = PATIENCE_S) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"not within {seconds:g} s: {what}"
        time.sleep(0.05)


async def eventually(condition: Callable[[], object], what: str, seconds: float = PATIENCE_S) -> None:
    """As `until`, in an event loop."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"not within {seconds:g} s: {what}"
        await asyncio.sleep(0.01)
