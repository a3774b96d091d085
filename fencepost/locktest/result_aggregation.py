"""Derives the result of a `fencepost test` from the list of its runs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import replace

from checker.claims.catalog import EXCLUSION
from checker.faults.exemptions import declaration
from checker.severity import is_safety, worst_first
from cluster.libraries.adapter_metadata import CLOCKS, SECOND_RELEASE
from cluster.plurals import counted
from fencepost.exits import Exit, worst
from fencepost.libraries.adapter_checks import CheckStatus
from fencepost.locktest import failure_entries, guarantee_states
from fencepost.locktest.attempt import Attempt
from fencepost.locktest.cases import baseline_cases, request_cases, server_cases, standard_cases
from fencepost.locktest.cases.case_scenario import EVERY_CLAIM, Case
from fencepost.locktest.lock_under_test import LockUnderTest
from fencepost.locktest.results.result import BASICS, UNCONFIRMED, CaseResult, LockTestResult, State
from fencepost.locktest.results.verdict import decide
from fencepost.locktest.run_log import BasicCheck, Findings, Run
from fencepost.locktest.scheduler import starved
from fencepost.locktest.tolerance import Tolerance
from fencepost.runs.results.caveats import caveats

_REQUEST_ROWS = tuple(fault.row for fault in request_cases.FAULTS)
_ROWS = (baseline_cases.NO_FAULT, *_REQUEST_ROWS, *standard_cases.ROWS, *server_cases.ROWS)
_MISJUDGED = "it was judged by a promise that the lock does not keep"
#: A busy machine spoils many runs alike.
DOUBTS_SHOWN = 3
_DISTURBED = (
    "clients of one lock end the grants of other locks that have a longer lease, or whose clients have another clock;"
    " the cases that this broke were run again, each on a server of its own"
)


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
    cases, reruns = _cases(subject, findings, folder)
    failures, unconfirmed = failure_entries.entries(findings, folder, subject.adapter.root)
    missing = dict(_unexercised_rows(findings))
    problems = list(ended) or [(Exit.COVERAGE, gap) for gap in _gaps(subject, findings, cases, missing)]
    result = LockTestResult(
        library=subject.adapter.name,
        server=server,
        verdict="",
        exit_code=0,
        seconds=round(seconds, 1),
        folder=str(folder),
        guarantees=_table(subject, cases, missing),
        failures=failures,
        problems=[message for _, message in problems],
        notes=list(_notes(findings, reruns)),
        protocol={
            one.title: [request.name for request in findings.protocol[one]]
            for one in baseline_cases.situations_of(subject)
            if one in findings.protocol
        },
        cases=cases,
        reruns=reruns,
        unconfirmed=unconfirmed,
        skipped=findings.skipped if findings.contradiction is None else 0,
        left_out={row: [case.name for case in cases] for row, cases in _left_out(findings).items()},
    )
    result, incomplete = tolerance.apply(result), worst(code for code, _ in problems)
    code = decide(result, incomplete, tolerant=True, safety_only=tolerance.safety_only).exit_code
    return replace(result, verdict=decide(result, incomplete).verdict.value, exit_code=int(code))


def _cases(subject: LockUnderTest, findings: Findings, folder: Path) -> tuple[list[CaseResult], list[CaseResult]]:
    """Return the results of the runs that decide the test, and those of the others."""
    latest, disturbed = findings.latest, findings.disturbed_runs()
    shown = {cause for run in latest for cause in run.causes}
    cases, reruns = list[CaseResult](), list[CaseResult]()
    for run in findings.runs:
        result = _case(run, subject, findings, folder)
        if run in disturbed:
            reruns.append(replace(result, disturbed=True))
        else:  # a rerun that shows something new is as good as a first run
            (cases if run in latest or not shown.issuperset(run.causes) else reruns).append(result)
    cases.sort(key=lambda case: case.name)
    return [*cases, *(_check(one, findings) for one in findings.basics)], reruns


def _case(run: Run, subject: LockUnderTest, findings: Findings, folder: Path) -> CaseResult:
    attempt, case = run.attempt, run.attempt.case
    state, reason = guarantee_states.state_of(attempt)
    guarantees = guarantee_states.guarantees(attempt)
    doubted = [cause.claim for cause in run.causes if not findings.is_confirmed(cause)]
    if findings.contradiction is not None and (state is not State.HELD or case.row != baseline_cases.NO_FAULT):
        state, reason, guarantees = State.NOT_EXERCISED, _MISJUDGED, dict.fromkeys(guarantees, State.NOT_EXERCISED)
        doubted = []
    elif doubted and len(doubted) == len(run.causes):
        doubted = [claim for claim, one in guarantees.items() if one is State.BROKEN]  # with their consequences
        state, reason = State.UNKNOWN, f"{reason}; {UNCONFIRMED}"
    guarantees |= dict.fromkeys(doubted, State.UNKNOWN)
    result = CaseResult(
        case.name,
        case.row,
        case.title,
        state,
        reason,
        guarantees,
        round(attempt.seconds, 1),
        failure_entries.relative(attempt, folder),
        caveats(attempt.outcome.to_dict()),
        optional=case.optional,
        unconfirmed=tuple(dict.fromkeys(doubted)),
    )
    if findings.contradiction is not None:
        return result
    notable = guarantee_states.notable_overlaps(attempt)
    if notable and state is State.NOT_PROMISED and case.waiver.reason not in notable:
        result = replace(result, reason=f"{reason} ({declaration(notable[0], subject.promises)})")
    waived = tuple(claim for claim in attempt.violated if claim in case.waiver.claims and is_safety(claim))
    return replace(result, overlap=bool(notable), exempted=guarantee_states.overlaps(attempt), waived=waived)


def _check(check: BasicCheck, findings: Findings) -> CaseResult:
    answer = check.answer
    result = CaseResult(check.name, BASICS, answer.tried, State.HELD, answer.found)
    if check.confirmed:
        return replace(result, state=State.BROKEN)
    if failure_entries.counts(check, findings):
        reason = f"{answer.found}; {UNCONFIRMED}"
        return replace(result, state=State.UNKNOWN, reason=reason, unconfirmed=(answer.claim,))
    if check.wrong:
        return replace(result, reason="")
    return replace(result, state=State.UNKNOWN) if answer.mark is CheckStatus.UNKNOWN else result


def _table(subject: LockUnderTest, cases: Sequence[CaseResult], missing: dict[str, str]) -> dict[str, dict[str, State]]:
    def cell(row: str, claim: str) -> State:
        if claim not in subject.base.checks:
            return State.NOT_PROMISED
        state = State.worst(case.guarantees[claim] for case in cases if case.fault == row and claim in case.guarantees)
        return State.NOT_EXERCISED if state is State.HELD and row in missing else state

    claims = sorted({*subject.base.checks, *subject.adapter.unpromised} - {SECOND_RELEASE, CLOCKS}, key=worst_first)
    rows = dict.fromkeys([*_ROWS, *(case.fault for case in cases if case.fault != BASICS)])
    return {row: {claim: cell(row, claim) for claim in claims} for row in rows}


def _unexercised_rows(findings: Findings) -> Iterator[tuple[str, str]]:
    """Yield each row that shows nothing, and why: none of its cases happened, or an essential one did not."""
    rows: dict[str, list[Attempt]] = {}
    left_out = _left_out(findings)
    for attempt in findings.attempts:
        rows.setdefault(attempt.case.row, []).append(attempt)
    for row, attempts in rows.items():
        missed = [one for one in attempts if guarantee_states.was_missed(one)]
        needed = [one for one in missed if not one.case.optional and one.case.waiver.claims != EVERY_CLAIM]
        essential = [one for one in needed if one.case.essential]
        for one in (essential or (needed if len(missed) == len(attempts) else []))[:1]:
            reason = one.unmet or guarantee_states.state_of(one)[1]
            yield row, f"'{row}' was not exercised: when {one.case.title}, {reason}"
        if not any(one.case.essential for one in attempts):
            for case in [one for one in left_out.get(row, ()) if one.essential][:1]:
                yield row, f"'{row}' was not exercised: {case.name} was left out"


def _left_out(findings: Findings) -> dict[str, list[Case]]:
    """Return the cases that were worth running when the test ended, by row."""
    rows: dict[str, list[Case]] = {}
    pointless = findings.contradiction is not None or findings.unusable is not None
    for case in () if pointless else findings.agenda.open.values():
        rows.setdefault(case.row, []).append(case)
    return rows


def _gaps(
    subject: LockUnderTest, findings: Findings, cases: Sequence[CaseResult], missing: dict[str, str]
) -> Iterator[str]:
    """Yield the reasons why the test is incomplete, such as a kind of fault that never took effect."""
    if (contradiction := findings.contradiction) is not None:
        yield f"the test ended early, because its cases depend on the promise `{contradiction.promise}`"
        return
    states = (state for case in cases for claim, state in case.guarantees.items() if claim in EXCLUSION)
    traces = {one.name for one in findings.protocol}
    if findings.unusable is not None:
        yield findings.unusable
        return
    if not findings.protocol.get(baseline_cases.ACQUIRE) and subject.networked:
        yield "an acquire sent nothing to the server address given to the adapter, so no request was tested"
    elif not findings.selected:
        yield "no case matches -k"
    elif _left_out(findings) and not any(subject.spec.selects(case.name) for case in cases if case.name not in traces):
        yield "the time was up before any selected case had ended"
    elif not missing and set(states) <= {State.NOT_EXERCISED, State.NOT_PROMISED}:
        yield "no case showed whether the lock excludes other clients"
    yield from missing.values()
    for case in (run.attempt.case for run in findings.runs if not run.attempt.case.waiver.proven):
        yield f"two clients held the lock when {case.title}, which only {case.waiver.reason} would explain"


def _notes(findings: Findings, reruns: Sequence[CaseResult]) -> Iterator[str]:
    for check in findings.basics:
        if check.answer.mark is CheckStatus.NOTE:
            yield f"{check.answer.tried}: {check.answer.found}"
        elif check.wrong and not failure_entries.counts(check, findings):
            yield f"{check.answer.tried}: {check.answer.found}; but not in a second round, on a server of its own"
    yield from findings.notes
    if left_out := _left_out(findings):
        yield "left out: " + ", ".join(f"{row} ({len(cases)})" for row, cases in left_out.items())
    if findings.disturbed:
        yield _DISTURBED
    if findings.skipped and findings.contradiction is None:
        yield f"{counted(findings.skipped, 'case')} would only repeat a failure without a fault; --keep-going runs them"
    doubtful = [rerun for rerun in reruns if rerun.doubts_safety]
    for rerun in doubtful[:DOUBTS_SHOWN]:
        yield f"{rerun.title}: one run has no verdict ({rerun.folder}): {rerun.reason}"
    if others := doubtful[DOUBTS_SHOWN:]:
        yield f"no verdict in {counted(len(others), 'more run')} either; `reruns` in test.json has them all"
    proofs = (run for run in findings.runs if run.conclusive and any(cause.proves_itself for cause in run.causes))
    for run in proofs:
        if not any(map(findings.confirmation, run.causes)):
            damage = f"; or the cause is damage from an earlier case on its cluster: {', '.join(run.earlier)}"
            unrepeated = f"{run.name} was not repeated on a fresh cluster, so its repro may need several runs"
            yield unrepeated + damage * bool(run.earlier)
    if count := sum(starved(one) and not one.violated for one in findings.attempts):
        yield f"the machine was too busy during {counted(count, 'case')}, which can hide a violation; lower --jobs"
