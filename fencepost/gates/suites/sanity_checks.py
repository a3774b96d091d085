"""Checks that a passing suite actually tested something.

A suite fails as not trustworthy if no run reached a verdict, a run never granted or never released a lock, none of the
planned faults took effect, or a planted bug (a scenario that expects a violation) was not found. A violation may be
tolerated, because it is known or only about availability, but that does not hide what else its run lacks.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from checker import Verdict
from checker.severity import is_safety
from cluster.plurals import counted
from fencepost.gates.suites import entry_tests
from fencepost.gates.suites.summary import claims_with, violated
from fencepost.results.of_run import below_floor
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun

#: `SuiteRun.known` of a run that passes only because the suite fails on safety alone.
AVAILABILITY_ONLY = "of availability only"
_VERDICTS = frozenset({Status.PASSED, Status.VIOLATION, Status.UNMET, Status.COVERAGE})


def problems(entries: Sequence[SuiteRun]) -> Iterator[str]:
    """Yield each reason not to trust the suite's result."""
    if not any(entry.status in _VERDICTS for entry in entries):
        yield "no run reached a verdict"
        return
    unusable = {
        entry.name: cause
        for entry in entries
        for key, cause in below_floor(entry.results).items()
        if entry.status is Status.COVERAGE and key in ("grants", "releases")
    }
    yield from (f"{name}: {cause}" for name, cause in unusable.items())
    planned = [entry for entry in entries if entry.disturbed is not None]
    if planned and not any(entry.disturbed for entry in planned):
        yield f"no fault took effect in {counted(len(planned), 'run')} with planned faults"
    missed = sorted({entry.name for entry in entries if entry.planted and entry.status is Status.UNMET})
    if missed:
        yield f"a deliberate bug was not found: {', '.join(missed)}"
    for entry in entries:
        if entry.known is not None and (reason := next(_gaps(entry), None)):
            yield f"{entry.name}: {reason}"


def safety_only(entry: SuiteRun) -> SuiteRun:
    """Return the entry, marked so that it does not fail the suite if it violates no safety claim."""
    claims = violated(entry)
    harmless = entry.status is Status.VIOLATION and claims and not any(map(is_safety, claims))
    return replace(entry, known=entry.known or AVAILABILITY_ONLY) if harmless else entry


def _gaps(entry: SuiteRun) -> Iterator[str]:
    """Yield the reasons why a run whose violations are tolerated would not have passed without them either."""
    if entry_tests.is_test(entry):
        yield from entry_tests.gaps(entry)
        return
    if failure := entry.run.get("failure"):
        yield failure
    if entry.run.get("interrupted"):
        yield "the run was interrupted"
    if undecided := [*claims_with([entry], Verdict.UNKNOWN)]:
        yield f"no verdict on {', '.join(undecided)}"
    if entry.known == AVAILABILITY_ONLY:  # a known bug may be why a run does little; that was accepted with it
        yield from below_floor(entry.results).values()
