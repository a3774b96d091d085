"""Converts the checker's verdicts on one test case to states such as held, broken or not promised."""

from __future__ import annotations

import re

from checker import COVERAGE, Finding, Verdict
from checker.claims.catalog import EXCLUSION
from checker.faults.exemptions import STATE_LOSSES
from checker.severity import worst_first
from checker.verdict import ASSUMPTION_BROKEN, ClaimResult
from cluster.libraries.call_options import FORK
from fencepost.locktest.case_executor import Attempt
from fencepost.locktest.cases.case_scenario import KEY
from fencepost.locktest.results.result import State
from nemesis.kinds import CLIENT_CLOCK, CLOCK

#: Kinds of `unknown` that follow from the lock's own terms: it never expires, or relies on the server's clock.
_BY_DESIGN = ("held-forever", ASSUMPTION_BROKEN)


def guarantees(attempt: Attempt) -> dict[str, State]:
    results = attempt.outcome.results
    if results is None:
        return {}
    whole = attempt.outcome.failure is None and not results.below_floor
    states = {
        name: _state(name, claim, attempt.case.promised) if whole or name in results.violated else State.NOT_EXERCISED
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


def notable_overlap(attempt: Attempt) -> bool:
    """Return whether a run had too many holders for a reason that not nearly every lock shares.

    Nearly every lock yields to a shifted clock, to a holder that is cut off past its lease, and to a fork.
    """
    results, scenario = attempt.outcome.results, attempt.case.scenario
    if results is None:
        return False
    if any(fault.fault in (CLOCK, CLIENT_CLOCK) for fault in scenario.nemesis):
        return False
    if any(step.do == FORK or step.child for step in scenario.workload.steps or ()):
        return False
    claims = (results.claims[name] for name in EXCLUSION if name in results.claims)
    return any(one.verdict is Verdict.INVALID or any(map(one.exempted.get, STATE_LOSSES)) for one in claims)


def headline(finding: Finding) -> str:
    """Return a finding's first line without the key, whose name means nothing to the user."""
    line = finding.message.partition("\n")[0].removeprefix(f"key {finding.key!r}: ")
    return re.sub(rf"(?<!\S){re.escape(finding.key)}(?![\w-])", "the lock", line) if finding.key else line
