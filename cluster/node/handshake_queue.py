"""Limits the handshakes per event-loop iteration, so that new connections do not starve established ones.

Thousands of clients may connect at once, and authenticating each takes two replies and some hashing. If work were done
in arrival order, an established client's next request would wait for all those handshakes.

Each iteration therefore runs a limited batch. Half of it comes from the front of the queue, so that every connection is
eventually served. The other half comes from the back, so that a client that arrives after a burst does not wait for the
whole burst.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

#: Handshakes served, and connections accepted, per event-loop iteration.
BATCH_SIZE = 16


class HandshakeQueue:
    """The queue of pending handshake steps. `soon(action)` schedules an action for the next event-loop iteration."""

    def __init__(self, soon: Callable[[Callable[[], None]], object]) -> None:
        self._soon = soon
        self._waiting: deque[Callable[[], None]] = deque()
        self._planned = False

    def add(self, serve: Callable[[], None]) -> None:
        self._waiting.append(serve)
        self._plan()

    def _plan(self) -> None:
        if self._waiting and not self._planned:
            self._planned = True
            self._soon(self._serve_some)

    def _serve_some(self) -> None:
        self._planned = False
        waiting = self._waiting
        chosen = [waiting.pop() if turn % 2 else waiting.popleft() for turn in range(min(BATCH_SIZE, len(waiting)))]
        self._plan()
        for serve in chosen:
            serve()
