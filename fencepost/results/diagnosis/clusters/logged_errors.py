"""A node logged a line that its service declares to be a failure."""

from __future__ import annotations

from checker import Finding
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis


def describe(finding: Finding, cluster: Cluster) -> Diagnosis:
    """Name the faults before the line. Its message is part of the name, since each message is a bug of its own."""
    details, faults = finding.details, finding.faults
    node = cluster.named(str(details.node))
    return Diagnosis(
        f"logged error: {details.kind}",
        f'{node} logged "{details.text}"',
        wording.when(faults, cluster) or "before any fault of this run",
    )
