"""A suite's summary for a terminal: its runs, its bugs, and the verdict last."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from rich.console import Console, Group, RenderableType
from rich.table import Table
from rich.text import Text

from checker.chance_counts import total
from cluster.plurals import counted
from fencepost.chance_table import ChanceTable
from fencepost.exits import Exit
from fencepost.report import bug_entry
from fencepost.runs.results import essentials
from fencepost.runs.results.caveats import caveats as run_caveats
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.runs.results.tables import row
from fencepost.stored_results import results_of
from fencepost.suites import entry_tests, leads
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
#: A longer time is printed in minutes.
MINUTES_FROM_S = 180


def show(summary: Summary, found: SuiteFindings, console: Console) -> None:
    """Print the runs, and then the findings, which the end of a CI log must show."""
    console.print(runs_table(summary, [leads.abridged(*run) for run in found.runs(summary)]), soft_wrap=True)
    lines = [""]
    for lead in (one for one in found.leads if one.urgent):
        lines += [*lead.entry().lines("NEW  " if lead.finding in found.new else "KNOWN  "), ""]
    lines += _chance_lines(summary)
    for label, text in [*found.briefs(), *_next_night(summary), ("Result", escape_controls(summary.severity))]:
        lines += bug_entry.wrapped(f"{label}: ", text)
    bug_entry.show(lines, console)


def _chance_lines(summary: Summary) -> list[str]:
    """Return the table of the real locks' chances and an empty line, unless a run has shown a violation."""
    if summary.exit is Exit.VIOLATED:
        return []
    chances = total(results_of(entry.results).chances for entry in summary.entries if not entry.planted)
    lines = list(ChanceTable(chances).lines())
    return [*lines, ""] if lines else []


def _next_night(summary: Summary) -> Iterator[tuple[str, str]]:
    """Yield a label and a line if the time was too short for a test; see `case_ledger`."""
    if left_out := _case_counts(summary)[1]:
        yield "Not run", f"{counted(left_out, 'case')}; the next suite run starts there"


def _case_counts(summary: Summary) -> tuple[int, int]:
    """Return the numbers of the tests' cases that ran, and that were left out."""
    tests = entry_tests.tests_of(summary.entries)
    cases = entry_tests.combine([test for test in tests if test.search is None])
    return (0, 0) if cases is None else (len(cases.cases), sum(map(len, cases.left_out.values())))


def runs_table(summary: Summary, entries: Sequence[Entry]) -> RenderableType:
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style="dim")
    table.add_column("scenario")
    table.add_column("status")
    table.add_column("seconds", justify="right")
    table.add_column("found", overflow="fold")
    shown: set[tuple[str, str]] = set()
    for entry in entries:
        # The failures of one test share its caveats.
        caveats = [line for line in _caveats(entry) if (entry.title, line) not in shown]
        if entry_tests.is_test(entry):
            shown.update((entry.title, line) for line in caveats)
        table.add_row(
            Text(escape_controls(entry.title)),
            entry_status(entry),
            f"{entry.seconds:.1f}",
            Text.assemble(_shortened(escape_controls(entry.message)), *((f"\n{line}", "yellow") for line in caveats)),
        )
    statuses = Counter(entry.status for entry in entries)
    counts = ", ".join(f"{statuses[status]} {status}" for status in Status if statuses[status])
    doubts = [
        Text("not trustworthy: " if reason in summary.distrust else "incomplete: ", "bold red").append(
            escape_controls(reason)
        )
        for reason in summary.gaps
    ]
    last = f"{summary.name}: {counts}; the runs' times add up to {summary.seconds:.0f} s"
    return Group(Text(), table, Text(), row("suite", last), *doubts)


def headline(summary: Summary, news: str | None = None) -> Text:
    line = "; ".join(filter(None, (summary.headline, news)))
    return _with_verdict(summary, escape_controls(line))


def last_line(summary: Summary, news: str | None, seconds: float) -> Text:
    """Return the verdict, the counts and the time in one terminal line. The lines above have the caveats."""
    incomplete = "stopped by a full disk" if summary.shortage else "incomplete"
    state = ", ".join(filter(None, (news, incomplete if summary.gaps else None)))
    time = f"{seconds:.0f} s" if seconds < MINUTES_FROM_S else f"{seconds / 60:.0f} min"
    counts = list(_counts(summary))
    while True:
        line = _with_verdict(summary, f"{state}. {_joined(counts)} in {time}")
        if len(line) <= bug_entry.WIDTH or len(counts) == 1:
            return line
        counts.pop()


def _counts(summary: Summary) -> Iterator[str]:
    """Yield what the suite has run, the most important first."""
    tests = entry_tests.tests_of(summary.entries)
    ran, left_out = _case_counts(summary)
    if cases := ran + left_out:
        yield f"{ran} of " * bool(left_out) + counted(cases, "case")
    if faults := sum(sum(test.search.faults.values()) for test in tests if test.search):
        yield counted(faults, "random fault")
    if sequences := sum(test.explored for test in tests):
        yield counted(sequences, "random sequence")
    runs = sum(entry.folder is not None and not entry_tests.is_test(entry) for entry in summary.entries)
    if runs or not (cases or faults):
        yield counted(runs, "scenario run")


def _joined(parts: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(parts[:-1]), parts[-1])))


def _with_verdict(summary: Summary, line: str) -> Text:
    style = {Exit.VALID: "bold", Exit.VIOLATED: "bold red"}.get(summary.exit, "bold yellow")
    return Text(f"{summary.verdict.upper()}: {line}", style)


def _caveats(entry: Entry) -> list[str]:
    if entry.status is Status.PASSED and not entry_tests.is_test(entry):
        found = run_caveats(essentials.of(results_of(entry.results)))
    else:
        found = entry.caveats
    lines = [escape_controls(caveat) for caveat in found if caveat not in entry.message]
    more = len(lines) - CAVEATS_MAX
    return lines if more <= 1 else [*lines[:CAVEATS_MAX], f"and {more} more notes in the run's report"]


def _shortened(message: str) -> str:
    lines = message.splitlines()
    return "\n".join([*lines[:LINES_MAX], *(["..."] if len(lines) > LINES_MAX else [])])


def entry_status(entry: Entry) -> Text:
    return Text(str(entry.status), style=_STATUS_STYLES.get(entry.status, "bold yellow"))
