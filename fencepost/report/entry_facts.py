"""Adds to an entry what its run recorded: the facts of `Seen`, and lines of the nodes' logs."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from checker import Finding
from checker.claims import semaphore_permits
from checker.timeline import NANOSECONDS
from cluster.wire.log import Record
from fencepost import vocabulary
from fencepost.diagnosis import culprit, facts
from fencepost.diagnosis.blame import Blame
from fencepost.diagnosis.clusters import Diagnosis
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.report import bug_entry, node_logs
from fencepost.report.bug_entry import BugEntry, Evidence
from fencepost.run_folder import RunFolder


def added(
    entry: BugEntry,
    finding: Finding,
    cluster: Cluster,
    run: RunFolder,
    *,
    wire: Sequence[Record],
    diagnosis: Diagnosis | None,
    suspects: Collection[int],
) -> BugEntry:
    """Return the entry with the facts of its violation. `suspects` are as for `facts.of_violation`."""
    found = facts.of_violation(finding, cluster, wire, diagnosis, suspects)
    entry = replace(
        entry,
        steps=bug_entry.timed([(fact.time, vocabulary.plain(fact.text)) for fact in found]),
        evidence=tuple(Evidence(fact.events, fact.requests) for fact in found),
    )
    if finding.claim == semaphore_permits.CLAIM and cluster.promises is not None:
        entry = entry.shown_with(("Limit", f"{cluster.promises.permits} holders"))
    if diagnosis is None and (entry.where or entry.cause or cluster.size < 2 or not cluster.story_faults):
        return entry
    moments = [fact.time for fact in found if fact.time / NANOSECONDS <= cluster.shown_s]
    if moments:  # the facts of an outage have the time of its start
        moments.append(round(cluster.shown_s * NANOSECONDS))
    own = (
        node_logs.only_of(run, diagnosis.node, moments, node_logs.CHARACTERS_MAX)
        if diagnosis and diagnosis.node
        else []
    )
    return replace(entry, logs=tuple(own or node_logs.telling(run, moments, node_logs.CHARACTERS_MAX)))


def suspects_of(blame: Blame | None) -> list[int]:
    """Return the history index of the call that the requests point to, if there is one."""
    found = None if blame is None else culprit.find(blame)
    return [] if found is None or found.call is None else [found.call.index]
