"""Words a cluster's faults, elections and answers for a diagnosis."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from checker.history import OPEN, Operation
from checker.timeline import NANOSECONDS, Leader
from checker.verdict import Fault, describe_cuts, name_fault
from fencepost.diagnosis.clusters.cluster import Cluster, restarts
from fencepost.diagnosis.clusters.incident import is_denial, is_grant, is_refusal

#: An entry names this many faults, and lists this many events between its calls. Its report has all.
FAULTS_MAX, EVENTS_MAX = 3, 6

#: Stands for a node that the run does not show.
THE_CLUSTER = "the cluster"

#: A time in ns, and what happened then.
Step = tuple[int, str]

#: By whether a verb is in the past tense, and whether its subject is plural.
_TO_BE = {(False, False): "is", (False, True): "are", (True, False): "was", (True, True): "were"}
_TO_LOSE = {(False, False): "loses", (False, True): "lose", (True, False): "lost", (True, True): "lost"}
_PARTICIPLES = {"kill": "killed", "pause": "paused", "stop": "stopped", "upgrade": "upgraded"}


def duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.1f} s"


def listed(nodes: Iterable[str]) -> str:
    *others, last = sorted(nodes)
    return f"{', '.join(others)} and {last}" if others else last


def happening(fault: Fault, cluster: Cluster, *, past: bool = False) -> str:
    """Return a clause such as "n1 is killed". In the `past` tense, it also says which node was the leader."""
    leader = cluster.leader_at(fault.start) if past else None
    if fault.cuts:
        return _cut(fault, cluster, leader, past=past)
    if not fault.targets:
        return fault.kind
    several = len(fault.targets) > 1
    verb = _TO_BE[past, several]
    who = listed(fault.targets)
    if leader in fault.targets:
        marked = (f"{node} (the leader)" if node == leader else node for node in fault.targets)
        who = listed(marked) if several else f"{leader}, the leader,"
    if fault.kind in _PARTICIPLES:
        return f"{who} {verb} {_PARTICIPLES[fault.kind]}"
    details = cluster.timeline.details.get(fault.id, {})
    if fault.kind == "power-cut":
        moment = f" before `{details['before']}`" if "before" in details else ""
        return f"{who} {_TO_LOSE[past, several]} power{moment}"
    if fault.kind == "command":
        return f"a command {'ran' if past else 'runs'} on {who.removesuffix(',')}"
    jump_ns = details.get("jump")
    if fault.kind == "clock" and isinstance(jump_ns, int | float):
        return f"the clock of {who} {'jumped' if past else 'jumps'} by {jump_ns / NANOSECONDS:+g} s"
    return f"{who} {verb} hit by the fault {fault.kind}"


def _cut(fault: Fault, cluster: Cluster, leader: str | None, *, past: bool) -> str:
    text = describe_cuts(fault.cuts, fault.targets) if fault.kind == "partition" else None
    if text is None:
        alone = [node for node in cluster.nodes if cluster.lacks_majority(node, [fault])]
        if not alone:
            return f"links between {listed({node for link in fault.cuts for node in link})} fail{'ed' * past}"
        text = f"{listed(alone)} {'are' if alone[1:] else 'is'} cut off from a majority"
    if past:
        text = text.replace(" is cut", " was cut").replace(" are cut", " were cut").replace(" cannot ", " could not ")
    subject, _, rest = text.partition(" ")
    return f"{subject}, the leader, {rest}" if subject == leader and not rest.startswith("and ") else text


def when(faults: Sequence[Fault], cluster: Cluster) -> str:
    clauses = list(dict.fromkeys(happening(fault, cluster, past=True) for fault in faults))
    more = [f"and {len(clauses) - FAULTS_MAX} more"] if clauses[FAULTS_MAX:] else []
    return "; ".join([*clauses[:FAULTS_MAX], *more])


def client(call: Operation, cluster: Cluster) -> str:
    return f"client {cluster.timeline.client(call.process)}"


def server(call: Operation, cluster: Cluster) -> str:
    return cluster.server(call) or THE_CLUSTER


def wrong_server(right: Operation, wrong: Operation, cluster: Cluster) -> str:
    """Return who gave a wrong answer. A node that has restarted since the right one may have answered on its own."""
    restarted = cluster.restarted(cluster.between(right.index, wrong.end), wrong.end)
    if cluster.pinned and wrong.node in restarted and wrong.node != cluster.server(wrong):
        return THE_CLUSTER
    return server(wrong, cluster)


def answer(call: Operation, cluster: Cluster, by: str | None = None) -> Step:
    """Return the step in which a call ends. `by` is the node that answered, if a rule knows more than the cluster."""
    node, who = by or server(call, cluster), client(call, cluster)
    if is_grant(call):
        text = f"{node} grants the lock to {who}" + f" (token {call.token})" * (call.token is not None)
        text += f", for {call.lease_ns / NANOSECONDS:g} s" if call.lease_ns else ""
    elif is_denial(call):
        text = f"{node} answers {who}'s {call.f}: not the holder"
    elif is_refusal(call):
        text = f"{node} refuses {who}: the lock is held"
    elif call.outcome == "ok":
        text = f"{node} {'confirms' if call.f in ('release', 'renew') else 'answers'} {who}'s {call.f}"
    else:
        return call.last_time, f"{who}'s {call.f} fails" + f" at {call.node}" * (cluster.pinned and bool(call.node))
    return call.last_time, text + f", through {call.node}" * (cluster.pinned and call.node not in (None, node))


def events(faults: Iterable[Fault], cluster: Cluster, start: int, end: int) -> list[Step]:
    """Return the starts of these faults, and their ends and the elections between two positions."""
    found = sorted(_events(faults, cluster, start, end))
    if len(found) > EVENTS_MAX + 1:  # the count takes a line too
        kept = EVENTS_MAX // 2
        found[kept:-kept] = [(found[kept][0], f"({len(found) - EVENTS_MAX} more)")]
    return found


def _events(faults: Iterable[Fault], cluster: Cluster, start: int, end: int) -> Iterator[Step]:
    for fault in faults:
        yield _ns(fault.start_s), happening(fault, cluster)
        if fault.end_s is not None and start < (fault.end or OPEN) < end:
            yield _ns(fault.end_s), ending(fault)
    for leader in cluster.elections(start, end):
        if leader.index < end:
            yield _ns(leader.time_s), election(leader, cluster)


def election(leader: Leader, cluster: Cluster) -> str:
    if cluster.may_be_stale(leader):
        return f"{leader.node} claims to lead"
    return f"{leader.node} is elected{leader.in_term}"


def ending(fault: Fault) -> str:
    if restarts(fault) and fault.targets:
        return f"{listed(fault.targets)} {'are' if fault.targets[1:] else 'is'} restarted"
    return f"the {fault.kind if fault.cuts else name_fault(fault.kind, fault.targets, ())} ends"


def steps(right: Operation, wrong: Operation, cluster: Cluster, *others: Operation) -> tuple[Step, ...]:
    """Return the steps from a right answer to a wrong one, with the answers to `others` in between."""
    between = events(cluster.between(right.index, wrong.end), cluster, right.end, wrong.end)
    answers = {answer(call, cluster) for call in (right, *others) if call is not wrong}
    return tuple(sorted([*answers, answer(wrong, cluster, wrong_server(right, wrong, cluster)), *between]))


def _ns(seconds: float) -> int:
    return round(seconds * NANOSECONDS)
