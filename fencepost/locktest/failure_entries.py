"""Turns the confirmed violations of a `fencepost test` into its list of failures, with one entry per bug."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from checker.claims.catalog import EXCLUSION
from checker.severity import worst_first
from cluster.wire.fallback_decoder import UNLABELLED
from fencepost.findings.lock_tests import Trigger
from fencepost.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.locktest import guarantee_states, mistakes, root_causes, source_lines
from fencepost.locktest.case_executor import Attempt
from fencepost.locktest.cases.baseline_cases import NO_FAULT
from fencepost.locktest.results.result import BASICS, Failure
from fencepost.locktest.root_causes import Cause
from fencepost.locktest.scheduler import Findings


@dataclass(slots=True)
class _Entry:
    """A failure, and the evidence by which it is matched with others.

    `call` and `labels` name the call and the requests at fault. `violated` has all claims that its run violated.
    `shape` is `Blame.shape`, and `kind` is the kind of the checker's finding.
    """

    failure: Failure
    cause: Cause
    call: str | None = None
    labels: frozenset[str] = frozenset()
    violated: tuple[str, ...] = ()
    shape: str | None = None
    kind: str | None = None


def entries(findings: Findings, folder: Path, root: Path) -> list[Failure]:
    """Return the failures, the worst first. A contradicted promise stands alone, unless a check saw two holders.

    `folder` is the test's directory, and `root` the adapter's.
    """
    wrong = {f"try.{n}": one for n, one in enumerate(findings.basics, 1) if one.mark is CheckStatus.WRONG}
    if findings.contradiction is not None:
        shown = [(name, one) for name, one in wrong.items() if one.promise or one.claim in EXCLUSION]
        return [_of_check(name, one) for name, one in sorted(shown, key=lambda item: item[1].promise is None)]
    found = {cause: _of_cause(cause, runs, findings, folder, root) for cause, runs in findings.entries().items()}
    for name, check in wrong.items():
        # A case's run shows more than a check does: it has a history, and can be reproduced.
        same = (cause for cause in found if cause.faultless and cause.claim == check.claim)
        cause = next(same, Cause(check.claim, name, None, promised=True, faultless=True))
        entry = found.setdefault(cause, _Entry(_of_check(name, check), cause))
        entry.failure = replace(entry.failure, cases=tuple(sorted({*entry.failure.cases, name})))
    bugs: list[list[_Entry]] = []
    for entry in sorted(found.values(), key=lambda one: _rank(one.cause)):
        alike = (bug for bug in bugs if _same_bug(bug[0], entry) or any(_same_symptom(one, entry) for one in bug))
        if (bug := next(alike, None)) is None:
            bugs.append(bug := [])
        bug.append(entry)
    return [replace(first.failure, also=tuple(one.failure for one in rest)) for first, *rest in bugs]


def relative(attempt: Attempt, folder: Path) -> str:
    return str(attempt.outcome.folder.path.relative_to(folder))


def _rank(cause: Cause) -> tuple[object, ...]:
    return worst_first(cause.claim), not cause.faultless, cause.late is None, cause.origin, bool(cause.late)


def _same_bug(first: _Entry, other: _Entry) -> bool:
    """Return whether the evidence attributes `other` to the bug behind `first`, which is at least as serious."""
    if first.cause.faultless and other.cause.late is None and other.cause.claim in first.violated:
        # Two fault-free cases seldom have the same lesser problem for one reason.
        return other.cause.claim != first.cause.claim or other.cause.claim in EXCLUSION or not other.cause.faultless
    mistakes = [one.failure.mistake.name for one in (first, other) if one.failure.mistake is not None]
    if len(set(mistakes)) > 1:
        return False
    if first.shape is not None and (first.shape, first.cause.claim) == (other.shape, other.cause.claim):
        return True
    return first.call == other.call and (len(mistakes) > 1 or not first.labels.isdisjoint(other.labels))


def _same_symptom(first: _Entry, other: _Entry) -> bool:
    """Return whether `other` only shows the symptom of `first` again, under a fault that points to no request.

    Too many holders are left out: they are the symptom of most bugs.
    """
    cause = other.cause
    vague = cause.late is None and not cause.faultless and cause.claim not in EXCLUSION
    return vague and first.kind is not None and (first.cause.claim, first.kind) == (cause.claim, other.kind)


def _of_check(name: str, check: CheckResult) -> Failure:
    trigger = Trigger(f"{NO_FAULT}: {check.tried}")
    return Failure(BASICS, None, check.tried, check.found, (name,), None, trigger, check.claim, check.promise)


def _of_cause(cause: Cause, attempts: Sequence[Attempt], findings: Findings, folder: Path, root: Path) -> _Entry:
    attempt = findings.confirmed[cause]
    blame = root_causes.blame_of(attempt, cause.claim)
    labels = {one.label for one in map(root_causes.suspect, findings.by_cause[cause]) if one is not None}
    traces = ([request.label for request in requests] for requests in findings.protocol.values())
    sent = next((trace for trace in traces if labels.issubset(trace)), [])
    requests = " and ".join(label for label in dict.fromkeys([*sent, *sorted(labels)]) if label in labels)
    # Which run confirms a cause is chance, and another may show the mistake more plainly.
    others = (root_causes.blame_of(one, cause.claim) for one in findings.by_cause[cause])
    failure = Failure(
        cause.claim,
        f"{requests} in {cause.origin}" if requests else root_causes.dropped_request(attempt),
        attempt.case.title + " (this fault did not take effect)" * root_causes.missed_fault(attempt),
        guarantee_states.headline(blame.finding),
        tuple(sorted(one.case.name for one in attempts)),
        relative(attempt, folder),
        _trigger(cause, requests),
        source=source_lines.locate(blame, attempt.outcome.folder, root),
        mistake=mistakes.recognize(blame) or next(filter(None, map(mistakes.recognize, others)), None),
        stale_token=blame.stale_token,
    )
    if blame.request is not None:
        labels.add(blame.request.label)
        if (command := source_lines.label(blame.request, attempt.outcome.folder)) != blame.request.label:
            failure = _named(failure, command)
    call = None if blame.call is None else blame.call.f
    return _Entry(
        failure, cause, call, frozenset(labels), attempt.violated, blame.shape, blame.finding.data.get("kind", "")
    )


def _named(failure: Failure, command: str) -> Failure:
    """Return the failure with `command` in place of the label of an encrypted request."""
    rename = partial(re.sub, rf"\b{UNLABELLED}\b( #\d+)?", command)
    return replace(failure, request=failure.request and rename(failure.request), title=rename(failure.title))


def _trigger(cause: Cause, requests: str) -> Trigger:
    """Return what identifies a failure from run to run. That excludes which of its cases confirmed it."""
    if cause.late is not None:
        # A lost request, a lost reply and an error reply are one situation, so its name must fit them all.
        fault = "request delayed" if cause.late else "request failed"
        return Trigger(NO_FAULT if cause.faultless else fault, cause.origin, requests)
    if not cause.faultless:
        return Trigger(cause.origin)
    return Trigger(NO_FAULT if cause.origin == NO_FAULT else f"{NO_FAULT}: {cause.origin}")
