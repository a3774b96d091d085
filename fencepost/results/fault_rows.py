"""The rows into which tables group the kinds of fault."""

from __future__ import annotations

from checker import chance_counts, promise_list
from checker.chance_counts import ANY, Chances, FaultCounts
from checker.faults.traits import Row

NO_FAULT, FAILOVERS = Row.NO_FAULT.value, Row.FAILOVERS.value
KILLS, PARTITIONS, PAUSES = Row.KILLS.value, Row.PARTITIONS.value, Row.PAUSES.value
CLOCKS, POWER = Row.CLOCKS.value, Row.POWER.value
FULL_CRASHES, STOPS = Row.FULL_CRASHES.value, Row.STOPS.value
CLIENT_KILLS, CLIENT_PAUSES = Row.CLIENT_KILLS.value, Row.CLIENT_PAUSES.value
ROWS = tuple(row.value for row in Row)
_LABELS = {Row.REQUESTS.value: "client connections", "lock kept alive": "a lock kept alive by renewals or a session"}


def row_of(kind: str) -> str:
    return promise_list.row_of(kind).value


def row_label(name: str) -> str:
    """Return the label of a row of faults, given the name that results store. Disconnections are no requests."""
    return _LABELS.get(name, name)


def by_row(chances: Chances) -> dict[str, FaultCounts]:
    """Return the counts of each row that has any, in the order of `ROWS`."""
    rows = chance_counts.total({row_of(kind): counts} for kind, counts in chances.items() if kind != ANY)
    return {name: rows[name] for name in ROWS if name in rows}
