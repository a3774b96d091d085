"""Diagnoses a violation in a single run. Only the clients of a script are traced, and so give a line."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from checker import Finding, History, Promises
from checker.history import Event
from checker.operations import is_answered
from checker.timeline import Timeline
from cluster.wire.log import Record
from fencepost import vocabulary
from fencepost.diagnosis import clusters, mistakes, observations, source_lines
from fencepost.diagnosis.blame import Blame, start_of
from fencepost.diagnosis.client_traces import Traces
from fencepost.report import bug_entry
from fencepost.report.bug_entry import BugEntry
from fencepost.report.descriptions import Conclusions, Recorded, describe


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


def entry_of(
    run: Recorded, root: Path | None = None, experiment: clusters.Experiment | None = None, suspects: Sequence[int] = ()
) -> BugEntry:
    """Return the entry of a violation in a run that is no case of a test, or in a bare history.

    `root` is the adapter's directory if the run is a script of a library. Its clients may have been traced. `suspects`
    are the history indexes of further calls to show.
    """
    found = replace(_of_client(run, root), suspects=tuple(suspects))
    has_only_a_line = bool(found.where) and found.mistake is None
    # A bare history does not say whether its calls went to the nodes that it names.
    if run.folder is not None and not (has_only_a_line or mistakes.blames_client(found.mistake)):
        cluster = run.cluster
        replies = run.wire if run.folder.section("library") else None
        diagnosis = clusters.diagnose(run.finding, cluster.history, cluster.promises, experiment, replies=replies)
        found = replace(found, diagnosis=diagnosis)
    return describe(run.finding.claim, found, run)


def _of_client(run: Recorded, root: Path | None) -> Conclusions:
    """Return what the requests and the traces show. In a script, unlike in a random run, every fault is relevant."""
    finding, folder = run.finding, run.folder
    found = Conclusions(hint=finding.details.advice)
    if root is None and not run.wire:
        return found
    library = LibraryRun(run.view.events, run.wire, run.view.options.promises)
    on_files = folder is not None and folder.section("system").get("name") == "files"
    blame = library.blame(finding) if root is None else library.blame_of_script(finding, on_files=on_files)
    if blame is None:
        return found
    if (mistake := mistakes.recognize(blame)) is not None:
        found = Conclusions(mistake=mistake, blame=blame)
        if blame.request is not None and blame.call is not None and mistake.name not in mistakes.OF_DESIGN:
            found = replace(found, where=(vocabulary.plain(f"{blame.request.label} in {blame.call.f}"),))
    if root is None or folder is None:
        return found
    traces = Traces(folder)
    line = source_lines.find(blame, traces)
    subject = folder.subject()
    if line is not None and subject is not None and subject.kind in ("image", "server"):
        # A line that only sent a request says nothing against its client, if the server may be at fault.
        line = line if mistake is not None or line.telling or not is_answered(blame.cited[-1]) else None
    if line is not None:
        found = replace(found, where=bug_entry.where(source_lines.describe(line, blame, traces, root)))
    if mistake is not None:
        return found
    observed = (line and line.observed) or observations.observe(blame)
    return replace(found, blame=blame, seen=observed.seen, hint=observed.hint, shown_as=observed.shown_as)
