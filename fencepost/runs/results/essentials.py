"""Chooses the counts and warnings with which a run's output ends. `-v`, the report and `results.json` have them all."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from checker import story
from checker.claims import release_answers, unexpected_exceptions
from checker.history import Event
from checker.run_warnings import is_about_exceptions, message_kind
from checker.severity import is_safety
from checker.timeline import NANOSECONDS
from checker.verdict import Results, Verdict
from cluster.plurals import counted


def extent(events: Sequence[Event], results: Results) -> str:
    """Return how much a run did, such as "5 rounds, 5 faults and 1,200 calls in 14 s"."""
    rounds = sum(round.happened is not False for round in story.rounds(events))
    faults = counted(results.coverage.get("faults", 0), "fault")
    calls = counted(sum(results.operations.values()), "call")
    seconds = events[-1].time / NANOSECONDS if events else 0
    work = f"{faults} and {calls} in {seconds:.{0 if seconds >= 10 else 1}f} s"
    return f"{rounds:,} rounds, {work}" if rounds > 1 else work


def of(results: Results) -> Results:
    """Return the results with only the warnings and known limits that a terminal shows without `-v`."""
    claims = {
        name: result if _exempts_harm(name) else replace(result, exempted={}) for name, result in results.claims.items()
    }
    return replace(results, claims=claims, warnings=tuple(_warnings(results)))


def _exempts_harm(claim: str) -> bool:
    """Return whether a check's exemptions are unsafe behaviour, rather than calls that a fault disturbed."""
    # `answers` exempts each answer after a fault, even a true one.
    return is_safety(claim) and claim != release_answers.CLAIM


def _warnings(results: Results) -> Iterator[str]:
    """Yield one warning of each kind. All exceptions are one kind."""
    by_kind: dict[str, list[str]] = {}
    for warning in results.warnings:
        if not is_about_exceptions(warning):
            by_kind.setdefault(message_kind(warning), []).append(warning)
        elif not _accounts_for_exceptions(results):
            by_kind.setdefault("exceptions", []).append(warning)
    for first, *others in by_kind.values():
        yield f"{first}; the report has {len(others):,} more like this" if others else first


def _accounts_for_exceptions(results: Results) -> bool:
    """Return whether each exception is either harmless, or shown as a violation of `errors`."""
    if results.verdict is Verdict.UNKNOWN:
        return False  # even an exception that a fault explains may be why there is no verdict
    errors = results.claims.get(unexpected_exceptions.CLAIM)
    return errors is not None and errors.verdict is not Verdict.NOT_PROMISED
