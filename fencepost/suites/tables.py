"""Console tables for a suite's summary and findings."""

from __future__ import annotations

from collections.abc import Iterator

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from checker.severity import severity_of
from fencepost import command_hints
from fencepost.exits import Exit
from fencepost.findings.finding import State
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.runs.results.tables import row
from fencepost.suites.findings_update import SuiteFindings
from fencepost.suites.summary import Summary
from fencepost.terminal_escaping import escape_controls

_STATUS_STYLES = {
    Status.PASSED: "bold green",
    Status.VIOLATION: "bold red",
    Status.UNMET: "bold red",
    Status.HARNESS: "bold magenta",
    Status.BAD_FILE: "bold magenta",
    Status.NOT_RUN: "dim",
}
#: The most message lines, and caveats, shown per entry.
LINES_MAX = 4
CAVEATS_MAX = 6


def summary_table(summary: Summary, news: str | None = None) -> RenderableType:
    """Render the headline, followed by `news` about findings, and then each run."""
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style="dim")
    table.add_column("scenario")
    table.add_column("status")
    table.add_column("seconds", justify="right")
    table.add_column("found", overflow="fold")
    for entry in summary.entries:
        table.add_row(
            Text(escape_controls(entry.title)),
            entry_status(entry),
            f"{entry.seconds:.1f}",
            Text.assemble(
                _shortened(escape_controls(entry.message)), *((f"\n{line}", "yellow") for line in _caveats(entry))
            ),
        )
    counts = ", ".join(f"{summary.count(status)} {status}" for status in Status if summary.count(status))
    doubts = [
        Text("not trustworthy: " if reason in summary.distrust else "incomplete: ", "bold red").append(
            escape_controls(reason)
        )
        for reason in summary.gaps
    ]
    last = f"{summary.name}: {counts}; total run time {summary.seconds:.0f} s"
    return Group(Text(), headline(summary, news), Text(), table, Text(), row("suite", last), *doubts)


def headline(summary: Summary, news: str | None = None) -> Text:
    style = {Exit.VALID: "bold", Exit.VIOLATED: "bold red"}.get(summary.exit, "bold yellow")
    line = "; ".join(filter(None, (summary.headline, news)))
    return Text(escape_controls(f"{summary.verdict.upper()}: {line}"), style)


def _caveats(entry: Entry) -> list[str]:
    lines = [escape_controls(caveat) for caveat in entry.caveats if caveat not in entry.message]
    more = len(lines) - CAVEATS_MAX
    return lines if more <= 1 else [*lines[:CAVEATS_MAX], f"and {more} more caveats in the run's report"]


def _shortened(message: str) -> str:
    lines = message.splitlines()
    return "\n".join([*lines[:LINES_MAX], *(["..."] if len(lines) > LINES_MAX else [])])


def entry_status(entry: Entry) -> Text:
    return Text(str(entry.status), style=_STATUS_STYLES.get(entry.status, "bold yellow"))


def findings_table(found: SuiteFindings) -> RenderableType:
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style="dim")
    for column in ("finding", "state", "severity", "seen in"):
        table.add_column(column, no_wrap=True)
    table.add_column("what", overflow="fold")
    for finding in found.listed:
        state, last = found.state(finding), finding.nights[-1]
        style = {State.NEW: "bold red", State.ONGOING: "yellow", State.RESOLVED: "green"}.get(state, "dim")
        severity, seen = str(severity_of(finding.signature.claim)), f"{last.seen} of {last.runs} runs"
        table.add_row(finding.id, Text(state, style), severity, seen, Text(escape_controls(finding.what)))
    return table


def lead_lines(found: SuiteFindings) -> Iterator[Text]:
    """Yield the report and the command of each new finding."""
    for lead in found.leads:
        if lead.report is not None:
            yield Text(escape_controls(f"{lead.finding.id}    report  {lead.report}"))
        yield Text(f"{lead.finding.id}    again   {command_hints.command(['repro', str(lead.repro)])}")
