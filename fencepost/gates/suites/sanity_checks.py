"""Checks that a passing suite actually tested something.

A suite fails as not trustworthy if none of its scenarios reached a verdict, a run never granted or never released a
lock, none of the planned faults took effect, or a planted bug (a scenario that expects a violation) was not found.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from checker.severity import is_safety
from cluster.plurals import counted
from fencepost.gates.suites.summary import AVAILABILITY_ONLY as AVAILABILITY_ONLY
from fencepost.gates.suites.summary import violated
from fencepost.results.of_run import below_floor
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun

_VERDICTS = frozenset({Status.PASSED, Status.VIOLATION, Status.UNMET, Status.COVERAGE})


def problems(entries: Sequence[SuiteRun]) -> Iterator[str]:
    """Yield each reason not to trust the suite's result."""
    if not any(entry.status in _VERDICTS for entry in entries):
        yield "none of the suite's scenarios reached a verdict"  # the replays of its known bugs may have
        return
    unusable = {}
    for entry in entries:
        if entry.status is not Status.COVERAGE:
            continue
        for minimum, cause in below_floor(entry.checked).items():
            if minimum in ("grants", "releases"):
                unusable[entry.name] = cause
    yield from (f"{name}: {cause}" for name, cause in unusable.items())
    planned = [entry for entry in entries if entry.disturbed is not None]
    if planned and not any(entry.disturbed for entry in planned):
        yield f"no fault took effect in {counted(len(planned), 'run')} with planned faults"
    missed = sorted({entry.name for entry in entries if entry.status is Status.UNMET and entry.planted})
    if missed:
        yield f"a deliberate bug was not found: {', '.join(missed)}"


def safety_only(entry: SuiteRun) -> SuiteRun:
    """Return the entry, marked so that it does not fail the suite if it violates no safety claim."""
    claims = violated(entry)
    if entry.status is not Status.VIOLATION or entry.known is not None:
        return entry
    # A violation without a claim, such as that of an unfinished run, may be about safety.
    if not claims or any(map(is_safety, claims)):
        return entry
    return replace(entry, known=AVAILABILITY_ONLY)
