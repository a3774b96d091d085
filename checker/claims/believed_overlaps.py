"""The claim `beliefs`: how often two clients believed at the same time that they held a key. It is never violated.

A client believes that it holds the key from the completion of its acquire until it gives up the lock (see
`checker.lock.grant_intervals`). If it never gives it up, the belief ends with the lease, counted from the invocation of
the acquire. A write under the grant extends the belief, even past a release. Beliefs also overlap with a correct
service, when a client overruns its lease and another client is granted the key. Fencing tokens exist for that case.
"""

from __future__ import annotations

from collections.abc import Sequence

from checker.explain.finding_messages import FindingBuilder
from checker.history import History, Operation
from checker.lock.grant_intervals import LeaseTerms, by_time, calls_by_grant
from checker.lock.token_order_exclusion import NEVER
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "beliefs"


def check(history: History, narrator: FindingBuilder) -> ClaimResult:
    """Count how often (`overlaps`) and for how many `seconds` several clients believed that they held the same key."""
    grants = overlaps = most = shared_ns = 0
    first: tuple[Operation, Operation] | None = None
    for operations in history.by_key.values():
        believing: dict[int, Operation] = {}
        since = 0
        for time, starts, grant in _boundaries(operations):
            if len(believing) >= 2:
                shared_ns += time - since
            since = time
            if not starts:
                del believing[grant.index]
                continue
            grants += 1
            other = next((held for held in believing.values() if held.process != grant.process), None)
            if other is not None:
                overlaps += 1
                first = first or (other, grant)
            believing[grant.index] = grant
            most = max(most, len(believing))
    findings: tuple[Finding, ...] = ()
    if first is not None:
        other, grant = first
        headline = (
            "two clients believed at the same time that they held a key"
            f" ({'once' if overlaps == 1 else f'{overlaps} times'}), first on key {grant.key!r}"
        )
        roles = [(other, "still believed"), (grant, "began to believe that it held the key")]
        data = {"kind": "two-believers", "tokens": [other.token, grant.token]}
        findings = (narrator.finding(CLAIM, Verdict.VALID, headline, roles, key=grant.key, data=data),)
    numbers = {"overlaps": overlaps, "seconds": round(shared_ns / NANOSECONDS, 3), "most_at_once": most}
    return ClaimResult(Verdict.VALID, findings, numbers, judged=grants)


def _boundaries(operations: Sequence[Operation]) -> list[tuple[int, bool, Operation]]:
    """Return the times at which clients start (True) and stop (False) believing they hold the key; stops sort first."""
    boundaries: list[tuple[int, bool, Operation]] = []
    writes = calls_by_grant(operations, ("write",))
    for hold in by_time(operations, LeaseTerms(endless=True)):
        grant = operations[hold.grant]
        start, end = hold.shown[0], hold.given_up[0]
        if hold.given_up == NEVER:
            end = grant.invoke.time + (grant.lease_ns or 0)
        end = max([end, *(write.invoke.time for write in writes[grant.index])])
        if end > start:
            boundaries += [(start, True, grant), (end, False, grant)]
    return sorted(boundaries, key=_time_then_ends)


def _time_then_ends(boundary: tuple[int, bool, Operation]) -> tuple[int, bool]:
    return boundary[0], boundary[1]
