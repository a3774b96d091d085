"""Converts the checker's verdicts on one test case to states such as held, broken or not promised."""

from __future__ import annotations

import re
from collections import Counter

from checker import COVERAGE, Finding, Verdict
from checker.claims.catalog import EXCLUSION
from checker.faults.exemptions import SERVER_CLOCK, is_usual
from checker.severity import worst_first
from checker.verdict import ASSUMPTION_BROKEN, ClaimResult
from fencepost.locktest.attempt import Attempt
from fencepost.locktest.cases.case_scenario import KEY
from fencepost.locktest.results.result import State

#: Kinds of `unknown` that follow from the lock's own terms: it never expires, or relies on the server's clock.
_BY_DESIGN = ("held-forever", ASSUMPTION_BROKEN)


def guarantees(attempt: Attempt) -> dict[str, State]:
    results = attempt.outcome.results
    if results is None:
        return {}
    whole = attempt.outcome.failure is None and not results.below_floor
    states = {
        name: _state(name, claim, name not in attempt.case.waiver.claims)
        if whole or name in results.violated
        else State.NOT_EXERCISED
        for name, claim in results.claims.items()
        if name != COVERAGE
    }
    questions = (step for step in attempt.case.scenario.workload.steps or () if step.do in ("lost", "renew"))
    if states.get("told") is State.HELD and not any(step.key == KEY for step in questions):
        states["told"] = State.NOT_EXERCISED  # only the warm-up asked
    if attempt.unmet is not None:
        return {name: State.NOT_EXERCISED if state is State.HELD else state for name, state in states.items()}
    return states


def _state(name: str, claim: ClaimResult, promised: bool) -> State:
    if claim.verdict is Verdict.INVALID:
        return State.BROKEN if promised else State.NOT_PROMISED
    if claim.verdict is Verdict.UNKNOWN:
        by_design = all(one.data.get("kind") in _BY_DESIGN for one in claim.findings if one.verdict is Verdict.UNKNOWN)
        return State.NOT_PROMISED if (claim.findings and by_design) or not promised else State.UNKNOWN
    # The exemptions of an exclusion claim are real overlaps. Those of others only count calls that a fault disturbed.
    if claim.verdict is Verdict.NOT_PROMISED or (name in EXCLUSION and any(claim.exempted.values())):
        return State.NOT_PROMISED
    return State.HELD if claim.verdict is Verdict.VALID else State.NOT_EXERCISED


def state_of(attempt: Attempt) -> tuple[State, str]:
    """Return a case's overall state, and the reason for it unless the state is `held`."""
    outcome = attempt.outcome
    results = outcome.results
    if results is None or (outcome.failure is not None and not results.violated):
        return State.ERROR, outcome.failure or "nothing was recorded"
    if results.below_floor and not results.violated:
        return State.NOT_EXERCISED, results.below_floor[0]
    states = guarantees(attempt)
    state = State.worst(states.values())
    if state in (State.HELD, State.NOT_EXERCISED):
        return state, "" if state is State.HELD else attempt.unmet or "no claim was exercised"
    claim = results.claims[next(name for name in sorted(states, key=worst_first) if states[name] is state)]
    reasons = (headline(one) for one in claim.findings if one.verdict is not Verdict.VALID)
    return state, next(reasons, f"two clients held the lock; exempted: {', '.join(claim.exempted)}")


def was_missed(attempt: Attempt) -> bool:
    """Return whether a run does not show its case: a fault or an event did not take place, or nothing was judged."""
    return attempt.unmet is not None or state_of(attempt)[0] is State.NOT_EXERCISED


def overlaps(attempt: Attempt) -> dict[str, int]:
    """Return how often a run had too many holders without that being a failure, by reason."""
    results, waiver = attempt.outcome.results, attempt.case.waiver
    reasons: Counter[str] = Counter()
    for name in EXCLUSION:
        if results is not None and (claim := results.claims.get(name)) is not None:
            reasons.update(claim.exempted)
            for one in claim.findings:
                if one.verdict is not Verdict.VALID and name in waiver.claims:
                    reasons[waiver.reason] += 1
                elif one.data.get("kind") == ASSUMPTION_BROKEN:
                    reasons[SERVER_CLOCK] += 1
    return dict(+reasons)


def notable_overlaps(attempt: Attempt) -> list[str]:
    """Return the reasons of a run's `overlaps` that not nearly every lock shares."""
    waiver = attempt.case.waiver
    return [one for one in overlaps(attempt) if not (is_usual(one) or (one == waiver.reason and waiver.usual))]


def headline(finding: Finding) -> str:
    """Return a finding's first line without the key, whose name means nothing to the user."""
    line = finding.message.partition("\n")[0].removeprefix(f"key {finding.key!r}: ")
    return re.sub(rf"(?<!\S){re.escape(finding.key)}(?![\w-])", "the lock", line) if finding.key else line
