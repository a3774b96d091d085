"""The claim `resource`: the guarded resource accepts no write with a token lower than one that it has accepted.

A token was certainly accepted once a guarded write with it has completed `ok`, or a guarded read has shown it as the
latest. The claim is violated when an operation invoked after that shows a lower token accepted. Concurrent writes may
be accepted in either order.

The unguarded resource (`"guarded": false` in the invoke's value) cannot violate the claim. Its stale writes are counted
as lost updates, which measures what fencing prevents.

A guard works only with tokens that the lock issued. If guarded writes carry other tokens, the claim is `unknown`. It is
not judged if no client used the resource.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from heapq import heappop, heappush

from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder, completed_s, invoked_s
from checker.history import History, Operation
from checker.lock.precedence import token_of
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "resource"


def check(history: History, narrator: FindingBuilder) -> ClaimResult:
    findings: list[Finding] = []
    unissued: list[Operation] = []
    violations = guarded_writes = refused = unguarded_writes = lost = 0
    for operations in history.by_key.values():
        guarded: list[Operation] = []
        unguarded: list[Operation] = []
        for operation in operations:
            if operation.f not in ("write", "read"):
                continue
            if operation.value.get("guarded") is False:
                unguarded.append(operation)
            else:
                guarded.append(operation)
                refused += operation.outcome == "fail" and operation.error == "stale-token"
        guarded_writes += sum(_accepted_write(operation) for operation in guarded)
        unguarded_writes += sum(_accepted_write(operation) for operation in unguarded)
        lost += sum(1 for _, late in _stale(unguarded) if late.f == "write")
        if guarded:
            unissued += _with_unissued_tokens(operations, guarded)
        for accepted, stale in _stale(guarded):
            violations += 1
            if len(findings) < FINDINGS_MAX:
                findings.append(finding(accepted, stale, narrator))
    judged = result(findings, violations, guarded_writes, refused, unguarded_writes, lost)
    if judged.verdict is Verdict.VALID and unissued:
        return ClaimResult(Verdict.UNKNOWN, (_unissued_finding(unissued, narrator),), judged.numbers)
    touched = sum(operation.f in ("write", "read") for operation in history.operations)
    return replace(judged, judged=touched) if touched else unused_result(judged)


def unused_result(judged: ClaimResult) -> ClaimResult:
    """Return the result for a history in which no client used the resource."""
    message = "no client wrote to or read a resource under the lock"
    finding = Finding(CLAIM, Verdict.NOT_JUDGED, message, data={"kind": "untouched"})
    return ClaimResult(Verdict.NOT_JUDGED, (finding,), judged.numbers, judged=0)


def _with_unissued_tokens(operations: Sequence[Operation], guarded: Sequence[Operation]) -> list[Operation]:
    """Return the guarded writes whose token the lock never issued; empty if the lock issued no tokens at all."""
    shown = {one.token for one in operations if one.f in ("acquire", "inspect", "renew") and one.outcome == "ok"}
    shown.discard(None)
    written = [one for one in guarded if one.f == "write"]
    return [one for one in written if one.token not in shown] if shown else []


def _unissued_finding(unissued: Sequence[Operation], narrator: FindingBuilder) -> Finding:
    headline = (
        f"{len(unissued)} guarded writes carry tokens that the lock never issued: such a guard protects nothing, and "
        "its refusals say nothing about the lock"
    )
    roles = [(unissued[0], f"wrote with token {unissued[0].token}, which no client was granted")]
    data = {"kind": "made-up", "writes": len(unissued)}
    return narrator.finding(CLAIM, Verdict.UNKNOWN, headline, roles, key=unissued[0].key, data=data)


def result(
    findings: Sequence[Finding], violations: int, guarded_writes: int, refused: int, unguarded_writes: int, lost: int
) -> ClaimResult:
    numbers: dict[str, int | float] = {
        "guarded_writes": guarded_writes,
        "stale_writes_refused": refused,
        "violations": violations,
        "unguarded_writes": unguarded_writes,
        "lost_updates": lost,
        "lost_updates_per_1000": round(1000 * lost / unguarded_writes, 3) if unguarded_writes else 0.0,
    }
    return ClaimResult(Verdict.INVALID if violations else Verdict.VALID, tuple(findings), numbers)


def _stale(operations: Sequence[Operation]) -> Iterator[tuple[Operation, Operation]]:
    """Yield (accepted, stale) for each operation that shows a lower token than one accepted before it began."""
    largest: Operation | None = None
    open_until: list[tuple[int, int]] = []
    for position, operation in enumerate(operations):
        if operation.outcome != "ok" or operation.token is None:
            continue
        while open_until and open_until[0][0] < operation.index:
            done = operations[heappop(open_until)[1]]
            if largest is None or token_of(done) > token_of(largest):
                largest = done
        heappush(open_until, (operation.end, position))
        if largest is not None and token_of(largest) > token_of(operation):
            yield largest, operation


def _accepted_write(operation: Operation) -> bool:
    return operation.f == "write" and operation.outcome == "ok"


def finding(accepted: Operation, stale: Operation, narrator: FindingBuilder) -> Finding:
    headline = (
        f"key {stale.key!r}: the guarded resource accepted token {stale.token}"
        f" after it had accepted token {accepted.token}, a larger one"
    )
    shows = "had accepted it" if accepted.f == "write" else "showed it as the last one accepted"
    roles = [
        (accepted, f"{shows} by {completed_s(accepted):.3f} s"),
        (stale, f"began at {invoked_s(stale):.3f} s and shows token {stale.token} accepted"),
    ]
    data = {"kind": "stale-write", "tokens": [accepted.token, stale.token]}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=stale.key, data=data)
