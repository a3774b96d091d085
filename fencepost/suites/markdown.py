"""Formats a suite's summary as Markdown for a CI job page."""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.findings.finding import State
from fencepost.runs.results.bug_report import escaped
from fencepost.runs.results.outcome import Status
from fencepost.suites.entry_runner import Summary
from fencepost.suites.findings_update import SuiteFindings

_SYMBOLS = {Status.PASSED: "✅", Status.VIOLATION: "❌", Status.NOT_RUN: "⏭️"}


def page(summary: Summary, found: SuiteFindings) -> str:
    return "\n".join(_lines(summary, found)) + "\n"


def _lines(summary: Summary, found: SuiteFindings) -> Iterator[str]:
    new = len(found.new)
    yield f"## {escaped(summary.name)}: {f'{new} new' if new else 'nothing new'}"
    yield ""
    if summary.subjects:
        yield from (f"Tested: {escaped('; '.join(summary.subjects))}", "")
    if found.problem is not None:
        yield from (f"> **Warning**: {escaped(found.problem)}", "")
    for reason in summary.distrust:
        yield f"> **Not trustworthy**: {escaped(reason)}"
        yield ""
    seen = [finding for finding in found.known if found.state(finding) is not State.RESOLVED]
    if seen:
        yield "| finding | state | seen in | what |"
        yield "|---|---|---|---|"
        for finding in seen:
            last = finding.nights[-1]
            words = f"{last.seen} of {last.runs} runs"
            yield f"| `{finding.id}` | {found.state(finding)} | {words} | {escaped(finding.headline)} |"
        yield ""
    yield "| scenario | | seconds | |"
    yield "|---|---|---:|---|"
    for entry in summary.entries:
        first = entry.message.partition("\n")[0]
        symbol = _SYMBOLS.get(entry.status, "⚠️")
        yield f"| {escaped(entry.name)} | {symbol} {entry.status} | {entry.seconds:.0f} | {escaped(first)} |"
    if caveats := [f"- {escaped(entry.name)}: {escaped(line)}" for entry in summary.entries for line in entry.caveats]:
        yield from ("", "### Caveats", "", *dict.fromkeys(caveats))
