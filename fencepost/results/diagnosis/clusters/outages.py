"""A cluster, or one of its nodes, did not serve again after a fault. A history never shows the cause."""

from __future__ import annotations

import re

from checker.claims import availability, node_exits, progress, recovery
from checker.history import OPEN, Operation
from checker.timeline import NANOSECONDS
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster, restarts
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident, is_failure, is_grant

_CLAIMS = (availability.CLAIM, progress.CLAIM, recovery.CLAIM)
#: What a readiness probe says of a dead node, with the end of its log.
DEAD = re.compile(r"^(\S+) (?:is dead|exited|was (?:killed|terminated))\b.*(?:\n  .*)*", re.MULTILINE)


def late(incident: Incident) -> Diagnosis | None:
    """A lease did end, or the service did return, but later than it promises."""
    details = incident.details
    return Diagnosis(f"late {details.slow}", details.measured, hint=details.advice) if details.slow else None


def node_died_at_restart(incident: Incident) -> Diagnosis | None:
    cluster = incident.cluster
    if (death := _death(incident)) is None:
        return None
    node, dead_s = death
    own = [fault for fault in cluster.faults if node in fault.targets and restarts(fault) and fault.start_s < dead_s]
    if not own:
        return None
    return Diagnosis(
        "node did not rejoin",
        f"{node} did not stay up after its restart",
        wording.when(own[-1:], cluster),
        node=node,
    )


def _death(incident: Incident) -> tuple[str, float] | None:
    """Return the node whose exit is the violation, or that failed the readiness probe after one, with the time (s)."""
    cluster, details = incident.cluster, incident.details
    if incident.finding.claim == node_exits.CLAIM and details.kind == "restart":
        return str(details.node), details.exited_s or 0
    if incident.finding.claim != recovery.CLAIM or details.index is None:
        return None
    dead = DEAD.search(incident.finding.data.get("error") or "")
    return None if dead is None else (dead[1], cluster.seconds(details.index))


def one_kind_of_call_fails(incident: Incident) -> Diagnosis | None:
    """Every call of one kind failed, while the same clients' nodes went on serving other kinds."""
    cluster, last = incident.cluster, incident.cited[-1] if incident.cited else None
    if incident.finding.claim not in _CLAIMS or last is None or not is_failure(last):
        return None
    first = min(call.index for call in incident.cited if call.f == last.f and is_failure(call))
    period = [call for call in cluster.history.operations if first <= call.index and call.last_time <= last.last_time]
    failed = [call for call in period if call.f == last.f]
    # Another node may be down, and fail every call.
    others = [call for call in period if call.f != last.f and call.node == last.node]
    worked = {call.f for call in others if call.outcome == "ok"}
    if len(failed) < 2 or any(map(is_failure, others)) or not all(map(is_failure, failed)):
        return None
    before = cluster.between(0, first)
    if worked:
        contrast = f"while {wording.listed(f'{wording.noun(f)}s' for f in worked)} succeeded"
    elif last.f != "acquire" and _has_granted_since_last_fault(cluster, last):  # a story may make no other call
        contrast = "although a lock had been granted since the last fault"
    else:
        return None
    when = wording.when(before[-wording.FAULTS_MAX :], cluster)
    for leader in [leader for leader in cluster.elections(0, first) if leader.index < first][-1:]:
        restarted = " after its restart" * (leader.node in cluster.restarted(before, leader.index))
        when += "; " * bool(when) + f"{cluster.named(leader.node)} took over{restarted}"
    lasted = wording.duration((last.last_time - failed[0].invoke.time) / NANOSECONDS)
    summary = f"all {len(failed)} {wording.noun(last.f)}s in {lasted} failed, {contrast}"
    return Diagnosis("partial outage", summary, when)


def _has_granted_since_last_fault(cluster: Cluster, last: Operation) -> bool:
    since = max(map(cluster.in_effect_from, cluster.between(0, last.index)), default=OPEN)
    return any(is_grant(call) and since < call.index and call.end < last.index for call in cluster.history.operations)
