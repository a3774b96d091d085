"""Chooses the counts and warnings with which a run's output ends. `-v`, the report and `results.json` have them all."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checker import story
from checker.claims import unexpected_exceptions
from checker.history import Event
from checker.run_warnings import message_kind
from checker.timeline import NANOSECONDS
from checker.verdict import Results, Verdict
from cluster.plurals import counted
from fencepost.exits import Exit
from fencepost.runs.results.outcome import Outcome


def extent(events: Sequence[Event], results: Results) -> str:
    """Return how much a run did, such as "5 rounds, 5 faults and 1,200 calls in 14 s"."""
    rounds = sum(round.happened is not False for round in story.rounds(events))
    faults = counted(results.coverage.get("faults", 0), "fault")
    calls = counted(sum(results.operations.values()), "call")
    seconds = events[-1].time / NANOSECONDS if events else 0
    work = f"{faults} and {calls} in {seconds:.{0 if seconds >= 10 else 1}f} s"
    return f"{rounds:,} rounds, {work}" if rounds > 1 else work


def warnings(outcome: Outcome) -> Iterator[str]:
    """Yield one warning of each kind, without the exceptions that the check `errors` has accounted for."""
    if outcome.results is None:
        return
    by_kind: dict[str, list[str]] = {}
    for warning in outcome.results.warnings:
        if warning not in outcome.exceptions:
            by_kind.setdefault(message_kind(warning), []).append(warning)
    groups = list(by_kind.values())
    # That check fails for an exception that no fault explains. But any exception may be why a verdict is missing.
    errors = outcome.results.claims.get(unexpected_exceptions.CLAIM)
    is_checked = errors is not None and errors.verdict is not Verdict.NOT_PROMISED
    has_verdict = outcome.exit in (Exit.VALID, Exit.VIOLATED)
    if outcome.exceptions and not (is_checked and has_verdict):
        groups.append(list(outcome.exceptions))
    for first, *others in groups:
        yield f"{first}; the report has {len(others):,} more like this" if others else first
