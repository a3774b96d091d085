"""What a reader is told about a result. A command supplies its own words here, and the writers only lay them out."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from checker.run_warnings import message_kind
from checker.verdict import Verdict
from fencepost.basics.exits import Exit
from fencepost.output.chance_table import ChanceTable
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import Row
from fencepost.results.gap import Kind
from fencepost.results.result import Result

#: The lines that a brief summary has for each kind of gap.
LISTED_MAX = 5
#: A command's own table with this title replaces the usual one.
CHANCES = "Chances that a bug had"


class Table(NamedTuple):
    """The first of the `rows` has the headings. A terminal shows a `detail` only under `-v`."""

    title: str
    rows: Sequence[Sequence[str]]
    notes: Sequence[str] = ()
    detail: bool = True


@dataclass(frozen=True, slots=True)
class Summary:
    result: Result
    #: The reason for the verdict, and how much ran.
    news: str
    extent: str = ""
    #: How bad the result is, for the heading of a page, which has more room than a last line.
    severity: str = ""
    #: What was tested.
    facts: Sequence[Row] = ()
    #: Lines that a terminal shows as they are, such as a story's steps.
    text: Sequence[str] = ()
    #: Whether each child gets a line. A test has too many.
    lists_children: bool = False
    #: The bugs with their whole entries. Only the HTML page shows the `folded` ones.
    bugs: Sequence[Bug] = ()
    folded: Sequence[Bug] = ()
    tables: Sequence[Table] = ()
    rows: Sequence[Row] = ()
    #: Commands and paths for the reader's shell.
    footer: Sequence[Row] = ()
    #: Replaces the usual word for the verdict.
    word: str = ""

    @property
    def verdict(self) -> str:
        """The word that starts the last line. It follows the exit code, so a pass with tolerated bugs has its own."""
        passed = "VALID" if self.result.verdict is Verdict.VALID else "PASSED"
        return self.word or {Exit.VALID: passed, Exit.VIOLATED: "INVALID"}.get(self.result.exit, "UNKNOWN")

    @property
    def headline(self) -> str:
        return f"{self.verdict}: {self.news}"

    def labelled_bugs(self) -> list[tuple[str, Bug]]:
        return [(bug.label or f"{number}.", bug) for number, bug in enumerate(self.bugs, 1)]

    def children(self) -> Iterator[Result]:
        """Yield the children to list. Repeats that ended alike share a line."""
        alike: dict[tuple[str, str, str], list[Result]] = {}
        for child in self.result.children if self.lists_children else ():
            status = "known" if child.bugs and child.exit is Exit.VALID else child.status
            alike.setdefault((status, child.name, child.message), []).append(child)
        for (status, name, _), runs in alike.items():
            title = f"{name} ({len(runs)} runs)" if len(runs) > 1 else name
            yield replace(runs[0], status=status, name=title, seconds=sum(run.seconds for run in runs))

    def all_tables(self) -> list[Table]:
        chances = ChanceTable(self.result.all_chances)
        tables = {table.title: table for table in self.tables}
        tables.setdefault(CHANCES, Table(CHANCES, [chances.headings, *chances.rows], chances.notes))
        return [table for table in tables.values() if len(table.rows) > 1]

    def remarks(self, *, verbose: bool = False) -> list[Row]:
        """Return what the reader must know besides the bugs, the gravest last."""
        rows = list(self.rows)
        for kind in Kind:
            if kind is Kind.DETAIL and not verbose:
                continue
            lines = list(self._reasons(kind))
            if not verbose and len(lines) > LISTED_MAX + 1:
                lines[LISTED_MAX:] = [f"and {len(lines) - LISTED_MAX} more; the report and -v have all"]
            if kind is Kind.NOT_TESTED:
                lines += self.result.no_chance
            rows += ((kind.label, line) for line in lines)
        return rows

    def _reasons(self, kind: Kind) -> Iterator[str]:
        """Yield the result's own gaps of one kind, and an example of its children's that differ only in figures."""
        yield from dict.fromkeys(gap.reason for gap in self.result.gaps if gap.kind is kind and gap.reason != self.news)
        if kind is Kind.DETAIL:  # each child's own report has them
            return
        alike: dict[str, dict[str, str]] = {}
        for child in self.result.children:
            listed = child.message if self.lists_children else None
            for gap in child.gaps:
                if gap.kind is kind and gap.reason != listed:
                    alike.setdefault(message_kind(gap.reason), {}).setdefault(child.name, gap.reason)
        for group in alike.values():
            (name, reason), *others = group.items()
            yield f"{name} and {len(others)} more: {reason}" if others else f"{name}: {reason}"
