"""The claim `recovery`: after healing, the cluster serves again within a bound, and has not changed its leader more
often than allowed. `checker.claims.reacquire_after_heal` adds that clients can acquire every key.

The runner writes the event "ready" once every node has answered a probe, or it has given up. Without that event, as in
an interrupted run, the claim is `unknown`.
"""

from __future__ import annotations

from collections.abc import Set

from checker.claims import node_exits
from checker.history import OPEN, History
from checker.timeline import Ready, Timeline
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "recovery"
#: The `kind` of the finding for a probe that gave up.
NOT_READY = "not-ready"


def check(
    timeline: Timeline,
    *,
    seconds_max: float,
    leader_changes_max: int | None = None,
    accounted_for: Set[str] | None = None,
) -> ClaimResult:
    """Return the result of the probes.

    `accounted_for` is given if the calls of clients decide how long recovery took. A probe then counts only if it
    missed a node that is not among these, since a container's health check may lag far behind its service.
    """
    result = _served(timeline, seconds_max, accounted_for)
    if leader_changes_max is None:
        return result
    changes = len(timeline.leader_changes())
    too_many = [] if changes <= leader_changes_max else [_too_many_changes(changes, leader_changes_max)]
    verdict = Verdict.INVALID if too_many else result.verdict
    numbers = {**result.numbers, "leader_changes": changes, "leader_changes_max": leader_changes_max}
    return ClaimResult(verdict, (*too_many, *result.findings), numbers, result.judged)


def accounted_for(history: History, timeline: Timeline) -> set[str]:
    """Return the nodes that need no probe: they have exited for good, or have granted a lock since the last fault."""
    healed = max((OPEN if fault.end is None else fault.end for fault in timeline.faults), default=-1)
    grants = (call for call in history.operations if (call.f, call.outcome) == ("acquire", "ok"))
    serving = {call.node for call in grants if call.node and call.index > healed}
    return serving | exited(history)


def exited(history: History) -> set[str]:
    """Return the nodes that have exited for good, which the claim `crashes` judges."""
    exits = (event.value or {} for event in node_exits.exits(history.events))
    return {one["node"] for one in exits if not one.get("restarted")}


def _too_many_changes(changes: int, changes_max: int) -> Finding:
    message = f"the leader changed more often than allowed: {changes} times, with a limit of {changes_max}"
    data = {"kind": "leader-changes", "changes": changes, "changes_max": changes_max}
    return Finding(CLAIM, Verdict.INVALID, message, data=data)


def _misses_another(ready: Ready, nodes: Set[str]) -> bool:
    return ready.error is not None and not (ready.missing and nodes >= set(ready.missing))


def _served(timeline: Timeline, seconds_max: float, accounted_for: Set[str] | None) -> ClaimResult:
    if not timeline.ready:
        message = "the history does not say whether the cluster was ready again after healing"
        return ClaimResult(Verdict.UNKNOWN, (Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": "no-probe"}),))
    findings = []
    for ready in timeline.ready:
        if accounted_for is not None and not _misses_another(ready, accounted_for):
            continue
        if ready.error is not None or ready.seconds is None:
            who = " and ".join(f"node {name}" for name in ready.missing) or "the cluster"
            reason = ready.error or "no time recorded"
            # The first line becomes a title, which must not end in the middle of the probe's report.
            separator = "\n" if "\n" in reason else ": "
            message = f"{who} did not serve again after healing{separator}{reason}"
            data = {"kind": NOT_READY, "index": ready.index, "error": ready.error}
        elif ready.seconds > seconds_max:
            message = f"the cluster served again {ready.seconds:.3f} s after healing; the limit is {seconds_max:g} s"
            data = {"kind": "late", "index": ready.index, "seconds": ready.seconds, "seconds_max": seconds_max}
        else:
            continue
        findings.append(Finding(CLAIM, Verdict.INVALID, message, data=data))
    slowest = max((ready.seconds for ready in timeline.ready if ready.seconds is not None), default=0.0)
    verdict = Verdict.INVALID if findings else Verdict.VALID
    return ClaimResult(verdict, tuple(findings), {"seconds": slowest, "seconds_max": seconds_max}, len(timeline.ready))
