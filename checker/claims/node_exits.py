"""The claim `crashes`: no node exits by itself, and every node starts again after a fault.

The runner writes the event "exit" when it finds a node dead that no fault holds down. The claim is checked whenever a
history has such an event. These exits are known limits, unless the node died of a memory or arithmetic error:

- a clean exit within the recovery bound of a server's fault, if the service's restart policy starts the node again;
- an exit after the node's files were damaged or it was removed from the cluster, since it should then refuse to serve;
- an exit soon after its writes have failed or stalled, since a process may give up on such a disk. That excuses no
  process that was started after the fault, and the runner starts one, which must serve (`checker.service.duty`).

The last two end when the node has served a client again or gets its next fault, since it had then outlived the fault.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from checker import panics
from checker.bounds import RECOVERY_NS
from checker.events import NEMESIS, Event
from checker.faults.affected_clients import affected_by
from checker.faults.known_limits import FAILED_DISK, GIVING_UP_S, RESTART_POLICY, UNFIT_NODE
from checker.faults.rules import Rule
from checker.faults.traits import Effect, Exit, kinds_with, traits
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Excused, Fault, Finding, Verdict

CLAIM = "crashes"
EXIT = "exit"
#: The kinds of fault on which a process may give up.
FAILING_DISKS = kinds_with(Exit.GIVES_UP)
_RULES = {FAILED_DISK: Rule.FAILING_DISK, UNFIT_NODE: Rule.UNFIT_NODE, RESTART_POLICY: Rule.RESTART_POLICY}

#: No program gives up by these signals. A shell or a container reports one as the exit code 128 + its number.
CRASH = re.compile(r"\bSIG(SEGV|ILL|FPE)\b|\bexited with code (139|132|136)\b")
#: What tells one way to end from another, without the node's name or process ID.
_ENDING = re.compile(r"\bSIG[A-Z0-9]+|exited with code \d+|lack of memory")
#: How much of the log a headline quotes.
LAST_LINES, LINE_CHARACTERS = 3, 160


def exits(events: Iterable[Event]) -> list[Event]:
    return [one for one in events if one.f == EXIT and one.process == NEMESIS and "node" in (one.value or {})]


def check(events: Sequence[Event], timeline: Timeline, recovery_s: float = RECOVERY_NS / NANOSECONDS) -> ClaimResult:
    judged = [(one, _exemption(one, events, timeline, recovery_s)) for one in exits(events)]
    findings = tuple(_finding(one, timeline) for one, limit in judged if limit is None)
    excused = tuple(limit for _, limit in judged if limit is not None)
    numbers = {"exits": len(judged), "expected": len(excused)}
    exempted = dict(Counter(one.limit for one in excused))
    verdict = Verdict.INVALID if findings else Verdict.VALID
    return ClaimResult(verdict, findings, numbers, len(judged), exempted, excused)


def notes(events: Sequence[Event], timeline: Timeline, recovery_s: float = RECOVERY_NS / NANOSECONDS) -> Iterator[str]:
    """Yield a sentence for each exit that is no violation."""
    for one in exits(events):
        if (excused := _exemption(one, events, timeline, recovery_s)) is not None:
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


def _limit_after(fault: Fault, event: Event) -> str | None:
    if _node(event) not in fault.targets:
        return None
    if fault.kind in FAILING_DISKS and _is_recent(fault, event):
        return FAILED_DISK
    return UNFIT_NODE if traits(fault.kind).group in ("files", "members") else None


def _node(event: Event) -> str:
    return str((event.value or {})["node"])


def _has_outlived(fault: Fault, event: Event, events: Sequence[Event], timeline: Timeline) -> bool:
    """Return whether a node had served a client since a fault ended, or was still running at its next fault."""
    if fault.end is None or fault.end > event.index:
        return False
    node = _node(event)
    since = [one for one in events if fault.end < one.index <= event.index]
    # A node that has already given up does so again at each start.
    gave_up = next(one.index for one in exits(since) if _node(one) == node)
    had_next_fault = any(node in later.targets and fault.end < later.start < gave_up for later in timeline.faults)
    return had_next_fault or _served(node, since)


def _is_new_process(fault: Fault, event: Event, events: Sequence[Event], timeline: Timeline) -> bool:
    """Return whether the process that exited was started after the fault, and so never met it."""
    if fault.end is None or fault.end > event.index:
        return False
    node = _node(event)
    if any(_node(earlier) == node for earlier in exits(events) if fault.start < earlier.index < event.index):
        return True
    kills = (other for other in _earlier(event, timeline) if traits(other.kind).effect is Effect.RESTARTS)
    starts = (kill.healing or kill.end for kill in kills if kill.kind not in FAILING_DISKS and node in kill.targets)
    return any(start is not None and (fault.healing or fault.end) < start < event.index for start in starts)


def _served(node: str, events: Iterable[Event]) -> bool:
    """Return whether a call to the node both began and succeeded among the events."""
    called = {}
    for event in events:
        if event.type == "invoke":
            called[event.process] = event.node
        elif event.type == "ok" and called.get(event.process) == node:
            return True
    return False


def _exemption(event: Event, events: Sequence[Event], timeline: Timeline, recovery_s: float) -> Excused | None:
    value = event.value or {}
    if CRASH.search(str(value.get("says"))):
        return None
    faults = _earlier(event, timeline)
    at_s = event.time / NANOSECONDS

    def excused(limit: str, why: str, fault: str, start_s: float, end_s: float | None) -> Excused:
        message = f"{_account(event)[0]} at {at_s:.1f} s, {why}"
        return Excused(limit, message, None, (event.index,), at_s, at_s, start_s, end_s, _RULES[limit].value, fault)

    for fault in faults:
        limit = _limit_after(fault, event)
        if limit is None or _has_outlived(fault, event, events, timeline):
            continue
        if limit == FAILED_DISK and _is_new_process(fault, event, events, timeline):
            continue
        end_s = None if limit == UNFIT_NODE or fault.end_s is None else fault.end_s + GIVING_UP_S
        return excused(limit, f"which it may after {fault.kind}", fault.describe(), fault.start_s, end_s)
    if not (value.get("clean") and value.get("restarted")):
        return None
    # An earlier run's faults on the same cluster were healed before this one began.
    periods: list[tuple[str, float, float | None]] = []
    if value.get("earlier_faults"):
        periods.append(("a fault of an earlier run on this cluster", 0, 0))
    periods += [(fault.describe(), fault.start_s, fault.end_s) for fault in faults if affected_by(fault) is None]
    for name, start_s, healed_s in reversed(periods):
        end_s = None if healed_s is None else healed_s + recovery_s
        if end_s is None or at_s <= end_s:
            why = "after a fault, and was restarted as its restart policy demands"
            return excused(RESTART_POLICY, why, name, start_s, end_s)
    return None


def _last_fault(event: Event, timeline: Timeline) -> Fault | None:
    faults = _earlier(event, timeline)
    own = [fault for fault in faults if _node(event) in fault.targets]
    # A node that dies as it starts owes that to what ended it, not to a partition that began meanwhile.
    ended = [fault for fault in own if traits(fault.kind).may_end_process and _is_recent(fault, event)]
    return next(reversed(ended or own or faults), None)


def _finding(event: Event, timeline: Timeline) -> Finding:
    node = _node(event)
    how, log = _account(event)
    last = _last_fault(event, timeline)
    restarted = last is not None and node in last.targets and traits(last.kind).may_end_process
    when = "without a fault" if last is None else f"after the {last.kind} at {last.start_s:.1f} s"
    headline = f"node {node} {'did not stay up' if restarted else 'exited by itself'} {when}: {how}"
    # A test's summary shows only the first line.
    _, *lines = log.split("\n")
    if lines:
        quoted = lines[panics.header(lines) or slice(-LAST_LINES, None)]  # a stack trace follows a panic
        headline += "; it last logged: " + " | ".join(line.strip()[:LINE_CHARACTERS] for line in quoted)
    data = {"kind": "restart" if restarted else "exit", "node": node, "exited_s": event.time / NANOSECONDS}
    ending = CRASH.search(log) or _ENDING.search(how)
    data["ending"] = ending[0] if ending else "exited"
    data["panic"] = panics.message(lines)
    return Finding(CLAIM, Verdict.INVALID, headline + f"\n{log}" * (len(lines) > LAST_LINES), data=data)
