"""The claim `leases`: no grant ends before its lease can have expired, or outlives it by more than a bound.

Early loss. A lease begins at the grant, never while its client waits. So its *start* is no earlier than the acquire's
invoke, or the last invoke of an operation that shows an earlier token holding the key. The grant is in force from its
completion until `start + lease * (1 - e)`, where e is the clock error, unless a release that may have worked was
invoked. No operation that completes in that period may show that the grant has ended. These show it: a later token
holding the key; and, if invoked after the grant completed, an inspect that saw the key free, or a release or renewal of
the grant that failed with "not-held".

If no single operation shows a loss, `checker.lock.cross_grant_constraints` decides exactly whether the key's history is
linearizable when no acknowledged grant ends early, renewals included. A failure is reported here only if the history is
linearizable without leases. It is `unknown` if it depends on leases during which a fault broke the clock assumption.

Late expiry. An inspect that saw the token, or a successful release, shows that a grant outlived its lease. Slow
replies, failovers and restarts can cause that, so it is a violation only beyond `late_s_max`, counted from the
acquire's completion plus the lease. Without that bound it is only measured. Renewed grants are skipped.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Any

from checker.claims import linearizable
from checker.claims.mutual_exclusion import CLOCK_ERROR, PROOFS, broken_assumption
from checker.explain import linearizability_cycles, two_op_cycles
from checker.explain.finding_messages import FindingBuilder
from checker.history import History, Operation
from checker.lock.cross_grant_constraints import Undecided, Violation, decide_timed
from checker.lock.lease_constraints import TimedOperations
from checker.lock.sweep import Refusal, decide
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ASSUMPTION_BROKEN, ClaimResult, Finding, Verdict

CLAIM = "leases"


def check(
    history: History, narrator: FindingBuilder, timeline: Timeline, *, clock_error: float, late_s_max: float | None
) -> ClaimResult:
    findings: list[Finding] = []
    latest_s = 0.0
    early = judged = 0
    for key, operations in history.by_key.items():
        lost = False
        moves, seen = _moves(operations)
        starts, successors = _starts(operations), _successors(operations)
        for position, grant in enumerate(operations):
            lease_ns = grant.lease_ns
            if grant.f != "acquire" or lease_ns is None or grant.token is None:
                continue
            judged += 1
            own = moves.get(grant.token, [])
            if any(move.f == "renew" for move in own):
                continue
            start, shown_before = starts[grant.index]
            until = start + int(lease_ns * (1 - clock_error))
            following = map(operations.__getitem__, range(position + 1, len(operations)))  # `islice` walks there
            later = chain(successors.get(grant.token, ()), following)
            observation = next(_lost(grant, own, later, until), None)
            if observation is not None:
                exempt = broken_assumption(timeline, grant.index, observation.end) is not None
                early += not exempt
                lost = True
                findings.append(_early(grant, observation, shown_before, narrator, exempt=exempt))
            late = _late(grant, [*own, *seen.get(grant.token, ())], lease_ns)
            if late is not None:
                latest_s = max(latest_s, late[1])
                if late_s_max is not None and late[1] > late_s_max:
                    active = timeline.active(grant.index, late[0].end)
                    exempt = any(CLOCK_ERROR in fault.breaks for fault in active)
                    findings.append(_too_late(grant, *late, narrator, late_s_max, exempt=exempt))
        if not lost and decide(operations) is None:
            together = decide_timed(key, TimedOperations.of(operations, clock_error))
            if isinstance(together, Undecided):
                findings.append(_undecided(key, together))
            elif isinstance(together, Violation):
                timed = TimedOperations.of(operations, clock_error, lambda grant, end: _trusted(grant, end, timeline))
                trusted = decide_timed(key, timed)
                exempt = not isinstance(trusted, Violation)
                early += not exempt
                reason = together if exempt else trusted
                assert isinstance(reason, Violation)
                findings.append(_together(history, reason, timed, narrator, exempt=exempt))
    verdict = Verdict.worst([Verdict.VALID, *(finding.verdict for finding in findings)])
    numbers = {"early": early, "latest_s": round(latest_s, 3)}
    return ClaimResult(verdict, tuple(findings[: narrator.findings_max]), numbers, judged)


def _trusted(grant: Operation, end: int, timeline: Timeline) -> bool:
    """Return whether no fault exceeded the assumed clock error between the grant's invoke and position `end`."""
    return broken_assumption(timeline, grant.invoke.index, end) is None


def _undecided(key: str, together: Undecided) -> Finding:
    headline = (
        f"key {key!r}: could not decide whether every lease was honoured; stopped after {together.cases} ways to "
        "assign the acquires of unknown outcome"
    )
    return Finding(CLAIM, Verdict.UNKNOWN, headline, key, data={"kind": "undecided", "cases": together.cases})


def _together(
    history: History, refused: Violation, timed: TimedOperations, narrator: FindingBuilder, *, exempt: bool
) -> Finding:
    """Return the finding for a grant that ended early, when it takes several operations together to prove that.

    `exempt` means that a fault exceeded the declared clock error, so the verdict is `unknown`.
    """
    assert isinstance(refused.reason, Refusal)
    given = {operation.invoke.index: operation for operation in history.by_key[refused.key]}
    cited = linearizable.cited_operations(refused.reason)
    roles = [(given[operation.invoke.index], role) for operation, role in cited]
    tokens = sorted({operation.token for operation, _ in roles if operation.f == "acquire" and operation.token})
    headline = (
        f"key {refused.key!r}: these operations together show that a grant was lost before its lease could have expired"
    )
    data: dict[str, Any] = {"kind": "early", "tokens": tokens, "together": True}
    if exempt:
        headline += "; a fault exceeded the assumed clock error"
        data["kind"] = ASSUMPTION_BROKEN
    elif refused.split is not None:
        times = [event.time for event in history.events]
        data["split"] = refused.split.to_dict(lambda moment: timed.clock.placed(moment, times))
    else:
        cycle = linearizability_cycles.cycle_of(refused.reason, [operation for operation, _ in cited], timed)
        data["cycle"] = [edge.to_dict() for edge in cycle]
    verdict = Verdict.UNKNOWN if exempt else Verdict.INVALID
    return narrator.finding(CLAIM, verdict, headline, roles, key=refused.key, data=data)


def _moves(operations: Sequence[Operation]) -> tuple[dict[int, list[Operation]], dict[int, list[Operation]]]:
    """Return the releases and renewals of each token, and the inspects that saw each token, in invocation order."""
    moves: dict[int, list[Operation]] = {}
    seen: dict[int, list[Operation]] = {}
    for operation in operations:
        if operation.token is None:
            continue
        if operation.f in ("release", "renew"):
            moves.setdefault(operation.token, []).append(operation)
        elif operation.f == "inspect":
            seen.setdefault(operation.token, []).append(operation)
    return moves, seen


def _starts(operations: Sequence[Operation]) -> dict[int, tuple[int, Operation | None]]:
    """Map each grant's invoke position to the earliest time (ns) at which its lease can have begun, with evidence.

    A lease cannot begin while an earlier token holds the key. The evidence is therefore the last operation to be
    invoked that saw an earlier token hold it, or None.
    """
    last_shown: dict[int, Operation] = {}
    granted: dict[int, list[Operation]] = {}
    for operation in operations:
        if operation.outcome != "ok" or operation.token is None or operation.f not in PROOFS:
            continue
        last_shown[operation.token] = operation
        if operation.f == "acquire":
            granted.setdefault(operation.token, []).append(operation)
    starts: dict[int, tuple[int, Operation | None]] = {}
    latest: Operation | None = None
    for token in sorted(last_shown):
        for grant in granted.get(token, ()):
            assert grant.completion is not None
            shown = 0 if latest is None else latest.invoke.time
            starts[grant.index] = max(grant.invoke.time, min(shown, grant.completion.time)), latest
        if latest is None or last_shown[token].invoke.time > latest.invoke.time:
            latest = last_shown[token]
    return starts


def _successors(operations: Sequence[Operation]) -> dict[int, list[Operation]]:
    """Map each token to the earliest-completing operation that saw a larger token hold the key.

    That operation may have been invoked before the smaller token was granted.
    """
    first: dict[int, Operation] = {}
    for operation in operations:
        if operation.outcome != "ok" or operation.token is None or operation.f not in PROOFS:
            continue
        if operation.token not in first or operation.end < first[operation.token].end:
            first[operation.token] = operation
    successors: dict[int, list[Operation]] = {}
    best: Operation | None = None
    for token in sorted(first, reverse=True):
        if best is not None:
            successors[token] = [best]
        if best is None or first[token].end < best.end:
            best = first[token]
    return successors


def _lost(grant: Operation, own: Sequence[Operation], later: Iterable[Operation], until_ns: int) -> Iterator[Operation]:
    """Yield the operations that show the grant to have ended while it had to be in force, in invocation order."""
    given_up = min((move.index for move in own if move.outcome != "fail"), default=None)
    for operation in later:
        if operation.invoke.time >= until_ns:
            return
        if operation.completion is None or operation.end < grant.end or operation.completion.time >= until_ns:
            continue
        if given_up is not None and operation.end > given_up:
            continue
        if _shows_end(operation, grant):
            yield operation


def _shows_end(operation: Operation, grant: Operation) -> bool:
    assert grant.token is not None
    token = operation.token
    if operation.outcome == "ok" and token is not None:
        return operation.f in PROOFS and token > grant.token
    if operation.index < grant.end:
        return False
    saw_free = operation.f == "inspect" and operation.outcome == "ok"
    return saw_free or (operation.error == "not-held" and token == grant.token)


def _late(grant: Operation, shows: Sequence[Operation], lease_ns: int) -> tuple[Operation, float] | None:
    """Return the last operation that shows the grant held past its lease, and by how many seconds; or None."""
    assert grant.completion is not None
    over = grant.completion.time + lease_ns
    proofs = [operation for operation in shows if operation.outcome == "ok" and operation.invoke.time > over]
    if not proofs:
        return None
    last = max(proofs, key=lambda proof: proof.invoke.time)
    return last, (last.invoke.time - over) / NANOSECONDS


def _early(
    grant: Operation, observation: Operation, shown_before: Operation | None, narrator: FindingBuilder, *, exempt: bool
) -> Finding:
    headline = f"key {grant.key!r}: token {grant.token} was lost before its lease could have expired"
    if exempt:
        headline += "; a fault exceeded the assumed clock error"
    roles = [
        (grant, f"granted for {(grant.lease_ns or 0) / NANOSECONDS:g} s, and not released"),
        (observation, "shows that the token no longer held the lock"),
    ]
    verdict = Verdict.UNKNOWN if exempt else Verdict.INVALID
    data: dict[str, Any] = {"kind": ASSUMPTION_BROKEN if exempt else "early", "tokens": [grant.token]}
    if not exempt:
        data["cycle"] = two_op_cycles.too_early(grant, observation, shown_before)
    return narrator.finding(CLAIM, verdict, headline, roles, key=grant.key, data=data)


def _too_late(
    grant: Operation, proof: Operation, late_s: float, narrator: FindingBuilder, late_s_max: float, *, exempt: bool
) -> Finding:
    headline = (
        f"key {grant.key!r}: token {grant.token} was held {late_s:.3f} s past its lease; the limit is {late_s_max:g} s"
    )
    if exempt:
        headline += "; a fault exceeded the assumed clock error"
    roles = [
        (grant, f"granted for {(grant.lease_ns or 0) / NANOSECONDS:g} s"),
        (proof, "shows that the token still held the lock"),
    ]
    data = {"kind": ASSUMPTION_BROKEN if exempt else "late", "tokens": [grant.token], "late_s": late_s}
    verdict = Verdict.UNKNOWN if exempt else Verdict.INVALID
    return narrator.finding(CLAIM, verdict, headline, roles, key=grant.key, data=data)
