"""The claim `fencing`: tokens are unique, and an acquire that starts after another has completed gets a larger one.

Only successful acquires count. Concurrent ones may get their tokens in either order, and a nested acquire may repeat
its owner's token. All keys are judged together if the system promises one token sequence. The check itself is in
`checker.lock.precedence`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import accumulate

from checker.explain import two_op_cycles
from checker.explain.finding_messages import FindingBuilder, completed_s, invoked_s
from checker.history import History, Operation
from checker.lock import precedence
from checker.lock.grant_intervals import reentries
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "fencing"


def check(
    history: History, narrator: FindingBuilder, *, tokens_span_keys: bool, prefilter: bool = False
) -> ClaimResult:
    """Check the `fencing` claim. With `prefilter`, the graph omits grants that cannot be part of a violation."""
    groups = token_groups(history, tokens_span_keys=tokens_span_keys)
    examined = filter(None, map(_suspects, groups) if prefilter else groups)
    violations = [pair for grants in examined for pair in precedence.token_violations(grants)]
    findings = [finding(first, second, narrator) for first, second in violations[: narrator.findings_max]]
    return result(findings, len(violations), sum(map(len, groups)))


def token_groups(history: History, *, tokens_span_keys: bool) -> list[list[Operation]]:
    """Return the grants of each token sequence, in invocation order."""
    nested = set[int]().union(*map(reentries, history.by_key.values()))
    return [
        [one for one in operations if one.f == "acquire" and one.token is not None and one.index not in nested]
        for operations in ([history.operations] if tokens_span_keys else history.by_key.values())
    ]


def result(findings: Sequence[Finding], violations: int, grants: int) -> ClaimResult:
    verdict = Verdict.INVALID if violations else Verdict.VALID
    return ClaimResult(verdict, tuple(findings), {"grants": grants, "violations": violations}, judged=grants)


def _suspects(grants: Sequence[Operation]) -> list[Operation]:
    """Return the grants that share a token, or whose token order contradicts real time, in invocation order."""
    ordered = sorted(grants, key=precedence.token_of)
    counts = Counter(one.token for one in grants)
    last_starts = accumulate((one.index for one in ordered), max)
    first_ends = reversed(list(accumulate((one.end for one in reversed(ordered)), min)))
    suspects = (
        one
        for one, last_start, first_end in zip(ordered, last_starts, first_ends, strict=True)
        if first_end < last_start or counts[one.token] > 1
    )
    return sorted(suspects, key=lambda one: one.index)


def finding(first: Operation, second: Operation, narrator: FindingBuilder) -> Finding:
    kind = "duplicate" if first.token == second.token else "order"
    key = first.key if first.key == second.key else None
    where = f"key {key!r}" if key is not None else f"keys {first.key!r} and {second.key!r}"
    if kind == "duplicate":
        headline = f"{where}: token {first.token} was granted twice"
        roles = ("was granted the token", "was granted the same token")
    else:
        headline = (
            f"{where}: token {second.token} was granted to an acquire that began after token {first.token},"
            " a larger one, had been granted"
        )
        roles = (
            f"had token {first.token} at {completed_s(first):.3f} s",
            f"began only at {invoked_s(second):.3f} s and got token {second.token}",
        )
    tokens = [first.token, second.token]
    cycle = (
        two_op_cycles.duplicate_token(first, second)
        if kind == "duplicate"
        else two_op_cycles.out_of_order(first, second)
    )
    shortest = precedence.shortest_cycle(precedence.build(token_groups=[(first, second)]))
    data = {"kind": kind, "tokens": tokens, "cycle": cycle, "precedence_cycle": shortest}
    operations = list(zip((first, second), roles, strict=True))
    return narrator.finding(CLAIM, Verdict.INVALID, headline, operations, key=key, data=data)
