"""The claim `told`: a library never reports that a client still holds a lock that the client has lost.

A client asks its library whether it still holds the lock (`lost`), or renews it. A positive answer violates the claim
if another client's grant must be in force: that grant was observed before the question, and can neither have expired
nor have been released before the answer.

Some libraries acquire an expired lock again when asked to renew it. With fixed leases and no renewals, a loss is final:
a positive answer is wrong once any later grant is known, even if that grant has ended too.
"""

from __future__ import annotations

from checker.claims.known_holders import Holders
from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.history import History, Operation
from checker.lock.grant_intervals import LeaseTerms
from checker.operations import LOST
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "told"


def check(history: History, narrator: FindingBuilder, terms: LeaseTerms) -> ClaimResult:
    findings: list[Finding] = []
    violations = asked = denied = 0
    for operations in history.by_key.values():
        holders = Holders(operations, terms)
        final = not terms.endless and all(one.f != "renew" for one in operations)
        for hold in holders.holds:
            for question in holders.uses(hold):
                if not _confirms_hold(question):
                    denied += question.f != "release" and (question.outcome == "ok" or question.error == "not-held")
                    continue
                asked += 1
                other = holders.after(hold, question) or (holders.successor(hold, question) if final else None)
                violations += other is not None
                if other is not None and len(findings) < FINDINGS_MAX:
                    findings.append(_finding(question, holders.grant(hold), other, narrator))
    numbers = {"answers": asked, "violations": violations}
    return ClaimResult(
        Verdict.INVALID if violations else Verdict.VALID, tuple(findings), numbers, judged=asked + denied
    )


def _confirms_hold(question: Operation) -> bool:
    if question.f == LOST:
        return question.outcome == "fail" and question.error == "held"
    return question.f == "renew" and question.outcome == "ok"


def _finding(question: Operation, grant: Operation, other: Operation, narrator: FindingBuilder) -> Finding:
    headline = (
        f"key {grant.key!r}: {narrator.who(grant)} had lost the lock to {narrator.who(other)}, and was told that it"
        " still held it"
    )
    roles = [
        (grant, "acquired the lock"),
        (other, "acquired it next"),
        (question, "reported that it was held"),
    ]
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=grant.key, data={"kind": "not-told"})
