"""Chooses the violations of a history that are worth explaining.

Once a lock has failed, its clients and its server disagree about who holds it, and even correct code then causes
further violations. Their evidence points to the wrong call. So the first violation is explained, and not the worst.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterable, Sequence

from checker import Finding
from checker.claims import asserted, log_messages, replica_digests
from checker.details import Details
from checker.history import Event
from checker.severity import is_safety, worst_first
from checker.timeline import NANOSECONDS


def shown_s(finding: Finding) -> float:
    """Return when (s) the history had shown a violation; infinity if it is about the whole run."""
    if finding.operations:
        return max(call.invoked_s if call.completed_s is None else call.completed_s for call in finding.operations)
    time_s = finding.details.read_s if finding.claim == log_messages.CLAIM else finding.details.exited_s
    return math.inf if time_s is None else time_s


def shown_at(finding: Finding, events: Sequence[Event]) -> int:
    """Return the position at which a history had shown a violation; its last if that is about the whole run."""
    details, last = finding.details, len(events) - 1
    if finding.operations:
        return min(last, max(call.end or call.index for call in finding.operations))
    if (time_s := _recorded_s(details)) is not None:
        return max(0, bisect_right(events, time_s, key=lambda event: event.time / NANOSECONDS) - 1)
    if details.term is not None:  # a node's own record of an election has no time
        leaders = (event for event in events if event.f == "leader")
        return next((one.index for one in leaders if ((one.value or {}).get("term") or 0) > details.term), last)
    if finding.claim == replica_digests.CLAIM or details.index is None:
        return last
    return min(last, details.index)


def has_time(finding: Finding) -> bool:
    """Return whether `shown_at` is the moment of a violation, and not only one by which it had happened."""
    details = finding.details
    is_of_event = details.index is not None and finding.claim != replica_digests.CLAIM
    return bool(finding.operations) or is_of_event or _recorded_s(details) is not None


def _recorded_s(details: Details) -> float | None:
    """Return when (s) a node showed a violation that no call did, if that is known."""
    if applied_ns := [entry.at_ns for entry in details.entries if entry.at_ns is not None]:
        return max(applied_ns) / NANOSECONDS
    return next((time_s for time_s in (details.failed_s, details.read_s, details.exited_s) if time_s is not None), None)


def share_a_call(finding: Finding, other: Finding) -> bool:
    return not {call.index for call in finding.operations}.isdisjoint(call.index for call in other.operations)


def is_one_failure(finding: Finding, other: Finding) -> bool:
    """Return whether one is a failed `expect`, and the other the violation behind it or its aftermath on that lock."""
    if (finding.claim == asserted.CLAIM) == (other.claim == asserted.CLAIM):
        return False
    step, violation = (finding, other) if finding.claim == asserted.CLAIM else (other, finding)
    if not step.operations or not violation.operations:
        return False
    if step.key == violation.key:
        return share_a_call(step, violation) or not is_safety(violation.claim)
    failed, last = step.operations[-1], violation.operations[-1]
    return violation.key is None and (failed.f, failed.type) == (last.f, last.type)


def _stands_for(worse: Finding, finding: Finding) -> bool:
    """Return whether two checks noticed one event. A failed `expect` does not say which rule of a lock was broken."""
    return worse.claim not in (finding.claim, asserted.CLAIM) and share_a_call(finding, worse)


def in_order(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings by the severity of their claim, and those of one claim in the order in which they showed."""
    return sorted(findings, key=lambda finding: (worst_first(finding.claim), shown_s(finding)))


def select(violations: Iterable[Finding]) -> list[Finding]:
    """Return the first violation of safety, the first of any kind, the worst one, and each logged message.

    Several checks may notice one event. The finding of the most severe check then stands for it.
    """
    ordered = in_order(violations)
    # The nodes' own logs show a bug a few calls before a client does, at whichever call happened to be running.
    of_clients = [finding for finding in ordered if finding.claim != replica_digests.CLAIM]
    if any(is_safety(finding.claim) for finding in of_clients):
        ordered = of_clients
    logged = [finding for finding in ordered if finding.claim == log_messages.CLAIM]
    ordered = [finding for finding in ordered if finding not in logged]
    events = [
        finding
        for place, finding in enumerate(ordered)
        if not any(_stands_for(worse, finding) for worse in ordered[:place])
    ]
    by_time = sorted(events, key=shown_s)
    unsafe = [finding for finding in by_time if is_safety(finding.claim)]
    checked = [finding for finding in by_time if finding.claim != asserted.CLAIM]
    chosen: list[Finding] = []
    for finding in (*unsafe[:1], *checked[:1], *events[:1], *logged):
        if finding not in chosen:
            chosen.append(finding)
    return chosen
