"""A renewal was confirmed, and the lock then ended as if it had not been renewed."""

from __future__ import annotations

from msgspec.structs import replace

from checker.faults.traits import traits
from checker.timeline import NANOSECONDS
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident
from fencepost.results.diagnosis.clusters.lost_writes import UNREPLICATED
from fencepost.results.diagnosis.clusters.majorities import lone_server

NAME = "lost renewal"


def lost_renewal(incident: Incident) -> Diagnosis | None:
    cluster, grant, wrong, renewals = incident.cluster, incident.write, incident.wrong, incident.lost_renewals
    if grant is None or wrong is None or not renewals or cluster.all_restarted(incident.faults):
        return None
    first, last = renewals[0], renewals[-1]
    who = wording.client(grant, cluster)
    later = wording.duration((wrong.last_time - last.last_time) / NANOSECONDS)
    lease_s = (last.lease_ns or 0) / NANOSECONDS
    found = Diagnosis(
        NAME,
        f"{who}'s renewal for {lease_s:g} s was confirmed, but {later} later its lock was gone",
        wording.when(cluster.between(first.index, wrong.end), cluster),
        origin=grant.index,
        calls=(grant.index, last.index, wrong.index),
    )
    # If the majority may have had one of these renewals, the others do not explain the loss.
    was_divided = any(fault.cuts for fault in cluster.between(first.index, first.end))
    alone = ((call, node) for call in reversed(renewals) if was_divided and (node := lone_server(call, incident)))
    if (confirmed := next(alone, None)) is None:
        return found
    renewal, node = confirmed
    blocking = [fault for fault in cluster.throughout(renewal) if traits(fault.kind).topology is not None]
    return replace(
        found,
        when=wording.when(blocking, cluster),
        cause=f"{cluster.named(node)} confirmed a renewal while it was cut off from a majority",
        fix="confirm a renewal only after a majority has stored it, or has confirmed the leader",
        docs=UNREPLICATED,
        alone=(renewal.index, node),
        calls=(*found.calls, renewal.index),
    )
