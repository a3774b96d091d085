"""Writes the messages of findings: which client did what, when and where, and which faults were active."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from checker.committed_log import Applied
from checker.operations import Operation
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import CitedOperation, Fault, Finding, Verdict

#: Findings kept per claim. The first few show what is wrong; `numbers` counts them all.
FINDINGS_MAX = 10

#: Faults and leader changes named in one message; the data holds every fault.
CIRCUMSTANCES_MAX = 5


def make_room(findings: list[Finding], key: str | None, findings_max: int = FINDINGS_MAX) -> bool:
    """Return whether a finding on `key` may be appended. A key's first one displaces the last of the key with most."""
    if len(findings) < findings_max:
        return True
    counts = Counter(one.key for one in findings)
    ((crowded, count),) = counts.most_common(1)
    if key in counts or count == 1:
        return False
    del findings[max(place for place, one in enumerate(findings) if one.key == crowded)]
    return True


def shortened(findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """Return the first few findings of each verdict, then the one that began last. That shows how long they went on."""
    kept: dict[Verdict, list[Finding]] = {}
    last: dict[Verdict, Finding] = {}
    for finding in findings:
        alike = kept.setdefault(finding.verdict, [])
        if make_room(alike, finding.key):
            alike.append(finding)
        last[finding.verdict] = max(last.get(finding.verdict, finding), finding, key=_began)
    chosen = {id(finding) for alike in kept.values() for finding in alike}
    first = [finding for finding in findings if id(finding) in chosen]
    return (*first, *(finding for finding in last.values() if id(finding) not in chosen))


def _began(finding: Finding) -> int:
    return min((call.index for call in finding.operations), default=0)


class FindingBuilder:
    """Builds the findings of one history, including their human-readable messages."""

    def __init__(self, timeline: Timeline, findings_max: int = FINDINGS_MAX) -> None:
        #: How many findings a claim lists, if a known limit can excuse them.
        self.findings_max = findings_max
        self._timeline = timeline

    def who(self, operation: Operation) -> str:
        """Name the caller by its stable client number, or by its process if the number of clients is not recorded."""
        return f"{'client' if self._timeline.clients else 'process'} {self._timeline.client(operation.process)}"

    def clock_fault(self, fault: Fault) -> str:
        """Describe a clock fault that exempts a violation, with the declaration behind that if there is one."""
        declared_by = self._timeline.details.get(fault.id, {}).get("declared_by")
        return fault.describe() + (f", and {declared_by} declares clock: wall" if declared_by else "")

    def finding(
        self,
        claim: str,
        verdict: Verdict,
        headline: str,
        operations: Sequence[tuple[Operation, str]],
        *,
        key: str | None = None,
        data: Mapping[str, Any] | None = None,
        since: int | None = None,
    ) -> Finding:
        """Build a finding whose message is `headline`, followed by one line per operation.

        `operations` pairs each operation with a phrase that explains its role in the finding. Its faults are those
        during the operations, or from the history index `since` on.
        """
        cited = tuple(cite(operation, role) for operation, role in operations)
        lines = [
            headline,
            *(f"- {describe_operation(operation, self.who(operation))}: {role}" for operation, role in operations),
        ]
        faults: tuple[Fault, ...] = ()
        if operations:
            start, end = _span([operation for operation, _ in operations])
            start = start if since is None else min(start, since)
            faults = self._timeline.active(start, end)
            lines += self._circumstances(start, end, faults)
        # An error may span several lines, but a message has one fact per line.
        message = "\n".join(" ".join(line.splitlines()) for line in lines)
        return Finding(claim, verdict, message, key, cited, faults, dict(data or {}))

    def inside(
        self,
        claim: str,
        headline: str,
        entries: Sequence[tuple[str, Applied]],
        *,
        key: str | None = None,
        data: Mapping[str, Any] | None = None,
    ) -> Finding:
        """Build a violation from entries of the nodes' log, each with the node that applied it."""
        times = [one.at for _, one in entries if one.at is not None]
        faults = self._timeline.during(min(times), max(times)) if times else ()
        lines = [headline, *(f"- {applied(node, one)}" for node, one in entries)]
        lines += ["faults active: " + _few([fault.describe() for fault in faults])] if faults else []
        lives = [{"node": node, "life": one.life, "index": one.index, "at_ns": one.at} for node, one in entries]
        return Finding(claim, Verdict.INVALID, "\n".join(lines), key, (), faults, {**(data or {}), "entries": lives})

    def _circumstances(self, start: int, end: int, faults: Sequence[Fault]) -> list[str]:
        changes = [
            f"{before.node} -> {after.node} at {after.time_s:.3f} s"
            + (f" (term {after.term})" if after.reported_term else "")
            for before, after in self._timeline.leader_changes()
            if start <= after.index <= end
        ]
        lines = []
        if changes:
            lines.append("leader changed " + _few(changes))
        if faults:
            lines.append("faults active: " + _few([fault.describe() for fault in faults]))
        return lines


def cite(operation: Operation, role: str) -> CitedOperation:
    completion = operation.completion
    return CitedOperation(
        index=operation.index,
        end=None if completion is None else completion.index,
        process=operation.process,
        node=operation.node,
        f=operation.f,
        key=operation.key,
        type=operation.outcome,
        token=operation.token,
        error=operation.error,
        invoked_s=invoked_s(operation),
        completed_s=completed_s(operation),
        role=role,
    )


def describe_operation(operation: Operation, who: str) -> str:
    """Describe one operation: `client 3 (n1) acquire, 12.301-12.402 s [45-48] ok, token 17`."""
    who += f" ({operation.node})" if operation.node else ""
    token = operation.token
    named = "" if operation.f in ("acquire", "inspect", "read") or token is None else f" of token {token}"
    completed = completed_s(operation)
    if completed is None or operation.completion is None:
        return f"{who} {operation.f}{named}, from {invoked_s(operation):.3f} s [{operation.index}] on, never completed"
    if operation.settled is not None:
        what = "ok" if operation.f == "release" else f"ok, token {operation.token}"
        when = f"{invoked_s(operation):.3f} s [{operation.index}], took effect by {completed:.3f} s"
        return f"{who} {operation.f}{named}, {when} ({what}: entry {operation.settled} of the nodes' log)"
    when = f"{invoked_s(operation):.3f}-{completed:.3f} s [{operation.index}-{operation.completion.index}]"
    return f"{who} {operation.f}{named}, {when} {_result(operation)}"


def applied(node: str, entry: Applied) -> str:
    """Describe a log entry: `entry 7, Grant k1 500 ms -> Granted 3: applied by n2 in incarnation 1, by 2.310 s`."""
    when = "" if entry.at is None else f", by {entry.at / NANOSECONDS:.3f} s"
    return (
        f"entry {entry.index}, {entry.command} -> {entry.result}: applied by {node} in incarnation {entry.life}{when}"
    )


def invoked_s(operation: Operation) -> float:
    return operation.invoke.time / NANOSECONDS


def completed_s(operation: Operation) -> float | None:
    return None if operation.completion is None else operation.completion.time / NANOSECONDS


def _result(operation: Operation) -> str:
    if operation.outcome == "ok":
        if operation.f == "inspect" and operation.token is None:
            return "ok, free"
        shows = operation.f in ("acquire", "inspect", "read") and operation.token is not None
        return f"ok, token {operation.token}" if shows else "ok"
    return f"{operation.outcome} {operation.error}" if operation.error else operation.outcome


def _span(operations: Sequence[Operation]) -> tuple[int, int]:
    ends = [operation.completion.index for operation in operations if operation.completion is not None]
    starts = [operation.index for operation in operations]
    return min(starts), max(ends + starts)


def _few(items: Sequence[str]) -> str:
    more = f", and {len(items) - CIRCUMSTANCES_MAX} more" if len(items) > CIRCUMSTANCES_MAX else ""
    return ", ".join(items[:CIRCUMSTANCES_MAX]) + more
