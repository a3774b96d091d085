"""Formats a violation's explanation as plain text, for terminals and test failure messages."""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.report import timeline_drawing
from fencepost.report.explanation import Story
from fencepost.terminal_escaping import harmless


def lines(story: Story, width: int) -> Iterator[str]:
    """Yield a violation's explanation as text: headline, timeline, steps, recorded requests and consequences."""
    yield harmless(story.headline)
    yield ""
    yield from (line.plain.rstrip()[:width] for line in timeline_drawing.lines(story, width))
    yield from steps(story)
    yield from requests(story)
    yield ""
    yield from story.meaning


def requests(story: Story) -> Iterator[str]:
    if story.requests is not None:
        yield from ("", "Recorded requests:", *story.requests.lines())


def steps(story: Story) -> Iterator[str]:
    for position, step in enumerate(story.steps, 1):
        yield harmless(f"{position}. {step.time / 1e9:.3f} s  {step.what}{step.more}")
