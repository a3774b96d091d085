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
    availability need no verdict. Nor do they if the lock does not work at all.
    """
    safety_only |= result.unusable

    def counts(failure: Failure) -> bool:
        return not tolerant or failure.tolerated is None

    def gaps_of(case: CaseResult) -> Iterator[Gap]:
        if case.error:
            yield Gap(Exit.HARNESS, case.error, case)
        doubts = (reason for claim, reason in case.doubts.items() if is_safety(claim) or not safety_only)
        yield from (Gap(Exit.UNKNOWN, reason, case) for reason in doubts)

    violated = [failure.violated for failure in result.parts if counts(failure)]
    gaps = [Gap(incomplete, problem) for problem in result.problems]
    gaps += [gap for case in result.runs for gap in gaps_of(case)]
    for one in filter(counts, result.unconfirmed):
        gaps += [
            Gap(Exit.UNKNOWN, f"{one.message}; {UNCONFIRMED}", case) for case in result.cases if case.name in one.cases
        ]
    # Basic checks, and the results of earlier releases, may have only a state.
    listed = {name for one in (*result.parts, *result.unconfirmed) for name in one.cases}
    for case in (one for one in result.cases if not (one.name in listed or one.doubts or one.error)):
        if case.state is State.BROKEN and not result.parts:
            violated += case.claims_in(State.BROKEN) or [case.fault]
        elif case.state in (State.UNKNOWN, State.ERROR):
            gaps.append(Gap(Exit.HARNESS if case.state is State.ERROR else Exit.UNKNOWN, case.reason, case))
    return Decision(tuple(dict.fromkeys(violated)), tuple(gaps))
