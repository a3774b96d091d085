"""Describes a violation. The terminal, `issue.md`, the report, findings, `explain` and pytest all show this entry.

An entry has two sources. Its `Conclusions` come from `diagnosis.conclusions`, and its evidence from one run.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from checker import Finding
from checker.claims import ghost_locks, semaphore_permits
from checker.faults import unseen_syncs
from checker.grouping import grouped
from checker.history import NEMESIS, OPEN, History, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import LOST, STACK, is_answered
from checker.timeline import NANOSECONDS
from checker.unknown_outcomes import settle
from cluster.wire.log import Record
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.results.diagnosis import culprit, facts, mistakes, source_lines
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster, restarts
from fencepost.results.diagnosis.clusters.incident import is_failure, is_grant
from fencepost.results.diagnosis.conclusions import Conclusions
from fencepost.results.diagnosis.facts import outage
from fencepost.results.diagnosis.facts.fact import clock
from fencepost.results.diagnosis.first_violations import has_time, shown_at
from fencepost.results.diagnosis.observations.observation import Culprit
from fencepost.results.entries import bug_entry, crashes, missing_calls, node_logs, phrases, picture_text
from fencepost.results.entries.bug_entry import BugEntry, Evidence
from fencepost.results.entries.history_view import HistoryView
from nemesis.faults.clients import client_name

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
        by_key = grouped(self.view.operations, lambda call: call.key)
        history = History(self.view.events, self.view.operations, by_key)
        return Cluster.at(self.finding, history, self.view.options.promises)


def describe(claim: str, found: Conclusions, run: Recorded | None, *, drawn: bool = True) -> BugEntry:
    """Return the entry of a violation. Without its `run`, it has only the conclusions."""
    entry = BugEntry(claim, found.sentence, where=found.where, when=found.when or "")
    if run is not None:
        given = "" if run.finding.details.kind == phrases.NO_TOKEN else found.sentence
        if found.blame is not None:
            given = mistakes.renewal_sentence(found.blame) or given
        entry = replace(
            entry,
            sentence=given or phrases.sentence(run.finding, run.view, run.cluster, found.shown_as),
            when=phrases.when(run.finding, run.cluster) if found.when is None else found.when,
        )
    if found.diagnosis is not None:
        entry = bug_entry.diagnosed(found.diagnosis, entry)
    elif found.mistake is not None:
        entry = found.mistake.explaining(entry)
    else:
        entry = replace(entry, seen=vocabulary.plain(found.seen), hint=found.hint, shown_as=found.shown_as)
    entry = replace(entry, at_fault=_at_fault(found))
    if run is not None:
        entry = _with_evidence(entry, found, run, drawn=drawn)
    sentence = entry.sentence.replace(unseen_syncs.CAVEAT, "")
    title, whole = phrases.title(sentence)
    if whole:
        entry = replace(entry, more=(("Detail", whole), *entry.more))
    # No title may lose the warning of a false alarm.
    is_doubtful = sentence != entry.sentence or (run is not None and unseen_syncs.CAVEAT in run.finding.message)
    return replace(entry, sentence=title + unseen_syncs.CAVEAT * is_doubtful)


def _at_fault(found: Conclusions) -> str:
    """Return whose code the evidence points to; nothing if it does not tell the client from the server."""
    if found.diagnosis is not None:
        return "" if found.diagnosis.may_be_client else bug_entry.SERVER
    if found.mistake is not None and found.mistake.may_be_server:
        return ""
    is_proven = found.mistake is not None and found.mistake.is_proven
    return bug_entry.CLIENT if found.where or (is_proven and mistakes.blames_client(found.mistake)) else ""


def _with_evidence(entry: BugEntry, found: Conclusions, run: Recorded, *, drawn: bool) -> BugEntry:
    finding, cluster = run.finding, run.cluster
    needed = missing_calls.needed(finding, run.view)
    blamed = None if found.blame is None else culprit.find(found.blame)
    wrong = _named_in_title(found, blamed) or wrong_in(finding, cluster)
    settled = _settled(run)
    suspects = {
        *needed,
        *found.suspects,
        *(call.index for call in (*_suspects(run, settled), blamed and blamed.call) if call),
    }
    if (blame := found.blame) and blame.targeted and (hit := blame.sender(blame.targeted)) and hit.key == finding.key:
        suspects |= {hit.index} if hit.index < max(needed, default=0) else set()
    # Without its own grant, a release or a renewal would look like that of a client that never held the lock.
    for grant, own in calls_by_grant(cluster.history.by_key.get(finding.key or "", []), ("release", "renew")).items():
        if any(call.index in suspects and call.index not in needed for call in own):
            suspects.add(grant)
    seen = facts.of_violation(finding, cluster, run.wire, found.diagnosis, suspects)
    entry = replace(
        entry,
        steps=bug_entry.timed([(fact.time, vocabulary.plain(fact.text)) for fact in seen]),
        evidence=tuple(Evidence(fact.events, fact.requests, fact.time, fact.context) for fact in seen),
        wrong=wrong,
        request=blamed.request.index if blamed and blamed.request and entry.at_fault != bug_entry.SERVER else None,
        cited=tuple(sorted(needed)),
        clients=tuple(
            dict.fromkeys(cluster.timeline.client(call.process) for call in phrases.cited_calls(finding, cluster))
        ),
    )
    if finding.claim == semaphore_permits.CLAIM and cluster.promises is not None:
        entry = entry.shown_with(("Limit", f"{cluster.promises.permits} holders"))
    if found.diagnosis is not None and (left := phrases.lease_left(finding)):  # any other sentence has it
        entry = entry.shown_with(("Lease", f"the first holder had {left}, counted from its earliest possible start"))
    for call in (call for call in settled if call.index in suspects):
        effect = (
            f"took effect by {clock(call.last_time)}, with token {call.token}"
            if call.outcome == "ok"
            else "had no effect"
        )
        named = f"{wording.client(call, cluster)}'s {call.f}, called at {clock(call.invoke.time)},"
        entry = entry.shown_with(("Note", f"the nodes' log shows that {named} {effect}"))
    entry = entry.shown_with(*bug_entry.labelled("Stack", _hung_stack(run)))
    if drawn and run.wire:
        entry = replace(entry, diagram=picture_text.diagram(entry, run.view, run.wire))
    if (crash := crashes.of(finding, run.view.events, run.folder)) is not None:
        entry = replace(entry, sentence=crash.sentence).shown_with(("Exit", crash.ending))
    lines = logged(entry, run) if crash is None else crash.lines
    return replace(
        entry,
        logs=tuple(line.quoted for line in lines),
        log_positions=tuple(line.entry.position for line in lines),
        decisive_logs=sum(line.is_decisive for line in lines),
    )


def _named_in_title(found: Conclusions, blamed: Culprit | None) -> tuple[int, ...]:
    """Return the call to mark as wrong, if the requests show that it is not the one that completed the violation."""
    if found.blame is None or found.diagnosis is not None:
        return ()
    if (renewal := found.blame.stale_grant_renewal) is not None:
        return (renewal.index,)
    is_of_removal = found.mistake is not None and found.mistake.shown_as == mistakes.EMPTY_FILE
    return (blamed.call.index,) if is_of_removal and blamed and blamed.call and blamed.call in found.blame.cited else ()


def _settled(run: Recorded) -> list[Operation]:
    """Return the unanswered calls whose outcome the checker took from the nodes' own log, with that outcome."""
    history, options = run.cluster.history, run.view.options
    if not options.settle or options.evidence is None:
        return []
    pairs = zip(history.operations, settle(history, options.evidence).history.operations, strict=True)
    return [call for seen, call in pairs if call.outcome != seen.outcome]


def _suspects(run: Recorded, settled: Sequence[Operation]) -> Iterator[Operation]:
    """Yield the calls that can have freed the lock or left it held. They are shown, and not blamed."""
    finding, cluster = run.finding, run.cluster
    blame = Blame(finding, cluster.history, run.wire, cluster.timeline.clients or OPEN)
    yield from blame.interventions[-2:]
    for grant in blame.overlap or ():
        yield from filter(None, map(blame.sender, blame.removals(grant)[:1]))
    if finding.claim == ghost_locks.CLAIM:
        yield from [call for call in settled if is_grant(call) and call.key == finding.key][-1:]


def _hung_stack(run: Recorded) -> list[str]:
    """Return where the violation's last hung call was. That is no blame: it may have waited for the server."""
    for call in reversed(phrases.cited_calls(run.finding, run.cluster)):
        if stack := call.completion and (call.completion.value or {}).get(STACK):
            root = Path(run.folder.section("library").get("folder") or "" if run.folder else "")
            frames = [source_lines.frame_at(file, line, function, root) for file, line, function in stack]
            # Below the library are the layers of a socket or of an event loop.
            frames[1:] = [frame for frame in frames[1:] if not Path(frame.file).is_absolute()] or frames[1:]
            heading = f"{wording.client(call, run.cluster)}'s {wording.noun(call.f)} hung, innermost line first:"
            return [heading, *(f"{frame.place}: {frame.code}".removesuffix(": ") for frame in frames[:FRAMES_MAX])]
    return []


def logged(entry: BugEntry, run: Recorded) -> list[node_logs.Line]:
    """Return what the nodes and clients of an entry logged, from its first call or fault up to its violation."""
    events, cluster = run.view.events, run.cluster
    if run.folder is None or not events:
        return []
    shown = {index for evidence in entry.brief.evidence for index in evidence.events if index < len(events)}
    # The leader at the start of `Seen` may have been elected long before.
    since_ns = min((events[index].time for index in shown if events[index].f != "leader"), default=0)
    calls = [call for call in run.view.operations if call.index in shown]
    nodes = {node for fault in cluster.faults if fault.start in shown for node in fault.targets}
    nodes.update(leader.node for leader in cluster.timeline.leaders if leader.index in shown)
    nodes.update(filter(None, map(cluster.contact, calls)))
    # Without a known leader, any node may have decided a call.
    bystanders = set(cluster.nodes - nodes) if calls and cluster.timeline.leaders else set()
    bystanders |= run.folder.timed_client_logs().keys() - {
        client_name(cluster.timeline.client(one.process)) for one in calls
    }
    ended = (fault for fault in cluster.faults if restarts(fault))
    starts = [(node, round(one.healing_s * NANOSECONDS)) for one in ended if one.healing_s for node in one.targets]
    until_ns = round(cluster.shown_s * NANOSECONDS)
    lines = node_logs.new_lines(run.folder, since_ns, until_ns, bystanders, starts)
    if entry.at_fault != bug_entry.CLIENT and (answers := _right_and_wrong(entry, cluster)) is not None:
        right, wrong = answers
        deciders = cluster.possible_servers(wrong) if cluster.size > 1 else set(node_logs.files(run.folder))
        lines = node_logs.with_decisive(lines, run.folder, deciders, right.invoke.time, until_ns, starts)
    return [line for line in lines if not node_logs.is_of_other_case(line, cluster.history.by_key)]


def _right_and_wrong(entry: BugEntry, cluster: Cluster) -> tuple[Operation, Operation] | None:
    """Return the last call on a lock that a server answered before the first wrong call began, and that call."""
    wrong = next((call for call in cluster.history.operations if call.index in entry.wrong), None)
    if wrong is None:
        return None
    earlier = (call for call in reversed(cluster.history.by_key[wrong.key]) if call.end < wrong.index)
    # A client may answer a check of its lock by itself.
    return next(((call, wrong) for call in earlier if is_answered(call) and call.f != LOST), None)


def wrong_in(finding: Finding, cluster: Cluster) -> tuple[int, ...]:
    """Return the history indexes of the wrong answer's call, of an outage's failed calls, or else of its event."""
    calls = phrases.cited_calls(finding, cluster)
    if (renewal := finding.details.late_renewal or finding.details.crossed_renewal) is not None:
        return (renewal,)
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
