"""Counts the occurrences of a *symptom*: a violation that one occurrence does not prove, such as a stuck lock.

Damage lasts, and a race that caused it may never recur. So a symptom that *persists* through a second wait has occurred
twice: a lock that also outlives a second lease, or an outage that goes on without load.
"""

from __future__ import annotations

from collections.abc import Hashable

from checker import Finding
from checker.claims import availability, outages
from checker.claims.hangs import HUNG
from checker.error_reasons import Reason
from checker.operations import refused
from checker.run_warnings import message_kind
from checker.timeline import NANOSECONDS
from fencepost.locktest.cases.requirements import Evidence
from fencepost.runs.final_phase import demand_s
from fencepost.scenario import Scenario


def identity(finding: Finding) -> Hashable:
    """Return what two occurrences of one symptom have in common, whichever cases show them."""
    if not finding.operations:
        return finding.claim, finding.data.get("kind")
    call = max(finding.operations, key=lambda one: one.index)
    if is_hang(finding):  # its error only tells how the harness stopped waiting
        return HUNG, call.f
    return finding.claim, finding.data.get("kind"), call.f, message_kind(call.error or "")


def is_hang(finding: Finding) -> bool:
    return finding.data.get("kind") == HUNG


def persists(finding: Finding, evidence: Evidence, scenario: Scenario) -> bool:
    """Return whether a symptom went on through a second wait of its own run."""
    if finding.data.get(outages.PERSISTS):
        return True
    timeline = evidence.timeline.with_attempts()
    if finding.claim != availability.CLAIM or finding.key is None or timeline.faults or timeline.leader_changes():
        return False
    abandoned, *demands = evidence.history.by_key[finding.key]
    if abandoned.reason is not Reason.STAGED or not all(refused(call) for call in demands if call.completion):
        return False
    taken_ns = max((call.last_time for call in demands), default=0) - abandoned.last_time
    return taken_ns >= demand_s(scenario, abandoned.value["lease_ms"]) * NANOSECONDS
