"""The claim `protects`: under the lock, no update of an unguarded resource is lost.

Holders write to a resource that accepts every write (`"guarded": false`). An update is lost when an earlier holder
begins a write after a later holder's write has arrived. Preventing this is the purpose of a lock, so the cause does not
matter: a service that admits two holders, a library that misses a loss, or a client that works past its lease. If the
scenario lets holders outlive their lease (`outlive`), the updates that they overwrite are only counted.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from heapq import heappop, heappush

from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.history import History, Operation
from checker.lock.grant_intervals import LeaseTerms, by_time, calls_by_grant
from checker.lock.token_order_exclusion import Hold
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "protects"


def check(history: History, narrator: FindingBuilder, terms: LeaseTerms, *, outlive: bool) -> ClaimResult:
    findings: list[Finding] = []
    writes = lost = exempt = 0
    for operations in history.by_key.values():
        used = calls_by_grant(operations, ("write",))
        under = [
            (one, hold)
            for hold in by_time(operations, terms)
            for one in used[operations[hold.grant].index]
            if one.outcome == "ok" and one.value.get("guarded") is False
        ]
        writes += len(under)
        for (kept, later), (stale, earlier) in _overwritten(under):
            if outlive and earlier.over(earlier.asked) <= (stale.invoke.time, stale.index):
                exempt += 1
                continue
            lost += 1
            if len(findings) < FINDINGS_MAX:
                grants = operations[earlier.grant], operations[later.grant]
                findings.append(_finding(kept, stale, *grants, narrator))
    if not writes:
        message = "no client wrote to an unguarded resource, so nothing shows whether the lock protects one"
        finding = Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": "no-writes"})
        return ClaimResult(Verdict.UNKNOWN, (finding,), {"writes": 0}, judged=0)
    numbers = {"writes": writes, "lost_updates": lost, "by_holders_past_their_lease": exempt}
    exempted = {"holder outlived its lease": exempt} if exempt else {}
    return ClaimResult(Verdict.INVALID if lost else Verdict.VALID, tuple(findings), numbers, writes - exempt, exempted)


Write = tuple[Operation, Hold]


def _overwritten(writes: Sequence[Write]) -> Iterator[tuple[Write, Write]]:
    """Yield (overwritten, stale) for each write that began after a write under a later grant had arrived.

    A grant is later if it was requested after the other one was observed.
    """
    latest: Write | None = None
    arriving: list[tuple[int, int]] = []
    ordered = sorted(writes, key=lambda write: write[0].index)
    for place, write in enumerate(ordered):
        one, hold = write
        while arriving and arriving[0][0] < one.index:
            done = ordered[heappop(arriving)[1]]
            if latest is None or done[1].asked > latest[1].asked:
                latest = done
        heappush(arriving, (one.end, place))
        if latest is not None and latest[1].asked > hold.shown:
            yield latest, write


def _finding(
    kept: Operation, stale: Operation, first: Operation, second: Operation, narrator: FindingBuilder
) -> Finding:
    headline = f"key {stale.key!r}: an update of {narrator.who(second)} was lost: {narrator.who(first)} overwrote it"
    roles = [
        (first, "acquired the lock"),
        (second, "acquired it next"),
        (kept, "wrote under the later grant"),
        (stale, "wrote later, under the earlier grant"),
    ]
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=stale.key, data={"kind": "lost-update"})
