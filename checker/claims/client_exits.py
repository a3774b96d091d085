"""The clients' part of the claim `crashes`: no client's process exits by itself.

The runner records only the exits that it did not cause. A library that ends its process takes the user's program with
it, so an exit is a violation unless the lock declares `on_loss: exits`. It is then the notice of a loss, if the client
held a lock and had a reason to take it for lost. A segmentation fault never is.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from checker.claims.node_exits import CLAIM, CRASH, EXIT, LAST_LINES, LINE_CHARACTERS
from checker.events import NEMESIS, Event
from checker.faults.affected_clients import CLIENT
from checker.faults.exemptions import Exemptions, Threat, doubted
from checker.faults.known_limits import EXIT_ON_LOSS
from checker.faults.rules import Rule
from checker.history import History, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Excused, Finding, Verdict

KIND = "client-exit"


def exits(events: Iterable[Event]) -> list[Event]:
    return [
        event for event in events if event.f == EXIT and event.process == NEMESIS and "client" in (event.value or {})
    ]


def add(result: ClaimResult, history: History, exemptions: Exemptions) -> ClaimResult:
    """Return the nodes' `result` with each exit of a client, as a finding or as a known limit."""
    if not (events := exits(history.events)):
        return result
    declared = exemptions.promises.on_loss == "exits"
    findings, excused = list(result.findings), list[Excused]()
    for event in events:
        loss = _loss(event, history, exemptions)
        if loss is None or not declared:
            findings.append(_finding(event, may_be_meant=loss is not None and loss.doubt is None))
        elif loss.doubt is not None:
            findings.append(doubted(_finding(event), loss.doubt))
        else:
            excused.append(_excuse(event, loss))
    return replace(
        result,
        verdict=Verdict.worst([result.verdict, *(finding.verdict for finding in findings)]),
        findings=tuple(findings),
        judged=(result.judged or 0) + len(events),
        exempted={**result.exempted, **({EXIT_ON_LOSS: len(excused)} if excused else {})},
        excused=(*result.excused, *excused),
    )


def _loss(event: Event, history: History, exemptions: Exemptions) -> Threat | None:
    """Return why the client may have taken one of its locks for lost when it exited; None if it had no reason."""
    if CRASH.search(str((event.value or {}).get("says"))):
        return None
    threats = (exemptions.feared_lost(grant, event.time) for grant in _grants_at(event, history, exemptions))
    return min(filter(None, threats), key=lambda threat: threat.doubt is not None, default=None)


def _grants_at(event: Event, history: History, exemptions: Exemptions) -> Iterator[Operation]:
    """Yield the grants that the exiting process had not released."""
    client = (event.value or {})["client"]
    started = _process_start(event, history, exemptions)
    for operations in history.by_key.values():
        releases = calls_by_grant(operations, ("release",))
        for grant in operations:
            if grant.index not in releases or f"{CLIENT}{exemptions.impacts.client(grant)}" != client:
                continue
            is_released = any(call.outcome == "ok" and call.end < event.index for call in releases[grant.index])
            if started < grant.index < event.index and not is_released:
                yield grant


def _process_start(event: Event, history: History, exemptions: Exemptions) -> int:
    """Return the history position at which the exiting client's previous process ended; -1 if it had none."""
    client = (event.value or {})["client"]
    ends = [earlier.index for earlier in exits(history.events) if (earlier.value or {})["client"] == client]
    kills = (fault for fault in exemptions.timeline.faults if fault.kind == "client-kill" and client in fault.targets)
    ends += [kill.start for kill in kills if kill.end is not None and kill.end < event.index]
    return max((end for end in ends if end < event.index), default=-1)


def _excuse(event: Event, loss: Threat) -> Excused:
    exited_s = event.time / NANOSECONDS
    message = f"{(event.value or {})['client']} exited at {exited_s:.1f} s, when it may have lost its lock"
    times_s = exited_s, exited_s, min(loss.start, loss.end) / NANOSECONDS, exited_s
    return Excused(EXIT_ON_LOSS, message, None, (event.index,), *times_s, Rule.EXIT_ON_LOSS.value, loss.fault)


def _finding(event: Event, *, may_be_meant: bool = False) -> Finding:
    value = event.value or {}
    client = value["client"]
    how, _, log = str(value.get("says") or f"{client} exited").partition("; ")
    exited_s = event.time / NANOSECONDS
    message = f"a client ended by itself at {exited_s:.1f} s: {how}"
    _, *lines = log.split("\n")
    if lines:
        message += "; it last logged: " + " | ".join(line.strip()[:LINE_CHARACTERS] for line in lines[-LAST_LINES:])
    if may_be_meant:
        message += "; if a holder is meant to stop when it may have lost its lock, declare the promise on_loss: exits"
    if len(lines) > LAST_LINES:
        message += f"\n{log}"
    return Finding(CLAIM, Verdict.INVALID, message, data={"kind": KIND, "client": client, "exited_s": exited_s})
