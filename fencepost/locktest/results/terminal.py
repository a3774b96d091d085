"""Prints the progress and the result of `fencepost test` to the terminal."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from rich import box
from rich.console import Console
from rich.live import Live
from rich.table import Table
from rich.text import Text

from cluster.plurals import counted
from fencepost import command_hints
from fencepost.locktest.results.result import LockTestResult, State
from fencepost.terminal_escaping import escape_controls

#: How often progress is shown in a terminal, and in a log.
LIVE_INTERVAL_S, LOG_INTERVAL_S = 0.5, 15.0
#: Cases listed per state; the report has all.
LISTED_MAX = 4

_STYLES = {State.HELD: "green", State.BROKEN: "bold red", State.UNKNOWN: "yellow", State.NOT_EXERCISED: "dim"}
_HEADINGS = {
    State.ERROR: "The harness failed",
    State.UNKNOWN: "No verdict",
    State.NOT_PROMISED: "Observed, but not promised",
    State.NOT_EXERCISED: "Not exercised",
}


async def show_progress(progress: Callable[[], str], console: Console) -> None:
    """Display the line that `progress` returns, refreshing it until cancelled."""
    began = time.monotonic()

    def line() -> Text:
        return Text(f"{time.monotonic() - began:3.0f} s  {progress()}", style="dim")

    while not console.is_terminal:
        await asyncio.sleep(LOG_INTERVAL_S)
        console.print(line())
    with Live(console=console, transient=True, auto_refresh=False) as live:
        while True:
            live.update(line(), refresh=True)
            await asyncio.sleep(LIVE_INTERVAL_S)


def show(result: LockTestResult, console: Console) -> None:
    console.print(Text(escape_controls(f"{result.library} on {result.server}"), style="bold"))
    for situation, requests in result.protocol.items():
        console.print(Text(f"  {situation}: {', '.join(requests) or 'no requests'}", style="dim"), soft_wrap=True)
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, collapse_padding=True)
    for heading in ("fault", *result.claims):
        table.add_column(heading, overflow="fold")
    for fault, states in result.guarantees.items():
        table.add_row(fault, *(Text(state, style=_STYLES.get(state, "")) for state in states.values()))
    if result.protocol:
        console.print(table)
    for line in details(result):
        console.print(Text(escape_controls(line), style="" if line.startswith(" ") else "bold"), soft_wrap=True)


def details(result: LockTestResult) -> Iterator[str]:
    """Yield the lines below the table of guarantees: failures, other cases that did not pass, and the verdict."""
    folder = Path(result.folder)
    for number, failure in enumerate(result.failures, 1):
        yield f"{number}. {failure.headline} ({counted(len(failure.cases), 'case')}, confirmed by a second run)"
        yield f"   when  {failure.title}"
        yield f"   then  {failure.message}"
        if failure.folder is None:
            yield f"   {command_hints.command(['try', result.library])}"
        else:
            yield f"   {command_hints.command(['explain', str(folder / failure.folder)])}"
            yield f"   {command_hints.command(['repro', str(folder / failure.folder / 'repro.yaml')])}"
        yield ""
    for state, heading in _HEADINGS.items():
        by_reason: dict[str, list[str]] = {}
        for case in result.cases:
            if case.state is state:
                by_reason.setdefault(case.reason, []).append(case.title)
        if by_reason:
            yield f"{heading}:"
        for reason, titles in list(by_reason.items())[:LISTED_MAX]:
            yield f"   {titles[0] if len(titles) == 1 else counted(len(titles), 'case')}: {reason}"
        if len(by_reason) > LISTED_MAX:
            yield f"   and {len(by_reason) - LISTED_MAX} more in the report"
    if result.notes:
        yield "Notes:"
        yield from (f"   {note}" for note in result.notes)
    yield from (f"Incomplete: {problem}" for problem in result.problems)
    total = counted(len(result.cases), "case")
    yield f"{result.verdict.upper()}  {total} in {result.seconds:.0f} s: {result.tally or 'none ran'}"
    yield f"   report  {folder / 'report.html'}"
