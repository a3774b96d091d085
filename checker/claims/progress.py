"""The claim `progress`: while a majority of the nodes is alive, connected and receiving requests, some client is
served.

Between two changes of the faults, the history shows which nodes are alive and which links work. If a majority can
communicate in both directions, the service must answer: with success, or with a refusal due to the lock's state. The
claim is violated if no client gets an answer for longer than the bound, although every node of such a majority had an
unanswered request and the requests continued to the end of that period. The bound leaves time to elect a leader.

Only kills, stops, pauses and partitions leave the cluster in a known state. Periods with any other node or link fault
are not judged, but a shifted wall clock matters only to a lock that follows it. Requests of clients that are cut off or
paused, or that disconnect by themselves, do not count. A client fault exempts the other clients only if it can block
the server (`checker.faults.involved_clients`).

Under `quorum: shrinks`, only a majority of the last group serves, and a history does not show that group. But a node
that has granted a lock since its last fault belongs to it. So during a fault, only such nodes count towards a majority.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import combinations, islice, pairwise
from typing import NamedTuple

from checker.error_reasons import Reason
from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.faults.affected_clients import affected_by
from checker.faults.clock_shifts import declared_shifts
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import Exemptions
from checker.faults.traits import Topology, traits
from checker.history import NEMESIS, History, Operation
from checker.intervals import between
from checker.operations import wait_end
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Fault, Finding, Verdict

CLAIM = "progress"

#: Errors that report the state of a lock, and so count as answers.
ANSWERS = ("held", "not-held")

#: Why a silence is not judged under `quorum: shrinks`.
REGROUPING = "the majority needed a node that had not rejoined"

#: The most cliques of nodes to examine. Real partitions have a handful.
GROUPS_MAX = 1_000
#: The start of a stand-in name for a node that the history does not mention.
_UNNAMED = " node "


class _Span(NamedTuple):
    """A period in which the faults do not change.

    `alive` are the running nodes that clients can reach, `cut` the pairs that cannot communicate, and `majority` is the
    quorum size. It is `degraded` if a node is down or cut off from another.
    """

    start_ns: int
    end_ns: int
    alive: frozenset[str]
    cut: frozenset[frozenset[str]]
    majority: int
    degraded: bool

    def connected(self, nodes: Collection[str]) -> frozenset[str]:
        """Return a fully connected majority among `nodes`; empty if there is none."""
        able = self.alive & frozenset(nodes)
        if len(able) < self.majority:
            return frozenset()
        if not self.cut:
            return able
        import networkx as nx  # slow to import, and most histories do not need it

        links: nx.Graph[str] = nx.Graph()
        links.add_nodes_from(sorted(able))
        links.add_edges_from(pair for pair in combinations(sorted(able), 2) if frozenset(pair) not in self.cut)
        groups = islice(nx.find_cliques(links), GROUPS_MAX)
        return next((frozenset(group) for group in groups if len(group) >= self.majority), frozenset())


def check(history: History, narrator: FindingBuilder, time: DisturbedTime, *, seconds_max: float) -> ClaimResult:
    asked = [one for one in history.operations if one.f in ("acquire", "release", "inspect", "renew") and one.node]
    # A balancer may pass a call to a node outside the majority.
    asked = [one for one in asked if one.node not in time.exemptions.timeline.entries]
    findings: list[Finding] = []
    invoked = [one.invoke.time for one in asked]
    answers = sorted(one.last_time for one in asked if _answered(one))
    judged_ns = judged = regrouping = 0
    for span in _spans(history, _without_harmless_faults(time.exemptions)):
        judged_ns += span.end_ns - span.start_ns
        judged += bisect_left(invoked, span.end_ns) - bisect_left(invoked, span.start_ns)
        for start_ns, end_ns in _silences(answers, span):
            if end_ns - start_ns <= seconds_max * NANOSECONDS:
                continue
            begun = asked[bisect_left(invoked, start_ns) : bisect_right(invoked, end_ns)]
            unanswered = [one for one in begun if _unanswered(one, end_ns)]
            unanswered = [call for call in unanswered if not _met_client_fault(call, time.exemptions)]
            silent = {one.node for one in unanswered if one.node}
            # A client of independent servers asks them all.
            asks_all = time.exemptions.tolerated.independent and "minority" in time.exemptions.promises.survives
            majority = span.connected(span.alive if asks_all else silent)
            if majority and time.exemptions.promises.quorum == "shrinks" and span.degraded:
                majority = span.connected({node for node in silent if _has_rejoined(node, start_ns, asked, time)})
                regrouping += not majority
            own = [one for one in unanswered if asks_all or one.node in majority]
            silent_ns = max(map(_ended_ns, own), default=start_ns) - start_ns
            if own and time.running_ns(own[0], start_ns, start_ns + silent_ns) > seconds_max * NANOSECONDS:
                findings.append(_finding(majority, own, silent_ns, seconds_max, narrator))
    judged_s = round(judged_ns / NANOSECONDS, 3)
    numbers = {"judged_s": judged_s, "seconds_max": seconds_max, "violations": len(findings)}
    if not judged_ns:
        message = "a majority of the nodes was never known to be alive and connected"
        doubt = Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": "never"})
        return ClaimResult(Verdict.UNKNOWN, (doubt,), numbers, judged=0)
    verdict = Verdict.INVALID if findings else Verdict.VALID
    return ClaimResult(
        verdict, tuple(findings[:FINDINGS_MAX]), numbers, judged, {REGROUPING: regrouping} if regrouping else {}
    )


def _has_rejoined(node: str, by_ns: int, asked: Sequence[Operation], time: DisturbedTime) -> bool:
    """Return whether the node had granted a lock by `by_ns`, since the last fault that took it from its peers."""
    outages = (one for one in time.exemptions.impacts.all if one.outage and node in one.nodes)
    healed_ns = max((one.heals for one in outages if one.start <= by_ns), default=None)
    if healed_ns is None:
        return True
    calls = between(asked, healed_ns, by_ns, lambda call: call.invoke.time)
    return any((one.node, one.f, one.outcome) == (node, "acquire", "ok") and one.last_time <= by_ns for one in calls)


def _met_client_fault(call: Operation, exemptions: Exemptions) -> bool:
    """Return whether the caller had a fault during the call, or another client of its key had."""
    involved = exemptions.clients.on_key(call)
    faults = exemptions.timeline.during(call.invoke.time, call.last_time)
    return any(involved.intersection(affected_by(fault) or ()) for fault in faults)


def _without_harmless_faults(exemptions: Exemptions) -> Timeline:
    """Return the timeline without the faults that leave the servers as they are."""
    timeline = exemptions.timeline.with_attempts()
    follows_wall_clock = any(declared_shifts(timeline, exemptions.promises))
    faults = []
    for fault in timeline.faults:
        impact = exemptions.impacts.by_id[fault.id]
        if impact.wall_clock and not follows_wall_clock:
            continue
        if exemptions.clients.may_affect_all(impact):
            faults.append(fault)
    return replace(timeline, faults=tuple(faults))


def _spans(history: History, timeline: Timeline) -> Iterator[_Span]:
    """Yield the periods with a connected majority until the load ends. The claim `recovery` covers the rest."""
    events = history.events
    if not events:
        return
    end_ns = next((event.time for event in events if _ends_load(event.process, event.f, event.value)), events[-1].time)
    moments = {events[0].time, end_ns}
    for fault in timeline.faults:
        moments |= {events[at].time for at in (fault.start, fault.end) if at is not None}
    nodes = _nodes(history, timeline)
    # The nodes that the history does not mention had no fault.
    nodes += [f"{_UNNAMED}{number}" for number in range(len(nodes), timeline.nodes or 0)]
    for start_ns, until_ns in pairwise(sorted(moment for moment in moments if moment <= end_ns)):
        middle_ns = (start_ns + until_ns) // 2
        active = timeline.during(middle_ns, middle_ns)
        span = None if any(map(timeline.other_services, active)) else _span(start_ns, until_ns, nodes, active)
        if span is not None and span.connected(span.alive):
            yield span


def _ends_load(process: object, f: str, value: object) -> bool:
    return process == NEMESIS and f == "phase" and isinstance(value, dict) and value.get("name") == "recovery"


def _nodes(history: History, timeline: Timeline) -> list[str]:
    """Return the nodes that the history mentions."""
    named = {operation.node for operation in history.operations if operation.node}
    named |= {leader.node for leader in timeline.leaders}
    for fault in timeline.faults:
        if traits(fault.kind).topology in (Topology.DOWN, Topology.CUT):
            named |= {*fault.targets, *(node for cut in fault.cuts for node in cut)}
    return sorted(named.difference(timeline.entries, *map(timeline.other_services, timeline.faults)))


def _span(start_ns: int, end_ns: int, nodes: Sequence[str], active: Sequence[Fault]) -> _Span | None:
    """Return the cluster's state under the active faults; None if one of them has an unknown effect."""
    changes = [(traits(fault.kind).topology, fault) for fault in active]
    if any(change is None for change, _ in changes):
        return None
    out = {node for change, fault in changes if change is not Topology.CUT for node in fault.targets}
    cut = frozenset(frozenset(link) for change, fault in changes if change is Topology.CUT for link in fault.cuts)
    degraded = any(change is not Topology.UNREACHABLE for change, _ in changes)
    return _Span(start_ns, end_ns, frozenset(nodes) - out, cut, len(nodes) // 2 + 1, degraded)


def _silences(answers: Sequence[int], span: _Span) -> Iterator[tuple[int, int]]:
    """Return the (start, end) times in ns of each interval within `span` in which no client got an answer."""
    within = answers[bisect_left(answers, span.start_ns) : bisect_right(answers, span.end_ns)]
    return pairwise([span.start_ns, *within, span.end_ns])


def _answered(operation: Operation) -> bool:
    if operation.outcome == "fail" and operation.reason is Reason.TIMEOUT:
        return bool(operation.value.get("wait_ms"))  # it queued until its wait was over
    return operation.outcome == "ok" or (operation.outcome == "fail" and operation.error in ANSWERS)


def _unanswered(operation: Operation, end_ns: int) -> bool:
    """Return whether the operation ended by `end_ns`, without an answer."""
    if operation.completion is None or _answered(operation) or "abandon_ms" in operation.value:
        return False
    return wait_end(operation) <= _ended_ns(operation) <= end_ns


def _ended_ns(operation: Operation) -> int:
    assert operation.completion is not None
    return operation.completion.time


def _finding(
    majority: frozenset[str],
    unanswered: Sequence[Operation],
    silent_ns: int,
    seconds_max: float,
    narrator: FindingBuilder,
) -> Finding:
    silent_s = silent_ns / NANOSECONDS
    named = sorted(node for node in majority if not node.startswith(_UNNAMED))
    who = ", ".join(named) if len(named) == len(majority) else f"{len(majority)} nodes"
    headline = (
        f"for {silent_s:.3f} s no client was served, although {who} were alive and connected; "
        f"the limit is {seconds_max:g} s"
    )
    last = {one.node: one for one in sorted(unanswered, key=_ended_ns) if one is not unanswered[0]}
    roles = [
        (unanswered[0], "got no answer"),
        *((one, "the last unanswered call at this node") for one in last.values()),
    ]
    data = {"kind": "no-progress", "seconds": silent_s, "seconds_max": seconds_max, "nodes": named}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, data=data)
