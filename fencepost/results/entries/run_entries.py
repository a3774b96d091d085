"""Makes the entry of a violation in a single run. Only the clients of a script are traced, and so give a line."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from checker import Finding, History, Promises
from checker.history import Event
from checker.timeline import Timeline
from cluster.wire.log import Record
from fencepost.basics import vocabulary
from fencepost.results.diagnosis import clusters, culprit, mistakes
from fencepost.results.diagnosis.blame import Blame, start_of
from fencepost.results.diagnosis.conclusions import conclude
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.descriptions import Recorded, describe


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
    finding, folder, cluster = run.finding, run.folder, run.cluster
    blame = None
    if root is not None or run.wire:
        library = LibraryRun(run.view.events, run.wire, cluster.promises)
        on_files = folder is not None and folder.section("system").get("name") == "files"
        blame = library.blame(finding) if root is None else library.blame_of_script(finding, on_files=on_files)
    found = conclude(
        finding,
        cluster.history,
        cluster.promises,
        blame,
        script=(folder, root) if folder and root else None,
        replies=run.wire if folder and folder.section("library") else None,
        experiment=experiment,
    )
    if folder is None:  # a bare history does not say whether its calls went to the nodes that it names
        found = replace(found, diagnosis=None)
    if found.source is not None:
        found = replace(found, where=bug_entry.where(found.source))
    elif found.mistake and blame and (blamed := culprit.find(blame)) and blamed.request and blamed.call:
        found = replace(found, where=(vocabulary.plain(f"{blamed.request.label} in {blamed.call.f}"),))
    return describe(finding.claim, replace(found, suspects=tuple(suspects)), run)
