"""The claim `alone` for a history: no two clients relied on a lock at once, whatever the cause.

A client relies on a lock from the return of its acquire until it calls release, is told of its loss, or dies. If it
does none of these, it relies on a fixed lease until that ends. No fault and no known limit exempts an overlap.
`checker.recordings.overlapping_work` decides the same claim for recordings, whose clocks may differ.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from checker.explain.finding_messages import FindingBuilder, make_room
from checker.history import History, Operation
from checker.lock.grant_intervals import LeaseTerms, by_time
from checker.lock.token_order_exclusion import NEVER, Hold
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "alone"


def check(history: History, narrator: FindingBuilder, terms: LeaseTerms, permits: int) -> ClaimResult:
    findings: list[Finding] = []
    grants = violations = 0
    for key, operations in history.by_key.items():
        active: list[Hold] = []
        for hold in sorted(_reliances(operations, terms), key=lambda hold: hold.shown):
            grants += 1
            active = [other for other in active if other.given_up > hold.shown]
            rivals = [other for other in active if not (hold.shared and other.shared)]
            active.append(hold)
            if len(rivals) < permits:
                continue
            violations += 1
            if make_room(findings, key, narrator.findings_max):
                findings.append(_finding(operations[rivals[-1].grant], operations[hold.grant], narrator))
    verdict = Verdict.INVALID if violations else Verdict.VALID
    return ClaimResult(verdict, tuple(findings), {"grants": grants, "violations": violations}, judged=grants)


def _reliances(operations: Sequence[Operation], terms: LeaseTerms) -> Iterator[Hold]:
    """Yield each grant's hold, with `given_up` at the moment at which its client stopped relying on it."""
    unleased = by_time(operations, replace(terms, endless=True))
    for hold, leased in zip(unleased, by_time(operations, terms), strict=True):
        yield hold._replace(given_up=leased.over(leased.asked)) if hold.given_up == NEVER else hold


def _finding(holder: Operation, rival: Operation, narrator: FindingBuilder) -> Finding:
    headline = f"key {rival.key!r}: {narrator.who(rival)} acquired the lock while {narrator.who(holder)} relied on it"
    roles = [(holder, "acquired the lock and had not released it"), (rival, "acquired the lock meanwhile")]
    data = {"kind": "two-relied", "holder": holder.index, "rival": rival.index}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=rival.key, data=data)
