"""Decides a `fencepost test`. The command, suites, audits and pytest all take their answer from `decide`.

1. A violation fails the test unless its own signature is tolerated. One that no rerun repeated leaves it unknown.
2. Tolerance covers violations only. What a run left undecided, and what did not run, stays a gap.
3. A violation that a promise waives, or that other cases caused, is no failure. The result's summary counts it.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from checker import Verdict
from checker.severity import is_safety
from fencepost.exits import Exit, worst
from fencepost.locktest.results.result import CaseResult, Failure, LockTestResult, State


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
    availability need no verdict.
    """

    def counts(failure: Failure) -> bool:
        return not tolerant or failure.tolerated is None

    def is_excused(case: CaseResult, failures: list[Failure]) -> bool:
        own = [one for one in failures if case.name in one.cases]
        return bool(own) and not any(map(counts, own))

    def gaps_of(case: CaseResult) -> Iterator[Gap]:
        undecided = [claim for claim in case.claims_in(State.UNKNOWN) if claim not in case.unconfirmed]
        if case.state is State.BROKEN or case.unconfirmed:  # such a run ends early, before availability is shown
            if unsafe := [claim for claim in undecided if is_safety(claim)]:
                yield Gap(Exit.UNKNOWN, f"no verdict on {', '.join(unsafe)}", case)
            if case.unconfirmed and not is_excused(case, result.unconfirmed):
                yield Gap(Exit.UNKNOWN, case.reason, case)
        elif case.state is State.ERROR:
            yield Gap(Exit.HARNESS, case.reason, case)
        elif case.state is State.UNKNOWN and not (safety_only and undecided and not any(map(is_safety, undecided))):
            yield Gap(Exit.UNKNOWN, case.reason, case)

    violated = [failure.violated for failure in result.parts if counts(failure)]
    for case in result.cases:
        if not is_excused(case, result.parts):
            violated += case.claims_in(State.BROKEN) or [case.fault] * (case.state is State.BROKEN and not result.parts)
    gaps = [Gap(incomplete, problem) for problem in result.problems]
    gaps += [gap for case in result.cases for gap in gaps_of(case)]
    return Decision(tuple(dict.fromkeys(violated)), tuple(gaps))
