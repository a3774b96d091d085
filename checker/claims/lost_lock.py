"""The claim `told`: a library never reports that a client still holds a lock that the client has lost.

A client asks its library whether it still holds the lock (`lost`), or renews it. A positive answer violates the claim
if another client's grant must be in force: that grant was observed before the question, and can neither have expired
nor have been released before the answer.

Some libraries acquire an expired lock again when asked to renew it. With fixed leases and no renewals, a loss is final:
a positive answer is wrong once any later grant is known, even if that grant has ended too.

An elected leader leads until its library's callback says otherwise; a question or its release shows whether it was
still leading. A callback takes time, so that is a violation only after another client has led for a whole lease during
which the old leader was able to run.
"""

from __future__ import annotations

from checker.claims.holder_lookup import Holders
from checker.explain.finding_messages import FindingBuilder, make_room
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import lifetime_ns
from checker.history import History, Operation
from checker.lock.grant_intervals import LeaseTerms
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
        final = not terms.endless and all(one.f != "renew" for one in operations)
        for hold in holders.holds:
            for question in holders.uses(hold):
                if _confirms_hold(question):
                    other = holders.after(hold, question) or (holders.successor(hold, question) if final else None)
                    if election and other is not None and not _overdue(holders.grant(hold), question, other, time):
                        continue
                elif was_leading(question):
                    other = holders.after(hold, question)
                    if other is None or not _overdue(holders.grant(hold), question, other, time):
                        continue
                else:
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


def _confirms_hold(question: Operation) -> bool:
    if question.f == LOST:
        return question.outcome == "fail" and question.error == "held"
    return question.f == "renew" and question.outcome == "ok"


def _overdue(grant: Operation, question: Operation, other: Operation, time: DisturbedTime) -> bool:
    """Return whether the leader could run for a whole lease between the grant `other` and its own `question`."""
    assert other.completion is not None
    until, exemptions = question.invoke.time, time.exemptions
    faults = exemptions.impacts.affecting(grant, other.completion.time, until)
    since = max(
        [other.completion.time, *(one.end for one in faults if one.kind == "client-pause" and one.start < until)]
    )
    lease_ns = lifetime_ns(exemptions.promises, grant.lease_ns)
    return time.running_ns(question, since, until) > lease_ns


def _finding(question: Operation, grant: Operation, other: Operation, narrator: FindingBuilder) -> Finding:
    leading = was_leading(question)
    outcome = "was still leading more than a lease later" if leading else "was told that it still held it"
    headline = f"key {grant.key!r}: {narrator.who(grant)} had lost the lock to {narrator.who(other)}, and {outcome}"
    roles = [
        (grant, "acquired the lock"),
        (other, "acquired it next"),
        (question, "had not been told to stop" if leading else "reported that it was held"),
    ]
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=grant.key, data={"kind": "not-told"})
