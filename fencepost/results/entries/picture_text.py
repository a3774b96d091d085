"""Draws a bug's `Picture` as a sequence diagram, which shows in plain text when each request reached its server."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from checker.claims.catalog import EXCLUSION
from cluster.wire.log import Record
from fencepost.results.entries import picture
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.entries.picture import Kind, Mark
from fencepost.results.entries.request_diagram import Diagram, Row


def diagram(entry: BugEntry, view: HistoryView, wire: Sequence[Record] = ()) -> Diagram | None:
    """Return the diagram of an entry of this history; None if its picture has no call."""
    if (shown := picture.of(entry, view, wire)) is None:
        return None
    clients = [lane.name for lane in shown.lanes if not lane.is_node and lane.name != picture.OTHER_EVENTS]
    holds = [mark for mark in shown.marks if mark.kind is Kind.HOLD]
    # Readers may share the lock until the violation.
    overlaps = [mark.end for mark in shown.marks if mark.wrong and entry.claim in EXCLUSION]
    rows = []
    for row in sorted((row for mark in shown.marks for row in _rows(mark, clients)), key=lambda row: row.time):
        holders = [clients.index(one.lane) for one in holds if one.start <= row.time < max(one.end, one.start + 1)]
        if row.time <= shown.end + picture.ROUNDING_NS:
            rows.append(
                replace(row, holders=tuple(sorted({*holders})), overlap=row.time in overlaps and len(holders) > 1)
            )
    return Diagram([name.replace("-", " ") for name in clients], rows) if clients else None


def _rows(mark: Mark, clients: list[str]) -> Iterator[Row]:
    client = mark.peer if mark.kind in (Kind.REQUEST, Kind.REPLY) else mark.lane
    lane = clients.index(client) if client in clients else 0
    if mark.kind is Kind.CALL and mark.text:
        if (asked := mark.text.partition(": ")[0]) != "end":  # a client's death is no call
            yield Row(mark.start, lane, f"calls {asked}")
        yield Row(mark.end, lane, mark.text)
    elif mark.kind in (Kind.REQUEST, Kind.REPLY):
        yield Row(mark.end, lane, mark.text or "the delayed reply", mark.kind.value, mark.disturbed, mark.blamed)
    elif mark.kind is Kind.EVENT or (mark.kind is Kind.FAULT and mark.step):
        yield Row(mark.start, lane, mark.text, fault=mark.kind is Kind.FAULT, general=mark.step is not None)
