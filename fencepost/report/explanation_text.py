"""Formats a violation's explanation as plain text, for terminals and test failure messages."""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.report import node_logs, timeline_drawing
from fencepost.report.explanation import Explanation
from fencepost.terminal_escaping import indented


def lines(story: Explanation, width: int) -> Iterator[str]:
    """Yield a violation's explanation as text: headline, timeline, steps, recorded requests and consequences."""
    yield indented(story.headline)
    yield ""
    yield from (line.plain.rstrip()[:width] for line in timeline_drawing.lines(story, width))
    yield from steps(story)
    yield from logs(story)
    yield from requests(story)
    yield ""
    yield from story.meaning


def logs(story: Explanation) -> Iterator[str]:
    if story.logs:
        yield from ("", "What the nodes logged:", *node_logs.as_text(story.logs))


def requests(story: Explanation) -> Iterator[str]:
    if story.requests is not None:
        yield from ("", "Recorded requests:", *story.requests.lines())


def steps(story: Explanation) -> Iterator[str]:
    for position, step in enumerate(story.steps, 1):
        yield indented(f"{position}. {step.time / 1e9:.3f} s  {step.what}{step.more}")
