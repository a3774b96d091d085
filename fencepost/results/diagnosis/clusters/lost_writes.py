"""A grant or a release was confirmed, and the cluster then behaved as if it had never happened."""

from __future__ import annotations

from itertools import filterfalse, pairwise

from msgspec.structs import replace

from checker.faults.traits import traits
from checker.history import OPEN, Operation
from checker.timeline import NANOSECONDS
from checker.verdict import Fault
from fencepost.results.diagnosis.clusters import controls, wording
from fencepost.results.diagnosis.clusters.cluster import Cluster, restarts, shifts_clock
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import Incident, is_grant

#: A healthy replica is less than this behind its leader. The loss of an older write has another reason.
REPLICATION_LAG_S = 1.0
#: The manual's section on confirming too early.
UNREPLICATED = "mistakes#writes-and-majorities"

# A history shows only what nodes answer. They may have stored a write, and not yet have applied it.
_NOT_INHERITED = "the new leader answered without a write that the old one had confirmed"
_NOT_KEPT = "the nodes that served after the fault answered without a write that had been confirmed just before it"
_OUTLIVE = "a write counts only after a majority has stored it, and must then survive any failover"


def confirmed_by_minority(incident: Incident) -> Diagnosis | None:
    """A node confirmed the write while it could reach no majority."""
    cluster, write = incident.cluster, incident.write
    if write is None or (node := cluster.server(write)) is None:
        return None
    faults = cluster.throughout(write)
    if not cluster.lacks_majority(node, faults):
        return None
    reached = cluster.side(node, faults) - {node}
    reach = f"only {wording.listed(reached)}" if reached else "no other node"
    blocking = [fault for fault in faults if traits(fault.kind).topology is not None]
    return replace(
        lost(incident, write),
        when=wording.when(blocking, cluster) + _took_over(_successor(incident, node), cluster),
        cause=f"{cluster.named(node)} confirmed the {_noun(write)} while it could reach {reach}",
        fix=_majority_first(write),
        alone=(write.index, node),
        docs=UNREPLICATED,
    )


def confirmed_before_failure(incident: Incident) -> Diagnosis | None:
    """The node that confirmed the write failed a moment later."""
    cluster, write, wrong = incident.cluster, incident.write, incident.wrong
    if write is None or wrong is None or not _vanished(incident, write, wrong):
        return None
    node = cluster.server(write) if cluster.timeline.leaders else None
    fault = _fault_just_after(incident, write)
    if fault is None or _has_other_explanation(incident, wrong, node):
        return None
    successor = _successor(incident, node)
    cause = _NOT_INHERITED if successor else _NOT_KEPT
    was_being_cut = bool(fault.cuts) and fault.start < write.index
    if node and successor and was_being_cut:
        confirmed = f"{cluster.named(node)} confirmed the {_noun(write)}"
        cause = f"{confirmed} while it was being cut off, and the new leader answered without it"
    elif (was_being_cut and not successor) or not _is_only_explanation(incident, fault):  # it may follow the cut
        when = wording.when(incident.faults, cluster) + _took_over(successor, cluster)
        return replace(lost(incident, write), when=when)
    when = _moment(fault, write, node, cluster) + _took_over(successor, cluster)
    found = replace(lost(incident, write), when=when, cause=cause)
    # A restarted node may not have applied its log, and after further faults a majority may have followed a stale node.
    has_other_fix = (
        cluster.restarted(incident.faults, wrong.end) or list(filterfalse(shifts_clock, incident.faults))[1:]
    )
    if has_other_fix or cluster.elections(write.index, wrong.end)[1:]:
        return found
    # Without a cut, a majority may have had the write, and its new leader may have lacked it or not yet applied it.
    fix = _majority_first(write) if was_being_cut else _OUTLIVE
    return replace(found, fix=fix, docs=UNREPLICATED)


def undone_by_returning_node(incident: Incident) -> Diagnosis | None:
    """The state went back when a node returned that had missed the write, and none of the others had failed.

    The node may have answered too early, or the others may have preferred its state, so there is no one fix.
    """
    cluster, write, wrong = incident.cluster, incident.write, incident.wrong
    if write is None or wrong is None or (is_grant(write) and not incident.reuses_token):
        return None
    faults = incident.faults
    if len(faults) != 1 or faults != cluster.throughout(write) or wrong.end < (faults[0].healing or OPEN):
        return None
    cut_off = {node for node in cluster.nodes if cluster.lacks_majority(node, faults)}
    away = cut_off | (cluster.down(faults) & cluster.nodes)
    if len(away) != 1 or cut_off & cluster.possible_servers(write):
        return None
    (node,) = away
    if cluster.restarted(cluster.faults, wrong.end) - away:
        return None  # an earlier restart may have left another node with a wrong state
    return replace(
        lost(incident, write),
        when=f"{wording.when(faults, cluster)}, and returned after the {_noun(write)}",
        cause=f"{cluster.named(node)} had missed the {_noun(write)}, and the wrong answer followed its return",
    )


def forgotten_grant(incident: Incident) -> Diagnosis | None:
    """A lock vanished across a failover or a restart. It may have been lost, or its lease may have been dropped."""
    cluster, write, wrong = incident.cluster, incident.write, incident.wrong
    if write is None or wrong is None or not incident.was_held:
        return None
    restarted = cluster.restarted(incident.faults, wrong.end)
    if not incident.faults or not (restarted or cluster.elections(incident.last_right, wrong.end)):
        return None
    successor = _successor(incident, cluster.server(write))
    found = replace(lost(incident, write), when=wording.when(incident.faults, cluster) + _took_over(successor, cluster))
    suspects = list(filter(restarts, incident.faults)) or incident.faults
    if _may_have_diverged(incident) or controls.is_lost_without(incident, suspects):
        return found
    if cluster.all_restarted(incident.faults) and _has_lease(incident) and not controls.outlived(incident, suspects):
        fix = "a confirmed grant must survive a restart: on disk, and in force until its lease ends"
        return replace(found, cause=f"the lock was missing after {wording.RESTART_OF_ALL}", fix=fix)
    return found


def lost(incident: Incident, write: Operation) -> Diagnosis:
    """Return the diagnosis of a lost write, without its faults or a cause."""
    cluster = incident.cluster
    who = wording.client(write, cluster)
    what = f"the lock to {who}" if is_grant(write) else f"{who}'s release"
    node = cluster.server(write)
    summary = (
        f"{cluster.named(node)} confirmed {what}, and the cluster" if node else f"the cluster confirmed {what}, and"
    )
    assert incident.wrong is not None
    calls = write.index, incident.wrong.index
    ending = _contradiction(incident, write, incident.wrong)
    return Diagnosis(f"lost {_noun(write)}", f"{summary} {ending}", origin=write.index, calls=calls)


def _contradiction(incident: Incident, write: Operation, wrong: Operation) -> str:
    """Return what the cluster answered. That does not show whether a lock was forgotten, ended, or overwritten."""
    if not is_grant(write):
        return "still refused the lock"
    if not is_grant(wrong):
        return "then denied it"
    if incident.was_held:
        return f"also granted it to {wording.client(wrong, incident.cluster)}"
    return "granted its token again" if incident.reuses_token else f"then granted token {wrong.token}"


def _vanished(incident: Incident, write: Operation, wrong: Operation) -> bool:
    """Return whether the wrong answer shows that the write itself is gone, and not that its lock was ended."""
    if not is_grant(write) or incident.reuses_token:
        return True
    if incident.lost_renewals:  # the grant's own lease had run out
        return False
    counted_on = is_grant(wrong) and write.token is not None and (wrong.token or 0) > write.token
    return incident.was_held and _has_lease(incident) and not counted_on


def _has_lease(incident: Incident) -> bool:
    promises = incident.cluster.promises
    return promises is None or promises.lease != "session"


def _fault_just_after(incident: Incident, write: Operation) -> Fault | None:
    """Return the fault that took out a node just after it confirmed. Without a known leader, any node may have."""
    cluster = incident.cluster
    if cluster.is_carried_over(write):
        return None
    confirmers = cluster.possible_servers(write) if cluster.timeline.leaders else cluster.nodes
    latest_s = write.last_time / NANOSECONDS + REPLICATION_LAG_S
    for fault in incident.faults:
        in_time = incident.last_right < cluster.in_effect_from(fault) and fault.start_s <= latest_s
        if in_time and any(cluster.takes_out(fault, one) for one in confirmers):
            return fault
    return None


def _has_other_explanation(incident: Incident, wrong: Operation, node: str | None) -> bool:
    """Return whether the wrong answer need not mean that the write stayed behind on `node`."""
    cluster = incident.cluster
    server, restarted = cluster.server(wrong), cluster.restarted(incident.faults, wrong.end)
    if incident.may_have_expired:
        return True
    if server is not None and server == node and node not in restarted:
        return True  # the node contradicted its own memory
    if server is not None and cluster.lacks_majority(server, cluster.throughout(wrong)):
        return True  # the majority may have the write
    if incident.was_held or not incident.reuses_token:
        return False
    # Only a token was repeated, and a node may have rebuilt its counter wrongly at a restart.
    return server in restarted if server is not None else 2 * len(restarted) > cluster.size


def _is_only_explanation(incident: Incident, fault: Fault) -> bool:
    """Return whether a write can only have been lost by staying behind on the node that a fault took out."""
    if _may_have_diverged(incident) or controls.is_lost_without(incident, [fault]):
        return False
    # A later fault may have ended the lock instead, but that would not take its token back.
    write, wrong = incident.write, incident.wrong
    went_back = write and wrong and is_grant(wrong) and write.token and (wrong.token or 0) <= write.token
    # A clock that could have ended it has been ruled out.
    last = next(filterfalse(shifts_clock, reversed(incident.faults)))
    return last is fault or bool(went_back) or incident.reuses_token or incident.needs_its_faults


def _may_have_diverged(incident: Incident) -> bool:
    """Return whether a fault may only have exposed a replica whose state was wrong already.

    A replica that miscounts the grants of all keys repeats tokens and denies their holders, although it has every
    write. It can have gone wrong in an earlier fault, or in a race between calls.
    """
    cluster, write, wrong = incident.cluster, incident.write, incident.wrong
    assert write is not None
    assert wrong is not None
    if cluster.was_damaged(wrong.end):
        return True
    if write.token is None:
        return False
    had_faults = incident.used_cluster or any((fault.healing or OPEN) < write.index for fault in cluster.story_faults)
    if cluster.promises is not None and cluster.promises.tokens == "per-key":
        # A counter that an earlier restart or snapshot has reset repeats tokens, but frees no lock.
        return had_faults and is_grant(write) and not incident.was_held
    if had_faults:
        return True
    if incident.was_held and is_grant(wrong):
        return False  # a wrong count admits no second holder
    earlier = (call for call in cluster.history.operations if call.index <= write.index)
    return any(second.invoke.time < first.last_time for first, second in pairwise(earlier))


def _successor(incident: Incident, node: str | None) -> str | None:
    """Return the leader that had replaced `node` by the wrong answer, if one had."""
    assert incident.write is not None
    assert incident.wrong is not None
    cluster = incident.cluster
    successor = cluster.server(incident.wrong) or cluster.leader_at(incident.wrong.end)
    # A deposed leader that still answers has not taken over.
    own = (one.index for one in cluster.timeline.leaders if one.node == node and one.index < incident.write.end)
    elected = [leader.node for leader in cluster.elections(min(own, default=0), incident.wrong.end)]
    return successor if successor in elected and node not in (None, successor) else None


def _took_over(successor: str | None, cluster: Cluster) -> str:
    return f"; {cluster.named(successor)} took over" if successor else ""


def _moment(fault: Fault, write: Operation, node: str | None, cluster: Cluster) -> str:
    """Return a clause such as "n1, the leader, was killed 43 ms after it confirmed"."""
    happened = wording.happening(fault, cluster, past=True)
    delay_s = fault.start_s - write.last_time / NANOSECONDS
    confirmer = cluster.named(node or wording.THE_CLUSTER)
    if happened.startswith(f"{confirmer}, the leader,"):
        confirmer = "it"
    return f"{happened} {f'{wording.duration(delay_s)} after' if delay_s > 0 else 'as'} {confirmer} confirmed"


def _noun(write: Operation) -> str:
    return "grant" if is_grant(write) else "release"


def _majority_first(write: Operation) -> str:
    return f"confirm a {_noun(write)} only after a majority has stored it"
