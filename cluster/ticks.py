"""One timer for all the periodic checks of an event loop.

A test has hundreds of clients. Waking the loop for each of them would cost far more than the checks do.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator

TICK_S = 0.25

_tickers: dict[asyncio.AbstractEventLoop, _Ticker] = {}


class _Ticker:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.checks: list[Callable[[], object]] = []
        self.timer = loop.call_later(TICK_S, self._tick, loop)

    def _tick(self, loop: asyncio.AbstractEventLoop) -> None:
        self.timer = loop.call_later(TICK_S, self._tick, loop)
        for check in tuple(self.checks):
            try:
                check()
            except Exception as problem:  # the checks of other runs must go on
                loop.call_exception_handler({"message": "a periodic check failed", "exception": problem})


@contextlib.contextmanager
def each_tick(check: Callable[[], object]) -> Iterator[None]:
    """Call `check` every `TICK_S` seconds inside the block. The first call may come sooner."""
    loop = asyncio.get_running_loop()
    ticker = _tickers[loop] = _tickers.get(loop) or _Ticker(loop)
    ticker.checks.append(check)
    try:
        yield
    finally:
        ticker.checks.remove(check)
        if not ticker.checks:
            _tickers.pop(loop).timer.cancel()
