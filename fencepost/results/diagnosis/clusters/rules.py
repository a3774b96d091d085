"""Names the first thing that went wrong in a replicated service, from its history, its leaders and its faults.

The call that completes a violation is seldom at fault: a new leader rightly grants a lock that it has never heard of.
So an `Incident` goes back from the first wrong answer to the last right one, and each rule in `RULES` looks for one
thing that can have happened in between. Wrong advice costs its reader more than none, so:

1. A rule reads only the run. It knows no service, and never reads a case's name.
2. It states a cause only if the run shows it, and a fix only if every bug that fits the evidence needs that fix.
3. A fault is not blamed for being near. Either an `Experiment` has shown that the bug needs it, or it is the only
   explanation, and the run has no such violation without it (`controls`).
4. It names a node only if that node must have served the call. See `Cluster.server`, and `proof` for its reply.

A rule is a function from an `Incident` to a `Diagnosis` or None. A new one needs two recorded runs that show it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from checker import Finding, History, Promises
from checker.claims import log_messages
from checker.faults.traits import Unsynced, traits
from cluster.wire.log import Record
from fencepost.results.diagnosis.clusters import (
    clocks,
    leases,
    logged_errors,
    lost_writes,
    majorities,
    outages,
    proof,
    renewals,
    replicas,
    stores,
    tokens,
    wording,
)
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.experiment import Experiment
from fencepost.results.diagnosis.clusters.incident import Incident

#: The first match wins, so a rule comes before those that describe its consequences.
RULES: tuple[Callable[[Incident], Diagnosis | None], ...] = (
    outages.late,
    lost_writes.confirmed_by_minority,
    replicas.stayed_behind,
    replicas.answered_differently,
    lost_writes.confirmed_before_failure,
    majorities.served_by_minority,
    clocks.lease_ended_early,
    renewals.lost_renewal,
    lost_writes.undone_by_returning_node,
    lost_writes.forgotten_grant,
    tokens.counter_went_back,
    replicas.diverged,
    leases.lease_did_not_end,
    outages.node_died_at_restart,
    outages.one_kind_of_call_fails,
)


def diagnose(
    finding: Finding,
    history: History,
    promises: Promises | None = None,
    experiment: Experiment | None = None,
    *,
    used_cluster: bool = False,
    replies: Sequence[Record] | None = None,
) -> Diagnosis | None:
    """Return what led to a violation, or None if no rule fits. Without `promises`, clients keep their nodes.

    A `used_cluster` may have had faults before this history began, as in the earlier periods of a search. `replies` is
    the wire log of an adapter's clients, even an empty one. The history of Fencepost's own client has its replies.
    """
    cluster = Cluster.at(finding, history, promises)
    if finding.claim == log_messages.CLAIM:
        return logged_errors.describe(finding, cluster)
    if cluster.size < 2:
        return None
    if not cluster.faults:  # a lease can end late without any
        return outages.late(Incident(finding, cluster))
    experiment = experiment or Experiment()
    incident = Incident(finding, cluster, needs_its_faults=experiment.covers(cluster.faults), used_cluster=used_cluster)
    found = next(filter(None, (rule(incident) for rule in RULES)), None)
    if found is None:
        return None
    found = proof.of_loss(stores.corrected(found, incident), incident)
    if replies is not None:
        found = proof.of_reply(found, incident, replies)
    if not incident.needs_its_faults:
        return found
    if len(cluster.story_faults) > 1:  # a rule names only those after the last right answer
        found = replace(found, when=wording.when(cluster.story_faults, cluster))
    if experiment.needs_unsynced_data(cluster.faults):
        if cluster.hits_only_stores([one for one in cluster.faults if traits(one.kind).unsynced is Unsynced.LOST]):
            return stores.unsynced(found)
        cause = "a node depended on data that was not synced when its power failed; a kill is not enough"
        fix = "a node must restart with all that it confirmed, even if unsynced writes are lost or torn"
        return replace(found, cause=cause, fix=fix, docs="")
    return found
