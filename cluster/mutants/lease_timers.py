"""Mutants that time leases incorrectly."""

from __future__ import annotations

import heapq
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from cluster.node.core import Core
from cluster.node.leader_requests import Caller, RequestHandler
from cluster.node.leases import MS, Due, Leases
from cluster.node.lock_table import LockTable
from cluster.node.log_commands import Command, Expire, Grant, Release, Result
from cluster.node.protocol import Acquire
from cluster.node.raft import Raft
from cluster.node.request_origins import Owners


class OnWallClock(Core):
    """Expires leases by the wall clock. `wall` returns nanoseconds."""

    needs_wall_clock = True

    def __init__(self, *, wall: Callable[[], int] = time.time_ns, **parts: Any) -> None:
        class WallLeases(Leases):
            def start(self, key: str, token: int, lease_ms: int, now: int) -> None:
                super().start(key, token, lease_ms, wall())

            def due(self, now: int) -> list[Due]:
                return super().due(wall())

        self.leases_type = WallLeases  # type: ignore[misc]
        self._looked: int = parts["now"]
        super().__init__(**parts)

    def tick(self, now: int) -> None:
        self._looked = now
        super().tick(now)

    def deadline(self) -> int:
        """Return a wake-up time at most 20 ms after the last check: wall-clock expiry can only be found by polling."""
        return min(self.raft.deadline, self._looked + 20 * MS)


class RestartedByLeader(Core):
    """Restarts every lease on becoming leader."""

    class handler_type(RequestHandler):
        @classmethod
        def take_over(
            cls, raft: Raft, table: LockTable, leases: Leases, counters: dict[str, int], owners: Owners, applied: int
        ) -> RequestHandler:
            for key, hold in table.held.items():
                leases.start(key, hold.token, hold.lease_ms, raft.now)
            return super().take_over(raft, table, leases, counters, owners, applied)


class OnlyOfOwnGrants(Core):
    """Starts lease timers only while it is the leader, so leases granted by an earlier leader never expire."""

    def _restore(self, now: int) -> None:
        super()._restore(now)
        for hold in self.table.held.values():
            if self.handler is None:
                self.leases.end(hold.token)

    def _count_down(self, command: Command, held_before: int | None, result: Result, now: int) -> None:
        super()._count_down(command, held_before, result, now)
        if isinstance(command, Grant) and self.handler is None:
            holder = self.table.holder(command.key)
            if holder is not None:
                self.leases.end(holder)


class FollowerRemoves(Core):
    """Drops an expired lock from a follower's table, without waiting for the leader's `Expire` entry."""

    def tick(self, now: int) -> None:
        super().tick(now)
        if self.handler is None:
            for due in self.leases.due(now):
                if self.table.holder(due.key) == due.token:
                    del self.table.held[due.key]

    def deadline(self) -> int:
        due = self.leases.deadline() if self.handler is None else None
        return super().deadline() if due is None else min(due, super().deadline())


class FromQueueing(Core):
    """Subtracts a waiter's time in the queue from its lease."""

    @dataclass(slots=True)
    class handler_type(RequestHandler):
        _since: dict[Caller, int] = field(default_factory=dict)

        def _acquire(self, now: int, caller: Caller, request: Acquire) -> None:
            self._since[caller] = now
            RequestHandler._acquire(self, now, caller, request)

        def _serve_queue(self, now: int, key: str) -> None:
            queue = self._queues.get(key)
            if queue and self.holder(key) is None:
                waiter = next(iter(queue.values()))
                waited_ms = (now - self._since.get(waiter.caller, now)) // MS
                waiter.lease_ms = max(1, waiter.lease_ms - waited_ms)
            RequestHandler._serve_queue(self, now, key)


class In16Bits(Core):
    """Truncates lease durations to 16 bits, at most 65,535 ms."""

    class leases_type(Leases):
        def start(self, key: str, token: int, lease_ms: int, now: int) -> None:
            super().start(key, token, lease_ms & 0xFFFF, now)


class DueInStartOrder(Due):
    """A lease timer that sorts by start order instead of by deadline."""

    def __lt__(self, other: tuple[Any, ...]) -> bool:
        return self.token < int(other[1])


class ShortBehindLong(Core):
    """Expires leases in start order, so a short one waits for all earlier ones."""

    class leases_type(Leases):
        def start(self, key: str, token: int, lease_ms: int, now: int) -> None:
            due = self._running[token] = DueInStartOrder(now + lease_ms * MS, token, key)
            heapq.heappush(self._heap, due)


class EndsByKey(Core):
    """Cancels lease timers by key instead of by token, after applying a batch of log entries.

    If one batch releases a key and grants it again, the new lease never expires.
    """

    def _catch_up(self, now: int) -> None:
        before = len(self._applied)
        super()._catch_up(now)
        for command in [one.command for one in self._applied[before:]]:
            holder = self.table.holder(command.key) if isinstance(command, Release | Expire) else None
            if holder is not None:
                self.leases.end(holder)
