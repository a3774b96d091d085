"""Counts the occurrences of a *symptom*: a violation that one occurrence does not prove, such as a stuck lock.

Damage lasts, and a race that caused it may never recur. So a symptom that *persists* through a second wait has occurred
twice: a lock that stays taken for twice its time, or an outage that goes on without load.

A *definite wrong answer* needs no second occurrence, since no slow machine explains it: a key is refused although its
last holder's release had succeeded. If a lease had to end first, or the call timed out, time is involved.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from itertools import takewhile

from checker import Finding, Promises
from checker.bounds import REFUSALS_MIN
from checker.claims import availability
from checker.claims.hangs import HUNG
from checker.error_reasons import Reason
from checker.faults.disturbed_time import cited_calls
from checker.history import OPEN, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import refused
from checker.run_warnings import message_kind
from checker.service import outages
from checker.timeline import NANOSECONDS, Timeline
from fencepost.campaigns.locktest.cases.requirements import Evidence
from fencepost.runs.final_phase import demand_s
from fencepost.scenario import Scenario
from workloads.behaviours import steady

#: The kinds of finding that cite a free key's last possible holder, if it had one, and then a failed acquire.
_OF_FREE_KEYS = ("free-key", "stuck")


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


def is_wrong_answer(finding: Finding, evidence: Evidence, promises: Promises | None) -> bool:
    """Return whether a violation is the definite refusal of a key that was released, or had never been taken."""
    if finding.claim != availability.CLAIM or finding.data.get("kind") not in _OF_FREE_KEYS:
        return False
    *holders, cited = cited_calls(finding, evidence.history.operations)
    calls = evidence.history.by_key[cited.key]
    free_from = -1
    if holders:
        releases = calls_by_grant(calls, ("release",)).get(holders[0].index, ())
        free_from = min((release.end for release in releases if release.outcome == "ok"), default=OPEN)
    acquires = (call for call in calls if call.f == "acquire" and call.index > free_from)
    while_free = takewhile(lambda call: call.outcome == "fail" or refused(call), acquires)
    refusals = [call for call in while_free if call.reason is Reason.HELD]
    # Unless its answers are definite, a library may report a single timeout as a refusal.
    needed = 1 if promises is not None and promises.answers == "definite" else REFUSALS_MIN
    return cited in refusals and len(refusals) >= needed


def persists(finding: Finding, evidence: Evidence, scenario: Scenario) -> bool:
    """Return whether a symptom went on through a second wait of its own run."""
    if finding.data.get(outages.PERSISTS):
        return True
    if scenario.workload.kind != steady.KIND:
        return False
    if finding.claim != availability.CLAIM or finding.key is None:
        return False
    return _stays_taken(evidence.history.by_key[finding.key], evidence.timeline, scenario)


def _stays_taken(calls: Sequence[Operation], timeline: Timeline, scenario: Scenario) -> bool:
    """Return whether the final phase was refused a key for twice the time in which it had to become free."""
    calm = max([timeline.final or OPEN, *(new.index for _, new in timeline.leader_changes())])
    refusals = list(takewhile(refused, (call for call in calls if call.index > calm and call.completion)))
    if not refusals:
        return False
    earlier = [call for call in calls if call.index < calm and not refused(call)]
    may_be_leased = any(call.outcome == "info" for call in earlier)
    lease_ms = max(call.value.get("lease_ms", 0) for call in earlier) if may_be_leased else 0
    # A key that an earlier run has abandoned has been taken since this one began.
    is_calm = not (timeline.with_attempts().faults or timeline.leader_changes())
    since_ns = earlier[-1].last_time if earlier and is_calm else refusals[0].invoke.time
    return refusals[-1].last_time - since_ns >= demand_s(scenario, lease_ms) * NANOSECONDS
