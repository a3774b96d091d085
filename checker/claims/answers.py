"""The claim `answers`: what a release or a question is answered is true.

- `not-held`, or "it is lost", for a grant whose lease can't have been over, and that its client had not given up: it
  was lost early, or the release worked and says that it did not.
- `ok` from a release after the lease, while somebody else's grant must be in force: it gave back what was not there.

An answer is not judged if a fault had touched the service or the client since the grant, or if an earlier release of
the same grant had an unknown outcome, or another one was under way: it may have worked.

A release is held to more. What stands still, or loses a reply, takes no lock from anybody that would outlive it. So a
library that asks again after it has to know its own work; only while it can't reach the service it may guess.

To release a lock that is a session is to let go of that session, which works when it is over already: its client hears
of that some time after the server has ended it. Whether it still had the lock is a question of its own, see `told`.
"""

from __future__ import annotations

from collections.abc import Sequence

from checker.claims.fault_windows import Calm
from checker.claims.holders import Holders
from checker.explain.narrator import FINDINGS_MAX, Narrator
from checker.history import History, Operation
from checker.lock.grants import Terms
from checker.lock.holds import NEVER, Hold
from checker.operations import LOST
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "answers"

#: The server does what it was asked for, and the client does not hear of it, or much later.
LOST_REPLY = "lose-reply"
LATE = (LOST_REPLY, "pause", "client-pause", "client-partition")

#: A library that is asked may say "no" a little early: some subtract what the question took, and a margin for clocks.
EARLY_NS = NANOSECONDS // 10


def check(
    history: History, narrator: Narrator, timeline: Timeline, terms: Terms, *, alone: bool = True, session: bool = False
) -> ClaimResult:
    """`alone`: the lock promises that nobody shares it. `session`: it ends with its connection."""
    calm, safe = Calm(history, timeline), Calm(history, timeline, harmless=LATE)
    reached = Calm(history, timeline, harmless=(LOST_REPLY,))
    findings: list[Finding] = []
    violations = judged = 0
    for operations in history.by_key.values():
        holders = Holders(operations, terms, alone=alone)
        for hold in holders.holds:
            grant, answer = holders.grant(hold), _first_answer(holders.uses(hold))
            if answer is None or answer.completion is None:
                continue
            if session and answer.f == "release" and answer.outcome == "ok":
                continue
            excused = safe if answer.f == "release" else calm
            if excused.broken(grant.invoke.time, answer.completion.time, grant.process):
                continue
            if reached.away(answer.completion.time, grant.process):
                continue
            if any(_may_have_worked(one, answer) for one in holders.uses(hold)):
                continue
            judged += 1
            found = _untrue(hold, answer, holders, terms)
            violations += found is not None
            if found is not None and len(findings) < FINDINGS_MAX:
                headline, roles = found
                data = {"kind": "untrue-answer"}
                findings.append(narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=grant.key, data=data))
    numbers = {"answers": judged, "violations": violations}
    return ClaimResult(Verdict.INVALID if violations else Verdict.VALID, tuple(findings), numbers)


def _first_answer(own: Sequence[Operation]) -> Operation | None:
    """What the client was told first that ended its belief; None after a release that may have worked."""
    for one in own:
        if one.f == "release":
            return one if one.outcome == "ok" or one.error == "not-held" else None
        if (one.f == "renew" and one.error == "not-held") or (one.f == LOST and one.outcome == "ok"):
            return one
    return None


def _may_have_worked(release: Operation, answer: Operation) -> bool:
    """Whether another release of the grant, by whomever, can have come before the answer."""
    other = release.f == "release" and release is not answer and release.index < answer.end
    return other and (release.outcome != "fail" or release.error == "not-held")


def _untrue(
    hold: Hold, answer: Operation, holders: Holders, terms: Terms
) -> tuple[str, list[tuple[Operation, str]]] | None:
    """What is wrong with the answer, and the operations that show it."""
    assert answer.completion is not None
    grant = holders.grant(hold)
    who = f"key {grant.key!r}: process {grant.process}"
    # Until the answer came it had not given the lock up, so its lease alone counts, and what may have ended it early.
    promised = hold._replace(given_up=terms.ends(grant)).over(hold.asked)
    if answer.outcome == "ok" and answer.f == "release":
        taken = holders.after(hold, answer)
        if taken is None or promised > (answer.invoke.time, answer.index):
            return None
        headline = f"{who} released the lock, it was told; but process {taken.process} held it"
        return headline, [(grant, "got the lock"), (taken, "had it next"), (answer, "was told that it worked")]
    if (answer.completion.time + EARLY_NS, 0) >= promised:
        return None
    headline = f"{who} was told that it did not hold the lock, which it had to hold"
    until = "until it gives it up" if promised >= NEVER else f"until {promised[0] / NANOSECONDS:.3f} s at least"
    return headline, [(grant, f"got the lock, {until}"), (answer, "was told that it was not held")]
