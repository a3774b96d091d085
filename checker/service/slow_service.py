"""Tells slow from stuck: a violation that ended by itself gets its measured time, and the line that declares it.

No verdict changes: only the lock's owner knows whether that time is acceptable.
"""

from __future__ import annotations

import math
from dataclasses import replace

from checker.faults.disturbed_time import cited_calls
from checker.faults.exemptions import Exemptions, lifetime_ns
from checker.history import History, Operation
from checker.promises import EXPIRY_FACTOR_MAX
from checker.service.outages import KEEPS_FAILING, OUTAGE
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

#: The values of `data["slow"]`. `data["declare"]` has the line.
EXPIRY, RECOVERY = "expiry", "recovery"
#: In an acquire that is carried over from an earlier run: for how long its lease had run by then.
AGE_MS = "age_ms"
#: The next recovery may take longer than the one that was measured.
RECOVERY_MARGIN = 1.5


def expiry_factor(lasted_s: float, lease_s: float) -> int | None:
    """Return the `expiry_factor` that allows for a lock that lasted this long; None if no factor does."""
    factor = math.ceil((lasted_s - 0.5) / lease_s)  # the checker adds its grace period
    return factor if 1 < factor <= EXPIRY_FACTOR_MAX else None


def expiry_promise(factor: int) -> str:
    return f'promises = {{"expiry_factor": {factor}}}'


def measured(result: ClaimResult, history: History, exemptions: Exemptions) -> ClaimResult:
    return replace(result, findings=tuple(_measured(finding, history, exemptions) for finding in result.findings))


def _measured(finding: Finding, history: History, exemptions: Exemptions) -> Finding:
    if finding.verdict is not Verdict.INVALID or not finding.operations:
        return finding
    calls = cited_calls(finding, history.operations)
    first, last = calls[0], calls[-1]
    kind = finding.data.get("kind")
    if kind in (OUTAGE, KEEPS_FAILING):
        return _late_recovery(finding, last, history, exemptions)
    if kind == "free-key" and first is not last and exemptions.promises.lease == "ends":
        return _late_expiry(finding, first, last, history, exemptions)
    return finding


def _late_recovery(finding: Finding, failure: Operation, history: History, exemptions: Exemptions) -> Finding:
    impacts = exemptions.impacts
    later = (call for call in history.operations if call.index > failure.index and call.outcome == "ok")
    own = (call for call in later if call.f == failure.f and impacts.client(call) == impacts.client(failure))
    if (served := next(own, None)) is None:
        return finding
    healed = max((fault.end for fault in impacts.affecting(failure, 0, served.last_time)), default=None)
    if healed is None or healed > failure.last_time:  # a later fault, such as a restart, may be what cured it
        return finding
    seconds = (served.last_time - healed) / NANOSECONDS
    line = f"assumptions: {{recovery: {math.ceil(RECOVERY_MARGIN * seconds / 10) * 10}s}}"
    measured = f"service resumed for client {impacts.client(failure)} only {seconds:.0f} s after healing"
    return _with(finding, RECOVERY, measured, line, "a scenario file")


def _late_expiry(
    finding: Finding, holder: Operation, refusal: Operation, history: History, exemptions: Exemptions
) -> Finding:
    later = [call for call in history.by_key[holder.key] if call.index > holder.index]
    grants = (call for call in later if (call.f, call.outcome) == ("acquire", "ok"))
    grant = next((call for call in grants if call.end >= refusal.end), None)
    if grant is None or holder.lease_ns is None:
        return finding
    # A renewal, a failed release or a fault would be a better explanation.
    if any(call.f != "acquire" and call.index < grant.end for call in later):
        return finding
    if any(fault.clients is None for fault in exemptions.impacts.affecting(holder, holder.last_time, grant.last_time)):
        return finding
    lasted_s = (grant.last_time - holder.last_time) / NANOSECONDS + holder.value.get(AGE_MS, 0) / 1000
    lease_s = lifetime_ns(exemptions.promises, holder.lease_ns) / NANOSECONDS
    if (factor := expiry_factor(lasted_s, lease_s)) is None:
        return finding
    seen = f"a lease of {lease_s:g} s expired only after {lasted_s:.1f} s"
    return _with(finding, EXPIRY, seen, expiry_promise(factor), "the adapter")


def _with(finding: Finding, slow: str, seen: str, line: str, place: str) -> Finding:
    advice = f"if that is expected, declare `{line}` in {place}"
    data = {**finding.data, "slow": slow, "measured": seen, "declare": line, "advice": advice}
    return replace(finding, message=f"{finding.message}\n{seen}; {advice}", data=data)
