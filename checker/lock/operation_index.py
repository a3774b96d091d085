"""Indexes the operations of one key by what they show about its lock, for the queries of `checker.lock.sweep`."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from checker.operations import OPEN, Operation


class Exit(NamedTuple):
    """The deadline for a key to leave its current state (free or held).

    `gap` is the last history position after which the state can end. `by` is the operation that sets this deadline.
    """

    gap: int
    by: Operation | None


NEVER_LEFT = Exit(OPEN, None)


class Observations:
    """The operations that rule out one lock state. For example, an inspect that saw a free lock rules out "held".

    They are indexed to find the earliest completion among those invoked after a given history position.
    """

    __slots__ = ("_exits", "_invokes")

    def __init__(self, operations: Sequence[Operation]) -> None:
        """Index `operations`, which must be in invocation order."""
        self._invokes = [operation.index for operation in operations]
        exits: list[Exit] = []
        best = NEVER_LEFT
        for operation in reversed(operations):
            if operation.end <= best.gap:
                best = Exit(operation.end - 1, operation)
            exits.append(best)
        exits.reverse()
        self._exits = exits

    def leave(self, entered: int) -> Exit:
        """Return the deadline for leaving the lock state, if it was entered after the history position `entered`."""
        first = bisect_right(self._invokes, entered)
        return self._exits[first] if first < len(self._exits) else NEVER_LEFT


class TokenEvidence(msgspec.Struct):
    """What the history shows about one token.

    `first_shown` is the first operation to complete that proves that the token was granted. `last_held` is the last
    operation to be invoked that proves that the token still held the lock. `refusals` are the operations that found
    that it did not hold the lock.
    """

    token: int
    grant: Operation | None = None
    release: Operation | None = None
    first_shown: Operation | None = None
    last_held: Operation | None = None
    refusals: list[Operation] | None = None

    def show(self, operation: Operation) -> Duplicate | None:
        """Record an operation that proves that the token was granted; call this in invocation order.

        Return the conflict if it is a second grant or a second release of the token.
        """
        if self.first_shown is None or operation.end < self.first_shown.end:
            self.first_shown = operation
        if operation.f == "acquire":
            if self.grant is not None:
                return Duplicate(self.token, self.grant, operation)
            self.grant = operation
            return None
        self.last_held = operation
        if operation.f == "release":
            if self.release is not None:
                return Duplicate(self.token, self.release, operation)
            self.release = operation
        return None


class Duplicate(msgspec.Struct, frozen=True):
    """Two operations that both acquired, or both released, the same token."""

    token: int
    first: Operation
    second: Operation


class OperationIndex(msgspec.Struct, frozen=True):
    """The operations of one key, grouped by what they reveal about the lock's state.

    `token_evidence` has an entry for each token that a successful operation returned or used, in token order.
    `saw_held` are the acquires refused because the lock was held, `saw_free` the inspects that found it free, and
    `unknown` the acquires of unknown outcome, each in invocation order. `refused` maps every other token to the
    operations that used it and failed with "not-held".
    """

    token_evidence: list[TokenEvidence]
    saw_held: list[Operation]
    saw_free: list[Operation]
    unknown: list[Operation]
    duplicate: Duplicate | None
    refused: dict[int, list[Operation]]

    @classmethod
    def of(cls, operations: Sequence[Operation]) -> OperationIndex:
        """Index one key's operations, given in invocation order. Operations on the guarded resource are ignored."""
        token_evidence: dict[int, TokenEvidence] = {}
        saw_held: list[Operation] = []
        saw_free: list[Operation] = []
        unknown: list[Operation] = []
        duplicate: Duplicate | None = None
        for operation in operations:
            f, outcome = operation.f, operation.outcome
            if f not in _LOCK_OPERATIONS:
                continue
            if outcome == "ok":
                token = operation.token
                if token is None:
                    if f == "inspect":
                        saw_free.append(operation)
                    continue
                evidence = token_evidence.get(token)
                if evidence is None:
                    evidence = token_evidence[token] = TokenEvidence(token)
                twice = evidence.show(operation)
                duplicate = duplicate or twice
            elif f == "acquire":
                if outcome == "info":
                    unknown.append(operation)
                elif operation.error == "held":
                    saw_held.append(operation)
            elif f != "inspect" and operation.token is not None and operation.error == "not-held" and outcome == "fail":
                evidence = token_evidence.setdefault(operation.token, TokenEvidence(operation.token))
                if evidence.refusals is None:
                    evidence.refusals = []
                evidence.refusals.append(operation)
        shown = [
            token_evidence[token] for token in sorted(token_evidence) if token_evidence[token].first_shown is not None
        ]
        refused = {
            token: evidence.refusals
            for token, evidence in token_evidence.items()
            if evidence.first_shown is None and evidence.refusals is not None
        }
        return cls(shown, saw_held, saw_free, unknown, duplicate, refused)


_LOCK_OPERATIONS = frozenset(("acquire", "release", "renew", "inspect"))
