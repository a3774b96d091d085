"""Says what a `fencepost test` did not show. A gap keeps it from passing, and a note does not."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from checker.chance_counts import Count, of_exclusion
from checker.chances import verdicts
from checker.claims import release_answers
from checker.claims.catalog import EXCLUSION
from checker.grouping import grouped
from checker.severity import is_safety
from cluster.plurals import counted
from fencepost.campaigns.libraries.adapter_checks import CheckStatus
from fencepost.campaigns.locktest.cases import baseline_cases
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.cases.requirements import Absent, Late
from fencepost.campaigns.locktest.judging import confirmation, doubts
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.omissions import Omissions
from fencepost.campaigns.locktest.judging.run_log import Run, RunLog
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.results.lock_test import Aside, CaseResult, State


def left_out(log: RunLog, omissions: Omissions) -> dict[str, list[Case]]:
    """Return the cases that did not run, by row."""
    cases = {skipped.case.name: skipped.case for skipped in omissions.not_run} | omissions.unfinished
    return grouped((case for name, case in cases.items() if not log.of(name)), lambda case: case.row)


def unexercised_rows(log: RunLog, omissions: Omissions) -> dict[str, str]:
    """Return each untested row, and why: no case happened, an essential one did not, or a miss is unexplained."""
    not_run = left_out(log, omissions)
    rows: dict[str, list[Attempt]] = {row: [] for row in not_run}
    for run in confirmation.representative_runs(log):
        rows.setdefault(run.attempt.case.row, []).append(run.attempt)
    reasons = {}
    for row, attempts in rows.items():
        if reason := _essential_left_out(attempts, not_run.get(row, ())) or _missed(attempts):
            reasons[row] = f"'{row}' was not tested: {reason}"
    return reasons


def blind_rows(log: RunLog) -> list[str]:
    """Return the rows in which a session or lease that may have ended would have exempted every second holder."""
    rows: defaultdict[str, Count] = defaultdict(Count)
    for run in log.runs:
        rows[run.attempt.case.row] += of_exclusion(run.attempt.chances)
    return [row for row, count in rows.items() if count.timeout_s and not count.chances]


def _essential_left_out(attempts: Sequence[Attempt], not_run: Sequence[Case]) -> str | None:
    if any(attempt.case.essential for attempt in attempts):
        return None
    return next((f"{case.name} was left out" for case in not_run if case.essential), None)


def _missed(attempts: Sequence[Attempt]) -> str | None:
    """Return what one of a row's runs missed, if the row counts as untested for that."""
    missed = [attempt for attempt in attempts if attempt.gap and not attempt.error]
    all_missed = len(missed) == len(attempts)
    for attempt in missed:
        case = attempt.case
        need_not_survive = case.unpromised or not case.waiver.claims.isdisjoint(EXCLUSION)
        if need_not_survive:
            continue
        needed = not case.optional and (case.essential or all_missed)
        if needed or attempt.unexplained:
            return f"when {case.title}, {attempt.gap}"
    return None


def gaps(
    subject: LockUnderTest, log: RunLog, omissions: Omissions, cases: Sequence[CaseResult], missing: Mapping[str, str]
) -> Iterator[str]:
    """Yield the reasons why the test is incomplete. `missing` has the `unexercised_rows`."""
    if omissions.unusable is not None:
        yield f"the lock does not work without faults: {omissions.unusable}"
        return
    if reason := _why_nothing_ran(subject, log, omissions, cases):
        yield reason
    elif not missing and not _shows_exclusion(cases):
        yield "no case showed whether the lock excludes other clients"
    yield from missing.values()
    if subject.spec.search is None:  # a search has deleted most of its periods
        yield from filter(None, [verdicts.incomplete(log.chances, subject.promises)])
        yield from _skipped_selection(subject, log, cases, missing)
    yield from _not_run(omissions, blocking=True)
    for case in (run.attempt.case for run in log.runs):
        if not case.waiver.proven:
            yield f"two clients held the lock when {case.title}, which only {case.waiver.reason} would explain"


def _skipped_selection(
    subject: LockUnderTest, log: RunLog, cases: Sequence[CaseResult], missing: Mapping[str, str]
) -> Iterator[str]:
    """Yield a reason if cases that the user has asked for by name were skipped, and no untested row says so.

    A pattern such as `release` also matches cases that this lock cannot have. They count only if no other one ran.
    """
    skipped: dict[str, CaseResult] = {}
    for pattern in subject.spec.only:
        selects = replace(subject.spec, only=(pattern,)).selects
        selected = [case for case in cases if selects(case.name)]
        missed = [case for case in selected if case.state is State.NOT_EXERCISED]
        if len(missed) < len(selected):
            missed = [case for case in missed if not _is_impossible(log.of(case.name))]
        skipped |= {case.name: case for case in missed if case.fault not in missing}
    if skipped:
        first, *more = skipped.values()
        others = f" (and {len(more)} more)" if more else ""
        yield f"the selected case {first.name} was skipped{others}: {first.reason}"


def _is_impossible(runs: Sequence[Run]) -> bool:
    """Return whether a case was skipped because of the lock's nature, and not because its runs missed their moment."""
    reasons = [run.attempt.unmet for run in runs]
    return bool(reasons) and all(isinstance(one, Absent) and not isinstance(one, Late) for one in reasons)


def _why_nothing_ran(
    subject: LockUnderTest, log: RunLog, omissions: Omissions, cases: Sequence[CaseResult]
) -> str | None:
    aims_at_requests = subject.spec.search is None and subject.networked
    if aims_at_requests and not log.protocol.get(baseline_cases.ACQUIRE):
        return "an acquire sent nothing to the server address given to the adapter, so no request was tested"
    if not omissions.selected:
        return "no case matches -k"
    traces = {situation.name for situation in log.protocol}  # they run whether they are selected or not
    ran_selected = any(subject.spec.selects(case.name) for case in cases if case.name not in traces)
    if omissions.unfinished and not ran_selected:
        return "the time was up before any selected case had ended"
    return None


def _shows_exclusion(cases: Sequence[CaseResult]) -> bool:
    states = {state for case in cases for claim, state in case.guarantees.items() if claim in EXCLUSION}
    return bool(states - {State.NOT_EXERCISED, State.NOT_PROMISED})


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


def notes(subject: LockUnderTest, log: RunLog, omissions: Omissions) -> Iterator[str]:
    """Yield the remarks on how the test deviated from its plan, and on what its reruns changed."""
    yield from _basic_notes(log)
    yield from omissions.notes
    yield from release_answers.warnings(sum(log.contradicted.values()), subject.promises)
    if subject.spec.explore is not None and omissions.unfinished and not log.forgotten:
        yield "the search ended within the cases of `test`, before any random sequence"
    if not subject.networked and log.protocol.get(baseline_cases.ACQUIRE) == []:
        yield "an acquire used no file in `server.folder` through Python, so no file operation was tested"
    yield from _not_run(omissions, blocking=False)
    if confirmation.cases_interfere(log):
        yield "clients end the grants of other locks with a longer lease or another clock, so those cases ran alone"
    yield from _settled_notes(log)
    yield from _used_cluster_notes(log)


def _basic_notes(log: RunLog) -> Iterator[str]:
    for check in log.basics:
        if check.answer.mark is CheckStatus.NOTE:
            yield f"{check.answer.tried}: {check.answer.found}"
        elif check.wrong and not confirmation.is_violation(log, check):
            yield Aside(
                f"{check.answer.tried}: {check.answer.found}; but not in a second round, on a server of its own"
            )


def _settled_notes(log: RunLog) -> Iterator[str]:
    doubted = (run for run in log.runs if any(is_safety(doubt.claim) for doubt in run.attempt.doubts))
    if settled := [run.name for run in doubted if run.confirms is None and not doubts.unsettled(log, run)]:
        cases = ", ".join(dict.fromkeys(settled))
        yield f"undecided about safety under load, but not in a repeat without it: {cases}"


def _used_cluster_notes(log: RunLog) -> Iterator[str]:
    """Yield a note for each violation that only a cluster which had been through other faults has shown."""
    for run in log.runs:
        if not (run.earlier and run.causes):
            continue
        if any(confirmation.confirming_run(log, cause) for cause in run.causes):
            continue
        was_rerun = any(confirmation.was_rerun(log, cause) for cause in run.causes)
        if not was_rerun and all(confirmation.is_confirmed(log, cause) for cause in run.causes):
            continue  # its entry names the earlier cases, unless a story has shown the bug without them
        outcome = "has not recurred" if was_rerun else "was not rerun"
        yield f"{run.name} {outcome} on a fresh cluster, and may need these first: {', '.join(run.earlier)}"
