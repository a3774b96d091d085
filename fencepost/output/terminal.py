"""Writes a summary for a terminal: the bugs first, then what is left open, and the verdict once and last."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator

from rich.console import Console

from fencepost.basics.terminal_escaping import indented
from fencepost.output.chance_table import aligned
from fencepost.output.summary import Summary
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import WIDTH, wrapped


def show(summary: Summary, console: Console, *, verbose: bool = False) -> None:
    bug_entry.show(["", *lines(summary, verbose=verbose)], console)


def lines(summary: Summary, *, verbose: bool = False, width: int = WIDTH) -> Iterator[str]:
    """Yield the lines, with control characters escaped."""
    for block in _blocks(summary, verbose, width):
        if block:
            yield from (*block, "")
    for label, text in summary.remarks(verbose=verbose):
        yield from _paragraphs(f"{label}: ", text, width)
    last = summary.headline
    if len(f"{last} ({summary.extent})") > width:
        yield from _paragraphs("Ran: ", summary.extent, width)
    elif summary.extent:
        last += f" ({summary.extent})"
    yield from (indented(f"{label}: {text}") for label, text in summary.footer)
    yield indented(last)


def _blocks(summary: Summary, verbose: bool, width: int) -> Iterator[list[str]]:
    yield [indented(f"{label}: {text}") for label, text in summary.facts]
    yield list(map(indented, summary.text))
    yield list(_children(summary, width))
    for label, bug in summary.labelled_bugs():
        yield list(bug.entry.lines(f"{label} ", verbose=verbose, width=width))
    for table in summary.all_tables():
        if verbose or not table.detail:
            notes = (line for note in table.notes for line in _paragraphs("", note, width))
            yield [*map(str.rstrip, aligned(table.rows)), *notes]


def _children(summary: Summary, width: int) -> Iterator[str]:
    children = list(summary.children())
    for child, start in zip(children, aligned([(one.status, one.name, "") for one in children]), strict=True):
        # Long names must leave the message some room.
        yield from list(_paragraphs(start, child.message, max(width, len(start) + width // 2))) or [start.rstrip()]


def _paragraphs(label: str, text: str, width: int) -> Iterator[str]:
    """Wrap a message's first line. Its further lines are commands or logs, which must stay whole to be copied."""
    for paragraph in filter(str.strip, text.split("\n")):
        # GitHub Actions obeys a line that starts with two colons, however far it is indented.
        yield from wrapped(label, re.sub(r"^\s*::", r"\\x3a:", paragraph), width)
        label, width = " " * len(label), sys.maxsize
