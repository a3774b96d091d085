"""Formats the result of `fencepost test` as Markdown for a CI job page."""

from __future__ import annotations

from collections.abc import Iterator

from fencepost import vocabulary
from fencepost.chance_table import ChanceTable
from fencepost.locktest.results import bug_entries, coverage
from fencepost.locktest.results.result import LockTestResult, State
from fencepost.locktest.results.terminal import remarks
from fencepost.report.bug_entry import escaped


def page(result: LockTestResult) -> str:
    return "\n".join(_lines(result)) + "\n"


def _lines(result: LockTestResult) -> Iterator[str]:
    yield f"# {result.verdict.upper()}: {escaped('; '.join([result.news, *result.weaknesses(brief=True)]))}\n"
    yield escaped(f"{result.library} on {result.server}: {result.tally}.")
    if result.coverage:
        yield f"\nCoverage: {coverage.sentence(result.coverage)}."
    for number, (entry, failure) in enumerate(bug_entries.listed(result, drawn=True), 1):
        yield f"\n## {number}. {escaped(entry.sentence)} ({failure.severity})\n"
        yield entry.markdown().rstrip()
    if result.search is not None and (table := result.search.table):
        headings, *rows = (f"| {' | '.join(row)} |" for row in table)
        yield from ("\n## Faults\n", headings, "|---" + "|--:" * (len(table[0]) - 1) + "|", *rows)
    if not result.failures:
        yield from ChanceTable(result.chances).markdown()
    for heading, items in remarks(result).items():
        yield from (f"\n## {heading}\n", *(f"- {escaped(item)}" for item in items))
    checks = [vocabulary.check(claim) for claim in result.claims]
    yield f"\n## Results by fault\n\n| fault | {' | '.join(checks)} |\n|---{'|---' * len(checks)}|"
    for fault, states in result.guarantees.items():
        cells = (("**{}**" if one is State.BROKEN else "{}").format(vocabulary.state(one)) for one in states.values())
        yield f"| {escaped(fault)} | {' | '.join(cells)} |"
