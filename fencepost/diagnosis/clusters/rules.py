"""Names the first thing that went wrong in a replicated service, from its history, its leaders and its faults.

The call that completes a violation is seldom at fault: a new leader rightly grants a lock that it has never heard of.
So an `Incident` goes back from the first wrong answer to the last right one, and each rule in `RULES` looks for one
thing that can have happened in between. Wrong advice costs its reader more than none, so:

1. A rule reads only the run. It knows no service, and never reads a case's name.
2. It states a cause only if the run shows it, and a fix only if every bug that fits the evidence needs that fix.
3. It names a node only if that node must have served the call. See `Cluster.server`.

To name another failure, write a function from an `Incident` to a `Diagnosis` or None, and add it to `RULES`.
"""

from __future__ import annotations

from collections.abc import Callable

from checker import Finding, History, Promises
from fencepost.diagnosis.clusters import clocks, leases, lost_writes, majorities, outages, replicas, tokens
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.diagnosis.clusters.incident import Incident

#: The first match wins, so a rule comes before those that describe its consequences.
RULES: tuple[Callable[[Incident], Diagnosis | None], ...] = (
    lost_writes.confirmed_by_minority,
    clocks.lease_ended_early,
    lost_writes.confirmed_before_failure,
    majorities.served_by_minority,
    lost_writes.undone_by_returning_node,
    lost_writes.forgotten_grant,
    tokens.counter_went_back,
    replicas.diverged,
    leases.inherited_lease_did_not_end,
    outages.node_died_at_restart,
    outages.node_stayed_out,
    outages.no_leader,
)


def diagnose(finding: Finding, history: History, promises: Promises | None = None) -> Diagnosis | None:
    """Return what led to a violation, or None if no rule fits. Without `promises`, clients keep their nodes."""
    cluster = Cluster(history, promises)
    if cluster.size < 2 or not cluster.faults:
        return None
    incident = Incident(finding, cluster)
    return next(filter(None, (rule(incident) for rule in RULES)), None)
