"""Words the table of faults for the terminal and the page, and compares it with the previous release's."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from fencepost import vocabulary
from fencepost.audit.fault_table import COLUMNS, SERVES, Cell, FaultTable, Row
from fencepost.chance_table import ChanceTable, row_label
from fencepost.fault_rows import CLOCKS, NO_FAULT, POWER, ROWS
from fencepost.locktest.results.result import State

#: Random runs differ in their numbers of faults. A smaller share of the baseline's number is less testing.
SHARE_MIN = 0.5
_TONES = {State.HELD: "valid", State.BROKEN: "invalid"}
#: By the mark that needs it.
_NOTES = {
    "*": "* beside other kinds of fault, any of which may be the cause",
    "(": "in parentheses: how many hit the leader",
    ", ": "seconds: the longest time without a successful call",
    "not tested": "not tested: no call after the fault had a chance to violate this",
    "known limit": "known limit: the lock does not promise this",
}


class Word(NamedTuple):
    """The text of a cell. `tone` is the page's class for its colour; empty if it has none."""

    text: str = ""
    tone: str = ""


@dataclass(frozen=True, slots=True)
class Overview:
    table: FaultTable
    previous: FaultTable | None = None

    @property
    def headings(self) -> list[str]:
        return ["fault", "times", *self._columns, *([] if self.previous is None else ["baseline"])]

    @property
    def rows(self) -> list[list[Word]]:
        return [list(self._words(name)) for name in ROWS if self._is_shown(name)]

    @property
    def notes(self) -> list[str]:
        cells = " ".join(word.text for row in self.rows for word in row[1:])
        return [note for mark, note in _NOTES.items() if mark in cells]

    def lines(self) -> list[str]:
        rows = [self.headings, *([word.text for word in row] for row in self.rows)]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines = [*("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows), *self.notes]
        has_failed = any(row.state is State.BROKEN for row in self.table.rows.values())
        chances = [] if has_failed else list(ChanceTable(self.table.chances).lines())
        return [*lines, "", *chances] if chances else lines

    def shortfalls(self) -> Iterator[str]:
        """Yield a phrase for each fault or guarantee that the baseline tested more."""
        if self.previous is None:
            return
        for name in ROWS:
            now, before = self.table.rows[name], self.previous.rows[name]
            if now.times < SHARE_MIN * before.times:
                yield f"{name}: {now.times:,} instead of {before.times:,}"
        for column in _checked(self.previous):
            if column not in _checked(self.table):
                yield f"'{column}' was not checked"

    @property
    def _columns(self) -> list[str]:
        rows = self.table.rows.values()
        return [column for column in COLUMNS if any(column in row.cells for row in rows)] or list(COLUMNS)[:1]

    def _is_shown(self, name: str) -> bool:
        if name in self.table.basic or (self.table.has_cluster and name in (CLOCKS, POWER)):
            return True
        return any(table.rows[name].times or table.rows[name].cells for table in (self.table, self.previous) if table)

    def _words(self, name: str) -> Iterator[Word]:
        row = self.table.rows[name]
        yield Word(row_label(name))
        if not (row.times or row.cells):
            yield Word("not run", "unknown")
            yield from (Word() for _ in self._columns)
        else:
            on_leader = "" if row.on_leader is None else f" ({row.on_leader:,})"
            yield Word("" if name == NO_FAULT else f"{row.times:,}{on_leader}")
            yield from (_result(row, column) for column in self._columns)
        if self.previous is not None:
            yield Word(_earlier(row, self.previous.rows[name]))


def _checked(table: FaultTable) -> list[str]:
    return [column for column in COLUMNS if any(row.cells.get(column, Cell()) != Cell() for row in table.rows.values())]


def _result(row: Row, column: str) -> Word:
    if (cell := row.cells.get(column)) is None:
        return Word("not checked")
    if cell.state is State.NOT_EXERCISED:
        return Word("not tested", "unknown")
    text = vocabulary.state(cell.state) + "*" * cell.shared
    if column == SERVES and cell.state is State.HELD and row.outage_s:
        text += f", {row.outage_s:.1f} s"
    return Word(text, _TONES.get(cell.state, "unknown"))


def _earlier(now: Row, before: Row) -> str:
    if not before.cells:
        return "not run"
    old, new = ({column: cell.state for column, cell in row.cells.items()} for row in (before, now))
    return "the same" if old == new else vocabulary.state(before.state)
