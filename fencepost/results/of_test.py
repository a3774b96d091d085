"""Turns the content of `test.json` into a `Result`, whose children are the test's cases, and into checker results.

A test has a `results.json` too, because the store's index, `run --json` and users' scripts read one in every directory.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from checker.grouping import grouped
from checker.run_warnings import message_kind
from checker.severity import harm_of, is_safety
from checker.verdict import BELOW_FLOOR, COVERAGE, ClaimResult, Finding, Results, Verdict
from fencepost.basics import vocabulary
from fencepost.basics.exits import Exit, worst
from fencepost.basics.vocabulary import plain
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.fault_rows import row_label
from fencepost.results.gap import Gap, Kind
from fencepost.results.lock_test import BASICS, UNCONFIRMED, CaseResult, LockTestResult, State
from fencepost.results.result import Result

_VERDICTS = {State.BROKEN: Verdict.INVALID, State.UNKNOWN: Verdict.UNKNOWN, State.HELD: Verdict.VALID}
_NOT_ADDITIVE = ("nodes_with_clients", "fault_kinds")
_UNDECIDED = {State.UNKNOWN: Kind.UNDECIDED, State.ERROR: Kind.FAILED}


def result_of(test: LockTestResult) -> Result:
    """Return the result of a finished test. Its file has no options, but its exit code shows what they were."""
    return judged(test, Kind.of(test.exit_code), safety_only=test.exit_code in (Exit.VALID, Exit.COVERAGE))


def judged(test: LockTestResult, incomplete: Kind = Kind.TOO_LITTLE, *, safety_only: bool = False) -> Result:
    """Return the result of a test's runs. `incomplete` is the kind of its `problems`.

    With `safety_only`, a check of availability may stay undecided.
    """
    bugs = [
        Bug(BugEntry(part.violated, part.sentence, failure.id or ""), cases=part.cases, tolerated=part.tolerated or "")
        for failure in test.failures
        for part in failure.parts
    ]
    children = []
    for case in test.cases:
        shown = [bug for bug in bugs if case.name in bug.cases and case.state is State.BROKEN]
        gaps = [*_open_questions(test, case, safety_only), *_unconfirmed(test, case)]
        if shown:
            children += [replace(_child(test, case), bugs=shown), *_second_verdict(test, case, gaps)]
        else:
            children.append(_without_failure(test, case, gaps))
    for rerun in test.reruns:
        children += _second_verdict(test, rerun, list(_open_questions(test, rerun, safety_only)))
    children.sort(key=partial(_first_bug, bugs))
    gaps = [
        *_limits(test),
        *(Gap(incomplete, problem.removeprefix(f"{incomplete.label}: ")) for problem in test.problems),
    ]
    return Result(
        bugs, gaps, test.chances, list(_numbered(children)), test.library, test_id=_test_id(test, "test", "complete")
    )


def _first_bug(bugs: list[Bug], child: Result) -> int:
    """Return the position of the first of a test's bugs that a case shows; one after the last if it shows none."""
    return next((position for position, bug in enumerate(bugs) if bug in child.bugs), len(bugs))


def _numbered(children: list[Result]) -> Iterator[Result]:
    """Yield the children with distinct IDs. A case is listed again if a rerun has shown another violation."""
    seen: Counter[str] = Counter()
    for child in children:
        group, name = child.test_id or ("", "")
        seen[name] += 1
        yield child if seen[name] == 1 else replace(child, test_id=(group, f"{name} ({seen[name]})"))


def _child(test: LockTestResult, case: CaseResult) -> Result:
    where = f"in {case.folder}" if case.name.startswith("search.") else f"-k {case.name}"  # no -k selects a period
    return Result(
        gaps=[Gap(Kind.DETAIL, caveat) for caveat in case.caveats],
        name=f"{plain(case.title)} ({where})",
        status=case.state.value,
        message=plain(f"{case.title}: {case.reason}"),
        seconds=case.seconds,
        folder=None if case.folder is None else Path(test.folder, case.folder),
        test_id=_test_id(test, case.fault, case.name),
    )


def _test_id(test: LockTestResult, fault: str, name: str) -> tuple[str, str]:
    return f"{test.library.replace('.', '-')}.{fault}", name  # Jenkins reads a dot as a package


def _second_verdict(test: LockTestResult, case: CaseResult, gaps: list[Gap]) -> Iterator[Result]:
    """Yield a child for the gaps of a failed case or a rerun, which the case's own status would hide."""
    if gaps:
        test_id = _test_id(test, case.fault, f"{case.name}.verdict")
        yield replace(
            _child(test, case), gaps=gaps, status=State.UNKNOWN.value, message=gaps[0].reason, test_id=test_id
        )


def _without_failure(test: LockTestResult, case: CaseResult, gaps: list[Gap]) -> Result:
    """Return the child for a case that shows none of the test's failures.

    A basic check, or a case of an earlier release, may have nothing but its state to say what is wrong.
    """
    child = _child(test, case)
    has_only_a_state = not (gaps or case.doubts or any(case.name in part.cases for part in test.parts))
    if case.state is State.NOT_EXERCISED:
        is_consequence = bool(test.failures) and not test.passed
        matters = not is_consequence and (not case.optional or case.fault in test.unexercised)
        gaps = [*gaps, Gap(Kind.SKIPPED if matters else Kind.DETAIL, plain(case.reason))]
    elif has_only_a_state and case.state in _UNDECIDED:
        gaps = [Gap(_UNDECIDED[case.state], plain(case.reason))]
    elif case.state is State.BROKEN and not test.failures:
        claims = case.claims_in(State.BROKEN) or [case.fault]
        return replace(child, bugs=[Bug(BugEntry(claim, child.message)) for claim in claims], gaps=[*gaps, *child.gaps])
    return replace(child, gaps=[*gaps, *child.gaps])


def _open_questions(test: LockTestResult, case: CaseResult, safety_only: bool) -> Iterator[Gap]:
    if case.error:
        yield Gap(Kind.FAILED, case.error)
    for claim, reason in case.doubts.items():
        if is_safety(claim) or not test.unusable:
            yield Gap(Kind.UNDECIDED, plain(reason), tolerated=safety_only and not is_safety(claim))


def _unconfirmed(test: LockTestResult, case: CaseResult) -> Iterator[Gap]:
    for failure in test.unconfirmed:
        if case.name in failure.cases:
            yield Gap(Kind.UNDECIDED, plain(f"{failure.message}; {UNCONFIRMED}"), failure.tolerated is not None)


def _limits(test: LockTestResult) -> Iterator[Gap]:
    """Yield the gaps that a pass may have."""
    for limit in test.limits:
        advice = vocabulary.capitalized("; ".join(filter(None, (limit.declared, limit.remedy))))
        yield Gap(Kind.KNOWN_LIMIT, f"{limit.reason}: {harm_of(limit.claims[0])}. {advice}")
    if test.only:
        yield Gap(Kind.NOT_TESTED, f"all but -k {', '.join(test.only)}")
    possible = (row for row in test.untested if row in test.left_out or row not in test.not_tested)
    for phrase, rows in grouped(possible, partial(_why_untested, test)).items():
        yield Gap(Kind.NOT_TESTED, f"{', '.join(map(row_label, rows))}: {phrase}")
    if test.partly_tested:
        yield Gap(Kind.NOT_TESTED, f"cases not finished: {', '.join(test.partly_tested)}")
    reasons = tuple(dict.fromkeys(test.not_tested.values()))
    for reason in reasons:
        faults = [fault for fault, why in test.not_tested.items() if why == reason]
        yield Gap(Kind.NOT_TESTED, plain(f"{', '.join(faults)}: {reason}"))
    for note in (*test.notes, *test.weak_cases):
        if not note.endswith(reasons):
            yield Gap(Kind.DETAIL if note in test.asides else Kind.NOTE, plain(note))


def _why_untested(test: LockTestResult, row: str) -> str:
    if row in test.unexercised:
        is_partial = any(case.fault == row and case.state is not State.NOT_EXERCISED for case in test.cases)
        return "those of its cases that had no verdict" if is_partial else "no case had a verdict"
    return f"no case was run ({plain(test.left_out_reasons.get(row, 'the test ended first'))})"


def merged(test: LockTestResult, runs: Sequence[Results]) -> Results:
    """Combine the results of all runs of a `fencepost test` into one `Results`, with the test's own verdict.

    Each claim's `judged` and `exempted` figures count test cases.
    """
    stated = (*test.claims, *(claim for case in test.runs for claim in case.claims_in(State.BROKEN)), BASICS)
    claims = {claim: _claim(test, claim) for claim in stated} | {COVERAGE: _coverage(judged(test).doubts)}
    operations: Counter[str] = Counter(ok=0, fail=0, info=0)
    coverage: Counter[str] = Counter()
    for run in runs:
        operations.update(run.operations)
        coverage.update({name: count for name, count in run.coverage.items() if name not in _NOT_ADDITIVE})
    gaps = (gap for part in judged(test).walk() for gap in part.gaps if gap.kind is not Kind.DETAIL)
    warnings = tuple({message_kind(gap.reason): str(gap) for gap in gaps}.values())
    seconds = sum(run.seconds for run in runs)
    return Results(claims, dict(operations), dict(coverage), seconds, warnings, chances=test.chances)


def _coverage(doubts: Sequence[Gap]) -> ClaimResult:
    """Return the gaps that no claim shows. They do not outrank an unknown claim, as in the verdict."""
    data = {} if worst(gap.kind.exit for gap in doubts) is Exit.UNKNOWN else {"kind": BELOW_FLOOR, "demand": "faults"}
    gaps = (gap for gap in doubts if gap.kind.exit is not Exit.UNKNOWN)
    findings = tuple(Finding(COVERAGE, Verdict.UNKNOWN, gap.reason, data=data) for gap in gaps)
    return ClaimResult(Verdict.UNKNOWN if findings else Verdict.VALID, findings)


def _states(test: LockTestResult, claim: str) -> list[tuple[CaseResult, State | None]]:
    """Return the state of a claim in each case, and in the reruns that add to it."""
    states = [(case, case.state if case.fault == claim else case.guarantees.get(claim)) for case in test.cases]
    states += [(rerun, State.UNKNOWN) for rerun in test.reruns if claim in rerun.doubts]
    if any(state is State.BROKEN for _, state in states):
        return states
    # A case is listed by its worst run, so another of its runs may be the only one to violate this claim.
    valid_reruns = (rerun for rerun in test.reruns if not rerun.disturbed)
    return states + [(rerun, State.BROKEN) for rerun in valid_reruns if claim in rerun.claims_in(State.BROKEN)]


def _claim(test: LockTestResult, claim: str) -> ClaimResult:
    states = _states(test, claim)
    decided = [(case, _VERDICTS[state]) for case, state in states if state is not None and state in _VERDICTS]
    findings = [
        Finding(claim, verdict, f"{case.title}: {case.reason}")
        for case, verdict in decided
        if verdict is not Verdict.VALID
    ]
    return ClaimResult(
        Verdict.worst(verdict for _, verdict in decided),
        tuple(sorted(findings, key=lambda finding: finding.verdict is not Verdict.INVALID)),
        judged=len(decided),
        exempted=dict(Counter(f"not promised: {case.fault}" for case, state in states if state is State.NOT_PROMISED)),
    )
