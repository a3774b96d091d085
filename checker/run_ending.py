"""Keeps a run from passing whose last phases were skipped or cut short. Its claims then had no failed call to judge."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from checker.claims import availability, node_exits, progress, recovery
from checker.claims.claim import Case
from checker.events import NEMESIS, Event
from checker.operations import OPEN, is_answered
from checker.verdict import BELOW_FLOOR, COVERAGE, ClaimResult, Finding, Verdict

#: The field of a phase's event that says why the run left out calls, and the `demand` of the finding.
CUT_SHORT = "cut_short"


def applied(claims: Mapping[str, ClaimResult], case: Case) -> dict[str, ClaimResult]:
    """Return a run's results with `recovery` violated, or with its coverage too low, if its ending calls for that."""
    results = dict(claims)
    violated = {claim for claim, result in results.items() if result.verdict is Verdict.INVALID}
    # One defect should violate one claim.
    is_explained = not violated.isdisjoint((availability.CLAIM, progress.CLAIM, node_exits.CLAIM))
    if _needs_probe(case) and not is_explained:
        accounted_for = recovery.accounted_for(case.history, case.timeline)
        probed = recovery.check(case.timeline, seconds_max=case.options.recovery_s_max, accounted_for=accounted_for)
        if probed.verdict is Verdict.INVALID:
            return {**results, recovery.CLAIM: probed}
    of_service = (results[claim] for claim in (availability.CLAIM, recovery.CLAIM) if claim in results)
    if violated or any(result.verdict is Verdict.UNKNOWN for result in of_service):
        return results
    if reason := why_cut_short(case.history.events) or _missing_calls(case):
        data = {"kind": BELOW_FLOOR, "demand": CUT_SHORT, "found": 0, "needed": 1}
        findings = (*results[COVERAGE].findings, Finding(COVERAGE, Verdict.UNKNOWN, reason, data=data))
        results[COVERAGE] = replace(results[COVERAGE], verdict=Verdict.UNKNOWN, findings=findings)
    return results


def why_cut_short(events: Sequence[Event]) -> str | None:
    """Return the reason that the run's last phase records, if any."""
    phases = (event.value or {} for event in reversed(events) if (event.process, event.f) == (NEMESIS, "phase"))
    return next(phases, {}).get(CUT_SHORT)


def _needs_probe(case: Case) -> bool:
    """Return whether every node must serve again, although no claim reads the readiness probe."""
    return availability.CLAIM in case.wanted and recovery.CLAIM not in case.wanted


def _missing_calls(case: Case) -> str | None:
    final = case.timeline.final or OPEN
    acquires = [call for call in case.history.operations if call.index > final and call.f == "acquire"]
    unready = {node for ready in case.timeline.ready for node in ready.missing}
    if any(map(is_answered, acquires)):
        unready = unready - recovery.exited(case.history) if _needs_probe(case) else set()
    elif acquires:
        return f"no acquire got an answer after the faults were healed: {acquires[-1].error}"
    if unready:
        return f"the final calls through {', '.join(sorted(unready))} were left out: not ready again after healing"
    return None
