"""Formats a suite's summary as Markdown for a CI job page."""

from __future__ import annotations

from collections.abc import Iterator

from checker.severity import severity_of
from fencepost.findings.finding import State
from fencepost.runs.results.bug_report import escaped
from fencepost.runs.results.outcome import Status
from fencepost.suites.findings_update import SuiteFindings
from fencepost.suites.summary import Summary

_SYMBOLS = {Status.PASSED: "✅", Status.VIOLATION: "❌", Status.NOT_RUN: "⏭️"}


def page(summary: Summary, found: SuiteFindings) -> str:
    return "\n".join(_lines(summary, found)) + "\n"


def _lines(summary: Summary, found: SuiteFindings) -> Iterator[str]:
    yield f"## {escaped(summary.name)}: {escaped('; '.join(filter(None, (summary.headline, found.news(summary)))))}"
    yield ""
    if summary.subjects:
        yield from (f"Tested: {escaped('; '.join(summary.subjects))}", "")
    for warning in filter(None, (found.problem, *found.notes)):
        yield from (f"> **Warning**: {escaped(warning)}", "")
    for reason in summary.gaps:
        yield from (f"> **{'Not trustworthy' if reason in summary.distrust else 'Incomplete'}**: {escaped(reason)}", "")
    seen = [finding for finding in found.listed if found.state(finding) is not State.RESOLVED]
    if seen:
        yield "| finding | state | severity | seen in | what |"
        yield "|---|---|---|---|---|"
        for finding in seen:
            last = finding.nights[-1]
            words = f"{severity_of(finding.signature.claim)} | {last.seen} of {last.runs} runs"
            yield f"| `{finding.id}` | {found.state(finding)} | {words} | {escaped(finding.what)} |"
        yield ""
    yield "| scenario | | seconds | |"
    yield "|---|---|---:|---|"
    for entry in summary.entries:
        first = entry.message.partition("\n")[0]
        symbol = _SYMBOLS.get(entry.status, "⚠️")
        yield f"| {escaped(entry.name)} | {symbol} {entry.status} | {entry.seconds:.0f} | {escaped(first)} |"
    if caveats := [f"- {escaped(entry.name)}: {escaped(line)}" for entry in summary.entries for line in entry.caveats]:
        yield from ("", "### Caveats", "", *dict.fromkeys(caveats))
