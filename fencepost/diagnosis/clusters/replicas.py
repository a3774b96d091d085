"""Two nodes reported different states for the same position of their log."""

from __future__ import annotations

from checker.claims import replica_digests
from checker.timeline import NANOSECONDS
from fencepost.diagnosis.clusters import story_steps, wording
from fencepost.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.diagnosis.clusters.incident import Incident


def diverged(incident: Incident) -> Diagnosis | None:
    """Name the faults since the nodes last agreed. A digest does not show which node is wrong, so there is no cause."""
    cluster, data = incident.cluster, incident.finding.data
    if incident.finding.claim != replica_digests.CLAIM or len(set(data.get("nodes", ()))) < 2:
        return None
    nodes = wording.listed(data["nodes"])
    if "between" not in data:  # the logs were compared after the run
        return Diagnosis("replicas diverged", f"{nodes} applied different entries at position {data['index']}")
    faults = cluster.between(*data["between"])
    reading = round(data["read_s"] * NANOSECONDS), f"{nodes} report different states"
    return Diagnosis(
        "replicas diverged",
        f"{nodes} have different states at position {data['position']}",
        wording.when(faults, cluster),
        (*story_steps.events(faults, cluster, *data["between"]), reading),
    )
