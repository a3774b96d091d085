"""The claim `crashes`: no node exits by itself, and every node starts again after a fault.

The runner writes the event "exit" when it finds a node dead that no fault holds down. The claim is checked whenever a
history has such an event. These exits are known limits, unless the node died of a memory or arithmetic error:

- a clean exit after a fault, if the service's restart policy starts the node again;
- an exit after the node's files were damaged or it was removed from the cluster, since it should then refuse to serve;
- an exit soon after its writes have failed or stalled, since a node may give up on such a disk.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator

from checker.events import NEMESIS, Event
from checker.faults.known_limits import FAILED_DISK, GIVING_UP_S, RESTART_POLICY, UNFIT_NODE
from checker.faults.traits import traits
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Excused, Fault, Finding, Verdict

CLAIM = "crashes"
EXIT = "exit"

#: No program gives up by these signals. A shell or a container reports one as the exit code 128 + its number.
_CRASH = re.compile(r"\bSIG(SEGV|ILL|FPE)\b|\bexited with code (139|132|136)\b")
#: What tells one way to end from another, without the node's name or process ID.
_ENDING = re.compile(r"\bSIG[A-Z0-9]+|exited with code \d+|lack of memory")
#: How much of the log a headline quotes.
LAST_LINES, LINE_CHARACTERS = 3, 160


def exits(events: Iterable[Event]) -> list[Event]:
    return [one for one in events if one.f == EXIT and one.process == NEMESIS and "node" in (one.value or {})]


def check(events: Iterable[Event], timeline: Timeline) -> ClaimResult:
    found = exits(events)
    findings = tuple(_finding(one, timeline) for one in found if _exemption(one, timeline) is None)
    numbers = {"exits": len(found), "expected": len(found) - len(findings)}
    excused = tuple(filter(None, (_exemption(one, timeline) for one in found)))
    exempted = dict(Counter(one.limit for one in excused))
    return ClaimResult(Verdict.INVALID if findings else Verdict.VALID, findings, numbers, len(found), exempted, excused)


def notes(events: Iterable[Event], timeline: Timeline) -> Iterator[str]:
    """Yield a sentence for each exit that is no violation."""
    for one in exits(events):
        if (excused := _exemption(one, timeline)) is not None:
            yield excused.message


def _account(event: Event) -> tuple[str, str]:
    """Return how the node ended, and the end of its log."""
    value = event.value or {}
    how, _, log = str(value.get("says") or f"{value['node']} exited").partition("; ")
    return how, log


def _earlier(event: Event, timeline: Timeline) -> list[Fault]:
    return [fault for fault in timeline.with_attempts().faults if fault.start < event.index]


def _is_recent(fault: Fault, event: Event) -> bool:
    return fault.end_s is None or event.time / NANOSECONDS - fault.end_s <= GIVING_UP_S


def _exemption(event: Event, timeline: Timeline) -> Excused | None:
    value = event.value or {}
    if _CRASH.search(str(value.get("says"))):
        return None
    faults = _earlier(event, timeline)
    at_s = event.time / NANOSECONDS

    def excused(limit: str, why: str, start_s: float, end_s: float | None = None) -> Excused:
        message = f"{_account(event)[0]} at {at_s:.1f} s, {why}"
        return Excused(limit, message, None, (event.index,), at_s, at_s, start_s, end_s)

    for fault in (fault for fault in faults if value["node"] in fault.targets):
        why = f"which it may after {fault.kind}"
        if fault.kind in ("disk-full", "disk-error", "disk-stall") and _is_recent(fault, event):
            return excused(FAILED_DISK, why, fault.start_s, None if fault.end_s is None else fault.end_s + GIVING_UP_S)
        if traits(fault.kind).group in ("files", "members"):
            return excused(UNFIT_NODE, why, fault.start_s)
    if value.get("clean") and value.get("restarted") and (faults or value.get("earlier_faults")):
        why = "after a fault, and was restarted as its restart policy demands"
        return excused(RESTART_POLICY, why, faults[-1].start_s if faults else 0)
    return None


def _finding(event: Event, timeline: Timeline) -> Finding:
    node, (how, log), faults = (event.value or {})["node"], _account(event), _earlier(event, timeline)
    own = [fault for fault in faults if node in fault.targets]
    # A node that dies as it starts owes that to what ended it, not to a partition that began meanwhile.
    ended = [fault for fault in own if traits(fault.kind).may_end_process and _is_recent(fault, event)]
    last = next(reversed(ended or own or faults), None)
    restarted = last is not None and node in last.targets and traits(last.kind).may_end_process
    when = "without a fault" if last is None else f"after the {last.kind} at {last.start_s:.1f} s"
    headline = f"node {node} {'did not stay up' if restarted else 'exited by itself'} {when}: {how}"
    # A test's summary shows only the first line.
    _, *lines = log.split("\n")
    if lines:
        headline += "; it last logged: " + " | ".join(line.strip()[:LINE_CHARACTERS] for line in lines[-LAST_LINES:])
    data = {"kind": "restart" if restarted else "exit", "node": node, "exited_s": event.time / NANOSECONDS}
    ending = _CRASH.search(log) or _ENDING.search(how)
    data["ending"] = ending[0] if ending else "exited"
    return Finding(CLAIM, Verdict.INVALID, headline + f"\n{log}" * (len(lines) > LAST_LINES), data=data)
