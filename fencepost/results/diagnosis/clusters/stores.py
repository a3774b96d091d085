"""Corrects a diagnosis for nodes that keep their locks in a store, such as a database.

The rules assume that the nodes replicate the locks among themselves. With a store, a node needs no majority, and a
write is as durable as the store makes it. A restart of the nodes then only empties their caches, which exposes what the
store had lost before. A diagnosis keeps its `name`, because bug IDs depend on that.
"""

from __future__ import annotations

from msgspec.structs import replace

from fencepost.results.diagnosis.clusters import lost_writes, majorities, wording
from fencepost.results.diagnosis.clusters.cluster import restarts
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident

DOCS = "mistakes#a-store-that-forgets"
_FIX = "the store must keep each confirmed write through its restart, and a restarted node must read it from there"


def corrected(found: Diagnosis, incident: Incident) -> Diagnosis:
    if not incident.cluster.timeline.has_store:
        return found
    return _after_crash(_without_majorities(found), incident)


def unsynced(found: Diagnosis) -> Diagnosis:
    """Return the diagnosis of a bug that needs a power cut of the store, and does not show after its kill."""
    cause = "the store depended on data that was not synced when its power failed; a kill is not enough"
    return replace(found, cause=cause, fix="the store must sync each write before it confirms it", docs=DOCS)


def _without_majorities(found: Diagnosis) -> Diagnosis:
    """Take back the blame of a node that merely had no majority. It may have had its store, or a lease from there."""
    if found.name == majorities.NAME:
        return replace(found, heading="served in a partition", cause="", fix="", docs="")
    if found.alone is not None:
        return replace(found, cause="", fix="", docs="")
    return replace(found, fix="", docs="") if found.docs == lost_writes.UNREPLICATED else found


def _after_crash(found: Diagnosis, incident: Incident) -> Diagnosis:
    """Name the store if it has restarted since the lost write, also beside a restart of the nodes that is blamed."""
    cluster, write, wrong = incident.cluster, incident.write, incident.wrong
    if write is None or wrong is None:
        return found
    # Not since the last right answer, which may have come from a node's cache.
    crashes = [one for one in cluster.between(write.index, wrong.end) if restarts(one) and cluster.store_members(one)]
    if found.when and any(fault not in incident.faults for fault in crashes):
        faults = [fault for fault in cluster.faults if fault in crashes or fault in incident.faults]
        found = replace(found, when=wording.when(faults, cluster))
    if not crashes or not found.cause.endswith(wording.RESTART_OF_ALL):
        return found
    lost = found.cause.removesuffix(wording.RESTART_OF_ALL)
    crashed = wording.listed({member for fault in crashes for member in cluster.store_members(fault)})
    return replace(found, cause=f"{lost}the restart of the store {crashed} and of all nodes", fix=_FIX, docs=DOCS)
