"""A lock stayed held long past its lease, during which the leader had failed."""

from __future__ import annotations

from itertools import pairwise

from checker.claims import availability
from checker.history import Operation
from checker.operations import refused
from checker.timeline import NANOSECONDS
from fencepost.diagnosis.clusters import wording
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.diagnosis.clusters.incident import Incident, is_grant, is_refusal


def inherited_lease_did_not_end(incident: Incident) -> Diagnosis | None:
    cluster = incident.cluster
    if (found := _unexpired_grant(incident)) is None:
        return None
    grant, refusal = found
    leader = cluster.leader_at(grant.end)
    expiry_s = (grant.last_time + (grant.lease_ns or 0)) / NANOSECONDS
    in_lease = (fault for fault in cluster.between(grant.end, refusal.index) if fault.start_s < expiry_s)
    faults = [fault for fault in in_lease if leader is not None and cluster.takes_out(fault, leader)]
    if not faults or not (elected := cluster.elections(grant.end, refusal.index)):
        return None
    lasted = wording.duration((refusal.last_time - grant.last_time) / NANOSECONDS)
    # Otherwise leases may never end, whoever leads.
    shown = _another_lease_ended(cluster)
    return Diagnosis(
        "lease did not end",
        f"{wording.client(grant, cluster)}'s lock could still not be taken {lasted} after its grant",
        f"{wording.when(faults, cluster)} during the lease; {cluster.named(elected[0].node)} took over",
        cause="leases ended under the leader that had granted them, but this one passed to a new leader" * shown,
        fix="make a new leader expire the leases that it inherits" * shown,
        docs="mistakes#an-inherited-lease" * shown,
    )


def _unexpired_grant(incident: Incident) -> tuple[Operation, Operation] | None:
    """Return the last grant of a stuck lock, if only its lease could have ended it, and the last refusal."""
    cluster, cited = incident.cluster, incident.cited
    if incident.finding.claim != availability.CLAIM or cluster.promises is None or cluster.promises.lease != "ends":
        return None
    if len(cited) < 2 or not is_grant(grant := cited[0]) or not refused(refusal := cited[-1]):
        return None
    later = [call for call in cluster.history.by_key[grant.key] if grant.end < call.index < refusal.index]
    if any(call.outcome == "ok" for call in later):
        return None
    # A waiter that gave up may only have had errors.
    expiry_ns = grant.last_time + (grant.lease_ns or 0)
    return (grant, refusal) if any(is_refusal(call) and expiry_ns < call.invoke.time for call in later) else None


def _another_lease_ended(cluster: Cluster) -> bool:
    """Return whether a lock was granted again without a release, and without an election in between."""
    for calls in cluster.history.by_key.values():
        changes = (call for call in calls if is_grant(call) or call.f == "release")
        for first, second in pairwise(changes):
            if is_grant(first) and is_grant(second) and not cluster.elections(first.index, second.end):
                return True
    return False
