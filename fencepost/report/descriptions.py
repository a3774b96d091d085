"""Describes a violation. The terminal, `issue.md`, the report, findings, `explain` and pytest all show this entry.

An entry has two sources. Its `Conclusions` come from `diagnosis.conclusions`, and its evidence from one run.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from checker import Finding
from checker.claims import semaphore_permits
from checker.faults import unseen_syncs
from checker.history import NEMESIS, History, Operation
from checker.operations import STACK
from checker.timeline import NANOSECONDS
from cluster.wire.log import Record
from fencepost import vocabulary
from fencepost.diagnosis import culprit, facts, mistakes, source_lines
from fencepost.diagnosis.clusters import wording
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.clusters.incident import is_failure
from fencepost.diagnosis.conclusions import Conclusions
from fencepost.diagnosis.facts import outage
from fencepost.diagnosis.first_violations import has_time, shown_at
from fencepost.report import bug_entry, missing_calls, node_logs, phrases, request_diagram
from fencepost.report.bug_entry import BugEntry, Evidence
from fencepost.report.history_view import HistoryView
from fencepost.run_folder import RunFolder

#: The frames that an entry shows of a hung call.
FRAMES_MAX = 10


@dataclass(frozen=True)
class Recorded:
    """A violation and what its run recorded. A bare history has no `folder`."""

    finding: Finding
    view: HistoryView
    wire: Sequence[Record] = ()
    folder: RunFolder | None = None

    @cached_property
    def cluster(self) -> Cluster:
        by_key: dict[str, list[Operation]] = {}
        for call in self.view.operations:
            by_key.setdefault(call.key, []).append(call)
        history = History(self.view.events, self.view.operations, by_key)
        return Cluster.at(self.finding, history, self.view.options.promises)


def describe(claim: str, found: Conclusions, run: Recorded | None, *, drawn: bool = True) -> BugEntry:
    """Return the entry of a violation. Without its `run`, it has only the conclusions."""
    entry = BugEntry(claim, found.sentence, where=found.where, when=found.when or "")
    if run is not None:
        entry = replace(
            entry,
            sentence=found.sentence or phrases.sentence(run.finding, run.view, run.cluster, found.shown_as),
            when=phrases.when(run.finding, run.cluster) if found.when is None else found.when,
        )
    if found.diagnosis is not None:
        entry = bug_entry.diagnosed(found.diagnosis, entry)
    elif found.mistake is not None:
        entry = found.mistake.explaining(entry)
    else:
        entry = replace(entry, seen=vocabulary.plain(found.seen), hint=found.hint, shown_as=found.shown_as)
    entry = replace(entry, at_fault=_at_fault(found))
    return entry if run is None else _with_evidence(entry, found, run, drawn=drawn)


def _at_fault(found: Conclusions) -> str:
    """Return whose code the evidence points to; nothing if it does not tell the client from the server."""
    if found.diagnosis is not None:
        return "" if found.diagnosis.may_be_client else bug_entry.SERVER
    return bug_entry.CLIENT if found.where or mistakes.blames_client(found.mistake) else ""


def _with_evidence(entry: BugEntry, found: Conclusions, run: Recorded, *, drawn: bool) -> BugEntry:
    finding, cluster = run.finding, run.cluster
    needed = missing_calls.needed(finding, run.view)
    blamed = None if found.blame is None else culprit.find(found.blame)
    suspects = {*needed, *found.suspects, *([blamed.call.index] if blamed and blamed.call else ())}
    seen = facts.of_violation(finding, cluster, run.wire, found.diagnosis, suspects)
    entry = replace(
        entry,
        sentence=unseen_syncs.with_caveat(entry.sentence, finding),
        steps=bug_entry.timed([(fact.time, vocabulary.plain(fact.text)) for fact in seen]),
        evidence=tuple(Evidence(fact.events, fact.requests, fact.time) for fact in seen),
        wrong=wrong_in(finding, cluster),
        cited=tuple(sorted(needed)),
        clients=tuple(dict.fromkeys(cluster.timeline.client(call.process) for call in _cited(finding, cluster))),
    )
    if finding.claim == semaphore_permits.CLAIM and cluster.promises is not None:
        entry = entry.shown_with(("Limit", f"{cluster.promises.permits} holders"))
    if found.diagnosis is not None and (left := phrases.lease_left(finding)):  # any other sentence has it
        entry = entry.shown_with(("Lease", f"the first holder had {left}, counted from its earliest possible start"))
    entry = entry.shown_with(*bug_entry.labelled("Stack", _hung_stack(run)))
    if drawn:
        request = None if found.blame is None else found.blame.request
        if found.blame is not None and blamed is not None and blamed.call != found.blame.call:
            request = blamed.request  # `Where` names another call, so the fault's request only exposed the bug
        entry = replace(entry, diagram=request_diagram.diagram(finding, run.view, run.wire, request))
    suspect = found.diagnosis and found.diagnosis.node
    return replace(entry, logs=tuple(line.quoted for line in logged(entry, run, suspect or None)))


def _hung_stack(run: Recorded) -> list[str]:
    """Return where the violation's last hung call was. That is no blame: it may have waited for the server."""
    for call in reversed(_cited(run.finding, run.cluster)):
        if stack := call.completion and (call.completion.value or {}).get(STACK):
            root = Path(run.folder.section("library").get("folder") or "" if run.folder else "")
            frames = [source_lines.frame_at(file, line, function, root) for file, line, function in stack]
            # Below the library are the layers of a socket or of an event loop.
            frames[1:] = [frame for frame in frames[1:] if not Path(frame.file).is_absolute()] or frames[1:]
            heading = f"{wording.client(call, run.cluster)}'s {wording.noun(call.f)} hung, innermost line first:"
            return [heading, *(f"{frame.place}: {frame.code}".removesuffix(": ") for frame in frames[:FRAMES_MAX])]
    return []


def logged(entry: BugEntry, run: Recorded, suspect: str | None = None) -> list[node_logs.Line]:
    """Return the new kinds of log line, from the first call or fault of an entry up to its violation."""
    events = run.view.events
    if run.folder is None or not events:
        return []
    until_ns = round(run.cluster.shown_s * NANOSECONDS)
    # The leader at the start of `Seen` may have been elected long before.
    shown = (events[index] for evidence in entry.evidence for index in evidence.events[:1] if index < len(events))
    since_ns = min((event.time for event in shown if event.f != "leader"), default=0)
    return node_logs.new_lines(run.folder, since_ns, until_ns, suspect)


def wrong_in(finding: Finding, cluster: Cluster) -> tuple[int, ...]:
    """Return the history indexes of the wrong answer's call, of an outage's failed calls, or else of its event."""
    calls = _cited(finding, cluster)
    if finding.details.late_renewal is not None:
        return (finding.details.late_renewal,)
    if outage.is_outage(finding, calls) and (failed := tuple(call.index for call in calls if is_failure(call))):
        return failed
    if calls:
        return (calls[-1].index,)
    if not has_time(finding) or not cluster.history.events:
        return ()
    # What only a node's own log shows has no event, and the one that happens to precede it is innocent.
    event = cluster.history.events[shown_at(finding, cluster.history.events)]
    is_cited = event.index == finding.details.index and event.process == NEMESIS
    return (event.index,) if is_cited or event.f in ("exit", "replicas") else ()


def _cited(finding: Finding, cluster: Cluster) -> list[Operation]:
    """Return a finding's calls in the order in which they ended."""
    indexes = {call.index for call in finding.operations}
    calls = (call for call in cluster.history.operations if call.index in indexes)
    return sorted(calls, key=lambda call: (call.last_time, call.index))
