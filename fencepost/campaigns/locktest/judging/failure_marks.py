"""Gives a failure of `fencepost test` the marks by which other failures, and later suite runs, recognize its bug."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from checker import Finding
from checker.claims import log_messages, node_exits
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.cases.contention_cases import CONTENTION
from fencepost.campaigns.locktest.judging import root_causes
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import Run
from fencepost.results.bugs import bug_marks
from fencepost.results.bugs.bug_marks import Basis, Mark
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.clusters import Diagnosis
from fencepost.results.lock_test import Failure
from nemesis.kinds import RANDOM


def of_cause(cause: Cause, failure: Failure, blame: Blame, runs: Sequence[Run], *, telling: bool) -> tuple[Mark, ...]:
    """Return the marks of a cause. `blame` is of its example, whose line is `telling` if few bugs would lead there."""
    if cause.claim == log_messages.CLAIM:
        return (bug_marks.of_log_message(cause.ending),)
    if cause.fault and blame.spent_wait is None:  # otherwise the cluster's fault only made a client wait
        return _of_cluster(cause, runs)
    # What a run with several causes shows besides may be another bug.
    marks = list(of_failure(failure, blame, (run.attempt for run in runs if set(run.causes) == {cause})))
    if telling:
        marks.append(Mark(Basis.SYMPTOM, f"{cause.claim} in {_function(failure)}"))
    return tuple(marks)


def of_failure(failure: Failure, blame: Blame, attempts: Iterable[Attempt]) -> tuple[Mark, ...]:
    """Return the marks of a failure's example, and what its other violations in the `attempts` add."""
    marks = list(bug_marks.of_violation(blame, _function(failure)))
    named = failure.mistake and failure.mistake.name
    for attempt in attempts:
        for finding in attempt.violations:
            for mark in bug_marks.of_violation(root_causes.blame_of(attempt, finding)):
                if not any(map(mark.matches, marks)):
                    marks.append(mark if mark.what == named else replace(mark, basis=Basis.ENTAILED))
    return tuple(marks)


def of_search(claim: str, *, safety: bool, faultless: bool = False) -> Mark:
    """Return the mark of a failure in a search. One race violates now this safety claim, now that one."""
    return Mark(Basis.WEAKNESS, "load alone" if faultless else bug_marks.RANDOM_FAULTS, "safety" if safety else claim)


def of_diagnosis(attempt: Attempt, finding: Finding, diagnosis: Diagnosis | None) -> tuple[Mark, ...]:
    """Return the marks that tell a cluster's unsafe bugs apart. The first is that of the diagnosis itself."""
    name, cause = (diagnosis.name, diagnosis.cause) if diagnosis else ("", "")
    same_lock = sorted({other.claim for other in attempt.violations if other.key == finding.key} - {finding.claim})
    return bug_marks.of_diagnosis(finding.claim, name, cause), *(Mark(Basis.CHECK, claim) for claim in same_lock)


def is_repeatable(cause: Cause, example: Run, runs: Sequence[Run]) -> bool:
    """Return whether a rerun repeated the failure, and one of its cases is a script that leaves nothing to chance."""
    cases = (run.attempt.case for run in runs if not run.attempt.case.generated)
    scripted = any(case.event != CONTENTION for case in cases)
    return scripted and example.confirms is not None and cause.fault != RANDOM


def _of_cluster(cause: Cause, runs: Sequence[Run]) -> tuple[Mark, ...]:
    if cause.claim == node_exits.CLAIM:  # only how the node ended tells crashes apart, and that is in the ID
        return ()
    searched = of_search(cause.claim, safety=cause.safety)
    without_faults = of_search(cause.claim, safety=cause.safety, faultless=True)
    if cause.fault == RANDOM:
        return (without_faults if cause.circumstance == root_causes.BEFORE_ANY_FAULT else searched,)
    # A bug that needs no fault shows in a search both before and after its first fault.
    needs_no_fault = cause.faultless or cause.circumstance == root_causes.BEFORE_THE_FAULT
    entailed = (searched, without_faults) if needs_no_fault and cause.safety else (searched,)
    blames = (root_causes.blame_of(run.attempt, run.causes[cause]) for run in runs if cause in run.causes)
    own = (mark for blame in blames for mark in bug_marks.weakness(blame, cause.origin))
    return (*dict.fromkeys(own), *(replace(mark, basis=Basis.ENTAILED) for mark in entailed))


def _function(failure: Failure) -> str:
    return "" if failure.source is None else failure.source.frames[0].function
