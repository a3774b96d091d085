"""The claim `order`, for fair locks: a waiter is not overtaken by a client that asked clearly later.

The arrival order of nearly simultaneous requests is unknown, so only a request sent more than a margin later counts. A
waiter was overtaken if such a request got a smaller token, or was granted during a wait that then timed out.

The queue lives in the leader's memory, and requests can be lost. A waiter is therefore exempt if a fault hit a server
or one of the two clients, or the leader changed, during its wait. It must queue again one recovery bound later.
A fault of followers that neither client uses exempts nothing, and nor does a slight delay within the margin.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checker.bounds import RECOVERY_NS
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder
from checker.faults.affected_clients import affected_by
from checker.faults.fault_scope import is_slight
from checker.faults.tolerated_faults import ToleratedFaults
from checker.history import History, Operation
from checker.operations import OPEN, wait_end
from checker.timeline import NANOSECONDS, Leader, Timeline
from checker.verdict import ClaimResult, Fault, Finding, Verdict

CLAIM = "order"


def check(
    history: History,
    narrator: FindingBuilder,
    timeline: Timeline,
    *,
    margin_s: float,
    recovery_ns: int = RECOVERY_NS,
    tolerated: ToleratedFaults | None = None,
) -> ClaimResult:
    findings: list[Finding] = []
    waiters = overtaken = 0
    exempt: set[int] = set()
    timeline = timeline.with_attempts()
    changes = [after for _, after in timeline.leader_changes()]
    margin_ns = int(margin_s * NANOSECONDS)
    for operations in history.by_key.values():
        waiting = [one for one in operations if one.f == "acquire" and one.value.get("wait_ms") and _waited(one)]
        waiters += len(waiting)
        for waiter, other in _overtaken(waiting, operations, margin_ns):
            faults = timeline.active(waiter.index, max(waiter.end, other.end))
            if tolerated is not None:
                faults = tuple(fault for fault in faults if not _spares(fault, (waiter, other), tolerated, margin_ns))
            if _may_have_lost_place(waiter, other, faults, timeline, changes, recovery_ns):
                exempt.add(waiter.index)
                continue
            overtaken += 1
            findings.append(_finding(waiter, other, narrator))
    numbers = {"waiters": waiters, "overtaken": overtaken, "margin_s": margin_s}
    verdict = Verdict.INVALID if findings else Verdict.VALID
    exempted = {"overtaken during a fault or leader change": len(exempt)} if exempt else {}
    return ClaimResult(verdict, tuple(findings[: narrator.findings_max]), numbers, waiters - len(exempt), exempted)


def _spares(fault: Fault, calls: Sequence[Operation], tolerated: ToleratedFaults, margin_ns: int) -> bool:
    """Return whether a fault of servers cannot have changed the order of these calls."""
    impact = tolerated.impacts.by_id[fault.id]
    if is_slight(fault.kind, tolerated.timeline.details.get(fault.id, {})):
        return impact.lag < margin_ns
    # Together with others, it may have left no majority.
    joint = tolerated.impacts.of_servers(max(impact.start, calls[0].invoke.time), min(impact.end, calls[0].last_time))
    return impact.outage and all(tolerated.spares(call, one) for call in calls for one in (impact, *joint))


def _may_have_lost_place(
    waiter: Operation,
    other: Operation,
    faults: Sequence[Fault],
    timeline: Timeline,
    changes: Sequence[Leader],
    recovery_ns: int,
) -> bool:
    end = max(waiter.end, other.end)
    since_s = (other.invoke.time - recovery_ns) / NANOSECONDS
    clients = {timeline.client(waiter.process), timeline.client(other.process)}
    for fault in faults:
        touched = affected_by(fault) if timeline.clients else None
        if (touched is None or touched & clients) and (fault.end_s is None or fault.end_s >= since_s):
            return True
    return any(waiter.index <= change.index <= end and change.time_s >= since_s for change in changes)


def _waited(operation: Operation) -> bool:
    """Return whether the acquire is known to have queued until it was granted or timed out."""
    return operation.outcome == "ok" or (operation.outcome == "fail" and operation.reason is Reason.TIMEOUT)


def _overtaken(
    waiting: Sequence[Operation], operations: Sequence[Operation], margin_ns: int
) -> Iterator[tuple[Operation, Operation]]:
    """Yield each overtaken waiter with an acquire that overtook it."""
    grants = [one for one in operations if one.f == "acquire" and one.token is not None]
    last: Operation | None = None
    before: dict[int, Operation | None] = {}
    for grant in sorted(grants, key=_token):
        before[grant.index] = last
        if last is None or grant.invoke.time > last.invoke.time:
            last = grant
    first_done: list[Operation] = []  # for each suffix of `by_invoke`, the grant that completed first
    by_invoke = sorted(grants, key=_asked_ns)
    for grant in reversed(by_invoke):
        first_done.append(min([grant, *first_done[-1:]], key=_done_ns))
    first_done.reverse()
    place = 0
    for waiter in sorted(waiting, key=_asked_ns):
        later_ns = _asked_ns(waiter) + margin_ns
        if waiter.outcome == "ok":
            other = before.get(waiter.index)
            if other is not None and _asked_ns(other) > later_ns:
                yield waiter, other
            continue
        while place < len(by_invoke) and _asked_ns(by_invoke[place]) <= later_ns:
            place += 1
        if place < len(by_invoke):
            other = first_done[place]
            if _done_ns(other) < (_done_ns(waiter) if wait_end(waiter) == OPEN else wait_end(waiter)):
                yield waiter, other


def _token(operation: Operation) -> int:
    return operation.token or 0


def _asked_ns(operation: Operation) -> int:
    return operation.invoke.time


def _done_ns(operation: Operation) -> int:
    assert operation.completion is not None
    return operation.completion.time


def _finding(waiter: Operation, other: Operation, narrator: FindingBuilder) -> Finding:
    later_s = (_asked_ns(other) - _asked_ns(waiter)) / NANOSECONDS
    headline = f"key {waiter.key!r}: a waiter was overtaken by one that asked {later_s:.3f} s later"
    got = "acquired the lock second" if waiter.outcome == "ok" else "timed out"
    roles = [(waiter, f"asked first, and {got}"), (other, "asked later, and acquired the lock first")]
    data = {"kind": "overtaken", "tokens": [waiter.token, other.token], "later_s": later_s}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=waiter.key, data=data)
