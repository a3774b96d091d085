"""A lock was lost, and the shift of a clock can have used up its lease."""

from __future__ import annotations

from msgspec.structs import replace

from checker.history import Operation
from checker.timeline import NANOSECONDS
from fencepost.results.diagnosis.clusters import clock_shifts, controls, lost_writes, wording
from fencepost.results.diagnosis.clusters.cluster import shifts_clock
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident

DOCS = "mistakes#a-lease-on-the-wall-clock"
ONLY_FAULT = "the lease followed a node's wall clock, whose shift was the nodes' only fault until then"
ONLY_FAULT_OF_STORE = "the lease followed the store's wall clock, whose shift was the only fault until then"
FIX = "measure leases on a monotonic clock, or declare the promise clock: wall"


def lease_ended_early(incident: Incident) -> Diagnosis | None:
    cluster, grant, wrong = incident.cluster, incident.write, incident.wrong
    if grant is None or wrong is None or not incident.may_have_expired:
        return None
    shifts = list(filter(shifts_clock, cluster.between(grant.index, wrong.end)))
    faults = [fault for fault in cluster.faults if fault in shifts or fault in incident.faults]
    found = replace(lost_writes.lost(incident, grant), when=wording.when(faults, cluster))
    if faults == shifts:
        lasted = wording.duration((wrong.last_time - grant.last_time) / NANOSECONDS)
        summary = f"{wording.client(grant, cluster)} lost the lock within {lasted} of its grant"
        found = replace(found, name="lease ended early", summary=summary)
    if any(cluster.timeline.details.get(fault.id, {}).get("clock") != "wall" for fault in shifts):
        return found
    of_store = cluster.hits_only_stores(shifts)
    if incident.needs_its_faults:
        whose = "the store's" if of_store else "a node's"
        cause = f"the lease followed {whose} wall clock: it held without the shift"
        return replace(found, cause=cause, fix=FIX, docs=DOCS)
    if faults == shifts and _follows_clock(incident, grant, wrong):
        return replace(found, cause=ONLY_FAULT_OF_STORE if of_store else ONLY_FAULT, fix=FIX, docs=DOCS)
    return found


def _follows_clock(incident: Incident, grant: Operation, wrong: Operation) -> bool:
    """Return whether the servers' clocks explain every lock that the run lost."""
    losses = (grant, wrong), *controls.losses(incident)
    return all(clock_shifts.may_end_lease_at_server(incident.cluster, *loss) for loss in losses)
