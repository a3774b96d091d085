"""The white-box claim `agreement`: all nodes applied the same commands with the same results, and their logs contain
everything that was acknowledged to a client.

It needs evidence from inside the nodes: the entries that each applied in each incarnation (from a start to the next
restart), and internal failures, such as two leaders in one term or a node that stopped on a broken invariant. A probe's
readings (`checker.claims.replica_digests`) are evidence too. Without either, the claim is `unknown`.

1. The entry at an index is the same on every node and in every incarnation, including its term: two leaders may begin
   with equal entries, and only one of them can be committed.
2. Within one incarnation, entries are applied once and in log order.
3. Tokens increase along the log.
4. Each entry has the result that the lock model gives it (`checker.claims.log_replay`).
5. The log has every acknowledged grant and release, and none that was reported to its client as failed. If the nodes
   record which operation proposed an entry, the entry must match that operation.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator

from checker import details
from checker.claims import replica_digests
from checker.claims.log_replay import Replay, RuleViolation
from checker.committed_log import Applied, CommittedLog, Evidence
from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.history import History, Operation
from checker.timeline import Timeline
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = replica_digests.CLAIM


#: The entries that any node applied, by index, each with the first node to show it.
_Log = dict[int, tuple[str, Applied]]


def check(
    history: History,
    narrator: FindingBuilder,
    timeline: Timeline,
    evidence: Evidence | None,
    *,
    clock_error: float = 0.0,
    late_s_max: float | None = None,
) -> ClaimResult:
    comparisons, differences = replica_digests.compare(history.events, timeline)
    if evidence is None and any(replica_digests.rounds(history.events)):
        if not differences and (doubts := tuple(replica_digests.doubts(history.events))):
            return ClaimResult(Verdict.UNKNOWN, doubts, {"comparisons": comparisons}, judged=comparisons)
        return _result(differences, {"comparisons": comparisons}, comparisons)
    if evidence is None:
        message = "there is no record of what the nodes applied: this place or system does not provide one"
        return ClaimResult(Verdict.UNKNOWN, (Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": "no-evidence"}),))
    log: _Log = {}
    findings = [
        Finding(CLAIM, Verdict.INVALID, f"broken invariant: {failure}", data=details.of_failure(failure))
        for failure in evidence.failures
    ]
    findings += _disagreements(evidence, log, narrator)
    findings += _tokens(log, narrator)
    findings += _wrong_replies(history, narrator, evidence)
    if evidence.log.agreed:
        replay = Replay(evidence.log, history.events, timeline, clock_error, late_s_max)
        findings += (_broken(broken, log, narrator) for broken in replay.broken())
    numbers = {"entries": len(log), "nodes": len(evidence.applied)}
    if comparisons:
        numbers["comparisons"] = comparisons
    # Where the logs show the damage, different digests are only its consequence.
    return _result(findings or differences, numbers, len(log) + comparisons)


def _result(findings: list[Finding], numbers: dict[str, int], judged: int) -> ClaimResult:
    verdict = Verdict.INVALID if findings else Verdict.VALID
    return ClaimResult(verdict, tuple(findings[:FINDINGS_MAX]), {**numbers, "violations": len(findings)}, judged=judged)


def _disagreements(evidence: Evidence, log: _Log, narrator: FindingBuilder) -> Iterator[Finding]:
    """Yield a finding for each log entry that differs between nodes or was applied out of order.

    As a side effect, store the first entry seen at each index in `log`.
    """
    for node, applied in evidence.applied.items():
        last: Applied | None = None
        for one in applied:
            if last is not None and one.life == last.life and one.index <= last.index:
                message = (
                    f"{node} applied entry {one.index} ({one.command}) after entry {last.index}, without a restart"
                )
                data = {"kind": "out-of-order", "index": one.index}
                yield narrator.inside(CLAIM, message, [(node, last), (node, one)], key=one.key, data=data)
            last = one
            first_node, first = log.setdefault(one.index, (node, one))
            if not first.same(one):
                terms = ("", "")
                if (first.command, first.result) == (one.command, one.result):
                    terms = (f" of term {first.term}", f" of term {one.term}")
                message = (
                    f"entry {one.index}: {first_node} applied {first.command}{terms[0]} -> {first.result}, and"
                    f" {node} applied {one.command}{terms[1]} -> {one.result}"
                )
                data = {"kind": "different", "index": one.index, "nodes": [first_node, node]}
                yield narrator.inside(CLAIM, message, [(first_node, first), (node, one)], key=one.key, data=data)


def _tokens(log: _Log, narrator: FindingBuilder) -> Iterator[Finding]:
    last, last_index = 0, 0
    for index in sorted(log):
        token = log[index][1].token
        if token is None:
            continue
        if token <= last:
            message = f"log entry {index} granted token {token}, after entry {last_index} had granted token {last}"
            data = {"kind": "token-order", "index": index, "tokens": [last, token]}
            yield narrator.inside(CLAIM, message, [log[last_index], log[index]], key=log[index][1].key, data=data)
        last, last_index = max(last, token), index


def _broken(broken: RuleViolation, log: _Log, narrator: FindingBuilder) -> Finding:
    """Return the finding for a log entry whose result contradicts the lock model."""
    entries = [log[one.index] for one in (broken.before, broken.entry) if one is not None]
    headline = f"key {broken.entry.key!r}, entry {broken.entry.index}: {broken.description}"
    data = {"kind": broken.kind, "index": broken.entry.index}
    return narrator.inside(CLAIM, headline, entries, key=broken.entry.key, data=data)


def _wrong_replies(history: History, narrator: FindingBuilder, evidence: Evidence) -> Iterator[Finding]:
    """Yield a finding for each acquire or release whose reply to the client contradicts the committed log."""
    log = evidence.log
    granted = {(one.key, one.token) for one in log.entries.values() if one.token is not None}
    hidden = _hidden(log)
    for operation in history.operations:
        if operation.f not in ("acquire", "release") or operation.outcome == "info":
            continue
        own = [one for one in log.of.get(operation.index, ()) if one.effective]
        if operation.outcome == "fail":
            if own:
                yield _denied(operation, own[0], narrator)
        elif operation.f == "release":
            # A release can be matched to its entry only if the nodes recorded their proposals.
            if not own and log.whole and evidence.proposals:
                yield _missing(operation, "released", narrator)
        elif (operation.key, operation.token) not in granted:
            if not hidden(operation.token or 0):
                yield _missing(operation, "granted", narrator)
        elif own and all(one.token != operation.token for one in own):
            yield _other(operation, own[0], narrator)


def _hidden(log: CommittedLog) -> Callable[[int], bool]:
    """Return a predicate for whether a token's grant may be among the log entries that no node recorded.

    It may be if the log has a hole between the previous grant and the next. A token beyond the last known grant may
    also be unrecorded if the log's tail is missing.
    """
    tokens: list[int] = []
    at: list[int] = []
    for index, one in log.entries.items():
        if one.token is not None:
            tokens.append(one.token)
            at.append(index)
    last = max(log.entries, default=0)
    shown = list(log.entries)

    def hidden(token: int) -> bool:
        place = bisect_left(tokens, token)
        first = at[place - 1] if place else 0
        if place == len(tokens):
            return not log.tail or last - first > len(shown) - bisect_right(shown, first)
        return at[place] - first > bisect_left(shown, at[place]) - bisect_right(shown, first) + 1

    return hidden


def _missing(operation: Operation, done: str, narrator: FindingBuilder) -> Finding:
    what = "grant" if done == "granted" else "release"
    headline = f"key {operation.key!r}: token {operation.token} was {done}, but no node has applied that {what}"
    roles = [
        (operation, "was told that it held the lock" if done == "granted" else "was told that it released the lock")
    ]
    data = {"kind": "missing", "tokens": [operation.token]}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=operation.key, data=data)


def _denied(operation: Operation, entry: Applied, narrator: FindingBuilder) -> Finding:
    headline = (
        f"key {operation.key!r}: log entry {entry.index} is {entry.command} -> {entry.result}, but its client was told"
        " that the call had no effect"
    )
    data = {"kind": "denied", "index": entry.index, "tokens": [entry.token]}
    return narrator.finding(
        CLAIM, Verdict.INVALID, headline, [(operation, "received that reply")], key=operation.key, data=data
    )


def _other(operation: Operation, entry: Applied, narrator: FindingBuilder) -> Finding:
    headline = (
        f"key {operation.key!r}: log entry {entry.index} is {entry.command} -> {entry.result}, but its client received"
        f" token {operation.token}"
    )
    data = {"kind": "other-token", "index": entry.index, "tokens": [entry.token, operation.token]}
    return narrator.finding(
        CLAIM, Verdict.INVALID, headline, [(operation, "received that reply")], key=operation.key, data=data
    )
