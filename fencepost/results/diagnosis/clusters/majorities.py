"""A node gave a definite answer while it could reach no majority."""

from __future__ import annotations

from checker.history import Operation
from checker.operations import LOST
from checker.severity import is_safety
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident, is_grant, is_refusal
from fencepost.results.diagnosis.clusters.lost_writes import UNREPLICATED

NAME = "served without a majority"
_WRITES = ("acquire", "release", "renew")


def served_by_minority(incident: Incident) -> Diagnosis | None:
    if not is_safety(incident.finding.claim):
        return None
    cluster = incident.cluster
    late = (call for call in cluster.history.operations if call.index == incident.details.late_renewal)
    served = ((call, node) for call in (*incident.cited, *late) if (node := lone_server(call, incident)) is not None)
    call, node = next(served, (None, None))
    if call is None or node is None:
        return None
    faults = cluster.throughout(call)
    writes = call.outcome == "ok" and call.f in _WRITES
    who = wording.client(call, cluster)
    did = f"granted the lock to {who}" if is_grant(call) else f"answered {who}'s {call.f}"
    if writes and not is_grant(call):
        did = f"confirmed {who}'s {wording.noun(call.f)}"
    fix = "answer only after a majority has confirmed that the node's state is current"
    return Diagnosis(
        NAME,
        f"{cluster.named(node)} {did} while it was cut off",
        wording.when(faults, cluster),
        cause=f"{cluster.named(node)} gave a definite answer, although it could reach no majority",
        fix="confirm a change only after a majority has stored it" if writes and call.f != "renew" else fix,
        docs=UNREPLICATED if writes else "",
        origin=call.index,
        alone=(call.index, node) if call.outcome == "ok" else None,
    )


def lone_server(call: Operation, incident: Incident) -> str | None:
    """Return the node that gave a definite answer to a call without a majority, if one did."""
    cluster = incident.cluster
    if call.f == LOST or not (call.outcome == "ok" or is_refusal(call)):  # a client may answer a check by itself
        return None
    node = cluster.server(call)
    faults = cluster.throughout(call)
    if node is None and not cluster.roams and call.node is not None:
        # Both sides of one partition answered, so the clients did use different nodes.
        others = (other for other in incident.cited if other.outcome == "ok" and cluster.throughout(other) == faults)
        node = call.node if any(other.node not in cluster.side(call.node, faults) for other in others) else None
    return node if node is not None and cluster.lacks_majority(node, faults) else None
