"""Turns the confirmed violations of a `fencepost test` into its list of failures, with one entry per bug."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from checker.claims.catalog import EXCLUSION
from checker.severity import worst_first
from fencepost.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.locktest import guarantee_states, root_causes
from fencepost.locktest.case_executor import Attempt
from fencepost.locktest.results.result import BASICS, Failure
from fencepost.locktest.root_causes import Cause
from fencepost.locktest.scheduler import Findings


def entries(findings: Findings, folder: Path) -> list[Failure]:
    """Return the failures, the worst first. A contradicted promise stands alone, unless a check saw two holders."""
    wrong = {f"try.{n}": one for n, one in enumerate(findings.basics, 1) if one.mark is CheckStatus.WRONG}
    if findings.contradiction is not None:
        shown = [(name, one) for name, one in wrong.items() if one.promise or one.claim in EXCLUSION]
        return [_of_check(name, one) for name, one in sorted(shown, key=lambda item: item[1].promise is None)]
    by_cause = findings.entries()
    failures = {cause: _of_cause(cause, attempts, findings, folder) for cause, attempts in by_cause.items()}
    for name, check in wrong.items():
        # A case's run shows more than a check does: it has a history, and can be reproduced.
        same = (cause for cause in failures if cause.faultless and cause.claim == check.claim)
        cause = next(same, Cause(check.claim, name, None, promised=True, faultless=True))
        failure = failures.get(cause) or _of_check(name, check)
        failures[cause] = replace(failure, cases=tuple(sorted({*failure.cases, name})))
    return _merged(failures[cause] for cause in sorted(failures, key=_rank))


def relative(attempt: Attempt, folder: Path) -> str:
    return str(attempt.outcome.folder.path.relative_to(folder))


def _rank(cause: Cause) -> tuple[object, ...]:
    return worst_first(cause.claim), not cause.faultless, cause.late is None, cause.origin


def _of_check(name: str, check: CheckResult) -> Failure:
    return Failure(BASICS, None, check.tried, check.found, (name,))


def _of_cause(cause: Cause, attempts: Sequence[Attempt], findings: Findings, folder: Path) -> Failure:
    attempt = findings.confirmed[cause]
    labels = {one.label for one in map(root_causes.suspect, findings.by_cause[cause]) if one is not None}
    traces = ([request.label for request in requests] for requests in findings.protocol.values())
    sent = next((trace for trace in traces if labels.issubset(trace)), [])
    ordered = [label for label in dict.fromkeys([*sent, *sorted(labels)]) if label in labels]
    return Failure(
        cause.claim,
        f"{' and '.join(ordered)} in {cause.origin}" if ordered else root_causes.dropped_request(attempt),
        attempt.case.title + " (this fault did not take effect)" * root_causes.missed_fault(attempt),
        guarantee_states.headline(root_causes.finding_of(attempt, cause.claim)),
        tuple(sorted(one.case.name for one in attempts)),
        relative(attempt, folder),
    )


def _merged(failures: Iterable[Failure]) -> list[Failure]:
    """Merge the failures of one claim at one request, such as when that request was lost and when it was delayed."""
    merged: dict[tuple[str, str], Failure] = {}
    for failure in failures:
        key = failure.claim, failure.request or failure.title
        first = merged.get(key, failure)
        merged[key] = replace(first, cases=tuple(sorted({*first.cases, *failure.cases})))
    return list(merged.values())
