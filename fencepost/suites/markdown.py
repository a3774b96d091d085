"""A suite's summary as Markdown, for the page that a CI server shows of a job."""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.findings.finding import State
from fencepost.runs.outcome import Status
from fencepost.suites.runner import Found
from fencepost.suites.suite import Summary

_SYMBOLS = {Status.PASSED: "✅", Status.VIOLATION: "❌", Status.NOT_RUN: "⏭️"}


def page(summary: Summary, found: Found) -> str:
    return "\n".join(_lines(summary, found)) + "\n"


def _lines(summary: Summary, found: Found) -> Iterator[str]:
    new = len(found.new)
    yield f"## {_text(summary.name)}: {f'{new} new' if new else 'nothing new'}"
    yield ""
    for reason in summary.distrust:
        yield f"> **Not trustworthy**: {_text(reason)}"
        yield ""
    seen = [finding for finding in found.known if found.state(finding) is not State.RESOLVED]
    if seen:
        yield "| finding | state | seen in | what |"
        yield "|---|---|---|---|"
        for finding in seen:
            last = finding.nights[-1]
            words = f"{last.seen} of {last.runs} runs"
            yield f"| `{finding.id}` | {found.state(finding)} | {words} | {_text(finding.headline)} |"
        yield ""
    yield "| scenario | | seconds | |"
    yield "|---|---|---:|---|"
    for entry in summary.entries:
        first = entry.message.partition("\n")[0]
        symbol = _SYMBOLS.get(entry.status, "⚠️")
        yield f"| {_text(entry.name)} | {symbol} {entry.status} | {entry.seconds:.0f} | {_text(first)} |"
    if caveats := [f"- {_text(entry.name)}: {_text(line)}" for entry in summary.entries for line in entry.caveats]:
        yield from ("", "### Caveats", "", *dict.fromkeys(caveats))


def _text(text: str) -> str:
    """What Markdown and HTML would obey is text."""
    escaped = text.replace("&", "&amp;").replace("<", "&lt;").replace("\n", " ")
    return "".join(f"\\{character}" if character in "\\`*_|[]#" else character for character in escaped)
