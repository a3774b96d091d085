"""A lease ended early after a node's clock jumped."""

from __future__ import annotations

from checker.history import OPEN
from checker.timeline import NANOSECONDS
from fencepost.diagnosis.clusters import wording
from fencepost.diagnosis.clusters.cluster import shifts_clock
from fencepost.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.diagnosis.clusters.incident import Incident


def lease_ended_early(incident: Incident) -> Diagnosis | None:
    cluster, grant, wrong = incident.cluster, incident.write, incident.wrong
    # An expiry does not take a token back.
    if grant is None or wrong is None or not incident.was_held or incident.reuses_token:
        return None
    if not incident.faults or not all(map(shifts_clock, incident.faults)):
        return None
    lasted = wording.duration((wrong.last_time - grant.last_time) / NANOSECONDS)
    summary = f"{wording.client(grant, cluster)} lost the lock within {lasted}, after a clock was shifted"
    wall = all(cluster.timeline.details.get(fault.id, {}).get("clock") == "wall" for fault in incident.faults)
    # A clock that was merely wrong throughout matters only to a call that its node had a part in.
    moved = any(grant.index < (one.healing or OPEN) < wrong.end or grant.index < one.start for one in incident.faults)
    involved = any(call.node in fault.targets for call in (grant, wrong) for fault in incident.faults)
    if not (moved or involved):
        return None
    return Diagnosis(
        "lease ended early",
        summary,
        wording.when(incident.faults, cluster),
        wording.steps(grant, wrong, cluster),
        cause="the lease followed a node's wall clock, whose shift was the only fault" * wall,
        fix="measure leases on a monotonic clock, or declare the promise clock: wall" * wall,
        origin=grant.index,
    )
