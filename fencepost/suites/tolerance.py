"""Lets a violation pass, because it is known or only about availability, without hiding what else the run lacks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from checker import Verdict
from checker.severity import is_safety
from fencepost.results.of_run import below_floor
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.suites import entry_tests
from fencepost.suites.summary import claims_with, violated

#: `Entry.known` of a run that passes only because the suite fails on safety alone.
AVAILABILITY_ONLY = "of availability only"


def safety_only(entry: Entry) -> Entry:
    """Return the entry, marked so that it does not fail the suite if it violates no safety claim."""
    claims = violated(entry)
    harmless = entry.status is Status.VIOLATION and claims and not any(map(is_safety, claims))
    return replace(entry, known=entry.known or AVAILABILITY_ONLY) if harmless else entry


def doubts(entries: Sequence[Entry]) -> Iterator[str]:
    """Yield the reasons why a run whose violations are tolerated would not have passed without them either."""
    for entry in entries:
        if entry.known is not None and (reason := next(_gaps(entry), None)):
            yield f"{entry.name}: {reason}"


def _gaps(entry: Entry) -> Iterator[str]:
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
