"""A node logged a line that its service declares to be a failure."""

from __future__ import annotations

from checker import Finding
from checker.timeline import NANOSECONDS
from fencepost.diagnosis.clusters import story_steps, wording
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.clusters.diagnosis import Diagnosis


def describe(finding: Finding, cluster: Cluster) -> Diagnosis:
    """Name the faults before the line. Its message is part of the name, since each message is a bug of its own."""
    data, faults = finding.data, finding.faults
    node = cluster.named(data["node"])
    before = story_steps.events(faults, cluster, faults[0].start, data["index"]) if faults else []
    return Diagnosis(
        f"logged error: {data['kind']}",
        f'{node} logged "{data["text"]}"',
        wording.when(faults, cluster) or "before any fault of this run",
        (*before, (round(data["read_s"] * NANOSECONDS), f"{node} logs the line")),
    )
