"""Summarizes what a cluster served besides the failing key.

Writes to other keys decide which node falls behind, which can win an election, and which needs a snapshot. So an
outline has their number between each two changes of the faults. What a cluster served in earlier cases or periods is in
no history of the run, so a *warm-up* stands for it.
"""

from __future__ import annotations

import math
import statistics
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise

from checker.history import Operation
from checker.operations import refused
from checker.timeline import NANOSECONDS
from fencepost.campaigns.replays.reduction.outline import TURNS_MAX, Call, Fault, Outline, Writes, just_after
from fencepost.results.diagnosis.clusters.cluster import LEADER_LAG_S, Cluster

#: One client makes the writes that many have shared, so a slow service gets only those that fit into this time. It is
#: longer while a node is away, since their number decides how that node catches up.
WRITES_S, WRITES_WHILE_AWAY_S = 3, 60
#: How long a warm-up repeats a call: about 50 times.
WARM_UP_S = 15


def with_writes(outline: Outline, cluster: Cluster, faults: Sequence[Fault], end_s: float) -> Outline:
    """Return the outline with the writes to other keys around these of its faults, until `end_s`."""
    if not faults:
        return outline
    acquires = [call for call in cluster.history.operations if call.f == "acquire"]
    told_s = {call.start_s for call in outline.calls}
    acquires = [call for call in acquires if call.invoke.time / NANOSECONDS not in told_s]
    # A clock's shift changes no majority, and so matters only if there is no other fault.
    changing = [fault for fault in faults if fault.may_depose] or faults
    changes_s = {time_s for fault in changing for time_s in (fault.verified_s, fault.end_s) if time_s < end_s}
    writes = [] if cluster.roams else list(_unanswered(outline, faults, acquires))
    for since_s, until_s in pairwise([-math.inf, *sorted(changes_s), end_s]):
        granted = [call for call in acquires if call.outcome == "ok" and since_s < _end_s(call) < until_s]
        # A correct service owes nothing through a node under a fault.
        granted = [call for call in granted if call.node not in outline.disturbed_at(_end_s(call))]
        if granted:
            refusals = sum(refused(call) and since_s < _end_s(call) < until_s for call in acquires)
            summary = _summary(outline, granted, refusals, until_s - since_s)
            writes.append(replace(summary, node=None) if cluster.roams else summary)
            outline = _with_election_before(outline, summary.time_s, until_s)
    return replace(outline, writes=tuple(sorted(writes, key=lambda summary: summary.time_s)))


def _summary(outline: Outline, granted: Sequence[Operation], refusals: int, lasted_s: float) -> Writes:
    middle = sorted(granted, key=_end_s)[len(granted) // 2]
    time_s = _end_s(middle)
    budget_s: float = WRITES_WHILE_AWAY_S if outline.disturbed_at(time_s) else WRITES_S
    if outline.decisive and any(grant.end_s < time_s for grant in outline.unreleased(outline.decisive.end_s)):
        budget_s = min(budget_s, lasted_s)  # the story must not take longer than its leases allow
    # The slower calls may have waited for a holder or an election.
    call_ns = sorted(call.last_time - call.invoke.time for call in granted)[len(granted) // 4]
    affordable = int(budget_s * NANOSECONDS / max(1, 2 * call_ns))
    # A node that has a part in the story needs no further role.
    parts = {call.node for call in outline.calls} | {node for fault in outline.faults for node in fault.victims}
    serving = [call.node for call in granted if call.node not in outline.disturbed_at(time_s)]
    node = statistics.mode([node for node in serving if node in parts] or serving)
    if outline.leader_at(time_s) in serving:  # a follower that gets its role now may lose an election that it must win
        node = outline.leader_at(time_s)
    turns = len(granted) + refusals // 2  # many services log a refusal too, and a turn is two writes
    return Writes(time_s, node, max(1, min(turns, affordable, TURNS_MAX)))


def _unanswered(outline: Outline, faults: Sequence[Fault], acquires: Sequence[Operation]) -> Iterator[Writes]:
    """Yield a write for each cut-off leader that got some. Only its own log has them."""
    for fault in faults:
        leader = outline.leader_at(fault.start_s)
        lost = (call for call in acquires if call.outcome != "fail" and call.node == leader)
        if fault.cuts_off(leader) and any(fault.lasts_at(call.invoke.time / NANOSECONDS) for call in lost):
            yield Writes(just_after(fault.verified_s), leader, is_answered=False)


def _with_election_before(outline: Outline, served_s: float, until_s: float) -> Outline:
    """Move an election that the monitor saw late before the writes that its winner must have served."""
    if outline.leader_at(served_s) not in outline.disturbed_at(served_s):
        return outline
    late = next((won for won in outline.elections if served_s < won.time_s < until_s + LEADER_LAG_S), None)
    time_s = math.nextafter(served_s, -math.inf)
    elections = (replace(won, time_s=time_s) if won is late else won for won in outline.elections)
    return replace(outline, elections=tuple(elections))


def with_long_log(outline: Outline) -> Outline:
    """Return the outline after enough writes for a snapshot."""
    time_s = outline.start_s - 1
    return replace(outline, writes=(Writes(time_s, outline.leader_at(time_s), TURNS_MAX), *outline.writes))


def with_warm_up(outline: Outline, actions: Sequence[str], lease_ms: int) -> Outline:
    """Return the outline after a time in which a holder repeats each of these calls, on a key of its own."""
    end_s = outline.start_s - 1
    start_s = end_s - WARM_UP_S
    lease = (("lease_ms", lease_ms),)
    calls: list[Call] = []
    for number, action in enumerate(actions, 2):  # negative numbers are free for clients and grants
        take = Call(start_s, start_s, -number, None, "acquire", f"warm-up {action}", lease, -number, is_cited=False)
        uses = replace(take, do=action, start_s=just_after(start_s), end_s=end_s, value=(), repeats=True)
        calls += take, uses, replace(take, do="release", start_s=just_after(end_s), end_s=just_after(end_s), value=())
    return replace(outline, calls=(*calls, *outline.calls))


def with_use_after_faults(outline: Outline, action: str, lease_ms: int) -> Outline:
    """Return the outline with one such call after its faults.

    The final phase accepts one answer for each client, and a service may break only after it has given its first.
    """
    time_s = 1 + max((fault.end_s for fault in outline.faults if math.isfinite(fault.end_s)), default=0)
    take = Call(time_s, time_s, -2, None, "acquire", "after faults", (("lease_ms", lease_ms),), -1, is_cited=False)
    use = replace(take, do=action, value=(), is_answered=False)
    return replace(outline, calls=(*outline.calls, take, use, replace(take, do="release", value=())))


def _end_s(call: Operation) -> float:
    return call.last_time / NANOSECONDS
