"""A node logged a line that its service declares to be a failure."""

from __future__ import annotations

from checker import Finding
from fencepost.diagnosis.clusters import wording
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.clusters.diagnosis import Diagnosis


def describe(finding: Finding, cluster: Cluster) -> Diagnosis:
    """Name the faults before the line. Its message is part of the name, since each message is a bug of its own."""
    data, faults = finding.data, finding.faults
    node = cluster.named(data["node"])
    return Diagnosis(
        f"logged error: {data['kind']}",
        f'{node} logged "{data["text"]}"',
        wording.when(faults, cluster) or "before any fault of this run",
    )
