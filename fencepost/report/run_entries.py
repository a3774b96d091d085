"""Makes the entry of a violation in a single run. Its clients are not traced, so the place is at most a request."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from checker import Finding, History
from checker.history import Event
from checker.timeline import Timeline
from checker.verdict import name_fault
from cluster.wire.log import Record
from fencepost import vocabulary
from fencepost.diagnosis import mistakes
from fencepost.diagnosis.blame import Blame, start_of
from fencepost.report.bug_entry import BugEntry
from fencepost.report.explanation import Explanation


class LibraryRun:
    """The evidence of a run of a client library, which may have many unrelated faults."""

    def __init__(self, events: Sequence[Event], wire: Sequence[Record]) -> None:
        self._history = History.of(events)
        self._clients = Timeline.of(events).clients
        self._wire = wire

    def blame(self, finding: Finding) -> Blame | None:
        """Return the evidence from the time of a violation, or None if it cites no client's call."""
        cited = {operation.index for operation in finding.operations}
        calls = [call for call in self._history.operations if call.index in cited]
        if not calls or not self._clients:
            return None
        start = min(map(start_of, calls))
        end = max(call.last_time for call in calls)
        # A call that was under way may have sent the request at fault, or the check before it.
        under_way = (call for call in self._history.by_key[calls[0].key] if call.last_time >= start)
        start = min(map(start_of, under_way))
        during = [record for record in self._wire if record.time >= start]
        delayed = {record.of for record in during if record.time <= end}
        kept = delayed | {record.index for record in during if record.time <= end}
        wire = [record for record in self._wire if record.index in kept or record.of in kept]
        return Blame(finding, self._history, wire, self._clients)


def entry_of(finding: Finding, told: Explanation, blame: Blame | None) -> BugEntry:
    faults = [name_fault(fault.kind, fault.targets, fault.cuts) for fault in finding.faults if fault.took_effect]
    when = "; ".join(dict.fromkeys(faults)) or "no fault was active"
    entry = BugEntry(told.claim, vocabulary.plain(told.headline), when=when, diagram=told.requests)
    if blame is None or (mistake := mistakes.recognize(blame)) is None:
        return entry
    if blame.request is not None and blame.call is not None and mistake.name not in mistakes.OF_DESIGN:
        entry = replace(entry, where=(vocabulary.plain(f"{blame.request.label} in {blame.call.f}"),))
    return mistake.explaining(entry)
