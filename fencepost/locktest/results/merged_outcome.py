"""Merges all cases of a `fencepost test` into one result, so that the store, suites and audits treat it as one run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from checker import COVERAGE, Finding, Results, Verdict
from checker.verdict import BELOW_FLOOR, ClaimResult
from cluster.plurals import counted
from fencepost.exits import Exit
from fencepost.locktest.results.result import BASICS, LockTestResult, State
from fencepost.locktest.results.verdict import Decision, decide

_VERDICTS = {State.BROKEN: Verdict.INVALID, State.UNKNOWN: Verdict.UNKNOWN, State.HELD: Verdict.VALID}
_NOT_ADDITIVE = ("nodes_with_clients", "fault_kinds")


def merged(test: LockTestResult, runs: Sequence[Results]) -> Results:
    """Combine the results of all runs of a `fencepost test` into one `Results`, with the test's own verdict.

    Each claim's `judged` and `exempted` figures count test cases.
    """
    decision = decide(test)
    stated = (*test.claims, *(claim for case in test.runs for claim in case.claims_in(State.BROKEN)), BASICS)
    claims = {claim: _claim(test, claim) for claim in stated} | {COVERAGE: _coverage(decision)}
    operations: Counter[str] = Counter(ok=0, fail=0, info=0)
    coverage: Counter[str] = Counter()
    for run in runs:
        operations.update(run.operations)
        coverage.update({name: count for name, count in run.coverage.items() if name not in _NOT_ADDITIVE})
    skipped = sum(case.state is State.NOT_EXERCISED for case in test.cases)
    warnings = (*test.caveats, *test.notes, *([f"{counted(skipped, 'case')} not exercised"] if skipped else []))
    return Results(claims, dict(operations), dict(coverage), sum(run.seconds for run in runs), warnings)


def _coverage(decision: Decision) -> ClaimResult:
    """Return the gaps that no claim shows. They do not outrank an unknown claim, as in the decision."""
    data = {} if decision.exit_code is Exit.UNKNOWN else {"kind": BELOW_FLOOR, "demand": "faults"}
    gaps = (gap for gap in decision.gaps if gap.code is not Exit.UNKNOWN)
    findings = tuple(Finding(COVERAGE, Verdict.UNKNOWN, gap.reason, data=data) for gap in gaps)
    return ClaimResult(Verdict.UNKNOWN if findings else Verdict.VALID, findings)


def _claim(test: LockTestResult, claim: str) -> ClaimResult:
    states = [(case, case.state if case.fault == claim else case.guarantees.get(claim)) for case in test.cases]
    states += [(case, State.UNKNOWN) for case in test.reruns if claim in case.doubts]
    if all(state is not State.BROKEN for _, state in states):  # a rerun can show a second, lesser violation
        states += [
            (one, State.BROKEN) for one in test.reruns if claim in one.claims_in(State.BROKEN) and not one.disturbed
        ]
    judged = [(case, _VERDICTS[state]) for case, state in states if state is not None and state in _VERDICTS]
    findings = [
        Finding(claim, verdict, f"{case.title}: {case.reason}")
        for case, verdict in judged
        if verdict is not Verdict.VALID
    ]
    return ClaimResult(
        Verdict.worst(verdict for _, verdict in judged),
        tuple(sorted(findings, key=lambda finding: finding.verdict is not Verdict.INVALID)),
        judged=len(judged),
        exempted=dict(Counter(f"not promised: {case.fault}" for case, state in states if state is State.NOT_PROMISED)),
    )
