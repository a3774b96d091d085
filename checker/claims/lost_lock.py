"""The claim `told`: a library never reports that a client still holds a lock that the client has lost.

A client asks its library whether it still holds the lock (`lost`), or renews it. A positive answer violates the claim
if another client's grant must be in force: that grant was observed before the question, and can neither have expired
nor have been released before the answer.

Some libraries acquire an expired lock again when asked to renew it. With fixed leases and no renewals, a loss is final:
a positive answer is wrong once any later grant is known, even if that grant has ended too.

An elected leader leads until its library's callback says otherwise. The time of that callback, a question or its
release shows how long it led. A callback takes time, so that is a violation only after other clients have led for a
whole lease during which the old leader was able to run.
"""

from __future__ import annotations

from collections.abc import Sequence

from checker.claims.holder_lookup import Holders
from checker.explain.finding_messages import FindingBuilder, make_room
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import lifetime_ns
from checker.history import History, Operation
from checker.lock.grant_intervals import LeaseTerms
from checker.lock.token_order_exclusion import Hold
from checker.operations import LOST, was_leading
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "told"


def check(history: History, narrator: FindingBuilder, time: DisturbedTime, terms: LeaseTerms) -> ClaimResult:
    findings: list[Finding] = []
    violations = asked = denied = 0
    election = any(map(was_leading, history.operations))
    for operations in history.by_key.values():
        if not election and not any(one.f in ("renew", LOST) for one in operations):
            continue
        holders = Holders(operations, terms)
        final = is_loss_final(operations, terms)
        for hold in holders.holds:
            for question in holders.uses(hold):
                other = None
                if election and (_confirms_hold(question) or _led_until(question)):
                    other = _overdue(holders, hold, question, time)
                    if other is None and _confirms_hold(question) and holders.after(hold, question):
                        continue  # wrong, but its callback is not due yet
                elif _confirms_hold(question):
                    other = lost_to(holders, hold, question, final=final)
                if other is None and not _confirms_hold(question):
                    denied += question.f != "release" and (question.outcome == "ok" or question.error == "not-held")
                    continue
                asked += 1
                violations += other is not None
                if other is not None and make_room(findings, question.key, narrator.findings_max):
                    findings.append(_finding(question, holders.grant(hold), other, narrator))
    numbers = {"answers": asked, "violations": violations}
    return ClaimResult(
        Verdict.INVALID if violations else Verdict.VALID, tuple(findings), numbers, judged=asked + denied
    )


def is_loss_final(operations: Sequence[Operation], terms: LeaseTerms) -> bool:
    """Return whether a key's leases are fixed and never renewed, so that no holder gets a lost lock back."""
    return not terms.endless and all(one.f != "renew" for one in operations)


def lost_to(holders: Holders, hold: Hold, question: Operation, *, final: bool) -> Operation | None:
    """Return another client's grant that makes it wrong to confirm the hold to this question; None without one."""
    return holders.after(hold, question) or (holders.successor(hold, question) if final else None)


def _confirms_hold(question: Operation) -> bool:
    if question.f == LOST:
        return question.outcome == "fail" and question.error == "held"
    return question.f == "renew" and question.outcome == "ok"


def _led_until(call: Operation) -> bool:
    """Return whether the call ends a leadership: the leader's release, or its library's callback."""
    return was_leading(call) or (call.f == LOST and call.end == call.index)


def _overdue(holders: Holders, hold: Hold, sign: Operation, time: DisturbedTime) -> Operation | None:
    """Return the grant with which successors had led for a whole lease before this `sign` of the old leader."""
    grant = holders.grant(hold)
    faults = time.exemptions.impacts.affecting(grant, grant.invoke.time, sign.invoke.time)
    resumed = max((fault.end for fault in faults if fault.kind == "client-pause"), default=0)
    beside_ns = 0
    for successor, until in holders.beside(hold, sign):
        since = max(successor.last_time, resumed)
        if since < until:
            beside_ns += time.running_ns(sign, since, until)
        if beside_ns > lifetime_ns(time.exemptions.promises, grant.lease_ns):
            return successor
    return None


def _finding(question: Operation, grant: Operation, other: Operation, narrator: FindingBuilder) -> Finding:
    leading = _led_until(question)
    outcome = "was still leading more than a lease later" if leading else "was told that it still held it"
    headline = f"key {grant.key!r}: {narrator.who(grant)} had lost the lock to {narrator.who(other)}, and {outcome}"
    roles = [
        (grant, "acquired the lock"),
        (other, "acquired it next"),
        (question, "had not been told to stop before" if leading else "reported that it was held"),
    ]
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=grant.key, data={"kind": "not-told"})
