"""Derives the result of a `fencepost test` from the list of its runs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import replace

from checker.claims.catalog import EXCLUSION
from checker.faults.known_limits import LIMITS, declaration
from checker.severity import is_safety, worst_first
from cluster.libraries.adapter_metadata import CLOCKS, SECOND_RELEASE
from cluster.plurals import counted
from fencepost.exits import Exit, worst
from fencepost.libraries.adapter_checks import CheckStatus
from fencepost.locktest.cases import baseline_cases, request_cases, server_cases, standard_cases
from fencepost.locktest.cases.case_scenario import Case
from fencepost.locktest.judging import confirmation, doubts, failure_entries
from fencepost.locktest.judging.attempt import Attempt, headline
from fencepost.locktest.judging.omissions import Omissions
from fencepost.locktest.judging.run_log import BasicCheck, Run, RunLog
from fencepost.locktest.judging.tolerance import Tolerance
from fencepost.locktest.lock_under_test import LockUnderTest
from fencepost.locktest.results.result import BASICS, UNCONFIRMED, CaseResult, KnownLimit, LockTestResult, State
from fencepost.locktest.results.verdict import decide
from fencepost.runs.results.caveats import caveats
from fencepost.scenario.adapters import wall_clock_limit


def summarize(
    subject: LockUnderTest,
    log: RunLog,
    omissions: Omissions,
    folder: Path,
    server: str,
    seconds: float,
    ended: Sequence[tuple[Exit, str]],
    tolerance: Tolerance,
) -> LockTestResult:
    """Return the result of a test from its runs.

    `ended` has an exit code and a message for each interrupt or harness failure that ended the test early.
    """
    representatives = confirmation.representative_runs(log)
    disturbed = confirmation.disturbed_runs(log)
    runs = {run: _case(run, subject, log, folder, disturbed=run in disturbed) for run in log.runs}
    cases = sorted(map(runs.pop, representatives), key=lambda case: case.name)
    cases += (_check(one, log) for one in log.basics)
    failures, unconfirmed = failure_entries.entries(log, folder, subject.adapter.root)
    failed = (one for one in runs.values() if one.state is State.BROKEN and not one.disturbed)
    # A search has deleted most of its periods, and reports its gaps from its own totals.
    missing = {} if subject.spec.search else dict(_unexercised_rows(log, omissions))
    problems = list(ended) or [(Exit.COVERAGE, gap) for gap in _gaps(subject, log, omissions, cases, missing)]
    result = LockTestResult(
        library=subject.adapter.name,
        server=server,
        verdict="",
        exit_code=0,
        seconds=round(seconds, 1),
        folder=str(folder),
        guarantees=_table(subject, [*cases, *failed], missing),
        failures=failures,
        problems=[message for _, message in problems],
        notes=list(_notes(subject, log, omissions)),
        protocol={
            one.title: [request.name for request in log.protocol[one]]
            for one in baseline_cases.situations_of(subject)
            if one in log.protocol
        },
        cases=cases,
        reruns=list(runs.values()),
        unconfirmed=unconfirmed,
        unsupported=tuple(sorted(omissions.unsupported)),
        not_tested={row: reason for row, (reason, _) in omissions.impossible.items()},
        unusable=omissions.unusable is not None,
        explored=log.forgotten,
        only=subject.spec.only,
        limits=_known_limits(subject, log),
        left_out={row: [case.name for case in cases] for row, cases in _left_out(log, omissions).items()},
    )
    result = tolerance.apply(result)
    incomplete = worst(code for code, _ in problems)
    code = decide(result, incomplete, tolerant=True, safety_only=tolerance.safety_only).exit_code
    return replace(result, verdict=decide(result, incomplete).verdict.value, exit_code=int(code), summary="")


def _case(run: Run, subject: LockUnderTest, log: RunLog, folder: Path, *, disturbed: bool) -> CaseResult:
    attempt = run.attempt
    case = run.attempt.case
    state = attempt.state
    reason = attempt.reason
    doubted = [cause.claim for cause in run.causes if not (disturbed or confirmation.is_confirmed(log, cause))]
    if doubted and len(doubted) == len(run.causes):
        doubted = [one.claim for one in attempt.violations]  # with their consequences
        state = State.UNKNOWN
        reason = f"{reason}; {UNCONFIRMED}"
    return CaseResult(
        case.name,
        case.row,
        case.title,
        state,
        reason,
        attempt.guarantees | dict.fromkeys(doubted, State.UNKNOWN),
        round(attempt.seconds, 1),
        attempt.relative_to(folder),
        caveats(attempt.outcome.to_dict()),
        overlap=not all(_limit(one, case, subject).usual for one in attempt.overlaps),
        optional=case.optional,
        unconfirmed=tuple(dict.fromkeys(doubted)),
        exempted=attempt.overlaps,
        waived=tuple(dict.fromkeys(claim for claim, _ in attempt.limits if is_safety(claim))),
        disturbed=disturbed,
        doubts={one.claim: headline(one) for one in reversed(doubts.unsettled(log, run))},
        error=doubts.lasting_error(log, run),
        starved=attempt.starved and state in (State.HELD, State.NOT_PROMISED),
    )


def _limit(reason: str, case: Case, subject: LockUnderTest) -> KnownLimit:
    if reason != case.waiver.reason:
        limit = LIMITS[reason]
        declared = declaration(reason, subject.promises, wall_clock_limit(subject.base))
        remedy = f"declare {limit.promise} in `promises` to make this a failure" if limit.promise else ""
        return KnownLimit(reason, declared, remedy, limit.usual)
    promise = case.waiver.promise
    usual = case.waiver.usual
    if promise in subject.adapter.unpromised and (promise != CLOCKS or subject.networked):  # one machine has one clock
        declared = f"the adapter lists {promise} as unpromised"
        return KnownLimit(reason, declared, "remove it to make this a failure", usual)
    if promise in ("", CLOCKS):
        return KnownLimit(reason, "Fencepost requires no more in this case", "", usual)
    return KnownLimit(reason, f"the lock does not declare {promise}", "declare it to make this a failure", usual)


def _known_limits(subject: LockUnderTest, log: RunLog) -> list[KnownLimit]:
    limits: dict[str, KnownLimit] = {}
    for attempt in (run.attempt for run in log.runs):
        for claim, reason in dict.fromkeys(attempt.limits):
            one = limits.get(reason) or _limit(reason, attempt.case, subject)
            of_lease = claim in EXCLUSION and reason in LIMITS and not LIMITS[reason].promise
            if of_lease and (lease := log.observed.get("lease")):
                one = replace(one, declared=f"the lock behaves like one with lease: {lease}")
            claims = sorted({*one.claims, claim}, key=worst_first)
            cases = sorted({*one.cases, attempt.case.name})
            limits[reason] = replace(one, claims=tuple(claims), cases=tuple(cases))
    if forked := log.forked:
        reason = "clients forked after the import"
        declared = "the lock does not declare safe_for: [fork]"
        claims = sorted({cause.claim for run in forked for cause in run.causes}, key=worst_first)
        remedy = "declare it to make this a failure, or use --no-fork"
        cases = sorted({run.name for run in forked})
        limits[reason] = KnownLimit(reason, declared, remedy, False, tuple(claims), tuple(cases))
    return [limits[reason] for reason in sorted(limits)]


def _check(check: BasicCheck, log: RunLog) -> CaseResult:
    answer = check.answer
    result = CaseResult(check.name, BASICS, answer.tried, State.HELD, answer.found)
    if check.confirmed:
        return replace(result, state=State.BROKEN)
    if confirmation.is_violation(log, check):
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
    rows = [baseline_cases.NO_FAULT, *(fault.row for fault in request_cases.FAULTS), *standard_cases.ROWS]
    rows += [*server_cases.ROWS, *(case.fault for case in cases if case.fault != BASICS)]
    if subject.spec.search is not None:
        rows = [case.fault for case in cases]
    return {row: {claim: cell(row, claim) for claim in claims} for row in dict.fromkeys(rows)}


def _unexercised_rows(log: RunLog, omissions: Omissions) -> Iterator[tuple[str, str]]:
    """Yield each untested row, and why: no case happened, an essential one did not, or a miss is unexplained."""
    left_out = _left_out(log, omissions)
    rows: dict[str, list[Attempt]] = {row: [] for row in left_out}
    for run in confirmation.representative_runs(log):
        rows.setdefault(run.attempt.case.row, []).append(run.attempt)
    for row, attempts in rows.items():
        missed = [one for one in attempts if one.gap and not one.error]
        for one in missed:
            if one.case.unpromised or not one.case.waiver.claims.isdisjoint(EXCLUSION):
                continue
            needed = not one.case.optional and (one.case.essential or len(missed) == len(attempts))
            if needed or one.unexplained:
                yield row, f"'{row}' was not tested: when {one.case.title}, {one.gap}"
                break
        if not any(one.case.essential for one in attempts):
            for case in [one for one in left_out.get(row, ()) if one.essential][:1]:
                yield row, f"'{row}' was not tested: {case.name} was left out"


def _left_out(log: RunLog, omissions: Omissions) -> dict[str, list[Case]]:
    """Return the cases that did not run, by row."""
    rows: dict[str, list[Case]] = {}
    cases = {case.name: case for case, _, _ in omissions.not_run} | omissions.unfinished
    for case in (case for name, case in cases.items() if not log.of(name)):
        rows.setdefault(case.row, []).append(case)
    return rows


def _gaps(
    subject: LockUnderTest, log: RunLog, omissions: Omissions, cases: Sequence[CaseResult], missing: dict[str, str]
) -> Iterator[str]:
    """Yield the reasons why the test is incomplete, such as a kind of fault that never took effect."""
    states = (state for case in cases for claim, state in case.guarantees.items() if claim in EXCLUSION)
    traces = {one.name for one in log.protocol}
    if omissions.unusable is not None:
        yield f"the lock does not work without faults: {omissions.unusable}"
        return
    if subject.spec.search is None and subject.networked and not log.protocol.get(baseline_cases.ACQUIRE):
        yield "an acquire sent nothing to the server address given to the adapter, so no request was tested"
    elif not omissions.selected:
        yield "no case matches -k"
    elif omissions.unfinished and not any(subject.spec.selects(case.name) for case in cases if case.name not in traces):
        yield "the time was up before any selected case had ended"
    elif not missing and set(states) <= {State.NOT_EXERCISED, State.NOT_PROMISED}:
        yield "no case showed whether the lock excludes other clients"
    yield from missing.values()
    yield from _not_run(omissions, blocking=True)
    for case in (run.attempt.case for run in log.runs if not run.attempt.case.waiver.proven):
        yield f"two clients held the lock when {case.title}, which only {case.waiver.reason} would explain"


def _not_run(omissions: Omissions, *, blocking: bool) -> Iterator[str]:
    reasons = Counter(reason for _, reason, blocks in omissions.not_run if blocks is blocking)
    yield from (f"{counted(count, 'case')} did not run: {reason}" for reason, count in reasons.items())
    rows: dict[str, list[str]] = {}
    for row, (reason, blocks) in omissions.impossible.items():
        if blocks is blocking:
            rows.setdefault(reason, []).append(row)
    for reason, (first, *others) in rows.items():
        subject = f"{', '.join([first, *others])} were" if others else f"'{first}' was"
        yield f"{subject} not tested: {reason}"


def _notes(subject: LockUnderTest, log: RunLog, omissions: Omissions) -> Iterator[str]:
    for check in log.basics:
        if check.answer.mark is CheckStatus.NOTE:
            yield f"{check.answer.tried}: {check.answer.found}"
        elif check.wrong and not confirmation.is_violation(log, check):
            yield f"{check.answer.tried}: {check.answer.found}; but not in a second round, on a server of its own"
    yield from omissions.notes
    if subject.spec.explore is not None and omissions.unfinished and not log.forgotten:
        yield "the search ended within the cases of `test`, before any random sequence"
    if not subject.networked and log.protocol.get(baseline_cases.ACQUIRE) == []:
        yield "an acquire used no file in `server.folder` through Python, so no file operation was tested"
    yield from _not_run(omissions, blocking=False)
    if confirmation.cases_interfere(log):
        yield "clients end the grants of other locks with a longer lease or another clock, so those cases ran alone"
    doubted = (run for run in log.runs if any(is_safety(one.claim) for one in run.attempt.doubts))
    if settled := [run.name for run in doubted if run.confirms is None and not doubts.unsettled(log, run)]:
        yield f"undecided about safety under load, but not in a repeat without it: {', '.join(dict.fromkeys(settled))}"
    for run in log.runs:
        if run.earlier and run.causes and not any(confirmation.confirming_run(log, cause) for cause in run.causes):
            outcome = (
                "has not recurred"
                if any(confirmation.was_rerun(log, cause) for cause in run.causes)
                else "was not rerun"
            )
            yield f"{run.name} {outcome} on a fresh cluster, and may need these first: {', '.join(run.earlier)}"
