"""Decides a `fencepost test`. The command, suites, audits and pytest all take their answer from `decide`.

A violation fails the test unless its own signature is tolerated. Tolerance leaves every doubt and gap in place.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from checker import Verdict
from checker.severity import is_safety
from fencepost.exits import Exit, worst
from fencepost.locktest.results.result import UNCONFIRMED, CaseResult, Failure, LockTestResult, State

_UNDECIDED = {State.UNKNOWN: Exit.UNKNOWN, State.ERROR: Exit.HARNESS}


class Gap(NamedTuple):
    """A reason why a test has no verdict. `case` is None if it concerns the whole test."""

    code: Exit
    reason: str
    case: CaseResult | None = None


class Decision(NamedTuple):
    """The claims that a test found violated, and what keeps it from passing otherwise."""

    violated: tuple[str, ...]
    gaps: tuple[Gap, ...]

    @property
    def exit_code(self) -> Exit:
        return Exit.VIOLATED if self.violated else worst(gap.code for gap in self.gaps)

    @property
    def verdict(self) -> Verdict:
        return {Exit.VALID: Verdict.VALID, Exit.VIOLATED: Verdict.INVALID}.get(self.exit_code, Verdict.UNKNOWN)


def decide(
    result: LockTestResult, incomplete: Exit = Exit.COVERAGE, *, tolerant: bool = False, safety_only: bool = False
) -> Decision:
    """Return the decision on a test's runs. `incomplete` is the exit code for the result's `problems`.

    A `tolerant` decision leaves out the failures that are marked as tolerated. With `safety_only`, the claims about
    availability need no verdict. The same holds if the lock does not work at all.
    """

    def counts(failure: Failure) -> bool:
        return not tolerant or failure.tolerated is None

    violated = [failure.violated for failure in result.parts if counts(failure)]
    gaps = [Gap(incomplete, problem) for problem in result.problems]
    for case in result.runs:
        gaps += _open_questions(case, safety_only=safety_only or result.unusable)
    for failure in filter(counts, result.unconfirmed):
        cases = (case for case in result.cases if case.name in failure.cases)
        gaps += (Gap(Exit.UNKNOWN, f"{failure.message}; {UNCONFIRMED}", case) for case in cases)
    for case in _with_only_a_state(result):
        if case.state is State.BROKEN and not result.parts:
            violated += case.claims_in(State.BROKEN) or [case.fault]
        elif case.state in _UNDECIDED:
            gaps.append(Gap(_UNDECIDED[case.state], case.reason, case))
    return Decision(tuple(dict.fromkeys(violated)), tuple(gaps))


def _open_questions(case: CaseResult, *, safety_only: bool) -> Iterator[Gap]:
    if case.error:
        yield Gap(Exit.HARNESS, case.error, case)
    for claim, reason in case.doubts.items():
        if is_safety(claim) or not safety_only:
            yield Gap(Exit.UNKNOWN, reason, case)


def _with_only_a_state(result: LockTestResult) -> list[CaseResult]:
    """Return the cases without a failure, doubt or error, as basic checks and those of earlier releases can be."""
    in_failures = {name for failure in (*result.parts, *result.unconfirmed) for name in failure.cases}
    return [case for case in result.cases if not (case.name in in_failures or case.doubts or case.error)]
