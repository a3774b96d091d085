"""Takes back what a diagnosis says beyond the recorded replies, or against the witness."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from checker.faults.session_evidence import Source
from cluster.wire.log import Record
from fencepost.results import request_effects
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident, is_grant
from fencepost.results.diagnosis.exchanges import Exchanges


def of_reply(found: Diagnosis, incident: Incident, replies: Sequence[Record]) -> Diagnosis:
    """Return the diagnosis without its blame of a node, unless the reply with which that node confirmed is known.

    A history has what the client's code returned. A node without a majority rightly answers with an error, and a client
    may take that for a success. It cannot make up a token, though.
    """
    cluster = incident.cluster
    if found.alone is None:
        return found
    index, node = found.alone
    call = next(call for call in cluster.history.operations if call.index == index)
    exchanges = Exchanges(cluster.history, replies, cluster.timeline.clients or 1)
    request = exchanges.last_request(call)
    is_confirmed = (
        request and exchanges.answered(request, call) and not request_effects.is_error(exchanges.reply(request))
    )
    if is_confirmed or (is_grant(call) and call.token is not None):
        return found
    node, what = cluster.named(node), f"{wording.client(call, cluster)}'s {wording.noun(call.f)}"
    return replace(
        found,
        heading="success in a partition" if cluster.timeline.has_store else "success without a majority",
        summary=f"{what} reported success while {node} was cut off",
        cause=f"either {node} confirmed it alone, or the client took an error for a success; no reply was recorded",
        fix="",
        docs="",
        hint="to record the replies, add `wire: true` to the `workload` of this run's repro.yaml, and replay it",
        may_be_client=True,
    )


def of_loss(found: Diagnosis, incident: Incident) -> Diagnosis:
    """Return the diagnosis of a lost grant, named after its symptom unless the run shows how the grant was lost."""
    grant, rival, cluster = incident.write, incident.wrong, incident.cluster
    if found.name != "lost grant" or grant is None or rival is None or not is_grant(rival):
        return found
    if incident.details.witness.evidence != Source.GRANT or incident.details.holder != found.origin:
        return found if found.cause else replace(found, heading="two holders" if incident.was_held else "stale token")
    first, second = (wording.client(call, cluster) for call in (grant, rival))
    summary = f"the lock was granted to {second} although the cluster still had {first}'s grant"
    found = replace(found, heading="two holders", summary=summary)
    return found if found.alone else replace(found, cause="", fix="", docs="")
