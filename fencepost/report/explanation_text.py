"""Formats a violation's explanation as plain text, for terminals and test failure messages."""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.report import node_logs, timeline_drawing
from fencepost.report.explanation import Explanation
from fencepost.terminal_escaping import indented
from fencepost.vocabulary import plain


def lines(story: Explanation, width: int) -> Iterator[str]:
    """Yield a violation's explanation as text: headline, diagram or timeline, steps, logs and consequences."""
    yield indented(plain(story.headline))
    yield ""
    if story.requests is not None:
        yield from (*story.requests.lines(), "")
    else:
        yield from (line.plain.rstrip()[:width] for line in timeline_drawing.lines(story, width))
    yield from steps(story)
    yield from logs(story)
    yield ""
    yield from story.meaning


def logs(story: Explanation) -> Iterator[str]:
    if any(one.entries or one.errors for one in story.logs):
        yield from ("", "What the nodes logged:", *node_logs.as_text(story.logs))


def steps(story: Explanation) -> Iterator[str]:
    for position, step in enumerate(story.steps, 1):
        yield indented(f"{position}. {step.time / 1e9:.3f} s  {plain(step.what + step.more)}")
