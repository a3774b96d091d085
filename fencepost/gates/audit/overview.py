"""Words the table of faults and chances, and compares it with the previous release's."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from checker.chance_counts import OF_STORES, ONE_HOLDER, TOKENS
from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.gates.audit.fault_table import COLUMNS, SERVES, Cell, FaultTable, Row
from fencepost.output.summary import CHANCES, Table
from fencepost.results.fault_rows import CLOCKS, FAILOVERS, FULL_CRASHES, NO_FAULT, POWER, ROWS, row_label, row_of
from fencepost.results.lock_test import State
from nemesis.kinds import POWER_CUT

#: Random runs differ in their numbers of faults. A smaller share of the baseline's number is less testing.
SHARE_MIN = 0.5
#: These have chances, but their verdicts are in the rows of the faults that caused them.
_EFFECTS = (FAILOVERS, FULL_CRASHES, *map(row_of, OF_STORES))
#: By the mark that needs it.
_NOTES = {
    "*": "* beside other kinds of fault, any of which may be the cause",
    ": ": "after the colon: the chances, which are calls that tested whether the guarantee survived the fault",
    " chance": "only chances: the verdict is in the row of the fault that caused this",
    "(": "in parentheses: how many hit the leader",
    ", ": "seconds: the longest time without a successful call",
    "not tested": "not tested: no call after the fault had a chance to violate this",
    "known limit": "known limit: the lock does not promise this",
}


@dataclass(frozen=True, slots=True)
class Overview:
    table: FaultTable
    previous: FaultTable | None = None

    def worded(self) -> Table:
        baseline = [] if self.previous is None else ["baseline"]
        headings = ["fault", "times", *map(vocabulary.column, self._columns), *baseline]
        rows = [list(self._words(name)) for name in ROWS if self._is_shown(name)]
        cells = " ".join(cell for row in rows for cell in row[1:])
        notes = [note for mark, note in _NOTES.items() if mark in cells]
        return Table(CHANCES, [headings, *rows], notes, detail=False)

    def shortfalls(self) -> Iterator[str]:
        """Yield a phrase for each fault or guarantee that the baseline tested more."""
        if self.previous is None:
            return
        for name in ROWS:
            now, before = self.table.rows[name], self.previous.rows[name]
            # How many faults an audit adds depends on what its suite happened to miss.
            usual = min(before.times, max(1, self.previous.in_suite[name]))
            if now.times < SHARE_MIN * usual:
                yield f"{name}: {now.times:,} instead of {before.times:,}"
        for column in _checked(self.previous):
            if column not in _checked(self.table):
                yield f"'{vocabulary.column(column)}' was not checked"

    @property
    def _columns(self) -> list[str]:
        rows = self.table.rows.values()
        return [column for column in COLUMNS if any(column in row.cells for row in rows)] or list(COLUMNS)[:1]

    def _is_shown(self, name: str) -> bool:
        if name in self.table.basic or (self.table.has_cluster and name in (CLOCKS, POWER)):
            return True
        return any(table.times(name) or table.rows[name].cells for table in (self.table, self.previous) if table)

    def _words(self, name: str) -> Iterator[str]:
        row, times = self.table.rows[name], self.table.times(name)
        # `disk-lose-unsynced` shares this row, but does not stand in for the fault `power-cut`.
        is_weaker = name == POWER and row.kinds and POWER_CUT not in row.kinds
        yield "unsynced writes" if is_weaker else row_label(name)
        if not (times or row.cells):
            yield from ("not run", *[""] * len(self._columns))
        else:
            on_leader = "" if row.on_leader is None else f" ({row.on_leader:,})"
            yield "" if name == NO_FAULT else f"{times:,}{on_leader}"
            yield from (self._cell(name, column) for column in self._columns)
        if self.previous is not None:
            yield "" if name in _EFFECTS else _earlier(row, self.previous.rows[name])

    def _cell(self, name: str, column: str) -> str:
        row, chances = self.table.rows[name], self.table.count(name, column).chances
        if name in _EFFECTS:
            return counted(chances, "chance") if column in (ONE_HOLDER, TOKENS) else ""
        if (cell := row.cells.get(column)) is None:
            return "not checked"
        if cell.state is State.NOT_EXERCISED:
            return "not tested"
        text = vocabulary.state(cell.state) + "*" * cell.shared
        if column == SERVES and cell.state is State.HELD and row.outage_s:
            return f"{text}, {row.outage_s:.1f} s"
        return f"{text}: {chances:,}" if chances and cell.state is not State.BROKEN else text


def _checked(table: FaultTable) -> list[str]:
    return [column for column in COLUMNS if any(row.cells.get(column, Cell()) != Cell() for row in table.rows.values())]


def _earlier(now: Row, before: Row) -> str:
    if not before.cells:
        return "not run"
    old, new = ({column: cell.state for column, cell in row.cells.items()} for row in (before, now))
    return "the same" if old == new else vocabulary.state(before.state)
