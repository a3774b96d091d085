"""Mutants that grant too early, too often, or not at all."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from cluster.node.core import Core
from cluster.node.leader_requests import Caller, RequestHandler, Waiter
from cluster.node.leases import MS
from cluster.node.lock_table import Hold, LockTable
from cluster.node.log_commands import Grant, Granted, Result
from cluster.node.members import Members
from cluster.node.protocol import Acquire, Answer, Confirmed, LockRequest, Refused
from cluster.node.raftlog import Entry
from cluster.node.request_origins import Session

#: The deadline of a disconnected waiter.
NEVER = 1 << 62


class EveryNodeGrants(Core):
    """Runs each node as a single-node cluster."""

    def __init__(self, **parts: Any) -> None:
        super().__init__(**{**parts, "members": Members.of_voters({parts["id"]: ""})})


class GrantBeforeCommit(Core):
    class handler_type(RequestHandler):
        def _grant(self, now: int, key: str, lease_ms: int, caller: Caller) -> None:
            super()._grant(now, key, lease_ms, caller)
            del self._grants[self.raft.log.last_index]
            entry = self.raft.log.between(self.raft.log.last_index, self.raft.log.last_index)[0]
            self._granted(now, caller, entry, Granted(self.projected.last_token))


class TwoGrantsInFlight(Core):
    """Ignores uncommitted grants when deciding, and applies a grant without checking that the key is free."""

    class table_type(LockTable):
        def grant(self, command: Grant) -> Result:
            self.last_token = self.next_token()
            self.held[command.key] = Hold(self.last_token, command.lease_ms)
            return Granted(self.last_token)

    class handler_type(RequestHandler):
        def holder(self, key: str) -> int | None:
            return self.table.holder(key)


class BelievedUnconfirmed(Core):
    """Confirms a grant to the client at once, without waiting for the client's `Ack`."""

    class handler_type(RequestHandler):
        def _granted(self, now: int, caller: Caller | None, entry: Entry, result: Result) -> None:
            super()._granted(now, caller, entry, result)
            if caller is not None and isinstance(result, Granted):
                self._answer(caller, Confirmed(caller.id))


class DeadWaiterBlocks(Core):
    """Leaves a disconnected waiter in the queue, where it blocks those behind it."""

    class handler_type(RequestHandler):
        def _leave_queue(self, waiter: Waiter, answer: Answer | None) -> None:
            if answer is None:
                waiter.deadline = NEVER
            else:
                super()._leave_queue(waiter, answer)

        def _serve_queue(self, now: int, key: str) -> None:
            queue = self._queues.get(key)
            if not queue or next(iter(queue.values())).deadline != NEVER:
                super()._serve_queue(now, key)


class LastWaiterFirst(Core):
    """Serves waiters last in, first out."""

    class handler_type(RequestHandler):
        def _serve_queue(self, now: int, key: str) -> None:
            if queue := self._queues.get(key):
                last, waiter = queue.popitem()
                self._queues[key] = {last: waiter, **queue}
            super()._serve_queue(now, key)


class GrantAfterTimeout(Core):
    """Times out a waiter whose grant is already in flight, which orphans the grant."""

    @dataclass(slots=True)
    class handler_type(RequestHandler):
        _patience: dict[Caller, int] = field(default_factory=dict)

        def _acquire(self, now: int, caller: Caller, request: Acquire) -> None:
            if request.wait_ms:
                self._patience[caller] = now + request.wait_ms * MS
            RequestHandler._acquire(self, now, caller, request)

        def tick(self, now: int) -> None:
            RequestHandler.tick(self, now)
            for index, caller in list(self._grants.items()):
                if caller is not None and self._patience.get(caller, NEVER) <= now:
                    del self._grants[index]
                    self._answer(caller, Refused(caller.id, "timeout"))


class ForwardedTwice(Core):
    """Serves a duplicate of a forwarded request as a new request."""

    class handler_type(RequestHandler):
        def request(self, now: int, session: Session, request: LockRequest) -> None:
            self._last_request.pop(session, None)
            super().request(now, session, request)


class NumbersAsText(Core):
    """Sorts waiters by sequence number as text, so the tenth is served before the second."""

    @dataclass(slots=True)
    class handler_type(RequestHandler):
        _came: dict[str, int] = field(default_factory=dict)
        _numbers: dict[Caller, str] = field(default_factory=dict)

        def _acquire(self, now: int, caller: Caller, request: Acquire) -> None:
            self._came[request.key] = self._came.get(request.key, 0) + 1
            self._numbers[caller] = str(self._came[request.key])
            RequestHandler._acquire(self, now, caller, request)

        def _serve_queue(self, now: int, key: str) -> None:
            if queue := self._queues.get(key):
                self._queues[key] = dict(sorted(queue.items(), key=lambda waits: self._numbers[waits[0]]))
            RequestHandler._serve_queue(self, now, key)


class WakesWhoLeaves(Core):
    """Offers a freed lock only to the first waiter. If that waiter has just timed out, the others keep waiting."""

    class handler_type(RequestHandler):
        def _serve_queue(self, now: int, key: str) -> None:
            first = next(iter(self._queues.get(key, {}).values()), None)
            if first is not None and first.deadline <= now:
                self._leave_queue(first, Refused(first.caller.id, "timeout"))
            else:
                super()._serve_queue(now, key)
