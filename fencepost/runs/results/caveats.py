"""Lists a run's caveats: the limits of its verdict, such as skipped faults. All summaries take them from here."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checker.verdict import BELOW_FLOOR, COVERAGE, Verdict
from cluster.plurals import counted


def caveats(results: Mapping[str, Any] | None) -> tuple[str, ...]:
    """Return one line for each caveat of a run, given its `results.json` of any version.

    The warnings come first (exempted overlaps, skipped faults, exceptions), then each claim's exempted cases, then the
    claims that had nothing to judge.
    """
    claims = (results or {}).get("claims") or {}
    lines = list((results or {}).get("warnings") or ())
    lines += [
        f"{name}: {counted(count, 'case')} exempted ({reason})"
        for name, claim in claims.items()
        for reason, count in (claim.get("exempted") or {}).items()
    ]
    if idle := [name for name, claim in claims.items() if claim.get("verdict") == Verdict.NOT_JUDGED]:
        lines.append(f"not exercised: {', '.join(idle)}")
    return tuple(lines)


def below_floor(results: Mapping[str, Any] | None) -> dict[str, str]:
    """Return the coverage minimums that a run missed, each with the reason, given its `results.json`.

    These are the least activity that a run needs to pass, such as `grants`.
    """
    coverage = ((results or {}).get("claims") or {}).get(COVERAGE) or {}
    causes: dict[str, str] = {}
    for finding in coverage.get("findings") or ():
        if (data := finding.get("data") or {}).get("kind") == BELOW_FLOOR:
            causes.setdefault(data["demand"], finding["message"].partition("\n")[0])
    return causes
