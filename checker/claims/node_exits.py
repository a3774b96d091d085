"""The claim `crashes`: no node exits by itself, and every node starts again after a fault.

The runner writes the event "exit" when it finds a node dead that no fault holds down. The claim is checked whenever a
history has such an event. These exits are only noted:

- a clean exit after a fault, if the service's restart policy starts the node again;
- an exit after the node's files were damaged or it was removed from the cluster, since it should then refuse to serve;
- an exit soon after its writes have failed or stalled, since a node may give up on such a disk.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from checker.events import NEMESIS, Event
from checker.faults.traits import traits
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Fault, Finding, Verdict

CLAIM = "crashes"
EXIT = "exit"

#: A node may take this long to give up after a write has failed.
GIVING_UP_S = 10.0
#: How much of the log a headline quotes.
LAST_LINES, LINE_CHARACTERS = 3, 160


def exits(events: Iterable[Event]) -> list[Event]:
    return [one for one in events if one.f == EXIT and one.process == NEMESIS and "node" in (one.value or {})]


def check(events: Iterable[Event], timeline: Timeline) -> ClaimResult:
    found = exits(events)
    findings = tuple(_finding(one, timeline) for one in found if _exemption(one, timeline) is None)
    numbers = {"exits": len(found), "expected": len(found) - len(findings)}
    return ClaimResult(Verdict.INVALID if findings else Verdict.VALID, findings, numbers, len(found))


def notes(events: Iterable[Event], timeline: Timeline) -> Iterator[str]:
    """Yield a sentence for each exit that is no violation."""
    for one in exits(events):
        if (reason := _exemption(one, timeline)) is not None:
            yield f"{_account(one)[0]} at {one.time / NANOSECONDS:.1f} s, {reason}"


def _account(event: Event) -> tuple[str, str]:
    """Return how the node ended, and the end of its log."""
    value = event.value or {}
    how, _, log = str(value.get("says") or f"{value['node']} exited").partition("; ")
    return how, log


def _earlier(event: Event, timeline: Timeline) -> list[Fault]:
    return [fault for fault in timeline.with_attempts().faults if fault.start < event.index]


def _is_recent(fault: Fault, event: Event) -> bool:
    return fault.end_s is None or event.time / NANOSECONDS - fault.end_s <= GIVING_UP_S


def _exemption(event: Event, timeline: Timeline) -> str | None:
    value, faults = event.value or {}, _earlier(event, timeline)
    for fault in (fault for fault in faults if value["node"] in fault.targets):
        failed_writes = fault.kind in ("disk-full", "disk-error", "disk-stall") and _is_recent(fault, event)
        if failed_writes or traits(fault.kind).group in ("files", "members"):
            return f"which it may after {fault.kind}"
    if value.get("clean") and value.get("restarted") and (faults or value.get("earlier_faults")):
        return "after a fault, and was restarted as its restart policy demands"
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
    return Finding(CLAIM, Verdict.INVALID, headline + f"\n{log}" * (len(lines) > LAST_LINES), data=data)
