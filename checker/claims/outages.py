"""Checks across keys that every node and every client is served again after healing. Part of `recovery`.

A workload that drops a key at its first error never fails twice on one key, so the rules of
`checker.claims.reacquire_after_heal` see nothing. But a key that no client has asked for before is certainly free.

1. A node or a client must not fail to get such keys for longer than the recovery bound while no fault is active. Each
   fault may break a connection again, so the bound starts again after it.
2. A walk of faults records each wait that it gives up. If the calls prove no violation, for example because none
   ended, the result is `unknown`. A wait during a fault counts only if the lock promises to survive a node's loss.
3. CPU starvation may explain an outage only if it hit each silent node for over half of that time. Under full load
   some server is always short of CPU, but one that keeps serving is no reason for another's silence.

A node that has exited is a matter for the claim `crashes`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby, pairwise
from typing import NamedTuple

from checker.bounds import FAILURES_MIN, LONG_NS
from checker.claims import node_exits, recovery
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder
from checker.faults.disturbed_time import DisturbedTime, covered_ns
from checker.faults.exemptions import STARVATION, doubted
from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.history import NEMESIS, Event, History, Operation
from checker.intervals import between
from checker.options import Options
from checker.timeline import BUSY, NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Finding, Verdict

#: The events of a walk that gave up: the nodes outside a fault granted no lock; some nodes or clients were not served
#: after healing; the nodes outside a fault granted no lock, which a correct cluster need not do under that fault.
NO_FAILOVER, NO_RECOVERY, NO_SERVICE = "no-failover", "no-recovery", "no-service"
#: The kind of these findings, as `data["kind"]`.
OUTAGE = "outage"


class _Outage(NamedTuple):
    """Unsuccessful acquires in a row, and the time (ns) from which no fault affected them."""

    calls: Sequence[Operation]
    start: int

    @property
    def last(self) -> Operation:
        return max(self.calls, key=lambda call: call.last_time)


def check(history: History, narrator: FindingBuilder, time: DisturbedTime, options: Options) -> ClaimResult:
    """Return the result of `recovery` by these rules and by the probe of the nodes that no client has heard from."""
    timeline = time.exemptions.timeline
    exits = (event.value or {} for event in node_exits.exits(history.events))
    exited = {value["node"] for value in exits if not value.get("restarted")}
    probed = recovery.check(
        timeline,
        seconds_max=options.recovery_s_max,
        leader_changes_max=options.leader_changes_max,
        accounted_for=exited | _serving(history, timeline),
    )
    if exited:
        return probed
    findings = list(_violations(history, narrator, time, nanoseconds(options.recovery_s_max)))
    if not findings and probed.verdict is not Verdict.INVALID:
        findings = [_doubt(event, history, timeline) for event in history.events if _had_to_serve(event, time)][:1]
    verdict = Verdict.worst([probed.verdict, *(finding.verdict for finding in findings)])
    return replace(probed, verdict=verdict, findings=(*findings, *probed.findings))


def _serving(history: History, timeline: Timeline) -> set[str]:
    """Return the nodes that have granted a lock since the last fault."""
    healed = max((FOREVER if fault.end is None else fault.end for fault in timeline.faults), default=-1)
    later = (call for call in history.operations if call.index > healed)
    return {call.node for call in later if call.node and (call.f, call.outcome) == ("acquire", "ok")}


def _violations(history: History, narrator: FindingBuilder, time: DisturbedTime, bound_ns: int) -> Iterator[Finding]:
    """Yield a finding for the nodes that had an outage or, if there are none, for such clients."""
    calls = [call for call in history.operations if _is_telling(call, history)]
    client = time.exemptions.impacts.client
    seats = Counter(node for node, _ in {(call.node, client(call)) for call in calls})
    # If only a few of a node's clients were calling, they may be what is broken.
    nodes = {
        node: outage
        for node, outage in _outages_by(lambda call: call.node, calls, time, bound_ns).items()
        if 2 * len(set(map(client, outage.calls))) > seats[outage.calls[0].node]
    }
    if nodes:
        names = sorted(map(str, nodes))
        finding = _finding(f"{', '.join(names)} granted no lock", nodes, narrator, bound_ns, {"nodes": names})
        yield _judged(finding, nodes.values(), history)
    elif clients := _outages_by(client, calls, time, bound_ns):
        names = sorted(map(str, clients), key=int)
        who = f"client {names[0]} was" if len(names) == 1 else f"clients {', '.join(names)} were"
        finding = _finding(f"{who} granted no lock", clients, narrator, bound_ns, {"clients": list(map(int, names))})
        yield _judged(finding, clients.values(), history)


def _is_telling(call: Operation, history: History) -> bool:
    """Return whether the call is a grant, or an acquire that failed although its key was new."""
    if call.f != "acquire" or call.completion is None or call.reason is Reason.STAGED:
        return False
    return call.outcome == "ok" or history.by_key[call.key][0].index == call.index


def _outages_by(
    owner: Callable[[Operation], Hashable], calls: Sequence[Operation], time: DisturbedTime, bound_ns: int
) -> dict[Hashable, _Outage]:
    """Return the first outage of each node or client that exceeds the bound."""
    series: defaultdict[Hashable, list[Operation]] = defaultdict(list)
    for call in calls:
        series[owner(call)].append(call)
    found: dict[Hashable, _Outage] = {}
    for name, own in series.items():
        for granted, group in groupby(own, lambda call: call.outcome == "ok"):
            for outage in () if granted else _between_faults(list(group), time, bound_ns):
                if _asked_ns(outage) >= bound_ns:
                    found.setdefault(name, outage)
    return found


def _between_faults(failures: Sequence[Operation], time: DisturbedTime, bound_ns: int) -> Iterator[_Outage]:
    """Yield the failures of each period without a fault that is long enough for an outage."""
    start = failures[0].invoke.time
    end = max(call.last_time for call in failures)
    if end - start < bound_ns:
        return
    faults = [(fault.start, fault.delivered) for fault in time.exemptions.impacts.all if fault.start < end]
    for disturbed, delivered in (*faults, (end, end)):
        begun = between(failures, start, disturbed, lambda call: call.invoke.time)
        calls = [call for call in begun if call.last_time <= disturbed]
        if len(calls) >= FAILURES_MIN:
            yield _Outage(calls, start)
        start = max(start, delivered)


def _asked_ns(outage: _Outage) -> int:
    """Return how long the outage lasted, without long pauses between the calls."""
    idle_ns = 0
    asked_until = outage.start
    for earlier, later in pairwise(outage.calls):
        asked_until = max(asked_until, earlier.last_time)
        idle_ns += max(0, later.invoke.time - asked_until - LONG_NS)
    return outage.last.last_time - outage.start - idle_ns


def _judged(finding: Finding, outages: Collection[_Outage], history: History) -> Finding:
    """Return the finding as a doubt if starved servers may explain all its outages. Clients retry after a stall."""
    for outage in outages:
        start, end = outage.start, outage.last.last_time
        if not _starved_node(history, outage.last.node, start, end):
            return finding
    return doubted(finding, STARVATION)


def _starved_node(history: History, node: str | None, start: int, end: int) -> bool:
    """Return whether starvation may explain why a node granted no lock between two times."""
    during = between(history.operations, start, end, lambda call: call.invoke.time)
    serving = {call.node for call in during if (call.f, call.outcome) == ("acquire", "ok") and call.last_time < end}
    if node in serving:  # so only some of its clients failed
        return False
    stalls = [
        (event.time - event.value["ms"] * 1_000_000, event.time)
        for event in history.events
        if event.f == BUSY and event.value and "node" in event.value
        if event.value["node"] == node or not serving
    ]
    return 2 * covered_ns(stalls, start, end) > end - start


def _finding(
    what: str, outages: dict[Hashable, _Outage], narrator: FindingBuilder, bound_ns: int, data: dict[str, object]
) -> Finding:
    outage = min(outages.values(), key=lambda one: one.start)
    seconds = (outage.last.last_time - outage.start) / NANOSECONDS
    headline = (
        f"{what} for {seconds:.1f} s, although no fault was active; the limit is {bound_ns / NANOSECONDS:g} s."
        f" The last error: {outage.last.error}"
    )
    roles = [(outage.calls[0], "the first failure"), (outage.last, f"the last of {len(outage.calls):,} failures")]
    data = {"kind": OUTAGE, "seconds": seconds, **data}
    return narrator.finding(recovery.CLAIM, Verdict.INVALID, headline, roles, data=data)


def _had_to_serve(event: Event, time: DisturbedTime) -> bool:
    if event.process != NEMESIS or event.f not in (NO_FAILOVER, NO_RECOVERY):
        return False
    during_fault = event.f == NO_FAILOVER or (event.value or {}).get("without")
    return not during_fault or not {"failover", "minority"}.isdisjoint(time.exemptions.promises.survives)


def _doubt(event: Event, history: History, timeline: Timeline) -> Finding:
    value = event.value or {}
    nodes = ", ".join(value.get("nodes", ()))
    waited_ns = value.get("ms", 0) * 1_000_000
    waited = f"within {waited_ns / NANOSECONDS:.0f} s"
    if event.f == NO_FAILOVER:
        message = f"during the {value.get('kind')} of {nodes}, no client of another node was granted a lock {waited}"
    elif clients := value.get("clients"):
        message = f"after healing, these clients of {nodes} were granted no lock {waited}: {str(clients)[1:-1]}"
    else:
        message = f"{nodes} granted no lock {waited}, although healed"
    finding = Finding(recovery.CLAIM, Verdict.UNKNOWN, message, data={"kind": OUTAGE, "index": event.index})
    since = event.time - waited_ns
    silent = [None] if event.f == NO_FAILOVER else value.get("nodes", [None])
    starved = all(_starved_node(history, node, since, event.time) for node in silent)
    clients_starved = 2 * timeline.busy_ns(since, event.time) > waited_ns
    return doubted(finding, STARVATION) if starved or clients_starved else finding
