"""A grant got a token that was no larger than an earlier one."""

from __future__ import annotations

from checker.history import Operation
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident, is_grant


def counter_went_back(incident: Incident) -> Diagnosis | None:
    cluster, repeated, wrong = incident.cluster, incident.write, incident.wrong
    if repeated is None or wrong is None or not (is_grant(repeated) and is_grant(wrong)):
        return None
    if repeated.token is None or wrong.token is None or wrong.token > repeated.token:
        return None
    if wrong.token != repeated.token and wrong.index < repeated.end:
        return None  # concurrent acquires may be answered in either order
    earlier = incident.grants_before(wrong, like=repeated) or [repeated]
    highest = max(earlier, key=lambda call: call.token or 0)
    agreed = _last_agreement(incident, earlier, highest)
    if not (faults := cluster.between(agreed.index, wrong.end)):
        return None
    # A counter that only slipped may be that of a replica that lagged or had diverged.
    lowest = min(call.token or 0 for call in earlier)
    began_again = wrong.token <= lowest and cluster.all_restarted(cluster.between(highest.index, wrong.end))
    began_again = began_again and not cluster.was_damaged(wrong.end)
    # Grants that some nodes had missed may have been lost in a catch-up, although each node stores its counter.
    began_again = began_again and any(not cluster.between(call.index, call.end) for call in earlier)
    again = "a second time" if highest.token == wrong.token else f"after token {highest.token}"
    return Diagnosis(
        "token went back",
        f"{cluster.named(wording.wrong_server(agreed, wrong, cluster))} granted token {wrong.token} {again}",
        wording.when(faults, cluster),
        calls=(agreed.index, highest.index, repeated.index, wrong.index),
        cause=f"the tokens began again after {wording.RESTART_OF_ALL}" * began_again,
        fix="after a restart, the counter must continue above every token that was granted" * began_again,
        docs="mistakes#a-lost-token-counter" * began_again,
        origin=repeated.index,
    )


def _last_agreement(incident: Incident, earlier: list[Operation], highest: Operation) -> Operation:
    """Return the last grant that was certainly right.

    Replicas may each count for themselves, so the `highest` token may be the wrong one. The two counters then parted at
    some time since the node of the lower token last granted a lock.
    """
    assert incident.wrong is not None
    node = incident.wrong.node
    if incident.cluster.roams or node in (None, highest.node):
        return highest
    own = (call for call in earlier if call.node == node and call.index < highest.index)
    return max(own, key=lambda call: call.index, default=highest)
