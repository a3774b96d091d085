"""Whoever has just come waits for those who are known: a few newcomers are served in each turn of the event loop.

Thousands may connect at once, and each of them takes two answers and some hashing until it has proved that it knows the
secret. Served as they come, all of that would be done before the next word of a client that is at work.

Half of the few are those who came first, so that everybody is served in the end; the others came last, so that a client
who comes behind thousands doesn't wait for them all.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

#: Newcomers that are served in one turn; also connections that are accepted in one.
AT_ONCE = 16


class Newcomers:
    """`soon(action)` does an action in the next turn of the event loop, after what has arrived by then."""

    def __init__(self, soon: Callable[[Callable[[], None]], object]) -> None:
        self._soon = soon
        self._waiting: deque[Callable[[], None]] = deque()
        self._planned = False

    def add(self, serve: Callable[[], None]) -> None:
        """Have `serve` done when it is its turn."""
        self._waiting.append(serve)
        self._plan()

    def _plan(self) -> None:
        if self._waiting and not self._planned:
            self._planned = True
            self._soon(self._serve_some)

    def _serve_some(self) -> None:
        self._planned = False
        waiting = self._waiting
        chosen = [waiting.pop() if turn % 2 else waiting.popleft() for turn in range(min(AT_ONCE, len(waiting)))]
        self._plan()
        for serve in chosen:
            serve()
