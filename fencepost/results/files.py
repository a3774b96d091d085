"""Reads and writes the released files of a result: `results.json` of a run, and `test.json` of a test or search.

A test has a `results.json` too, because the store's index, `run --json` and users' scripts read one in every directory.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from checker import COVERAGE, Finding, Results, Verdict
from checker.run_warnings import message_kind
from checker.verdict import BELOW_FLOOR, ClaimResult
from fencepost.atomic_files import document, write_json
from fencepost.exits import Exit, UserError, worst
from fencepost.results.gap import Gap, Kind
from fencepost.results.lock_test import BASICS, CaseResult, LockTestResult, State
from fencepost.results.of_test import judged
from fencepost.run_folder import RunFolder
from fencepost.stored_results import results_of

TEST_FILE = RunFolder(Path()).test.name
_VERDICTS = {State.BROKEN: Verdict.INVALID, State.UNKNOWN: Verdict.UNKNOWN, State.HELD: Verdict.VALID}
_NOT_ADDITIVE = ("nodes_with_clients", "fault_kinds")


def read_results(folder: RunFolder) -> Results:
    """Return the results in a directory of any release; they are empty if it has none. Raises ValidationError."""
    return results_of(document(folder.results))


def write_results(folder: RunFolder, content: Mapping[str, Any]) -> None:
    write_json(folder.results, content)


def read_test(folder: Path) -> LockTestResult | None:
    """Return the result of the `fencepost test` stored in `folder`, or None if it holds none. Raises UserError."""
    try:
        return msgspec.json.decode((folder / TEST_FILE).read_bytes(), type=LockTestResult)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (OSError, msgspec.DecodeError) as problem:
        raise UserError(f"{folder / TEST_FILE} cannot be read: {problem}") from problem


def write_test(folder: RunFolder, test: LockTestResult) -> None:
    write_json(folder.test, msgspec.to_builtins(test))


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
