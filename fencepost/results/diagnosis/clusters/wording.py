"""Words a cluster's faults, elections and answers for a diagnosis."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from checker.faults.traits import Topology, traits
from checker.history import Operation
from checker.operations import LOST
from checker.timeline import NANOSECONDS, Leader
from checker.verdict import Fault, describe_cuts, linked_clients
from fencepost.results.diagnosis.clusters.cluster import Cluster, restarts, shifts_clock
from nemesis.kinds import CLIENT_KILL, MEMBERSHIP

#: An entry names this many faults. Its report has all.
FAULTS_MAX = 3

#: Stands for a node that the run does not show.
THE_CLUSTER = "the cluster"
#: The end of each cause that blames this restart.
RESTART_OF_ALL = "the restart of all nodes"

#: By whether a verb is in the past tense, and whether its subject is plural.
_TO_BE = {(False, False): "is", (False, True): "are", (True, False): "was", (True, True): "were"}
_TO_LOSE = {(False, False): "loses", (False, True): "lose", (True, False): "lost", (True, True): "lost"}
#: The options of faults that are their size, by their names in a scenario.
_SIZES = ("jump", "strobe", "delay", "rate", "share", "largest", "slow_ms", "age_ms", "bits", "cpu", "memory", "port")


def duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.1f} s"


def listed(nodes: Iterable[str]) -> str:
    *others, last = sorted(nodes)
    return f"{', '.join(others)} and {last}" if others else last


def happening(fault: Fault, cluster: Cluster, *, past: bool = False) -> str:
    """Return a clause such as "n1 is killed". In the `past` tense, it also says which node was the leader."""
    text = _happening(fault, cluster, past=past)
    return text if _jump_ns(fault, cluster) else text + size(fault, cluster)


def size(fault: Fault, cluster: Cluster) -> str:
    """Return the settings that say how strong a fault was, such as " (delay 200 ms)"; nothing if it has none."""
    details = cluster.timeline.details.get(fault.id, {})
    parts = [f"{name.removesuffix('_ms')} {_amount(name, details[name])}" for name in _SIZES if details.get(name)]
    if details.get("connect") == "accepted":
        parts.append("new connections are accepted")
    return f" ({', '.join(parts)})" if parts else ""


def _amount(name: str, value: object) -> str:
    if isinstance(value, list | tuple):  # a range of durations
        return f"{' to '.join(map(str, dict.fromkeys(value)))} ms"
    if name in ("jump", "strobe") and isinstance(value, int | float):
        return f"{value / NANOSECONDS:g} s"
    return f"{value}{' ms' * name.endswith('_ms')}"


def _happening(fault: Fault, cluster: Cluster, *, past: bool) -> str:
    leader = cluster.unchallenged_leader(fault) if past else None
    kind = traits(fault.kind)
    is_of_links = kind.group == "links"
    if fault.cuts and kind.topology is not Topology.CUT:
        effect = kind.participle if is_of_links and kind.participle else f"hit by the fault {fault.kind}"
        nodes = listed(map(cluster.named, fault.targets or cluster.nodes))
        clients = linked_clients(fault.cuts)
        links = f"between {listed(clients)} and {nodes}" if clients else f"of {nodes}"
        return f"links {links} {_TO_BE[past, True]} {effect}"
    if fault.cuts:
        return _cut(fault, cluster, leader, past=past)
    if not fault.targets:
        return fault.kind
    several = len(fault.targets) > 1
    verb = _TO_BE[past, several]
    who = listed(map(cluster.named, fault.targets))
    if leader in fault.targets:
        marked = (cluster.named(node) + " (the leader)" * (node == leader) for node in fault.targets)
        who = listed(marked) if several else f"{who}, the leader,"
    details = cluster.timeline.details.get(fault.id, {})
    if details.get("shape") == "exit":
        return f"{who} {verb} exiting normally"
    if kind.topology is Topology.UNREACHABLE:
        return f"{who} {verb} unreachable for clients"
    if kind.participle and not is_of_links:
        return f"{who} {verb} {kind.participle}"
    if fault.kind == "power-cut":
        moment = f" before `{details['before']}`" if "before" in details else ""
        return f"{who} {_TO_LOSE[past, several]} power{moment}"
    if fault.kind == "command":
        return f"a command {'ran' if past else 'runs'} on {who.removesuffix(',')}"
    if jump_ns := _jump_ns(fault, cluster):
        return f"{_clocks(fault, cluster)} {_jumps(fault, jump_ns, past=past)}"
    if shifts_clock(fault):
        return f"{_clocks(fault, cluster)} {verb} skewed"
    change = f" ({details['change']})" if "change" in details else ""
    return f"{who} {verb} hit by the fault {fault.kind}{change}"


def _jump_ns(fault: Fault, cluster: Cluster) -> float:
    jump_ns = cluster.timeline.details.get(fault.id, {}).get("jump")
    return jump_ns if shifts_clock(fault) and isinstance(jump_ns, int | float) else 0


def _jump_at_end_ns(fault: Fault, cluster: Cluster) -> float:
    """Return the jump with which a wall clock is set right. A lease clock never goes back."""
    return -_jump_ns(fault, cluster) if cluster.timeline.details.get(fault.id, {}).get("clock") == "wall" else 0


def _clocks(fault: Fault, cluster: Cluster) -> str:
    who = listed(map(cluster.named, fault.targets))
    return f"{who}'s clock" if who in fault.targets else f"the clock{'s' * bool(fault.targets[1:])} of {who}"


def _jumps(fault: Fault, jump_ns: float, *, past: bool) -> str:
    verb = "jumped" if past else "jump" if fault.targets[1:] else "jumps"
    return f"{verb} {'forward' if jump_ns > 0 else 'back'} by {abs(jump_ns) / NANOSECONDS:g} s"


def _cut(fault: Fault, cluster: Cluster, leader: str | None, *, past: bool) -> str:
    cuts = [(cluster.named(source), cluster.named(target)) for source, target in fault.cuts]
    clients, nodes = linked_clients(fault.cuts), list(map(cluster.named, fault.targets))
    if len(clients) > 1 and nodes:
        return f"links between {', '.join(clients)} and {', '.join(nodes)} fail{'ed' * past}"
    text = describe_cuts(cuts, [*clients, *nodes]) if fault.kind == "partition" else None
    if text is None:
        alone = [cluster.named(node) for node in cluster.nodes if cluster.lacks_majority(node, [fault])]
        sides = sorted({listed(map(cluster.named, cluster.side(node, [fault]))) for node in cluster.nodes})
        if len(alone) in (0, len(cluster.nodes)) and len(sides) > 1:
            return f"a partition separate{'d' if past else 's'} {' from '.join(sides)}"
        if not alone:
            return f"links between {listed({node for link in cuts for node in link})} fail{'ed' * past}"
        text = f"{listed(alone)} {'are' if alone[1:] else 'is'} cut off from a majority"
    if past:
        text = text.replace(" is cut", " was cut").replace(" are cut", " were cut").replace(" cannot ", " could not ")
    subject = cluster.named(leader or "")
    if text.startswith(f"{subject} ") and not text.startswith(f"{subject} and "):
        return f"{subject}, the leader,{text.removeprefix(subject)}"
    return text


def _clause(fault: Fault, cluster: Cluster) -> str:
    """Return what a fault did before the violation. A clock that was behind does its harm when it is set right."""
    has_ended = fault.healing_s is not None and fault.healing_s < cluster.shown_s
    if has_ended and (jump_ns := _jump_at_end_ns(fault, cluster)) > 0:
        return f"{_clocks(fault, cluster)} {_jumps(fault, jump_ns, past=True)}, after being set back"
    return happening(fault, cluster, past=True)


def when(faults: Sequence[Fault], cluster: Cluster) -> str:
    """Return those of the faults that began before the violation."""
    clauses = list(dict.fromkeys(_clause(fault, cluster) for fault in faults if fault.start_s <= cluster.shown_s))
    rest = clauses[FAULTS_MAX:]
    more = [f"and {len(rest)} more"] if len(rest) > 1 else rest
    return "; ".join([*clauses[:FAULTS_MAX], *more])


def client(call: Operation, cluster: Cluster) -> str:
    return f"client {cluster.timeline.client(call.process)}"


def server(call: Operation, cluster: Cluster) -> str:
    return cluster.server(call) or THE_CLUSTER


def wrong_server(right: Operation, wrong: Operation, cluster: Cluster) -> str:
    """Return who gave a wrong answer. A node that has restarted since the right one may have answered on its own."""
    restarted = cluster.restarted(cluster.between(right.index, wrong.end), wrong.end)
    if not cluster.roams and wrong.node in restarted and wrong.node != cluster.server(wrong):
        return THE_CLUSTER
    return server(wrong, cluster)


def noun(f: str) -> str:
    """Return what a reader calls a kind of call."""
    return {LOST: "`held` check", "renew": "renewal"}.get(f, f)


def election(leader: Leader, cluster: Cluster) -> str:
    if cluster.may_be_stale(leader):
        return f"{cluster.named(leader.node)} claims to lead"
    # The monitor polls, and a fault can hold it up, so the election itself has no known time.
    return f"{cluster.named(leader.node)} leads by now{leader.in_term}"


def ending(fault: Fault, cluster: Cluster) -> str:
    if fault.cuts or not fault.targets:
        alone = [cluster.named(node) for node in cluster.nodes if cluster.lacks_majority(node, [fault])]
        return (
            f"the {fault.kind} of {listed(alone)} ends" if 0 < len(alone) < cluster.size else f"the {fault.kind} ends"
        )
    who, verb = listed(map(cluster.named, fault.targets)), _TO_BE[False, len(fault.targets) > 1]
    if fault.kind == CLIENT_KILL or (restarts(fault) and fault.kind != MEMBERSHIP):
        return f"{who} {verb} restarted"
    if jump_ns := _jump_at_end_ns(fault, cluster):
        return f"{_clocks(fault, cluster)} {_jumps(fault, jump_ns, past=False)}, to the right time"
    if shifts_clock(fault):
        return f"{_clocks(fault, cluster)} {verb} no longer skewed"
    if fault.kind == MEMBERSHIP:
        return f"the membership change of {who} ends"
    return f"the {fault.kind} {'on' if fault.kind == 'command' else 'of'} {who} ends"
