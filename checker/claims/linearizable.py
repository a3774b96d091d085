"""The claim `linearizable`: each key's history is linearizable as a fenced lease lock.

A violation is explained by a few operations. The algorithm (`checker.lock.sweep`) rejects a history when the start or
end of some grant must come both before one position (its upper bound) and after a later one (its lower bound).

One operation explains the lower bound. The upper bound may need a chain of operations. The lock had to change state by
then, because some operation saw a result that the previous state does not allow, and that state began before the
operation did. Another operation forced that state to begin so early, and so on. The chain ends at an operation that
bounds a grant directly, or at the start of the history. Each link only has to show that the state began before the next
operation was invoked, so the chain stops at the first operation that shows this, even if a tighter bound exists.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import msgspec

from checker.explain import cross_key_cycles
from checker.explain.finding_messages import FindingBuilder, completed_s, invoked_s
from checker.explain.linearizability_cycles import Edge, cycle_of
from checker.history import OPEN, History, Operation
from checker.lock import cross_grant_constraints as together
from checker.lock import dense_tokens
from checker.lock.grant_intervals import PROOFS
from checker.lock.operation_index import Duplicate
from checker.lock.sweep import LaterBound, PartialLinearization, Refusal, decide
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "linearizable"

Keys = Mapping[str, Sequence[Operation]]


def check(
    history: History, narrator: FindingBuilder, *, tokens_span_keys: bool = False, tokens_dense: bool = False
) -> ClaimResult:
    """Check each key separately, and all keys together if they share one token sequence."""
    result = _decide_keys(history.by_key, narrator, tokens_span_keys, tokens_dense)
    return replace(result, judged=sum(map(_observes_lock, history.operations)))


def _observes_lock(one: Operation) -> bool:
    answered = one.outcome == "ok" or (one.outcome == "fail" and one.error in ("held", "not-held"))
    return answered and one.f in PROOFS


def _decide_keys(keys: Keys, narrator: FindingBuilder, tokens_span_keys: bool, tokens_dense: bool) -> ClaimResult:
    joint = together.decide(keys, tokens_dense=tokens_dense) if tokens_span_keys and len(keys) > 1 else None
    counted = tokens_dense and joint is None
    if isinstance(joint, together.Linearization):
        return ClaimResult(Verdict.VALID, (), {"keys": len(keys), "violations": 0})
    findings: list[Finding] = []
    refused = 0
    for key, operations in keys.items():
        reason = decide(operations)
        if reason is None and counted:
            reason = dense_tokens.decide(operations)
            if reason is not None:
                refused += 1
                findings += [_counted(key, reason, narrator)][: narrator.findings_max - len(findings)]
            continue
        if reason is None:
            continue
        refused += 1
        if len(findings) < narrator.findings_max:
            findings.append(finding(key, reason, narrator))
    verdict = Verdict.INVALID if refused else Verdict.VALID
    if not refused and joint is not None:
        return together_result(joint, keys, len(keys), narrator)
    return ClaimResult(verdict, tuple(findings), {"keys": len(keys), "violations": refused})


def _counted(key: str, reason: Duplicate | Refusal, narrator: FindingBuilder) -> Finding:
    """Return the finding for a key that is linearizable only if its tokens may have gaps."""
    assert isinstance(reason, Refusal)
    headline = f"key {key!r}, with consecutive tokens: {_headline(reason)}"
    data = {"kind": "no-moment-left", **_moment(reason), "dense": True, "cycle": _cycle(reason)}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, cited_operations(reason), key=key, data=data)


def together_result(
    joint: together.Violation | together.Undecided, decided: Keys, keys: int, narrator: FindingBuilder
) -> ClaimResult:
    """Return the result for keys that are each linearizable, but fit no common token order or were undecided.

    `decided` holds the operations that the cross-key check examined. `keys` is the total number of keys, which may be
    more than it examined.
    """
    if isinstance(joint, together.Undecided):
        headline = (
            f"all keys together: could not decide whether one token order fits them; stopped after {joint.cases} ways "
            "to assign the acquires of unknown outcome"
        )
        unknown = Finding(CLAIM, Verdict.UNKNOWN, headline, data={"kind": "undecided", "cases": joint.cases})
        return ClaimResult(Verdict.UNKNOWN, (unknown,), {"keys": keys, "violations": 0})
    return ClaimResult(Verdict.INVALID, (_together(joint, decided, narrator),), {"keys": keys, "violations": 1})


def _together(joint: together.Violation, decided: Keys, narrator: FindingBuilder) -> Finding:
    reason = joint.reason
    data: dict[str, Any]
    if isinstance(reason, together.AcquireShortage):
        token = reason.shown_by.token
        headline = (
            f"all keys together, with consecutive tokens: token {token} implies {reason.needed} grants that no "
            f"successful acquire received, but only {reason.available} acquires of unknown outcome had been invoked"
        )
        data = {"kind": "shortage", "token": token, "needed": reason.needed, "available": reason.available}
        evidence = [(reason.shown_by, f"shows token {token}")]
    elif isinstance(reason, Duplicate):
        headline = f"token {reason.token} was granted under two keys, {reason.first.key!r} and {reason.second.key!r}"
        data = {"kind": "duplicate", "token": reason.token}
        evidence = [(operation, f"shows token {reason.token}") for operation in (reason.first, reason.second)]
    else:
        evidence = cited_operations(reason)
        headline = f"all keys together: {_headline(reason)} (key {joint.key!r})"
        if joint.cases > 1:
            headline += f", in all {joint.cases} ways to assign the acquires of unknown outcome; the first is shown"
        data = {"kind": "no-moment-left", **_moment(reason), "cases": joint.cases}
    data["cycle"] = [edge.to_dict() for edge in joint_cycle(joint, decided)]
    if joint.split is not None:
        data["split"] = joint.split.to_dict()
    roles = [(operation, f"key {operation.key!r}: {role}") for operation, role in evidence]
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, data=data)


class _Step(msgspec.Struct, frozen=True):
    """One operation in the explanation of a violation, with the time bound that it puts on a grant's start or end.

    `says` is the kind of bound: "not-after", "must-leave", "lasts" or "not-before". `gap` is the bound, as a position
    in the history. `moments` lists the fencing tokens of the grants that the bound applies to.
    """

    operation: Operation
    says: str
    gap: int
    description: str
    moments: tuple[int, ...] = ()

    def to_dict(self) -> dict[str, Any]:
        return {"index": self.operation.index, "says": self.says, "gap": self.gap}


def finding(key: str, reason: Duplicate | Refusal, narrator: FindingBuilder) -> Finding:
    if isinstance(reason, Duplicate):
        done = "granted" if reason.first.f == "acquire" else "released"
        headline = f"key {key!r}: token {reason.token} was {done} twice"
        data: dict[str, Any] = {"kind": "duplicate", "token": reason.token, "cycle": _cycle(reason)}
        return narrator.finding(CLAIM, Verdict.INVALID, headline, cited_operations(reason), key=key, data=data)
    steps = _steps(reason)
    headline = f"key {key!r}: {_headline(reason)}{_describe_unknown(reason, steps)}"
    data = {"kind": "no-moment-left", **_moment(reason), "steps": [step.to_dict() for step in steps]}
    data["cycle"] = _cycle(reason)
    operations = [(step.operation, step.description) for step in steps]
    return narrator.finding(CLAIM, Verdict.INVALID, headline, operations, key=key, data=data)


def joint_cycle(joint: together.Violation, decided: Keys) -> list[Edge]:
    """Return the precedence cycle that explains why several keys contradict each other; empty if there is none."""
    reason = joint.reason
    if isinstance(reason, together.AcquireShortage):
        return cross_key_cycles.missing_tokens_cycle(reason, decided)
    operations = [operation for operation, _ in cited_operations(reason)]
    steps = _steps(reason) if isinstance(reason, Refusal) else []
    tokens = sorted({token for step in steps for token in step.moments})
    by_bounds = [step.says for step in steps] == ["not-after", "not-before"] and steps[1].operation.outcome == "ok"
    return cross_key_cycles.cycle_of(joint, decided, operations, tokens, by_bounds=by_bounds)


def cited_operations(reason: Duplicate | Refusal) -> list[tuple[Operation, str]]:
    """Return the operations that contradict each other, each with its role."""
    if isinstance(reason, Duplicate):
        done = "granted" if reason.first.f == "acquire" else "released"
        return [(reason.first, f"{done} token {reason.token}"), (reason.second, f"{done} the same token")]
    return [(step.operation, step.description) for step in _steps(reason)]


def _cycle(reason: Duplicate | Refusal) -> list[dict[str, Any]]:
    """Return the contradiction as a list of edges; empty if it depends on counting acquires of unknown outcome."""
    return [edge.to_dict() for edge in cycle_of(reason, [operation for operation, _ in cited_operations(reason)])]


def _moment(refusal: Refusal) -> dict[str, Any]:
    token_evidence = refusal.token_evidence
    number = refusal.moment // 2
    if number == len(token_evidence):
        return {"moment": "end", "token": token_evidence[-1].token if token_evidence else None}
    return {"moment": "exit" if refusal.moment % 2 else "enter", "token": token_evidence[number].token}


def _headline(refusal: Refusal) -> str:
    moment = _moment(refusal)
    token = moment["token"]
    if moment["moment"] == "exit":
        return f"there is no instant at which token {token} can have ended"
    if moment["moment"] == "end":
        after = "" if token is None else f" after token {token} had ended"
        return f"the lock was held{after}, but no client can have been granted it"
    if _candidate(refusal) is None:
        return f"token {token} was held, but no client can have been granted it"
    return f"there is no instant at which token {token} can have been granted"


def _describe_unknown(refusal: Refusal, steps: list[_Step]) -> str:
    """Return a note saying that earlier acquires of unknown outcome cannot explain the violation.

    Return "" if there are none, or if they have no bearing on this violation.
    """
    candidate = _candidate(refusal)
    if candidate is not None and all(step.says != "must-leave" for step in steps):
        return ""
    invokes = refusal.unknown.invokes
    available = len(invokes) if candidate is None else bisect_right(invokes, candidate.latest)
    if not available:
        return ""
    acquires = "acquire" if available == 1 else "acquires"
    return (
        f" (the {available} earlier {acquires} of unknown outcome cannot explain this: needed for other tokens,"
        " or irrelevant)"
    )


def _candidate(refusal: Refusal) -> PartialLinearization | None:
    """Choose which failed partial linearization to explain: the one that uses the fewest unknown-outcome acquires."""
    early = (reach for reach in refusal.candidates if reach.latest < refusal.not_before.gap)
    return next(early, refusal.candidates[0] if refusal.candidates else None)


def _steps(refusal: Refusal) -> list[_Step]:
    candidate = _candidate(refusal)
    token_evidence = refusal.token_evidence
    if candidate is None:
        later = (evidence.first_shown for evidence in token_evidence[refusal.moment // 2 :])
        shown_by = next(operation for operation in later if operation is not None)
        return [_Step(shown_by, "not-after", shown_by.end - 1, f"shows token {shown_by.token}")]
    last = refusal.moment == 2 * len(token_evidence)
    lower = refusal.not_before
    steps: list[_Step] = []
    if last:
        before = OPEN
    elif lower.gap > candidate.latest:
        before = lower.gap
        if isinstance(lower.by, Operation):
            steps.append(_Step(lower.by, "not-before", lower.gap, _describe_lower_bound(lower.by)))
    else:
        unknown = refusal.unknown.operation(candidate.used - 1)
        before = unknown.index
        enough = (
            "before this call, too few acquires of unknown outcome had begun to explain the grants that no client "
            f"received ({candidate.used})"
        )
        steps.append(_Step(unknown, "not-before", unknown.index, enough))
    steps += _upper(refusal, candidate, before)
    steps.reverse()
    return steps


def _upper(refusal: Refusal, reach: PartialLinearization, before: int) -> list[_Step]:
    """Return the operations that force a grant's start or end to precede the history position `before`.

    They are ordered latest first. `reach` is the partial linearization whose last step is that start or end.
    """
    steps: list[_Step] = []
    token_evidence, limits = refusal.token_evidence, refusal.limits
    then = ""
    passed: tuple[int, ...] = ()
    while True:
        limit = limits[reach.moment]
        passed += tuple(evidence.token for evidence in token_evidence[reach.moment // 2 :][:1])
        if limit.gap < before:
            if limit.by is None:
                return steps
            if isinstance(limit.by, LaterBound):
                # The bound comes from a later moment, which follows this one directly or by at least a lease.
                sweep, reach, lease = limit.by
                token_evidence, limits = sweep.token_evidence, sweep.limits
                if lease is not None:
                    message = f"token {lease.token} was granted with a lease that cannot have expired sooner"
                    steps.append(_Step(lease, "lasts", limit.gap, message))
                    before = reach.latest + 1
                else:
                    later = token_evidence[reach.moment // 2].token
                    then = f", so token {later} was granted by then, after all smaller ones"
                continue
            message = _describe_upper_bound(limit.by, token_evidence[reach.moment // 2].token)
            return [*steps, _Step(limit.by, "not-after", limit.gap, message, passed)]
        forced_by, entered = reach.forced_by, reach.before
        assert forced_by is not None
        assert entered is not None
        at_start = entered.before is None
        message = (
            _describe_forced_exit(forced_by)
            + (", although no client had been granted it yet" if at_start else "")
            + then
        )
        then = ""
        steps.append(_Step(forced_by, "must-leave", forced_by.end - 1, message, passed))
        if at_start:
            return steps
        before = forced_by.index
        reach = entered


def _describe_upper_bound(operation: Operation, token: int) -> str:
    done = {"acquire": "granted", "release": "released"}.get(operation.f, "granted already")
    others = "" if operation.token == token else ", and every smaller token before it"
    return f"token {operation.token} was {done} by {completed_s(operation):.3f} s{others}"


def _describe_lower_bound(operation: Operation) -> str:
    if operation.f == "acquire":
        return f"token {operation.token} was not granted before {invoked_s(operation):.3f} s"
    return f"token {operation.token} had not ended before {invoked_s(operation):.3f} s"


def _describe_forced_exit(operation: Operation) -> str:
    if operation.f == "inspect":
        return "saw the lock free"
    if operation.f == "acquire":
        return "saw the lock held"
    return f"saw that token {operation.token} did not hold the lock"
