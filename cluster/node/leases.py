"""Lease timers. Every node runs one for each lock in its applied lock table.

A timer starts when this node applies the Grant, by this node's own clock. It only tells a leader when to propose
Expire; a timer never removes a lock itself, so clock skew cannot make the nodes' lock tables diverge. Because every
node runs the timers, a new leader already has one for each lock that it knows.
"""

from __future__ import annotations

import heapq
from typing import NamedTuple

MS = 1_000_000

#: Stale heap entries tolerated before the heap is rebuilt. A follower never pops its heap, so nothing else removes
#: them.
STALE_MAX = 1_000


class Due(NamedTuple):
    deadline: int
    token: int
    key: str


class Leases:
    """The running lease timers. Times are in ns on the caller's clock."""

    def __init__(self) -> None:
        self._running: dict[int, Due] = {}
        self._heap: list[Due] = []

    def start(self, key: str, token: int, lease_ms: int, now: int) -> None:
        due = Due(now + lease_ms * MS, token, key)
        self._running[token] = due
        heapq.heappush(self._heap, due)

    def end(self, token: int) -> None:
        """Cancel the lease timer of `token`, if any."""
        self._running.pop(token, None)
        if len(self._heap) > 2 * len(self._running) + STALE_MAX:
            self._heap = sorted(due for due in self._heap if self._running.get(due.token) == due)

    def due(self, now: int) -> list[Due]:
        """Return the expired lease timers, oldest first. Each is returned only once, until `restart_due`."""
        over = []
        while self._heap and self._heap[0].deadline <= now:
            due = heapq.heappop(self._heap)
            if self._running.get(due.token) == due:
                over.append(due)
        return over

    def restart_due(self) -> None:
        """Make `due` report the expired timers again, for locks that are still held.

        A new leader needs this to propose the expiries that were not committed in an earlier term.
        """
        self._heap = sorted(self._running.values())

    def deadline(self) -> int | None:
        """Return when the next lease timer fires, or None if none is running."""
        while self._heap and self._running.get(self._heap[0].token) != self._heap[0]:
            heapq.heappop(self._heap)
        return self._heap[0].deadline if self._heap else None
