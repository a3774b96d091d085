"""Finds the moves during which a replay was unsafe. It has several, and another bug may break any of them."""

from __future__ import annotations

import checker
from checker.severity import is_safety
from checker.timeline import NANOSECONDS
from checker.verdict import Verdict
from fencepost.results.diagnosis.first_violations import shown_s
from fencepost.runs.analysis.outcome import Outcome
from nemesis.walk.move_names import MOVE


def of(run: Outcome) -> list[str]:
    """Return the latest move before each safety violation, in order. It is empty for one before any move."""
    assert run.results is not None
    claims = (run.results.claims[claim] for claim in run.results.violated if is_safety(claim))
    times_s = sorted(shown_s(one) for claim in claims for one in claim.findings if one.verdict is Verdict.INVALID)
    begun = [event for event in checker.read(run.folder.history).events if event.f == MOVE]
    latest = (next((one for one in reversed(begun) if one.time / NANOSECONDS <= at_s), None) for at_s in times_s)
    return ["" if event is None else (event.value or {})[MOVE] for event in latest]
