"""Decides whether a symptom is the lock's own, or whether the machine or a fault may explain it.

A *symptom* is a finding that one occurrence does not prove, such as a late answer, a stuck lock or a hung call. A
repeat of a race is a new sample, so a clean one says nothing about a symptom unless its cause was the machine.

1. CPU starvation explains a symptom if the run's stalls add up to half its length. The checker has already subtracted
   the stalls that overlap it, but only those that were measured. A definite refusal is no matter of time.
2. A wait for service that ran out is a symptom too, unless it was starved: that of a search, or of a cluster's step.
3. Damage lasts, and a race that caused it may never recur. So a symptom that *persists* through a second wait has
   occurred twice: a lock that also outlives a second lease, or a node that the probe misses after the clients have.
"""

from __future__ import annotations

from collections.abc import Hashable

from checker import Finding
from checker.claims import acquire_timeouts, availability, outages, recovery
from checker.claims.hangs import HUNG
from checker.error_reasons import Reason
from checker.faults.disturbed_time import covered_ns
from checker.faults.fault_scope import FOREVER
from checker.history import Operation
from checker.operations import refused
from checker.run_warnings import message_kind
from checker.severity import proves_itself
from checker.timeline import NANOSECONDS, Timeline
from fencepost.locktest.cases.requirements import Evidence
from fencepost.runs.final_phase import demand_s
from fencepost.scenario import Scenario

#: A run lacked CPU if it was starved for longer than both of these.
STARVED_NS, STARVED_SHARE = 2 * NANOSECONDS, 0.1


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


def is_outage(finding: Finding) -> bool:
    return finding.data.get("kind") == outages.OUTAGE


def lacked_cpu(stalls_ns: int, evidence: Evidence) -> bool:
    """Return whether stalls of this total length are much for the run."""
    end_ns = max((event.time for event in evidence.history.events[-1:]), default=0)
    return stalls_ns > max(STARVED_NS, STARVED_SHARE * end_ns)


def starvation_explains(finding: Finding, evidence: Evidence, recovery_ns: int, *, in_search: bool) -> bool:
    """Return whether a lack of CPU may have caused a violation. One that cites no call lasted for `recovery_ns`."""
    # A hang or an outage that starvation may explain is a doubt already.
    if proves_itself(finding.claim) or is_hang(finding) or is_outage(finding):
        return False
    if finding.claim == recovery.CLAIM and any(map(is_outage, evidence.results.claims[recovery.CLAIM].findings)):
        return False  # the probe only saw the same outage
    stalls_ns = stalled_ns(evidence.timeline)
    if stalls_ns <= STARVED_NS:
        return False
    if finding.claim == acquire_timeouts.CLAIM and in_search and lacked_cpu(stalls_ns, evidence):
        return True  # among thousands of calls, the latest is far later than the measured stalls
    if (finding.data.get("late_s") or 0) > 0:
        return bool(2 * stalls_ns > finding.data["late_s"] * NANOSECONDS)
    calls = _calls(finding, evidence)
    if not calls:
        return 2 * stalls_ns > recovery_ns
    last = calls[-1]
    if finding.claim != acquire_timeouts.CLAIM and refused(last) and last.reason is not Reason.RAISED:
        return False
    return 2 * stalls_ns > last.last_time - calls[0].invoke.time


def persists(finding: Finding, evidence: Evidence, scenario: Scenario) -> bool:
    """Return whether a symptom went on through a second wait of its own run."""
    if finding.claim == recovery.CLAIM:
        gave_up = any(event.f == outages.NO_RECOVERY for event in evidence.history.events)
        found = evidence.results.claims[recovery.CLAIM].findings
        return gave_up and any(one.data.get("kind") == recovery.NOT_READY for one in found)
    timeline = evidence.timeline.with_attempts()
    if finding.claim != availability.CLAIM or finding.key is None or timeline.faults or timeline.leader_changes():
        return False
    abandoned, *demands = evidence.history.by_key[finding.key]
    if abandoned.reason is not Reason.STAGED or not all(refused(call) for call in demands if call.completion):
        return False
    taken_ns = max((call.last_time for call in demands), default=0) - abandoned.last_time
    return taken_ns >= demand_s(scenario, abandoned.value["lease_ms"]) * NANOSECONDS


def _calls(finding: Finding, evidence: Evidence) -> list[Operation]:
    cited = {one.index for one in finding.operations}
    return [one for one in evidence.history.operations if one.index in cited]


def stalled_ns(timeline: Timeline, start_ns: int = 0, end_ns: int = FOREVER) -> int:
    """Return for how long the clients or any server were starved of CPU, between two times or in the whole run."""
    return covered_ns((*timeline.busy, *timeline.starved), start_ns, end_ns)
