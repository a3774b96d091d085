"""Combines the runs of all cases of a `fencepost test` into its result."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from checker import Verdict
from checker.faults.exemptions import RESTART, declaration
from checker.severity import worst_first
from cluster.libraries.adapter_metadata import CLOCKS, SECOND_RELEASE
from cluster.plurals import counted
from fencepost.exits import Exit, worst
from fencepost.libraries.adapter_checks import CheckStatus
from fencepost.locktest import failure_entries, guarantee_states
from fencepost.locktest.case_executor import Attempt
from fencepost.locktest.cases import baseline_cases, request_cases, server_cases, standard_cases
from fencepost.locktest.lock_under_test import LockUnderTest
from fencepost.locktest.results.result import BASICS, CaseResult, LockTestResult, State
from fencepost.locktest.scheduler import Findings, starved
from fencepost.locktest.tolerance import Tolerance
from fencepost.runs.results.caveats import caveats

_REQUEST_ROWS = tuple(fault.row for fault in request_cases.FAULTS)
_ROWS = (baseline_cases.NO_FAULT, *_REQUEST_ROWS, *standard_cases.ROWS, *server_cases.ROWS)
_CHECK_STATES = {CheckStatus.WRONG: State.BROKEN, CheckStatus.UNKNOWN: State.UNKNOWN}
_MISJUDGED = "it was judged by a promise that the lock does not keep"
_UNCONFIRMED = "seen once, but not again with separately started clients (if forking is the cause, use --no-fork)"


def summarize(
    subject: LockUnderTest,
    findings: Findings,
    folder: Path,
    server: str,
    seconds: float,
    ended: Sequence[tuple[Exit, str]],
    tolerance: Tolerance,
) -> LockTestResult:
    """Return the result of a test from its runs.

    `ended` has an exit code and a message for each interrupt or harness failure that ended the test early.
    """
    cases = sorted((_case(one, subject, findings, folder) for one in findings.attempts), key=lambda case: case.name)
    for number, answer in enumerate(findings.basics, 1):
        state = _CHECK_STATES.get(answer.mark, State.HELD)
        cases.append(CaseResult(f"try.{number}", BASICS, answer.tried, state, answer.found))
    failures = failure_entries.entries(findings, folder, subject.adapter.root)
    problems = list(ended) or [(Exit.COVERAGE, gap) for gap in _gaps(subject, findings, cases)]
    incomplete = worst(code for code, _ in problems)
    code = worst([incomplete, *(case.state.exit for case in cases)])
    result = LockTestResult(
        library=subject.adapter.name,
        server=server,
        verdict={Exit.VALID: Verdict.VALID, Exit.VIOLATED: Verdict.INVALID}.get(code, Verdict.UNKNOWN).value,
        exit_code=int(code),
        seconds=round(seconds, 1),
        folder=str(folder),
        guarantees=_table(subject, cases),
        failures=failures,
        problems=[message for _, message in problems],
        notes=list(_notes(findings)),
        protocol={
            one.title: [request.name for request in findings.protocol[one]]
            for one in baseline_cases.situations_of(subject)
            if one in findings.protocol
        },
        cases=cases,
    )
    return tolerance.apply(result, incomplete)


def _case(attempt: Attempt, subject: LockUnderTest, findings: Findings, folder: Path) -> CaseResult:
    state, reason = guarantee_states.state_of(attempt)
    guarantees = guarantee_states.guarantees(attempt)
    if findings.contradiction is not None and (state is not State.HELD or attempt.case.row != baseline_cases.NO_FAULT):
        state, reason, guarantees = State.NOT_EXERCISED, _MISJUDGED, dict.fromkeys(guarantees, State.NOT_EXERCISED)
    unconfirmed = attempt.violated if state is State.BROKEN and not findings.is_confirmed(attempt) else ()
    if unconfirmed:
        state, reason = State.UNKNOWN, f"{reason}; {_UNCONFIRMED}"
        guarantees = {name: State.UNKNOWN if one is State.BROKEN else one for name, one in guarantees.items()}
    case, where = attempt.case, failure_entries.relative(attempt, folder)
    notes = caveats(attempt.outcome.to_dict())
    overlap = state is State.NOT_PROMISED and guarantee_states.notable_overlap(attempt)
    if overlap and case.promised:
        reason += f" ({declaration(RESTART, subject.promises)})"
    return CaseResult(
        case.name,
        case.row,
        case.title,
        state,
        reason,
        guarantees,
        round(attempt.seconds, 1),
        where,
        notes,
        overlap,
        case.optional,
        unconfirmed,
    )


def _table(subject: LockUnderTest, cases: Sequence[CaseResult]) -> dict[str, dict[str, State]]:
    def cell(row: str, claim: str) -> State:
        if claim not in subject.base.checks:
            return State.NOT_PROMISED
        return State.worst(case.guarantees[claim] for case in cases if case.fault == row and claim in case.guarantees)

    claims = sorted({*subject.base.checks, *subject.adapter.unpromised} - {SECOND_RELEASE, CLOCKS}, key=worst_first)
    rows = dict.fromkeys([*_ROWS, *(case.fault for case in cases if case.fault != BASICS)])
    return {row: {claim: cell(row, claim) for claim in claims} for row in rows}


def _gaps(subject: LockUnderTest, findings: Findings, cases: Sequence[CaseResult]) -> Iterator[str]:
    """Yield the reasons why the test is incomplete, such as a kind of fault that never took effect."""
    if (contradiction := findings.contradiction) is not None:
        yield f"the test ended early, because its cases depend on the promise `{contradiction.promise}`"
        return
    if findings.skipped:
        rest = counted(findings.skipped, "more case")
        yield f"a failure without a fault ended the test early; --keep-going runs {rest}"
        return
    if findings.unusable is not None:
        yield findings.unusable
    elif not findings.protocol.get(baseline_cases.ACQUIRE) and subject.networked:
        yield "an acquire sent nothing to the server address given to the adapter, so no request was tested"
    elif not findings.selected:
        yield "no case matches -k"
    for row in _REQUEST_ROWS:
        planned = [case for case in cases if case.fault == row]
        if planned and all(case.state is State.NOT_EXERCISED for case in planned):
            yield f"the fault '{row}' took effect in no case: {planned[0].reason}"


def _notes(findings: Findings) -> Iterator[str]:
    yield from (f"{one.tried}: {one.found}" for one in findings.basics if one.mark is CheckStatus.NOTE)
    for cause, attempt in findings.confirmed.items():
        if any(attempt is one for one in findings.by_cause[cause]):
            yield f"{attempt.case.name} was not repeated on a fresh cluster, so its repro may need several runs"
    if count := sum(starved(one) and not one.violated for one in findings.attempts):
        yield f"the machine was too busy during {counted(count, 'case')}, which can hide a violation; lower --jobs"
