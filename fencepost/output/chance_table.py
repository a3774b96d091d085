"""The table of chances that reports, job pages, audits and `-v` show."""

from __future__ import annotations

from collections.abc import Sequence

from checker.chance_counts import GUARANTEES, Chances, FaultCounts
from fencepost.basics.terminal_escaping import indented
from fencepost.results.fault_rows import by_row, row_label

NONE = "none"


class ChanceTable:
    """It has no `rows` if chances were not counted."""

    def __init__(self, chances: Chances) -> None:
        self._faults = by_row(chances)
        faults = self._faults.values()
        self._columns = [name for name in GUARANTEES if any(name in fault.guarantees for fault in faults)]

    @property
    def headings(self) -> list[str]:
        return ["chances", *self._columns]

    @property
    def rows(self) -> list[list[str]]:
        rows = [
            [row_label(name), *(_cell(fault, column) for column in self._columns)]
            for name, fault in self._faults.items()
        ]
        return rows if self._columns else []

    @property
    def notes(self) -> list[str]:
        counts = (count for fault in self._faults.values() for count in fault.guarantees.values())
        legend = ["A chance is a call across a fault whose wrong answer would have been reported."]
        if any(count.blind for count in counts):
            legend.append("Blind calls are further ones, whose wrong answer would have been exempt.")
        return legend


def aligned(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return a line for each row of any table, with its columns padded."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return [indented("  ".join(map(str.ljust, row, widths))) for row in rows]


def _cell(fault: FaultCounts, guarantee: str) -> str:
    if guarantee not in fault.guarantees:
        return "not checked"
    count = fault[guarantee]
    return (f"{count.chances:,}" if count.chances else NONE) + (f" ({count.blind:,} blind)" if count.blind else "")
