"""What a history's count of chances adds to its results."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from checker import chance_counts
from checker.chance_counts import FULL_CRASH, NO_FAULT, OF_STORES, ONE_HOLDER, Chances
from checker.claims import mutual_exclusion
from checker.promises import Promises
from checker.verdict import BELOW_FLOOR, COVERAGE, ClaimResult, Finding, Sight, Verdict

#: The `demand` of the coverage finding for second holders that were all exempted without proof.
DEMAND = "chances"


def applied(
    claims: Mapping[str, ClaimResult], chances: Chances, promises: Promises, *, is_run: bool
) -> dict[str, ClaimResult]:
    """Return the claims' results with the field `sight`, and with a run's coverage too low if it is `incomplete`."""
    results = dict(claims)
    if mutual_exclusion.CLAIM in results and promises.lease in ("session", "renewed"):
        results[mutual_exclusion.CLAIM] = replace(results[mutual_exclusion.CLAIM], sight=sight(chances))
    if is_run and (reason := incomplete(chances, promises)):
        coverage = results[COVERAGE]
        data = {"kind": BELOW_FLOOR, "demand": DEMAND, "found": 0, "needed": 1}
        findings = (*coverage.findings, Finding(COVERAGE, Verdict.UNKNOWN, reason, data=data))
        results[COVERAGE] = replace(coverage, verdict=Verdict.UNKNOWN, findings=findings)
    return results


def sight(chances: Chances) -> dict[str, Sight]:
    """Return the chances of a second holder in their released form, which leaves out unpromised faults."""
    left_out = NO_FAULT, FULL_CRASH, *OF_STORES
    counts = {kind: fault[ONE_HOLDER] for kind, fault in chances.items() if kind not in left_out}
    return {
        kind: Sight(count.calls - count.unpromised, count.blind - count.unpromised, count.timeout_s)
        for kind, count in counts.items()
        if count.calls > count.unpromised
    }


def incomplete(chances: Chances, promises: Promises) -> str | None:
    """Return why these counts cannot pass, and what to set; None if they can."""
    if not (counts := chance_counts.undecided(chances)):
        return None
    holders = max(count.unproven for count in counts.values())
    ended = "session" if promises.lease == "session" else "lease"
    cause = (
        f"a second client got a held lock {holders:,} time{'s' * (holders > 1)} after {', '.join(counts)}. The first"
        f" holder's {ended} may have ended, and no lock there had to survive"
    )
    return "; ".join([cause, *_remedies(max(count.timeout_s for count in counts.values()), promises)])


def _remedies(timeout_s: int, promises: Promises) -> Iterator[str]:
    if promises.lease != "session":
        yield f"use a lease of {timeout_s} s"
        return
    yield f"use a session timeout of {timeout_s} s, and declare it as the promise session_timeout_s"
    if promises.on_disconnect is None:
        yield "if a session outlives its connection, declare on_disconnect: keeps"
    if promises.session is None:
        yield "if a client's locks share one session, declare session: per-client"
