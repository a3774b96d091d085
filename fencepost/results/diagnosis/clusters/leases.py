"""A lock stayed held long past its lease, after a fault of the nodes."""

from __future__ import annotations

from itertools import pairwise, takewhile

from msgspec.structs import replace

from checker.claims import asserted, availability
from checker.history import OPEN, Operation
from checker.operations import refused
from checker.timeline import NANOSECONDS
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident, is_grant, is_refusal


def lease_did_not_end(incident: Incident) -> Diagnosis | None:
    cluster = incident.cluster
    if (unexpired := _unexpired_grant(incident)) is None:
        return None
    grant, refusal = unexpired
    lease_s, lasted_s = (grant.lease_ns or 0) / NANOSECONDS, (refusal.last_time - grant.last_time) / NANOSECONDS
    expiry_s = grant.last_time / NANOSECONDS + lease_s
    in_lease = [fault for fault in cluster.between(grant.end, refusal.index) if fault.start_s < expiry_s]
    # Otherwise leases may never end, whoever leads, or the client may have asked for none.
    others_end = _another_lease_ended(cluster)
    who = wording.client(grant, cluster)
    found = Diagnosis(
        "lease did not end",
        f"{who}'s lease of {lease_s:g} s had not ended {wording.duration(lasted_s)} after its grant",
        wording.when(in_lease or cluster.story_faults[-wording.FAULTS_MAX :], cluster),
        calls=(grant.index, refusal.index),
        heading="stuck lock",
        may_be_client=not (in_lease or others_end),
    )
    leader = cluster.leader_at(grant.end)
    failures = [fault for fault in in_lease if leader is not None and cluster.takes_out(fault, leader)]
    if not failures or not (elected := cluster.elections(grant.end, refusal.index)):
        return found
    return replace(
        found,
        when=f"{wording.when(failures, cluster)} during the lease; {cluster.named(elected[0].node)} took over",
        cause="leases ended under the leader that had granted them, but this one passed to a new leader" * others_end,
        fix="a new leader must expire the leases that it inherits" * others_end,
        docs="mistakes#an-inherited-lease" * others_end,
    )


def _unexpired_grant(incident: Incident) -> tuple[Operation, Operation] | None:
    """Return the last grant of a stuck lock, if only its lease could have ended it, and the last refusal."""
    cluster, cited = incident.cluster, incident.cited
    if cluster.promises is None or cluster.promises.lease != "ends" or cluster.promises.several:
        return None
    if incident.finding.claim not in (availability.CLAIM, asserted.CLAIM) or not cited or not refused(cited[-1]):
        return None
    calls = cluster.history.by_key[cited[-1].key]
    grant = next((call for call in reversed(calls) if is_grant(call) and call.end < cited[-1].index), None)
    if grant is None or grant.lease_ns is None:
        return None
    later = list(takewhile(lambda call: not _may_have_changed(call), (one for one in calls if grant.end < one.index)))
    # A waiter that gave up may only have had errors.
    expiry_ns = grant.last_time + grant.lease_ns
    if cited[-1] not in later or not any(is_refusal(call) and expiry_ns < call.invoke.time for call in later):
        return None
    # A story's step may go on asking after the checker has seen enough.
    next_fault = min((fault.start for fault in cluster.faults if cited[-1].index < fault.start), default=OPEN)
    retries = (
        call for call in later if is_refusal(call) and call.process == cited[-1].process and call.end < next_fault
    )
    return grant, max([cited[-1], *retries], key=lambda call: call.last_time)


def _may_have_changed(call: Operation) -> bool:
    """Return whether a call took, released or renewed its lock, or may have renewed it."""
    return (call.outcome == "ok" and call.f in ("acquire", "release", "renew")) or (call.f, call.outcome) == (
        "renew",
        "info",
    )


def _another_lease_ended(cluster: Cluster) -> bool:
    """Return whether a lock was granted again without a release, and without an election in between."""
    for calls in cluster.history.by_key.values():
        changes = (call for call in calls if is_grant(call) or call.f == "release")
        for first, second in pairwise(changes):
            if is_grant(first) and is_grant(second) and not cluster.elections(first.index, second.end):
                return True
    return False
