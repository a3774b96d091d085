"""Marks the violations that a power cut may have caused by dropping data that the node had synced.

Most machines do not pass sync(2) and syncfs(2) on to the faulty disk. Few servers rely on them, so the violation
stands. The caveat goes into its first line, which is the part that every report prints.
"""

from __future__ import annotations

import math
from dataclasses import replace

from checker.timeline import Timeline
from checker.verdict import ClaimResult, Finding, Verdict

#: A part of the evidence of a power cut that lost data on such a machine.
EVIDENCE = "sync(2) and syncfs(2) were not seen: that needs root, a loop device and Linux 6.18"
CAVEAT = " (a false alarm if the server relies on sync(2) or syncfs(2), which were not seen on this machine)"


def marked(results: dict[str, ClaimResult], timeline: Timeline) -> dict[str, ClaimResult]:
    """Return the results, with the caveat in each violation that was not complete before such a power cut."""
    cuts_s = [fault.start_s for fault in timeline.faults if EVIDENCE in (fault.evidence or "")]
    if not cuts_s:
        return results
    return {
        claim: replace(result, findings=tuple(_marked(finding, min(cuts_s)) for finding in result.findings))
        for claim, result in results.items()
    }


def _marked(finding: Finding, cut_s: float) -> Finding:
    ends_s = (operation.completed_s or math.inf for operation in finding.operations)
    complete_s = max(ends_s, default=finding.data.get("exited_s", math.inf))
    if finding.verdict is not Verdict.INVALID or complete_s < cut_s:
        return finding
    first, newline, rest = finding.message.partition("\n")
    return replace(finding, message=first + CAVEAT + newline + rest)


def with_caveat(headline: str, finding: Finding) -> str:
    """Return another wording of a finding, with its caveat if it has one."""
    return headline + CAVEAT if CAVEAT in finding.message and CAVEAT not in headline else headline
