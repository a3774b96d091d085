"""The table of chances that reports, job pages, audits and `-v` show."""

from __future__ import annotations

from collections.abc import Sequence

from checker.chance_counts import GUARANTEES, Chances, FaultCounts
from fencepost.basics import vocabulary
from fencepost.basics.terminal_escaping import indented
from fencepost.results.fault_rows import by_row, row_label

NONE = "none"


class ChanceTable:
    """It has no `rows` if chances were not counted."""

    def __init__(self, chances: Chances) -> None:
        faults = by_row(chances)
        columns = [name for name in GUARANTEES if any(name in fault.guarantees for fault in faults.values())]
        rows = [[row_label(name), *(_cell(fault, column) for column in columns)] for name, fault in faults.items()]
        self.headings = ["chances", *map(vocabulary.column, columns)]
        self.rows = rows if columns else []
        self.notes = ["A chance is a call across a fault whose wrong answer would have been reported."]
        if any(count.blind for fault in faults.values() for count in fault.guarantees.values()):
            self.notes.append("Exempt calls are further ones, for which the fault would have explained a wrong answer.")


def aligned(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return a line for each row of any table, with its columns padded."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return [indented("  ".join(map(str.ljust, row, widths))) for row in rows]


def _cell(fault: FaultCounts, guarantee: str) -> str:
    if guarantee not in fault.guarantees:
        return "not checked"
    count = fault[guarantee]
    return (f"{count.chances:,}" if count.chances else NONE) + (f" ({count.blind:,} exempt)" if count.blind else "")
