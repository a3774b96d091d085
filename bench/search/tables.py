"""Formats the results of simulated searches as Markdown tables."""

from __future__ import annotations

import statistics
from collections.abc import Iterator, Sequence

from bench.search.mutants import CORRECT
from bench.search.nodes import SPEEDS
from bench.search.simulation import Result

MINUTES = (1, 2, 3, 5, 10)


def _outcome(result: Result) -> str:
    if result.found_s is not None:
        return f"{result.found_s:.0f}"
    return f"(exit {result.exit_code})" if result.exit_code else "-"


def _row(*cells: object) -> str:
    return f"| {' | '.join(map(str, cells))} |"


def _head(*cells: str) -> str:
    return f"{_row(*cells)}\n{'|---' * len(cells)}|"


def line(result: Result) -> str:
    search = result.search
    ending = f"exit {result.exit_code} after {result.seconds:.0f} s and {result.faults} faults"
    return f"{search.mutant}, {search.speed}, seed {search.seed}: {ending}"


def by_mutant(results: Sequence[Result]) -> Iterator[str]:
    yield _head("mutant", *(f"seconds, {speed}" for speed in SPEEDS), "claims")
    for mutant in dict.fromkeys(result.search.mutant for result in results):
        own = [result for result in results if result.search.mutant == mutant]
        times = (", ".join(_outcome(result) for result in own if result.search.speed == speed) for speed in SPEEDS)
        claims = sorted({claim for result in own for claim in result.claims})
        yield _row(mutant, *times, ", ".join(claims))


def by_minute(results: Sequence[Result]) -> Iterator[str]:
    """Yield how many searches had found their mutant by each minute. In the mean, a miss counts as the whole limit."""
    yield _head("service", "searches", *(f"{minutes} min" for minutes in MINUTES), "mean s", "faults/min", "calls/s")
    for speed in SPEEDS:
        own = [result for result in results if result.search.speed == speed and result.search.mutant != CORRECT]
        if not own:
            continue
        found = [result.found_s for result in own if result.found_s is not None]
        counts = (sum(found_s <= 60 * minutes for found_s in found) for minutes in MINUTES)
        mean_s = statistics.mean(result.found_s or result.search.limit_s for result in own)
        seconds = sum(result.seconds for result in own)
        faults = 60 * sum(result.faults for result in own) / seconds
        calls = sum(result.calls for result in own) / seconds
        yield _row(speed, len(own), *counts, round(mean_s), round(faults), round(calls))
