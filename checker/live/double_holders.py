"""Detects two simultaneous lock holders while the history is still being written.

Each operation that returns or uses a token is compared with the earlier grants. The check compares only two operations
at a time and counts each lease from the invocation of its acquire, so it finds a subset of what
`checker.claims.mutual_exclusion` finds.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from heapq import heappop, heappush
from typing import NamedTuple

from checker.events import Event
from checker.operations import Operation, is_shared, operation_of, thread_of


class RunningMaximum:
    """The running maximum of completed operations' tokens, to detect a token that is smaller than an earlier one."""

    __slots__ = ("_ends", "_largest", "seen")

    def __init__(self) -> None:
        self._ends: list[int] = []
        self._largest: list[int] = []
        self.seen: set[int | None] = set()

    def behind(self, operation: Operation) -> bool:
        assert operation.token is not None
        return self.before(operation.index) > operation.token

    def before(self, index: int) -> int:
        """Return the largest token of the operations that completed before the history position `index`.

        If there are none, return a number smaller than any token.
        """
        place = bisect_left(self._ends, index)
        return self._largest[place - 1] if place else -(1 << 63)

    def add(self, operation: Operation) -> None:
        assert operation.token is not None
        self.seen.add(operation.token)
        if not self._largest or operation.token > self._largest[-1]:
            self._ends.append(operation.end)
            self._largest.append(operation.token)


class PlainHolder:
    """The latest grant of one key of a lock without tokens. It is forgotten at any call that may end it."""

    def __init__(self, clock_error: float, *, endless: bool) -> None:
        self._clock_error = clock_error
        self._endless = endless
        self._grant: Operation | None = None

    def began(self, invoke: Event) -> None:
        """Record the invoke of a call on the lock."""
        # A client has several processes if it has threads, so a release by any process may be the holder's.
        if self._grant is not None and (invoke.f != "acquire" or invoke.process == self._grant.process):
            self._grant = None

    def violated(self, grant: Operation) -> bool:
        """Record a successful acquire. Return whether it and the previous grant are both certainly in force."""
        earlier = self._grant
        self._grant = grant
        if earlier is None or any(is_shared(one) or any(thread_of(one)) for one in (earlier, grant)):
            return False
        return all(self._lasts(one, grant.last_time) for one in (earlier, grant))

    def _lasts(self, grant: Operation, until: int) -> bool:
        return self._endless or until < grant.invoke.time + (grant.lease_ns or 0) * (1 - self._clock_error)


class _LeaseChange(NamedTuple):
    """A call that may change when a grant ends: a renewal, with its earliest lease end, or a release (`gives_up`)."""

    begins: int
    ends: int
    gives_up: bool
    lease_end: int


class Leases:
    """The leases of one key. Pass invokes to `began` and completed operations to `ended`, in history order."""

    def __init__(self, clock_error: float) -> None:
        self._clock_error = clock_error
        self._in_force: list[tuple[int, int, int]] = []
        self._changes: dict[int, dict[int, _LeaseChange]] = {}
        self._granted: dict[int, int] = {}
        self._shown = RunningMaximum()
        self._in_order = True

    def began(self, invoke: Event) -> None:
        """Record the invoke of an acquire, a release or a renewal."""
        assert isinstance(invoke.process, int)
        # A second acquire replaces the holder's grant if it is granted, so the grant is in doubt until the answer.
        token = self._granted.get(invoke.process) if invoke.f == "acquire" else (invoke.value or {}).get("token")
        if token is not None:
            operation = operation_of(invoke.process, invoke, None)
            change = _LeaseChange(operation.index, operation.end, operation.f != "renew", self._lease_end(operation))
            self._changes.setdefault(token, {})[operation.index] = change

    def ended(self, operation: Operation) -> None:
        """Record a completed acquire, release or renewal."""
        if operation.f == "acquire":
            if operation.outcome == "fail" and operation.process in self._granted:
                self._changes.get(self._granted[operation.process], {}).pop(operation.index, None)
            return
        of_token = self._changes.get(operation.token or 0)
        if of_token is None or operation.index not in of_token:
            return
        change = of_token[operation.index]
        if operation.outcome == "ok":
            of_token[operation.index] = change._replace(ends=operation.end)
        elif operation.outcome == "fail" and operation.error != "not-held":
            del of_token[operation.index]
        elif operation.outcome == "fail":
            of_token[operation.index] = change._replace(gives_up=True)

    def violated(self, proof: Operation, time: int) -> bool:
        """Return whether `proof` shows that its token was granted while an earlier grant's lease was still valid.

        `proof` is an operation that returned or used a token, and `time` is when it completed, in ns.
        """
        assert proof.token is not None
        if proof.f == "acquire" and self._shown.before(proof.index) >= proof.token:
            self._in_order = False  # tokens no longer give the order of the grants
        self._shown.add(proof)
        found = False
        while self._in_force and self._in_force[0][0] < proof.token:
            token, end, until = heappop(self._in_force)
            changes = self._changes.pop(token, {})
            left = _in_force_until(end, until, proof.end, [changes[at] for at in sorted(changes)])
            found = found or (self._in_order and time < left)
        if proof.f == "acquire":
            self._granted[proof.process] = proof.token
            if proof.lease_ns is not None:
                heappush(self._in_force, (proof.token, proof.end, self._lease_end(proof)))
        return found

    def _lease_end(self, operation: Operation) -> int:
        """Return the earliest end (ns) of the operation's lease; 0 if its length is unknown."""
        if operation.lease_ns is None:
            return 0
        return operation.invoke.time + int(operation.lease_ns * (1 - self._clock_error))


def _in_force_until(grant_end: int, until: int, proof_end: int, changes: Sequence[_LeaseChange]) -> int:
    """Return the time (ns) until which a grant is certainly valid, given `changes`, its renewals and releases.

    `until` is the end of the original lease. Changes invoked at or after the history position `proof_end` are ignored.
    A renewal replaces the earlier leases if it succeeded and was concurrent with no other change.
    """
    busy_until = grant_end
    for change in changes:
        if change.begins >= proof_end:
            break
        if change.gives_up:
            return 0
        alone = change.begins > busy_until
        busy_until = max(busy_until, change.ends)
        replaced = (
            alone
            and change.ends < proof_end
            and not any(change.begins < other.begins < change.ends for other in changes)
        )
        until = change.lease_end if replaced else min(until, change.lease_end)
    return until
