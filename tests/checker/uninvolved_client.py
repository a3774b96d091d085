"""Adds a client to a history that shares no key with the others, and a fault that hits only that client."""

import dataclasses

from msgspec.structs import replace

import checker
from checker import Verdict
from checker.history import NEMESIS, Event
from checker.timeline import Timeline

#: Each fault's kind and detail. A fault at a request needs a client that is calling, which may block its server.
FAULTS = {
    "pause": ("client-pause", {}),
    "kill": ("client-kill", {}),
    "clock": ("client-clock", {"clock": "wall", "jump": 3600 * 10**9}),
    "silence": ("client-disconnect", {"mode": "silent"}),
    "reset": ("client-disconnect", {"mode": "reset"}),
    "cut": ("partition", {}),
}


def violations(events, claims, options):
    """Return the claim and the key of each violation."""
    results = checker.check(events, claims, options)
    findings = (finding for result in results.claims.values() for finding in result.findings)
    return {(finding.claim, finding.key) for finding in findings if finding.verdict is Verdict.INVALID}


def with_fault(events, options, fault, start, end):
    """Return the events and options with the fault. `start` and `end` are shares of the history's duration."""
    clients = Timeline.of(events).clients
    kind, detail = FAULTS[fault]
    target = f"client-{clients}"
    if kind == "partition":
        detail = {"cuts": [[target, "n1"], ["n1", target]]}
    value = {"fault": "added", "targets": [target], "detail": detail, "evidence": "added"}
    added = [
        Event(-1, round(share * events[-1].time), NEMESIS, "info", kind, None, {**value, "action": action})
        for share, action in ((start, "injected"), (end, "healed"))
    ]
    merged = sorted([*(_among_one_more(event, clients) for event in events), *added], key=lambda event: event.time)
    moved = {event.index: index for index, event in enumerate(merged)}
    writes = {moved[index]: written for index, written in options.writes.items()}
    plan = options.plan and dataclasses.replace(options.plan, clients=clients + 1)
    options = dataclasses.replace(options, writes=writes, plan=plan)
    return [replace(event, index=index) for index, event in enumerate(merged)], options


def _among_one_more(event, clients):
    if isinstance(event.process, int):
        return replace(event, process=event.process + event.process // clients)
    if event.f == "phase" and "clients" in event.value:
        return replace(event, value={**event.value, "clients": clients + 1})
    return event
