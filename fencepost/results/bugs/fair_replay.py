"""Decides whether a clean run has given a bug its chance, so that it counts towards a fix.

Slower code can keep a bug, and only make the rival ask after the lease. So a replay needs a chance of the bug's
guarantee across each kind of fault that the violation spanned. But a fix can also take that chance away: the lock now
fails a call that it should never have granted. A story in which it does so has tested the fix.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import checker
from checker import History, Results
from checker.chance_counts import ANY, FAILOVER, NO_FAULT, ONE_HOLDER, Chances, FaultCounts
from checker.chances.second_holders import WAITED_NS_MIN
from checker.claims.catalog import CATALOG
from checker.history import Event
from checker.operations import LOST, Operation, is_answered
from checker.timeline import Timeline
from fencepost.basics import vocabulary
from fencepost.results.entries import explanation
from nemesis.kinds import MESSAGE_FAULTS


def spanned(claim: str, results: Results, events: Sequence[Event]) -> tuple[str, ...]:
    """Return the kinds of fault between the calls of a claim's first violation, if its run counted chances for them."""
    guarantee = _guarantee(claim)
    first = explanation.in_reading_order(results, claim)[:1]
    ends = [call.end or call.index for _, violation in first for call in violation.operations]
    if not ends:
        return ()
    timeline = Timeline.of(events)
    kinds = {NO_FAULT, *(fault.kind for fault in timeline.faults if min(ends) < fault.start < max(ends))}
    kinds -= set(MESSAGE_FAULTS)  # a fix may give up the lock when its request fails
    if any(min(ends) < leader.index < max(ends) for _, leader in timeline.leader_changes()):
        kinds.add(FAILOVER)
    return tuple(kind for kind in sorted(kinds) if results.chances.get(kind, FaultCounts())[guarantee].chances)


def missing(claim: str, across: Sequence[str], chances: Chances, story: Path | None = None) -> str:
    """Return which chance was lacking, and what to change; empty if none. `story` is the history of a run with steps.

    A fault that never came is left to the coverage check.
    """
    guarantee = _guarantee(claim)
    checked = (kind for kind in across if guarantee in chances.get(kind, FaultCounts()).guarantees)
    kinds = [kind for kind in checked if not chances[kind][guarantee].chances]
    if not kinds or (story is not None and _is_turned_down(across, checker.read(story))):
        return ""
    where = {NO_FAULT: "", ANY: " across a fault"}.get(kinds[0], f" across the {kinds[0]}")
    remedy = ": no rival was answered while the lock had to be held; lengthen the lease"
    return f"{vocabulary.column(guarantee)} was not tested{where}" + remedy * (guarantee == ONE_HOLDER)


def _guarantee(claim: str) -> str:
    if claim not in CATALOG:
        return ""
    return CATALOG[claim].chances or ""


def _is_turned_down(across: Sequence[str], history: History) -> bool:
    """Return whether a story's holder was told of its loss, or a client's last acquire was kept from the lock."""
    timeline = Timeline.of(history.events)
    last: dict[tuple[int, str], Operation] = {}
    for call in history.operations:
        if timeline.final is not None and call.index > timeline.final:
            break
        if (call.f, call.outcome) in ((LOST, "ok"), ("renew", "fail")):
            return True
        if call.f == "acquire":
            last[timeline.client(call.process), call.key] = call
    for call in last.values():
        others = [other for other in history.by_key[call.key] if other.outcome == "ok"]
        if call.outcome == "ok" and any(
            other.f == "release" and call.index < other.index < call.end for other in others
        ):
            return True  # it waited for the holder, though too briefly to count
        if _was_kept_waiting(call, history, timeline):
            return True
        is_rival = any(other.end < call.index for other in others)
        # Only a new leader's answer shows what it has forgotten.
        is_owed_an_answer = is_rival and FAILOVER in across
        if not (is_answered(call) or is_owed_an_answer) and timeline.during(call.invoke.time, call.last_time):
            return True
    return False


def _was_kept_waiting(rival: Operation, history: History, timeline: Timeline) -> bool:
    """Return whether an acquire waited for a held lock at a node that was serving, although a fault lasted elsewhere.

    Without a grant from that node since the last fault began, the wait may have been one for an election.
    """
    if not is_answered(rival):
        return False
    since = max((fault.start for fault in timeline.faults if fault.start < rival.end), default=0)
    grants = [call for call in history.operations if (call.f, call.outcome) == ("acquire", "ok")]
    served = [call.last_time for call in grants if call.node == rival.node and call.index > since]
    holder = next((call for call in reversed(grants) if call.key == rival.key and call.end < rival.index), None)
    if holder is None or not served:
        return False
    releases = (
        call.invoke.time for call in history.by_key[rival.key] if call.f == "release" and call.index > holder.end
    )
    until_ns = min(rival.last_time, holder.invoke.time + (holder.lease_ns or 0), *releases)
    return max(rival.invoke.time, min(served)) + WAITED_NS_MIN < until_ns
