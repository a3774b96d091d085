"""The record of the log entries that a simulated node has applied.

After each restart, a node applies its log again, so a full record would grow with restarts times entries. Of a series
that only repeats earlier entries in order, the first and the last are kept. They show any entry that is out of order.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster.node.core import Applied


class AppliedEntries:
    def __init__(self) -> None:
        #: As (incarnation, time, entry).
        self.entries: list[tuple[int, int, Applied]] = []
        self._by_index: dict[int, Applied] = {}
        #: Whether the latest entry continued such a series.
        self._is_repeating = False

    def add(self, life: int, now: int, applied: Iterable[Applied]) -> None:
        for entry in applied:
            repeats = self._by_index.get(entry.index) == entry and self._follows(life, entry)
            if repeats and self._is_repeating:
                self.entries.pop()
            self._is_repeating = repeats
            self._by_index[entry.index] = entry
            self.entries.append((life, now, entry))

    def _follows(self, life: int, entry: Applied) -> bool:
        latest_life, _, latest = self.entries[-1]
        return latest_life == life and latest.index < entry.index
