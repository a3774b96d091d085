"""The claim `logs`: no node logged a line that matches `fail_on_log`.

The runner writes the event "logged" at the first line with each message, and "logs-read" at the end. The claim is
checked whenever a history has either. No fault exempts a line: its pattern says that it must never appear.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from checker.events import NEMESIS, Event
from checker.faults.traits import traits
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "logs"
LOGGED, READ = "logged", "logs-read"
#: A finding names the faults that were active, and this many of the latest.
EARLIER_FAULTS = 2


def is_implied(events: Iterable[Event]) -> bool:
    return any(event.f in (LOGGED, READ) and event.process == NEMESIS for event in events)


def check(events: Sequence[Event], timeline: Timeline) -> ClaimResult:
    findings: list[Finding] = []
    lines = 0
    for event in events:
        if event.process != NEMESIS or event.value is None:
            continue
        if event.f == LOGGED:
            findings.append(_finding(event, timeline))
        elif event.f == READ:
            count = event.value.get("lines")
            lines += count if isinstance(count, int) else 0
            if problem := event.value.get("error"):
                findings.append(Finding(CLAIM, Verdict.UNKNOWN, str(problem), data={"kind": "unread"}))
    if not findings:
        return ClaimResult(Verdict.VALID if lines else Verdict.NOT_JUDGED, (), {}, judged=lines)
    violated = any(finding.verdict is Verdict.INVALID for finding in findings)
    verdict = Verdict.INVALID if violated else Verdict.UNKNOWN
    return ClaimResult(verdict, tuple(findings), {}, judged=max(lines, len(findings)))


def _finding(event: Event, timeline: Timeline) -> Finding:
    node, text, message = (str((event.value or {}).get(field)) for field in ("node", "text", "message"))
    # Damage often shows only when a node has returned.
    earlier = [fault for fault in timeline.with_attempts().faults if fault.start < event.index]
    earlier = [fault for fault in earlier if traits(fault.kind).group != "clients"] or earlier
    active = timeline.active(event.index, event.index)
    faults = tuple(fault for fault in earlier if fault in active or fault in earlier[-EARLIER_FAULTS:])
    data = {"kind": message, "node": node, "text": text, "index": event.index, "read_s": event.time / NANOSECONDS}
    return Finding(CLAIM, Verdict.INVALID, f"node {node} logged: {text}", faults=faults, data=data)
