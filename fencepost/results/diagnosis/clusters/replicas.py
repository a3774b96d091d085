"""Nodes that could reach each other reported different states, or gave their clients different answers."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from checker.claims import replica_digests
from checker.claims.replica_digests import Reading
from checker.faults.traits import Topology, traits
from checker.history import Operation
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident, is_grant

NAME = "replicas diverged"


def diverged(incident: Incident) -> Diagnosis | None:
    """Name the faults since the nodes last agreed, and the node that differs from a majority. Either may be wrong."""
    cluster, details = incident.cluster, incident.details
    if incident.finding.claim != replica_digests.CLAIM or len(set(details.nodes)) < 2:
        return None
    nodes = wording.listed(details.nodes)
    if details.between is None:  # the logs were compared after the run
        return Diagnosis(NAME, incident.finding.headline)
    faults = cluster.between(*details.between)
    found = Diagnosis(
        NAME, f"{nodes} have different states at position {details.position}", wording.when(faults, cluster)
    )
    rounds = (
        taken for event, taken in replica_digests.rounds(cluster.history.events) if event.index == details.between[1]
    )
    pairs = (pair for taken in rounds for pair in taken.pairs() if _agree_at(details.position, *pair))
    agreeing = {reading.node for pair in pairs for reading in pair}
    odd = set(details.nodes) - agreeing
    if len(odd) != 1 or 2 * len(agreeing) <= cluster.size:
        return found
    (node,) = odd
    summary = f"{cluster.named(node)} differs from {_listed(agreeing, cluster)} at position {details.position}"
    return replace(found, summary=summary, node=node)


def _agree_at(position: int | None, first: Reading, second: Reading) -> bool:
    return first.position == position and first.digest == second.digest


def stayed_behind(incident: Incident) -> Diagnosis | None:
    """A node contradicted a write, and it alone never got past the position that it had before that write."""
    cluster, write, wrong = incident.cluster, incident.write, incident.wrong
    if write is None or wrong is None or (node := cluster.contact(wrong)) is None or _is_divided(wrong, cluster):
        return None
    rounds = list(replica_digests.rounds(cluster.history.events))
    if not rounds or rounds[-1][0].index < write.end or rounds[-1][1].behind() != [node]:
        return None
    positions = rounds[-1][1].positions()
    own = positions.pop(node)
    if not any(event.index < write.index and taken.positions().get(node) == own for event, taken in rounds):
        return None
    ahead = {other: position for other, position in positions.items() if position > own}
    evidence = f"it stayed at position {own}, while {_listed(ahead, cluster)} reached {min(ahead.values())}"
    return _without_write(incident, node, evidence)


def answered_differently(incident: Incident) -> Diagnosis | None:
    """One node granted a held lock, while the checker's witness shows that other nodes still had the first grant."""
    cluster, rival, witness = incident.cluster, incident.wrong, incident.details.witness
    granting, refusing = witness.granted_by, witness.refused_by
    if rival is None or not refusing or (node := cluster.contact(rival)) is None or node not in granting:
        return None
    if _is_divided(rival, cluster) or len(granting) > len(refusing):  # then the refusing node is the odd one
        return None
    return _without_write(incident, node, f"{_listed(refusing, cluster)} refused the lock until its holder released it")


def _without_write(incident: Incident, node: str, evidence: str) -> Diagnosis:
    """Return the diagnosis of a node that answered without the incident's write. Only its log can show why."""
    cluster, write, wrong = incident.cluster, incident.write, incident.wrong
    assert write is not None
    assert wrong is not None
    what = f"{wording.client(write, cluster)}'s {'grant' if is_grant(write) else 'release'}"
    faults = cluster.between(cluster.round_start, wrong.end)
    own = [fault for fault in faults if node in fault.targets][-1:]
    restarted = ", after its restart," * (node in cluster.restarted(own, wrong.end))
    return Diagnosis(
        NAME,
        f"{cluster.named(node)}{restarted} answered as if {what} had not happened",
        wording.when([fault for fault in faults if fault in own or fault in incident.faults], cluster),
        cause=f"the state of {cluster.named(node)} lacks {what}: {evidence}",
        origin=write.index,
        calls=(write.index, wrong.index),
        node=node,
    )


def _is_divided(call: Operation, cluster: Cluster) -> bool:
    return any(traits(fault.kind).topology is Topology.CUT for fault in cluster.between(call.index, call.end))


def _listed(nodes: Iterable[str], cluster: Cluster) -> str:
    return wording.listed(map(cluster.named, nodes))
