"""Formats the result of `fencepost test` as Markdown for a CI job page."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.plurals import counted
from fencepost.locktest.results.result import LockTestResult, State
from fencepost.locktest.results.terminal import facts
from fencepost.runs.results.bug_report import escaped


def page(result: LockTestResult) -> str:
    return "\n".join(_lines(result)) + "\n"


def _lines(result: LockTestResult) -> Iterator[str]:
    yield f"# {result.verdict.upper()}: {escaped(result.summary)}\n"
    total = counted(len(result.cases), "case")
    yield escaped(f"{result.library} on {result.server}, {total}: {result.tally or 'none ran'}.")
    yield from (f"\n> {escaped(notice)}" for notice in (*result.problems, *result.notes))
    for number, failure in enumerate(result.failures, 1):
        yield f"\n## {number}. {escaped(failure.headline)} ({failure.severity})\n"
        for name, text in facts(failure):
            yield f"- **{name}** {escaped(text)}" if name else f"  - {escaped(text.strip())}"
    undecided = [case for case in result.cases if case.state in (State.UNKNOWN, State.ERROR)]
    for heading, cases in (("Too many holders, outside the promises", result.overlaps), ("No verdict", undecided)):
        if cases:
            yield f"\n## {heading}\n"
            yield from (f"- {escaped(f'{case.title}: {case.reason}')}" for case in cases)
    yield f"\n## Guarantees by fault\n\n| fault | {' | '.join(result.claims)} |\n|---{'|---' * len(result.claims)}|"
    for fault, states in result.guarantees.items():
        cells = (f"**{state}**" if state is State.BROKEN else state for state in states.values())
        yield f"| {escaped(fault)} | {' | '.join(cells)} |"
