"""Lists the faults and elections before a violation, and what the nodes reported. See `story_steps` for their order."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checker import Finding
from checker.claims import log_messages, replica_digests
from checker.faults.fault_scope import nanoseconds
from checker.faults.traits import traits
from checker.history import NEMESIS, OPEN, Event, Operation
from checker.verdict import Fault
from cluster.plurals import counted
from fencepost.results.diagnosis.clusters import story_steps, wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.facts.fact import Fact
from nemesis.cluster_monitor import BECAME_PRIMARY
from nemesis.faults.clients import client_name
from nemesis.kinds import MESSAGE_FAULTS

#: An entry lists this many faults of its period, half from each end, and the last elections and exits.
FAULTS_MAX, ELECTIONS_MAX, EXITS_MAX = 4, 4, 3


def faults_and_leaders(
    cluster: Cluster, start: int, end: int, decisive: Sequence[Operation], calls: Sequence[Operation]
) -> list[Fact]:
    """Return the faults and leaders between two positions. Damage can stay hidden, so earlier faults fill the rest."""
    clients = {client_name(cluster.timeline.client(call.process)) for call in (*decisive, *calls)}
    first = min([start, *(call.index for call in calls)])
    faults = [one for one in cluster.timeline.faults if one.start <= end and _matters(one, clients, first)]
    background = [fault for fault in faults if fault.id in cluster.background]
    faults = [fault for fault in faults if fault not in background]
    during = [fault for fault in faults if start <= (fault.end or OPEN)]
    earlier = [fault for fault in faults if fault not in during]
    half = FAULTS_MAX // 2
    of_round = (fault for fault in reversed(earlier) if cluster.round_start <= fault.start)
    shown = list(dict.fromkeys([*during[:half], *during[-half:], *of_round]))[:FAULTS_MAX]

    # Each fault of a short story matters. Among many random ones, the nearest to the decisive calls say most.
    nearest = shown if len(faults) <= FAULTS_MAX else during or earlier[-1:]
    found: list[Fact] = []
    for fault in (fault for fault in faults if fault in shown):
        found += (fact._replace(context=fault not in nearest) for fact in _of_fault(fault, cluster, end))
    for group in (background, earlier, during):
        if omitted := [fault for fault in group if fault not in shown]:
            kinds = ", ".join(dict.fromkeys(fault.kind for fault in omitted))
            text = f"({counted(len(omitted), 'more fault')} from here on: {kinds})"
            events = tuple(fault.start for fault in omitted)
            found.append(Fact(nanoseconds(omitted[0].start_s), text, events, context=group is not during))
    if cluster.size > 1:
        found += _leaders(cluster, min([first, *(fault.start for fault in shown)]), start, end, decisive)
    return found


def _matters(fault: Fault, clients: set[str], since: int) -> bool:
    if traits(fault.kind).group != "clients":
        return True
    if fault.kind in MESSAGE_FAULTS or (fault.end or OPEN) < since:  # a request's line has its fault
        return False
    return traits(fault.kind).client_facing or not clients.isdisjoint(fault.targets)


def _of_fault(fault: Fault, cluster: Cluster, end: int) -> Iterator[Fact]:
    doubt = "" if fault.took_effect else " (its effect was not verified)"
    yield Fact(cluster.onset_ns(fault), wording.happening(fault, cluster) + doubt, (fault.start,))
    if fault.healing is not None and fault.healing_s is not None and fault.healing < end:
        yield Fact(nanoseconds(fault.healing_s), wording.ending(fault, cluster), (fault.healing,))


def _leaders(cluster: Cluster, since: int, start: int, end: int, calls: Sequence[Operation]) -> Iterator[Fact]:
    """Yield the leaders from the position `since` on. The one at `start`, its successor and the last matter most."""
    leaders = [leader for leader in cluster.timeline.leaders if leader.index < end]
    elections = list(story_steps.elections(cluster, since, end, calls))
    later = [leader for _, leader in elections if start < leader.index]
    nearest = [*([leader for leader in leaders if leader.index <= start][-1:] or leaders[:1]), *later[:1], *later[-1:]]
    for leader in [leader for leader in leaders if leader.index <= since][-1:] or leaders[:1]:
        text = f"{cluster.named(leader.node)} leads{leader.in_term}"
        yield Fact(nanoseconds(leader.time_s), text, (leader.index,), context=leader not in nearest)
    if omitted := {leader.index: time_ns for time_ns, leader in elections[:-ELECTIONS_MAX] if leader not in nearest}:
        yield Fact(min(omitted.values()), f"({counted(len(omitted), 'more election')})", tuple(omitted), context=True)
    for time_ns, leader in elections:
        if leader.index not in omitted:
            yield Fact(time_ns, wording.election(leader, cluster), (leader.index,), context=leader not in nearest)
    for event in _recorded(cluster, BECAME_PRIMARY, end)[-ELECTIONS_MAX:]:
        node = str((event.value or {}).get("node"))
        yield Fact(event.time, f"{cluster.named(node)} reports that it is the primary", (event.index,))


def reports(finding: Finding, cluster: Cluster, start: int, end: int, suspect: str | None) -> Iterator[Fact]:
    """Yield exits, failed probes and logged errors up to `end`, and the states of replicas that may differ."""
    for event in _recorded(cluster, "exit", end)[-EXITS_MAX:]:
        value = event.value or {}
        who = cluster.named(str(value.get("client") or value.get("node")))
        yield Fact(event.time, f"{who} is found dead", (event.index,))
    for probe in cluster.timeline.ready:
        if start <= probe.index <= end and probe.missing:
            text = f"the readiness probe fails for {wording.listed(map(cluster.named, probe.missing))}"
            yield Fact(nanoseconds(cluster.seconds(probe.index)), text, (probe.index,))
    details = finding.details
    if finding.claim == log_messages.CLAIM and details.index is not None:
        text = f"{cluster.named(str(details.node))} logs: {details.text}"
        yield Fact(nanoseconds(details.read_s or 0), text, (details.index,))
    rounds = list(replica_digests.rounds(cluster.history.events))
    for event, taken in rounds:
        is_cited = event.index in (details.between or ())
        if is_cited or (event is rounds[-1][0] and suspect in taken.behind()):
            states = (f"{cluster.named(one.node)} at {one.position} ({one.digest[:8]})" for one in taken.readings)
            yield Fact(event.time, f"positions and digests: {', '.join(states)}", (event.index,))


def _recorded(cluster: Cluster, f: str, end: int) -> list[Event]:
    return [event for event in cluster.history.events[: end + 1] if event.f == f and event.process == NEMESIS]
