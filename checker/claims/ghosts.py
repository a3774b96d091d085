"""The claim `ghosts`: once the faults are healed and the clients done, every key can be had.

The runner's last phase, "final", takes each key once more, with the patience to outlast any lease and a bound on top. A
lock that nobody can have even then is held by nobody: a grant whose client never learned of it, or one that never ends.
Where the patience was too short for that, because a lease of somebody who may hold the key was not over yet (a grant
that was not given back, or an acquire of unknown outcome), nothing is said; unless its client hung up as soon as it had
asked (`abandon_ms` 0): it can't have acknowledged anything, so such a lock must not last. Only the node that took the
request knows that, though, and the leader; so this counts only for clients that came after the last fault and the last
change of leaders. An acquire of unknown outcome that says of itself that its client was told of no token (`"token":
null`) holds nothing either: such a system promises to release what nobody was told of. But only the client's node knows
that for good, so the promise ends with a node that went down before there were some quiet seconds to keep it in.
A history without that phase leaves the claim unknown, and so does a key that was not taken in it, or of which no
acquire was answered.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NamedTuple

from checker.explain.narrator import FINDINGS_MAX, Narrator
from checker.history import NEMESIS, History, Operation
from checker.timeline import Timeline
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "ghosts"

#: Refusals that say that somebody else had the lock all the while.
REFUSALS = ("held", "timeout")

#: Keys that a finding names; a long run has thousands.
KEYS_NAMED_MAX = 5

#: Faults that may end the process of a node, and with it what it knows of its clients.
ENDING = frozenset(
    {"kill", "stop", "crash-loop", "membership", "starve", "disk-full", "disk-error", "disk-lose-unsynced", "disk-flip",
     "disk-truncate", "disk-restore", "disk-wipe"}
)  # fmt: skip

#: Without a fault or a new leader, a node gives up on a client and has its grant released within this time.
QUIET_NS = 3_000_000_000


class _Unrest(NamedTuple):
    """A fault, a new leader, or the time in which a majority had to serve alone (ns); and who may have gone down."""

    start: float
    end: float
    down: tuple[str, ...] = ()


def check(history: History, narrator: Narrator, timeline: Timeline) -> ClaimResult:
    start = _final_phase(history)
    if start is None:
        return _unknown("the history has no final phase, in which every key is taken once more", "no-phase")
    findings: list[Finding] = []
    calm, unrest = _calm_from(timeline), _unrest(history, timeline)
    keys = not_had = leased = 0
    untried: list[str] = []
    for key, operations in history.by_key.items():
        acquires = [operation for operation in operations if operation.f == "acquire" and operation.index > start]
        if not acquires:
            untried.append(repr(key))
            continue
        keys += 1
        had = any(operation.outcome == "ok" for operation in acquires)
        if not had and _may_be_held(operations, acquires[-1], calm, unrest):
            leased += 1
        elif not had:
            not_had += 1
            findings.append(_finding(key, acquires[-1], _culprit(operations, start), narrator))
    if not history.by_key:
        return _unknown("no key was ever used, so none shows whether it could be had in the end", "no-key")
    if untried:
        named = ", ".join(untried[:KEYS_NAMED_MAX]) + (", ..." if len(untried) > KEYS_NAMED_MAX else "")
        message = f"not taken in the final phase: {named} ({len(untried)} of {len(history.by_key)} keys)"
        findings.append(Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": "untried", "keys": len(untried)}))
    findings.sort(key=lambda finding: finding.verdict is not Verdict.INVALID)  # before some are left out
    verdict = Verdict.worst([Verdict.VALID, *(finding.verdict for finding in findings)])
    exempted = {"key still held at the end": leased} if leased else {}
    numbers = {"keys": keys, "not_had": not_had}
    return ClaimResult(verdict, tuple(findings[:FINDINGS_MAX]), numbers, keys - leased, exempted)


def _unknown(message: str, kind: str) -> ClaimResult:
    return ClaimResult(Verdict.UNKNOWN, (Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": kind}),))


def _final_phase(history: History) -> int | None:
    for event in reversed(history.events):
        if event.process == NEMESIS and event.f == "phase" and (event.value or {}).get("name") == "final":
            return event.index
    return None


def _calm_from(timeline: Timeline) -> float:
    """The position in the history behind which nothing was broken and nobody else began to lead."""
    ends = [math.inf if fault.end is None else fault.end for fault in (*timeline.faults, *timeline.attempts)]
    return max([*ends, *(after.index for _, after in timeline.leader_changes())], default=0)


def _unrest(history: History, timeline: Timeline) -> list[_Unrest]:
    """In the order in which it began."""
    events = history.events
    unrest = [_Unrest(events[after.index].time, events[after.index].time) for _, after in timeline.leader_changes()]
    for fault in (*timeline.faults, *timeline.attempts):
        end = math.inf if fault.end is None else events[fault.end].time
        unrest.append(_Unrest(events[fault.start].time, end, fault.targets if fault.kind in ENDING else ()))
    for ready in timeline.ready:
        event = events[ready.index]
        if isinstance(alone := (event.value or {}).get("nodes"), list):
            others = {one.node for one in history.operations if one.node and one.node not in alone}
            unrest.append(_Unrest(event.time - (ready.seconds or 0) * 1e9, event.time, tuple(sorted(others))))
    return sorted(unrest)


def _forgotten(operation: Operation, unrest: Sequence[_Unrest]) -> bool:
    """Whether its node may have gone down before it could see to what came of it."""
    assert operation.completion is not None
    quiet_from: float = operation.completion.time
    for start, end, down in unrest:
        if start >= quiet_from + QUIET_NS:
            break
        if end >= operation.invoke.time and operation.node in down:
            return True
        quiet_from = max(quiet_from, end)
    return False


def _may_be_held(operations: Sequence[Operation], last: Operation, calm: float, unrest: Sequence[_Unrest]) -> bool:
    """Whether somebody may hold the key, under a lease that is not over, when the attempt `last` ends."""
    if last.completion is None:
        return False
    returned = {
        operation.token
        for operation in operations
        if operation.f == "release" and (operation.outcome == "ok" or operation.error == "not-held")
    }
    for operation in operations:
        if operation.f != "acquire" or operation.outcome == "fail" or operation.index >= last.index:
            continue
        hung_up = operation.value.get("abandon_ms") == 0 and operation.outcome == "info"
        if (hung_up and operation.index >= calm) or (_untold(operation) and not _forgotten(operation, unrest)):
            continue
        if operation.token is not None and operation.token in returned:
            continue
        end = last if operation.completion is None else operation
        assert end.completion is not None
        if end.completion.time + (operation.lease_ns or 0) > last.completion.time:
            return True
    return False


def _untold(operation: Operation) -> bool:
    """Whether the client is known to know of no grant."""
    said = None if operation.completion is None else operation.completion.value
    return operation.outcome == "info" and said is not None and "token" in said and said["token"] is None


def _culprit(operations: Sequence[Operation], final: int) -> tuple[Operation, str] | None:
    """What left the lock behind, as far as clients know: the last release that failed, or the last client that was gone
    before it knew that it had the lock."""
    returned = {one.token for one in operations if one.f == "release" and one.outcome == "ok"}
    for one in reversed(operations):
        if one.index > final:
            continue
        if one.f == "release" and one.outcome != "ok" and one.error != "not-held" and one.token not in returned:
            return one, "did not give the lock back"
        if one.f == "acquire" and one.outcome == "info":
            return one, "its client hung up" if "abandon_ms" in one.value else "its client never learnt what came of it"
    return None


def _finding(key: str, last: Operation, culprit: tuple[Operation, str] | None, narrator: Narrator) -> Finding:
    refused = last.outcome == "fail" and last.error in REFUSALS
    verdict = Verdict.INVALID if refused else Verdict.UNKNOWN
    if refused:
        waited_s = last.value.get("wait_ms", 0) / 1000
        headline = f"key {key!r}: held by nobody: every client is done, and {waited_s:g} s were not enough to get it"
    else:
        headline = f"key {key!r}: whether it could be had in the end is unknown"
    roles = [*([] if culprit is None else [culprit]), (last, "the last attempt to get it")]
    return narrator.finding(
        CLAIM, verdict, headline, roles, key=key, data={"kind": "not-had" if refused else "unknown"}
    )
