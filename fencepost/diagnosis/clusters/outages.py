"""A cluster, or one of its nodes, did not serve again after a fault. A history never shows the cause."""

from __future__ import annotations

import re

from checker import panics
from checker.claims import availability, node_exits, progress, recovery
from checker.history import OPEN, Operation
from checker.operations import is_answered
from checker.timeline import NANOSECONDS
from checker.verdict import Fault
from fencepost.diagnosis.clusters import wording
from fencepost.diagnosis.clusters.cluster import Cluster, restarts
from fencepost.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.diagnosis.clusters.incident import Incident, is_failure, is_grant

_CLAIMS = (availability.CLAIM, progress.CLAIM, recovery.CLAIM)
_DEAD = re.compile(r"^(\S+) is dead\b", re.MULTILINE)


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
        f"{node} did not stay up after its restart{_last_words(node, dead_s, cluster)}",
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
    probes = [probe for probe in cluster.timeline.ready if probe.index == details.index]
    missing = {node for probe in probes for node in probe.missing}
    for event in reversed(cluster.exits(details.index)):
        node = str((event.value or {}).get("node"))
        restarts_since = [one for one in cluster.between(event.index, details.index) if event.index < one.start]
        if node in missing and node not in cluster.restarted(restarts_since, details.index):
            return node, cluster.seconds(details.index)
    # A node that dies during its own fault gets no exit event, so only the probe has recorded that it is dead.
    dead = (match[1] for probe in probes if (match := _DEAD.search(probe.error or "")))
    return next(((node, cluster.seconds(details.index)) for node in dead), None)


def _last_words(node: str, dead_s: float, cluster: Cluster) -> str:
    """Return how a node's last process ended, and its panic or last line; nothing if the run did not record that."""
    own = [one for one in cluster.exits(OPEN) if (one.value or {}).get("node") == node]
    earlier = [event for event in own if event.time / NANOSECONDS <= dead_s]
    how, _, log = str((earlier[-1].value or {}).get("says") or "").partition("; ") if earlier else ("", "", "")
    lines = log.split("\n")[1:]
    last = lines[panics.header(lines) or slice(-3, None)]
    return f": {how}" * bool(how) + f"; it last logged: {' | '.join(map(str.strip, last))}" * bool(last)


def node_stayed_out(incident: Incident) -> Diagnosis | None:
    """A node's clients failed after its fault had ended, while the others granted locks.

    The clients may have given the node up, as a circuit breaker does. So it is blamed only if a probe missed it too.
    """
    cluster = incident.cluster
    if (failed := _failed_call(incident)) is None or (node := failed.node) is None or cluster.roams:
        return None
    own = (one for one in reversed(cluster.between(0, failed.index)) if node in one.targets)
    fault = next((one for one in own if cluster.takes_out(one, node)), None)
    if fault is None or not (serving := _serving_instead(cluster, failed, since=fault.end or OPEN)):
        return None
    waited = wording.duration(failed.last_time / NANOSECONDS - (fault.end_s or 0))
    name, what = "clients not served", f"the clients of {node} got no lock"
    if any(node in probe.missing for probe in cluster.timeline.ready if fault.start < probe.index):
        name, what = "node did not rejoin", f"{node} served no client"
    return Diagnosis(
        name,
        f"{what} for {waited} after its fault, while {wording.listed(serving)} granted locks",
        wording.when([fault], cluster),
        node=node,
    )


def _serving_instead(cluster: Cluster, failed: Operation, since: int) -> set[str]:
    """Return the nodes that granted locks from a position on, and still answered when the `failed` call ended.

    Return none if that call's node answered too, or was not asked.
    """
    later = (call for call in cluster.history.operations if call.f == "acquire" and since < call.index)
    ended = [call for call in later if call.completion is not None and call.last_time <= failed.last_time]
    own = [call for call in ended if call.node == failed.node]
    if since > failed.index or not own or any(map(is_answered, own)):
        return set()
    latest = {call.node: call for call in ended}
    return {call.node for call in ended if is_grant(call) and call.node and is_answered(latest[call.node])}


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


def no_leader(incident: Incident) -> Diagnosis | None:
    """A fault took out the leader, and from then on no other was seen and no lock was granted."""
    cluster, failed = incident.cluster, _failed_call(incident)
    end = incident.details.index if failed is None else (failed.completion or failed.invoke).index
    if not _is_of_nodes(incident) or end is None or (leader := cluster.leader_at(end)) is None:
        return None
    fault = _last_failure_of(leader, cluster, end)
    # Once the fault is over, its leader may lead again without the monitor noting a change.
    if fault is None or _may_lead_again(incident, fault, end):
        return None
    faults = cluster.between(fault.start, end)
    waited = wording.duration(cluster.seconds(end) - fault.start_s)
    return Diagnosis(
        "no leader",
        f"no node took over from {leader} within {waited}, so no lock was granted",
        wording.when(faults, cluster),
    )


def _last_failure_of(leader: str, cluster: Cluster, end: int) -> Fault | None:
    """Return the fault that took out the last leader before a position, if no lock was granted since."""
    elected = max(one.index for one in cluster.timeline.leaders if one.index < end)
    granted = max((call.index for call in cluster.history.operations if is_grant(call) and call.end < end), default=0)
    faults = (one for one in cluster.between(granted, end) if elected < one.start)
    return next(
        (one for one in faults if granted < cluster.in_effect_from(one) and cluster.takes_out(one, leader)), None
    )


def _may_lead_again(incident: Incident, fault: Fault, end: int) -> bool:
    """Return whether the old leader may have resumed. After a restart, it would have needed a new term."""
    if (fault.healing or OPEN) > end:
        return False
    return not restarts(fault) or any(leader.term is None for leader in incident.cluster.timeline.leaders)


def _is_of_nodes(incident: Incident) -> bool:
    """Return whether a violation is an outage, and not one of a few clients whose nodes served others."""
    return incident.finding.claim in _CLAIMS and incident.details.clients is None


def _failed_call(incident: Incident) -> Operation | None:
    """Return the last call of an outage, if it got an error or no answer. A refusal comes from a node that serves."""
    if not _is_of_nodes(incident) or not incident.cited or is_answered(incident.cited[-1]):
        return None
    return incident.cited[-1]
