"""Looks up each item of the second opinion in the result of a test."""

import math

from checker.claims.catalog import EXCLUSION
from checker.explain.finding_messages import FINDINGS_MAX
from checker.faults.known_limits import EXIT_ON_LOSS
from fencepost.results.lock_test import State
from fencepost.runs.analysis.stored_run import StoredRun
from tests.fencepost.locktest import second_opinion
from tests.fencepost.locktest.second_opinion import EXIT, HANG, NO_GRANT, NOT_BACK, OUTAGE, OVERLAP, TOKEN

FAILURE, DOUBT, LIMIT, CLEARED = "failure", "doubt", "limit", "cleared by another run"
UNAVAILABLE = "available", "recovery", "progress"
CLAIMS = {
    OVERLAP: EXCLUSION,
    TOKEN: ("fencing",),
    EXIT: ("crashes",),
    NO_GRANT: UNAVAILABLE,
    OUTAGE: UNAVAILABLE,
    HANG: (*UNAVAILABLE, "timely", "errors"),  # it may end in an exception
    NOT_BACK: (*UNAVAILABLE, "crashes"),
}


def items_of(attempt, promises):
    if attempt.history is None:
        return []
    # The live test measured how long the service takes to boot, which a replay cannot.
    recorded_s = StoredRun(attempt.outcome.folder).planned_rules.options.recovery_s_max
    patience_s = max(recorded_s, attempt.case.scenario.recovery_ns / 1e9)
    history = attempt.outcome.folder.history
    return second_opinion.read_silences(history, patience_s=patience_s) + second_opinion.read(
        history,
        permits=promises.permits,
        expires=promises.lease == "ends",
        tokens=promises.tokens != "none" and not promises.several,
        patience_s=patience_s,
    )


def account(item, attempt, result, folder):
    """Return as what the result has an item of this run; None if it lacks the item."""
    claims = CLAIMS[item.kind]
    (row,) = (row for row in result.runs if row.folder == attempt.relative_to(folder))

    def among(findings):
        return any(one.claim in claims and (None in (one.key, item.key) or one.key == item.key) for one in findings)

    def contains(excused):
        same = excused.key == item.key if item.kind == NO_GRANT else set(item.events) & set(excused.events)
        return same and excused.start_s <= item.last_s and item.first_s <= (excused.end_s or math.inf)

    # A claim lists only its first violations.
    cut = sum(finding.claim in claims for finding in attempt.violations) >= FINDINGS_MAX
    if cut or among(attempt.violations):
        if row.disturbed:
            return CLEARED
        if result.parts and row.state is State.BROKEN:
            return FAILURE
        return DOUBT if result.unconfirmed and row.unconfirmed else None
    if among(attempt.doubts):
        if any(claim in row.doubts for claim in claims):
            return DOUBT
        return CLEARED if row in result.reruns else None
    reasons = {excused.limit for claim, excused in attempt.excused if claim in claims and contains(excused)}
    if item.kind == OVERLAP:  # a paused holder can exit only once it is resumed
        exits = (excused for _, excused in attempt.excused if excused.limit == EXIT_ON_LOSS)
        reasons.update(excused.limit for excused in exits if excused.start_s <= item.last_s <= excused.end_s)
    if among(attempt.waived):
        reasons.add(attempt.case.waiver.reason)
    if any(limit.reason in reasons and row.name in limit.cases for limit in result.limits):
        return LIMIT
    # A lock that has already failed need not stay available.
    broken = any(finding.key in (item.key, None) for finding in attempt.violations)
    return FAILURE if item.kind == NO_GRANT and broken and row.state is State.BROKEN else None


def lacking(result, test_state, promises, folder):
    """Return the items that the result lacks, each with its run. `promises` are those of each run's directory."""
    return [
        (run.attempt.outcome.folder.path.name, item)
        for run in test_state.log.runs
        for item in items_of(run.attempt, promises.get(run.attempt.outcome.folder.path))
        if account(item, run.attempt, result, folder) is None
    ]
