"""The clients' part of the claim `crashes`: no client's process exits by itself.

The runner records only the exits that it did not cause. No fault excuses one: a library that ends its process takes the
user's program with it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from checker.claims.node_exits import CLAIM, EXIT, LAST_LINES, LINE_CHARACTERS
from checker.events import NEMESIS, Event
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

KIND = "client-exit"


def exits(events: Iterable[Event]) -> list[Event]:
    return [
        event for event in events if event.f == EXIT and event.process == NEMESIS and "client" in (event.value or {})
    ]


def add(result: ClaimResult, events: Iterable[Event]) -> ClaimResult:
    """Return the nodes' `result` with a violation for each exit of a client."""
    findings = tuple(map(_finding, exits(events)))
    if not findings:
        return result
    judged = (result.judged or 0) + len(findings)
    return replace(result, verdict=Verdict.INVALID, findings=(*result.findings, *findings), judged=judged)


def _finding(event: Event) -> Finding:
    value = event.value or {}
    client = value["client"]
    how, _, log = str(value.get("says") or f"{client} exited").partition("; ")
    exited_s = event.time / NANOSECONDS
    message = f"a client ended by itself at {exited_s:.1f} s: {how}"
    _, *lines = log.split("\n")
    if lines:
        message += "; it last logged: " + " | ".join(line.strip()[:LINE_CHARACTERS] for line in lines[-LAST_LINES:])
    if len(lines) > LAST_LINES:
        message += f"\n{log}"
    return Finding(CLAIM, Verdict.INVALID, message, data={"kind": KIND, "client": client, "exited_s": exited_s})
