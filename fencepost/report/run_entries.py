"""Makes the entry of a violation in a single run. Only the clients of a script are traced, and so give a line."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from checker import Finding, History, Promises
from checker.history import Event
from checker.severity import is_safety
from checker.timeline import Timeline
from checker.verdict import name_fault
from cluster.wire.log import Record
from fencepost import vocabulary
from fencepost.diagnosis import mistakes, observations, source_lines
from fencepost.diagnosis.blame import Blame, start_of
from fencepost.diagnosis.client_traces import Traces
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.clusters.wording import FAULTS_MAX
from fencepost.diagnosis.first_violations import has_time
from fencepost.report import bug_entry
from fencepost.report.bug_entry import BugEntry
from fencepost.report.explanation import Explanation


class LibraryRun:
    """The evidence of a run of a client library, which may have many unrelated faults."""

    def __init__(self, events: Sequence[Event], wire: Sequence[Record], promises: Promises | None = None) -> None:
        self._promises = promises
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
        return Blame(finding, self._history, wire, self._clients, promises=self._promises)

    def blame_of_script(self, finding: Finding, *, on_files: bool) -> Blame | None:
        """Return the evidence of the whole run, as for a case of a test, unless `blame` already shows a mistake."""
        recent = self.blame(finding)
        if recent is None or not self._clients or mistakes.recognize(recent) is not None:
            return recent
        return Blame(finding, self._history, self._wire, self._clients, on_files=on_files, promises=self._promises)


def when(finding: Finding, cluster: Cluster) -> str:
    """Return the last faults during a violation, or else the last one before it."""
    earlier = [fault for fault in cluster.timeline.faults if fault.took_effect and fault.start_s <= cluster.shown_s]
    if cluster.timeline.faults and not finding.faults and not has_time(finding):
        return "at a moment that the history does not show"
    cited = {fault.id for fault in finding.faults}
    during = [fault for fault in earlier if fault.id in cited or cluster.shown_s <= (fault.end_s or math.inf)]
    if during:
        names = list(dict.fromkeys(name_fault(fault.kind, fault.targets, fault.cuts) for fault in during))
        more = [f"and {len(names) - FAULTS_MAX} earlier"] if names[FAULTS_MAX:] else []
        return "; ".join([*names[-FAULTS_MAX:], *more])
    if is_safety(finding.claim) or not earlier:  # an outage counts only from a fault's end
        return "no fault was active"
    last = max(earlier, key=lambda fault: fault.end or 0)
    return f"after the {name_fault(last.kind, last.targets, last.cuts)}"


def entry_of(finding: Finding, told: Explanation, blame: Blame | None, cluster: Cluster) -> BugEntry:
    entry = BugEntry(told.claim, vocabulary.plain(told.headline), when=when(finding, cluster), diagram=told.requests)
    if blame is None or (mistake := mistakes.recognize(blame)) is None:
        return replace(entry, hint=finding.data.get("advice", ""))
    if blame.request is not None and blame.call is not None and mistake.name not in mistakes.OF_DESIGN:
        entry = replace(entry, where=(vocabulary.plain(f"{blame.request.label} in {blame.call.f}"),))
    return mistake.explaining(entry)


def of_script(entry: BugEntry, blame: Blame, traces: Traces, root: Path) -> BugEntry:
    """Return the entry with the line at fault and with what its run shows. Files are named relative to `root`.

    This takes every fault for relevant, as it is in a script and not in a random run.
    """
    line = source_lines.find(blame, traces)
    if line is not None:
        entry = replace(entry, where=bug_entry.where(source_lines.describe(line, blame, traces, root)))
    if entry.cause:
        return entry
    observed = (line and line.observed) or observations.observe(blame)
    return replace(entry, seen=vocabulary.plain(observed.seen), hint=observed.hint, shown_as=observed.shown_as)
