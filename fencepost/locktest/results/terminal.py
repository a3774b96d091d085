"""Prints the progress and the result of `fencepost test` to the terminal."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from msgspec.structs import replace
from rich import box
from rich.console import Console
from rich.live import Live
from rich.table import Table
from rich.text import Text

from checker.severity import is_safety
from cluster.plurals import counted
from fencepost import command_hints
from fencepost.findings import accepted
from fencepost.locktest.results.result import UNCONFIRMED, CaseResult, Failure, LockTestResult, State
from fencepost.locktest.results.verdict import decide
from fencepost.terminal_escaping import escape_controls, indented

#: How often progress is shown in a terminal, and in a log.
LIVE_INTERVAL_S, LOG_INTERVAL_S = 0.5, 15.0
#: Cases listed per state; the report has all.
LISTED_MAX = 4

_STYLES = {State.HELD: "green", State.BROKEN: "bold red", State.UNKNOWN: "yellow", State.NOT_EXERCISED: "dim"}
_VERDICT_STYLES = {"valid": "bold green", "invalid": "bold red"}
_HEADINGS = {
    State.ERROR: "The harness failed",
    State.UNKNOWN: "No verdict",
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
    verdict = Text(escape_controls(verdict_line(result)), style=_VERDICT_STYLES.get(result.verdict, "bold yellow"))
    console.print(verdict, soft_wrap=True)
    console.print(Text(escape_controls(f"{result.library} on {result.server}")))
    for situation, requests in result.protocol.items():
        console.print(Text(f"  {situation}: {', '.join(requests) or 'no requests'}", style="dim"), soft_wrap=True)
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, collapse_padding=True)
    for heading in ("fault", *result.claims):
        table.add_column(heading, overflow="fold")
    tried = {case.fault for case in result.cases}
    for fault, states in result.guarantees.items():
        if fault in tried:
            table.add_row(fault, *(Text(state, style=_STYLES.get(state, "")) for state in states.values()))
    if result.protocol and not result.contradicted:
        console.print(table)
        if untried := [fault for fault in result.guarantees if fault not in tried]:
            console.print(Text(f"No case ran for: {', '.join(untried)}\n", style="dim"), soft_wrap=True)
    for line in _details(result):
        text = Text(indented(line), style="" if line.startswith(" ") else "bold")
        console.print(verdict if text.plain == verdict.plain else text, soft_wrap=True)


def show_confirmed(failure: Failure, so_far: LockTestResult, console: Console) -> None:
    """Print a failure while the test goes on. Its ID and its other symptoms are left to the final result."""
    console.print(Text(escape_controls(f"Confirmed: {failure.headline} ({failure.severity})"), style="bold red"))
    for line in _rows(replace(failure, id=None, also=()), so_far):
        console.print(Text(indented(line)), soft_wrap=True)


def verdict_line(result: LockTestResult) -> str:
    return f"{result.verdict.upper()}  {result.summary}"


def details(result: LockTestResult) -> Iterator[str]:
    """Yield the result as text, without the table of guarantees."""
    yield verdict_line(result)
    yield from _details(result)


def _details(result: LockTestResult) -> Iterator[str]:
    """Yield the failures, the other cases that did not pass, and the verdict again, which is what stays on screen."""
    for number, failure in enumerate(result.failures, 1):
        names = {name for part in failure.parts for name in part.cases}
        yield f"{number}. {failure.headline} ({failure.severity}, {counted(len(names), 'case')})"
        yield from _rows(failure, result)
        yield ""
    # The reason of a case in any other state is about another claim.
    overlaps = (
        one if one.state is State.NOT_PROMISED else replace(one, reason=", ".join(one.exempted) or one.reason)
        for one in result.overlaps
    )
    yield from _listed("Too many holders, outside the lock's promises", overlaps)
    for state, heading in _HEADINGS.items():
        cases = [case for case in result.cases if case.state is state]
        if state is State.UNKNOWN:  # a run with a violation can lack a verdict on another claim
            beside = (gap for gap in decide(result).gaps if gap.case is not None and gap.reason != gap.case.reason)
            cases = [case for case in cases if not any(map(is_safety, case.unconfirmed))]  # these are listed below
            cases += [replace(gap.case, reason=gap.reason) for gap in beside if gap.case is not None]
        if state is State.NOT_EXERCISED:
            telling = (case for case in cases if not case.optional or case.fault in result.unexercised)
            cases = [] if result.contradicted else list(telling)
        yield from _listed(heading, cases)
    if doubted := [one for one in result.unconfirmed if one.safety]:
        yield f"Possibly unsafe, {UNCONFIRMED}:"
        for failure in doubted:
            yield from _rows(failure, result)
    if result.notes:
        yield "Notes:"
        yield from (f"   {note}" for note in result.notes)
    yield from (f"Incomplete: {problem}" for problem in result.problems)
    yield verdict_line(result)
    yield f"   {counted(len(result.cases), 'case')} in {result.seconds:.0f} s: {result.tally or 'none ran'}"
    if tolerated := sum(all(part.tolerated for part in failure.parts) for failure in result.failures):
        yield f"   exit code {result.exit_code}, with {counted(tolerated, 'failure')} tolerated"
    yield f"   report  {Path(result.folder, 'report.html')}"


def _rows(failure: Failure, result: LockTestResult) -> Iterator[str]:
    return (f"   {name:<8}{text}" for name, text in (*facts(failure), *_commands(failure, result)))


def facts(failure: Failure) -> Iterator[tuple[str, str]]:
    """Yield what is known about a failure, as rows of a label and a text. An empty label continues the row above."""
    yield "when", failure.title
    yield "then", failure.message
    if failure.source is not None:
        line, *callers = failure.source.frames
        yield "where", f"{line.place} {failure.source.did}"
        yield from [("", f"  {line.code}")] if line.code else []
        yield from (("", f"through {callee.place}") for callee in reversed(failure.source.through))
        yield from (("", f"called from {caller.place}") for caller in callers)
    if failure.mistake is not None:
        yield "seen", failure.mistake.seen
        yield "matches", f"{failure.mistake.name}: {command_hints.command(['docs', failure.mistake.page])}"
    for other in failure.also:
        yield "also", f"{other.claim} is broken when {other.title} ({counted(len(other.cases), 'case')})"
    for reason in dict.fromkeys(part.tolerated for part in failure.parts if part.tolerated):
        yield "status", reason
    for part in failure.parts:
        if part.id is not None and part.tolerated is None and part.promise is None:
            yield "accept", accepted.line(part.id) + f"  # {part.violated}: {part.title}" * bool(failure.also)


def _commands(failure: Failure, result: LockTestResult) -> Iterator[tuple[str, str]]:
    if failure.folder is None:
        yield "again", command_hints.command(["try", result.library])
    else:
        run = Path(result.folder, failure.folder)
        yield "explain", command_hints.command(["explain", str(run)])
        yield "again", command_hints.command(["repro", str(run / "repro.yaml")])


def _listed(heading: str, cases: Iterable[CaseResult]) -> Iterator[str]:
    by_reason: dict[str, list[str]] = {}
    for case in cases:
        by_reason.setdefault(case.reason, []).append(case.title)
    if by_reason:
        yield f"{heading}:"
    for reason, titles in list(by_reason.items())[:LISTED_MAX]:
        yield f"   {titles[0] if len(titles) == 1 else counted(len(titles), 'case')}: {reason}"
    if len(by_reason) > LISTED_MAX:
        yield f"   and {len(by_reason) - LISTED_MAX} more in the report"
