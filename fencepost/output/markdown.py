"""Writes a summary as Markdown, for the page of a CI job."""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.output.summary import Summary, Table
from fencepost.results.entries.bug_entry import escaped


def page(summary: Summary) -> str:
    return "\n\n".join(filter(None, _blocks(summary))) + "\n"


def _blocks(summary: Summary) -> Iterator[str]:
    yield f"## {escaped(f'{summary.headline} ({summary.result.name})')}"
    for label, text in (("Result", summary.severity), *summary.facts, ("Ran", summary.extent)):
        yield text and f"**{label}:** {escaped(text)}"
    for label, bug in summary.labelled_bugs():
        yield f"### {label} {escaped(bug.entry.title)} (`{bug.entry.id}`)"
        yield bug.entry.markdown().rstrip()
    if remarks := summary.remarks():
        yield "### Notes"
        yield "\n".join(f"- **{label}:** {escaped(text)}" for label, text in remarks)
    if runs := [(run.name, run.status, f"{run.seconds:.0f}", run.message) for run in summary.children()]:
        yield from _table(Table("Runs", [("scenario", "status", "seconds", "found"), *runs]))
    for table in summary.all_tables():
        yield from _table(table)


def _table(table: Table) -> Iterator[str]:
    headings, *rows = (f"| {' | '.join(map(escaped, row))} |" for row in table.rows)
    yield f"### {table.title}"
    yield "\n".join([headings, "|---" * len(table.rows[0]) + "|", *rows])
    yield escaped(" ".join(table.notes))
