"""Chooses the violations of a history that are worth explaining.

Once a lock has failed, its clients and its server disagree about who holds it, and even correct code then causes
further violations. Their evidence points to the wrong call. So the first violation is explained, and not the worst.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

from checker import Finding
from checker.claims import asserted, log_messages, replica_digests
from checker.severity import is_safety, worst_first


def shown_s(finding: Finding) -> float:
    """Return when (s) the history had shown a violation; infinity if it is about the whole run."""
    ends_s = (call.invoked_s if call.completed_s is None else call.completed_s for call in finding.operations)
    recorded = "read_s" if finding.claim == log_messages.CLAIM else "exited_s"
    return float(max(ends_s, default=finding.data.get(recorded, math.inf)))


def share_a_call(finding: Finding, other: Finding) -> bool:
    return not {call.index for call in finding.operations}.isdisjoint(call.index for call in other.operations)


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
