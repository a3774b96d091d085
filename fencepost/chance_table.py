"""The table of chances with which a pass ends. Terminals, reports, job pages and audits all show this one."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator

from checker.chance_counts import GUARANTEES, LOST_LOCK, ONE_HOLDER, Chances, Count, FaultCounts
from fencepost.fault_rows import CLIENT_KILLS, NO_FAULT, PARTITIONS, by_row

NONE = "none"
WIDTH = 100
#: If more of a fault's challenged locks are blind, the reader is told which timeout would change that.
BLIND_SHARE_MAX = 0.25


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
        legend = ["A chance is a call whose wrong answer would have been reported."]
        if any(count.blind for count in counts):
            legend.append("Blind calls are further ones, whose wrong answer would have been exempt.")
        return [*legend, *self._gaps()]

    def lines(self) -> Iterator[str]:
        """Yield the table and its notes as text; nothing if it has no rows."""
        if not self.rows:
            return
        table = [self.headings, *self.rows]
        widths = [max(map(len, column)) for column in zip(*table, strict=True)]
        yield from ("   ".join(map(str.ljust, row, widths)).rstrip() for row in table)
        yield from (line for note in self.notes for line in textwrap.wrap(note, WIDTH))

    def markdown(self) -> Iterator[str]:
        if self.rows:
            headings, *rows = (f"| {' | '.join(row)} |" for row in (self.headings, *self.rows))
            yield from ("\n## Chances\n", headings, "|---" * len(self.headings) + "|", *rows, "", " ".join(self.notes))

    def _gaps(self) -> Iterator[str]:
        """Yield what the table's most telling empty cells mean."""
        holders = {name: fault[ONE_HOLDER] for name, fault in self._faults.items() if ONE_HOLDER in fault.guarantees}
        idle = [name for name, count in holders.items() if not count.calls and name != NO_FAULT]
        if unchallenged := [name for name in idle if name != CLIENT_KILLS]:
            faults = ", ".join(map(row_label, unchallenged))
            yield f"No rival asked for a lock that was held across these faults: {faults}."
        if CLIENT_KILLS in idle:
            yield "A lock may end with its killed client, and no rival asked for it while its next holder had it."
        if mostly_blind := {name: count for name, count in holders.items() if _is_mostly_blind(count)}:
            timeout_s = max(count.timeout_s for count in mostly_blind.values())
            faults = ", ".join(map(row_label, mostly_blind))
            yield f"A session timeout or lease of {timeout_s} s would outlast the {faults}."
        cuts = self._faults.get(PARTITIONS, FaultCounts())
        if LOST_LOCK in cuts.guarantees and not cuts[LOST_LOCK].calls:
            yield "No cut-off holder checked a lock that it had lost."


def row_label(name: str) -> str:
    """Return the label of a row of faults, given the name that audits store. Disconnections are no requests."""
    return "client connections" if name == "request faults" else name


def _is_mostly_blind(count: Count) -> bool:
    return bool(count.timeout_s) and count.blind - count.unpromised > BLIND_SHARE_MAX * count.calls


def _cell(fault: FaultCounts, guarantee: str) -> str:
    if guarantee not in fault.guarantees:
        return "not checked"
    count = fault[guarantee]
    return (f"{count.chances:,}" if count.chances else NONE) + (f" ({count.blind:,} blind)" if count.blind else "")
