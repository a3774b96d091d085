"""Derives the result of a `fencepost test` from the list of its runs."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import Path

from msgspec.structs import replace

from checker.claims.catalog import EXCLUSION, OF_NODES
from checker.faults.known_limits import LIMITS, declaration
from checker.severity import is_safety, worst_first
from cluster.libraries.adapter_metadata import CLOCKS, SECOND_RELEASE
from fencepost.basics.exits import worst
from fencepost.campaigns.libraries.adapter_checks import CheckStatus
from fencepost.campaigns.locktest.cases import baseline_cases, request_cases, server_cases, standard_cases
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.judging import confirmation, doubts, failure_entries, gaps
from fencepost.campaigns.locktest.judging.attempt import headline
from fencepost.campaigns.locktest.judging.omissions import Omissions
from fencepost.campaigns.locktest.judging.run_log import BasicCheck, Run, RunLog
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.results.gap import Gap, Kind
from fencepost.results.lock_test import BASICS, UNCONFIRMED, Aside, CaseResult, KnownLimit, LockTestResult, State
from fencepost.results.of_run import caveats
from fencepost.results.of_test import judged
from fencepost.scenario.adapters import wall_clock_limit


def summarize(
    subject: LockUnderTest,
    log: RunLog,
    omissions: Omissions,
    folder: Path,
    server: str,
    seconds: float,
    ended: Sequence[Gap],
    tolerance: Tolerance,
) -> LockTestResult:
    """Return the result of a test from its runs.

    `ended` has a gap for each interrupt or harness failure that ended the test early.
    """
    representatives = confirmation.representative_runs(log)
    disturbed = confirmation.disturbed_runs(log)
    runs = {run: _case(run, subject, log, folder, disturbed=run in disturbed) for run in log.runs}
    cases = sorted(map(runs.pop, representatives), key=lambda case: case.name)
    cases += (_check(one, log) for one in log.basics)
    failures, unconfirmed = failure_entries.entries(log, folder, subject.adapter.root)
    failed = (one for one in runs.values() if one.state is State.BROKEN and not one.disturbed)
    # A search has deleted most of its periods, and reports its gaps from its own totals.
    missing = {} if subject.spec.search else gaps.unexercised_rows(log, omissions)
    blind = [] if subject.spec.search else gaps.blind_rows(log)
    problems = list(ended) or [Gap(Kind.TOO_LITTLE, gap) for gap in gaps.gaps(subject, log, omissions, cases, missing)]
    notes = list(gaps.notes(subject, log, omissions))
    if subject.spec.promises and not ended and omissions.unusable is None:
        # The user did not ask for these cases. Their audit names each promise that had no chance.
        notes += (gap.reason for gap in problems)
        problems = []
    result = LockTestResult(
        library=subject.adapter.name,
        server=server,
        verdict="",
        exit_code=0,
        seconds=round(seconds, 1),
        folder=str(folder),
        guarantees=_table(subject, [*cases, *failed], missing, blind),
        failures=failures,
        problems=[gap.reason for gap in problems],
        notes=list(map(str, notes)),  # msgspec encodes no subclass of str
        asides=tuple(str(note) for note in notes if isinstance(note, Aside)),
        protocol=_protocol(subject, log),
        cases=cases,
        reruns=list(runs.values()),
        unconfirmed=unconfirmed,
        unsupported=tuple(sorted(omissions.unsupported)),
        not_tested={row: reason for row, (reason, _) in omissions.impossible.items()},
        unusable=omissions.unusable is not None,
        explored=log.forgotten,
        only=subject.spec.only,
        is_added=bool(subject.spec.promises),
        chances=log.chances,
        limits=_known_limits(subject, log),
        left_out_reasons={skipped.case.row: skipped.reason for skipped in reversed(omissions.not_run)},
        left_out={row: [case.name for case in cases] for row, cases in gaps.left_out(log, omissions).items()},
    )
    result = tolerance.apply(result)
    decided = judged(result, Kind.of(worst(gap.exit for gap in problems)), safety_only=tolerance.safety_only)
    return replace(result, verdict=decided.verdict.value, exit_code=int(decided.exit), summary="")


def _protocol(subject: LockUnderTest, log: RunLog) -> dict[str, list[str]]:
    traced = (situation for situation in baseline_cases.situations_of(subject) if situation in log.protocol)
    return {situation.title: [request.name for request in log.protocol[situation]] for situation in traced}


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
    # Another cluster may pass the same case, so what this one had been through is part of the evidence.
    used = f"; its cluster had been through {', '.join(run.earlier)}" if run.earlier else ""
    reason += used if attempt.doubts and not run.causes else ""
    return CaseResult(
        case.name,
        case.row,
        case.title,
        state,
        reason,
        attempt.guarantees | dict.fromkeys(doubted, State.UNKNOWN),
        round(attempt.seconds, 1),
        attempt.relative_to(folder),
        caveats(attempt.evidence.results),
        overlap=not all(_limit(one, case, subject).usual for one in attempt.overlaps),
        optional=case.optional,
        unconfirmed=tuple(dict.fromkeys(doubted)),
        exempted=attempt.overlaps,
        waived=tuple(dict.fromkeys(claim for claim, _ in attempt.limits if is_safety(claim))),
        disturbed=disturbed,
        doubts={one.claim: headline(one) + used for one in reversed(doubts.unsettled(log, run))},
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


def _table(
    subject: LockUnderTest, cases: Sequence[CaseResult], missing: dict[str, str], blind: Collection[str]
) -> dict[str, dict[str, State]]:
    # No scenario needs to list these: a history's events imply them.
    implied = {claim for case in cases for claim in OF_NODES if claim in case.guarantees}
    checks = {*subject.base.checks, *implied}

    def cell(row: str, claim: str) -> State:
        if claim not in checks:
            return State.NOT_PROMISED
        state = State.worst(case.guarantees[claim] for case in cases if case.fault == row and claim in case.guarantees)
        is_untested = row in missing or (row in blind and claim in EXCLUSION)
        return State.NOT_EXERCISED if state is State.HELD and is_untested else state

    claims = sorted({*checks, *subject.adapter.unpromised} - {SECOND_RELEASE, CLOCKS}, key=worst_first)
    rows = [baseline_cases.NO_FAULT, *(fault.row for fault in request_cases.FAULTS), *standard_cases.ROWS]
    rows += [*server_cases.ROWS, *(case.fault for case in cases if case.fault != BASICS)]
    if subject.spec.search is not None:
        rows = [case.fault for case in cases]
    return {row: {claim: cell(row, claim) for claim in claims} for row in dict.fromkeys(rows)}
