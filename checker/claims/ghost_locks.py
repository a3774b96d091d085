"""The claim `ghosts`: once the faults are healed and the clients have finished, the workload's keys can be acquired.

The final phase acquires each key once more, waiting for the longest lease plus a margin. If even that fails, the key is
blocked by a ghost: a grant that its client never learned of, or one that never ends.

A key is exempt if the wait ended during the lease of a possible holder: an unreleased grant, or an acquire of unknown
outcome. `checker.claims.possible_holds` tells how long a grant lasts that was renewed, or that its client keeps alive.
Two kinds of unknown acquire are not possible holders:

- Its client disconnected right after sending it (`abandon_ms` 0) and reports no token, so it acknowledged no grant.
  Only the receiving node and the leader know that, so this applies only after the last fault and leader change.
- Its completion states that the client received no token (`"token": null`). Such a system promises to release
  unacknowledged grants. Only the client's node knows of them, so the promise lapses if that node went down before it
  had `QUIET_NS` without faults.

The faults of other clients count for neither: they make no node forget anything.

The claim is `unknown` if the history has no final phase, or if that phase skipped a key or got no answer for it.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache
from typing import NamedTuple

from checker.claims.possible_holds import spans_of_key
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder
from checker.faults.affected_clients import affected_by
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.traits import traits
from checker.history import NEMESIS, History, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.timeline import Timeline
from checker.verdict import ClaimResult, Fault, Finding, Verdict

CLAIM = "ghosts"
#: The `step` of a keeper's acquires. A keeper uses each key once, with a lease that the final phase does not outlast.
KEEPER = "(keeper)"
#: Why a key is exempt whose first lease has ended.
KEPT = "key renewed or kept alive until the end"

#: The reasons that mean that the lock was held throughout the call.
REFUSALS = (Reason.HELD, Reason.TIMEOUT)

#: The most keys that a finding lists; a long run has thousands.
KEYS_NAMED_MAX = 5

#: Without a fault or a new leader, a node gives up on a client and has its grant released within this time.
QUIET_NS = 3_000_000_000


class _Disruption(NamedTuple):
    """A period (ns) in which the cluster was disturbed: a fault, a leader change, or some nodes not yet serving.

    `down` names the nodes that may have been down during it.
    """

    start: float
    end: float
    down: tuple[str, ...] = ()


class _Troubles(NamedTuple):
    """What one client has met. `calm` is the history position after its last fault and the last leader change."""

    calm: float
    disruptions: Sequence[_Disruption]


def check(history: History, narrator: FindingBuilder, time: DisturbedTime) -> ClaimResult:
    timeline = time.exemptions.timeline
    start = _final_phase(history)
    if start is None:
        return _unknown("the history has no final phase, in which every key is acquired once more", "no-phase")
    findings: list[Finding] = []

    @cache
    def troubles_of(client: int) -> _Troubles:
        faults = [fault for fault in (*timeline.faults, *timeline.attempts) if _reaches(fault, client, timeline)]
        return _Troubles(_stable_from(faults, timeline), _disruptions(faults, history, timeline))

    keys = not_had = 0
    exempted: Counter[str] = Counter()
    untried: list[str] = []
    for key, operations in history.by_key.items():
        if operations[0].value.get("step") == KEEPER:
            continue
        acquires = [operation for operation in operations if operation.f == "acquire" and operation.index > start]
        if not acquires:
            untried.append(repr(key))
            continue
        keys += 1
        had = any(operation.outcome == "ok" for operation in acquires)
        if had:
            continue
        if _may_be_held(operations, acquires[-1], lambda call: troubles_of(timeline.client(call.process))):
            exempted["key still held at the end"] += 1
        elif _is_kept(operations, acquires[-1], time):
            exempted[KEPT] += 1
        else:
            not_had += 1
            findings.append(_finding(key, acquires[-1], _likely_cause(operations, start), narrator))
    if not history.by_key:
        return _unknown("no key was ever used, so the final phase had none to acquire", "no-key")
    if untried:
        named = ", ".join(untried[:KEYS_NAMED_MAX]) + (", ..." if len(untried) > KEYS_NAMED_MAX else "")
        message = f"the final phase did not try to acquire {named} ({len(untried)} of {len(history.by_key)} keys)"
        findings.append(Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": "untried", "keys": len(untried)}))
    findings.sort(key=lambda finding: finding.verdict is not Verdict.INVALID)  # so that truncation keeps the violations
    verdict = Verdict.worst([Verdict.VALID, *(finding.verdict for finding in findings)])
    numbers = {"keys": keys, "not_had": not_had}
    return ClaimResult(
        verdict, tuple(findings[: narrator.findings_max]), numbers, keys - exempted.total(), dict(exempted)
    )


def _unknown(message: str, kind: str) -> ClaimResult:
    return ClaimResult(Verdict.UNKNOWN, (Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": kind}),))


def _final_phase(history: History) -> int | None:
    for event in reversed(history.events):
        if event.process == NEMESIS and event.f == "phase" and (event.value or {}).get("name") == "final":
            return event.index
    return None


def _reaches(fault: Fault, client: int, timeline: Timeline) -> bool:
    clients = affected_by(fault)
    return clients is None or not timeline.clients or client in clients


def _stable_from(faults: Sequence[Fault], timeline: Timeline) -> float:
    """Return the history position after the last fault and the last leader change."""
    ends = [math.inf if fault.end is None else fault.end for fault in faults]
    return max([*ends, *(after.index for _, after in timeline.leader_changes())], default=0)


def _disruptions(faults: Sequence[Fault], history: History, timeline: Timeline) -> list[_Disruption]:
    """Return the run's faults, leader changes and periods in which only some nodes served, sorted by start."""
    events = history.events
    disruptions = [
        _Disruption(events[after.index].time, events[after.index].time) for _, after in timeline.leader_changes()
    ]
    for fault in faults:
        end = math.inf if fault.end is None else events[fault.end].time
        # A node loses its knowledge of its clients with its process.
        down = fault.targets if traits(fault.kind).may_end_process else ()
        disruptions.append(_Disruption(events[fault.start].time, end, down))
    for ready in timeline.ready:
        event = events[ready.index]
        if isinstance(alone := (event.value or {}).get("nodes"), list):
            others = {one.node for one in history.operations if one.node and one.node not in alone}
            disruptions.append(_Disruption(event.time - (ready.seconds or 0) * 1e9, event.time, tuple(sorted(others))))
    return sorted(disruptions)


def _forgotten(operation: Operation, disruptions: Sequence[_Disruption]) -> bool:
    """Return whether the node that served the acquire may have crashed before revoking its undelivered grant."""
    assert operation.completion is not None
    quiet_from: float = operation.completion.time
    for start, end, down in disruptions:
        if start >= quiet_from + QUIET_NS:
            break
        if end >= operation.invoke.time and operation.node in down:
            return True
        quiet_from = max(quiet_from, end)
    return False


def _may_be_held(
    operations: Sequence[Operation], last: Operation, troubles_of: Callable[[Operation], _Troubles]
) -> bool:
    """Return whether a client may still hold the key, under an unexpired lease, when the acquire `last` completes."""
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
        # On a busy machine, the grant can arrive before the client has got round to disconnecting.
        token = ((operation.completion and operation.completion.value) or {}).get("token")
        hung_up = operation.value.get("abandon_ms") == 0 and operation.outcome == "info" and token is None
        calm, disruptions = troubles_of(operation)
        if hung_up and operation.index >= calm:
            continue
        if _received_no_token(operation) and not _forgotten(operation, disruptions):
            continue
        if operation.token is not None and operation.token in returned:
            continue
        end = last if operation.completion is None else operation
        assert end.completion is not None
        if end.completion.time + (operation.lease_ns or 0) > last.completion.time:
            return True
    return False


def _is_kept(operations: Sequence[Operation], last: Operation, time: DisturbedTime) -> bool:
    """Return whether a grant that outlives its first lease may be in force when the acquire `last` completes."""
    renewals = calls_by_grant(operations, ("renew",))
    is_kept_alive = time.exemptions.promises.lease in ("renewed", "session")
    holds = (hold for hold in spans_of_key(operations, time, None) if hold.start < last.last_time < hold.end)
    return any(renewals.get(hold.by.index) or (is_kept_alive and hold.by.outcome == "ok") for hold in holds)


def _received_no_token(operation: Operation) -> bool:
    """Return whether the acquire's outcome is unknown, but its client certainly received no token."""
    result = None if operation.completion is None else operation.completion.value
    return operation.outcome == "info" and result is not None and "token" in result and result["token"] is None


def _likely_cause(operations: Sequence[Operation], final: int) -> tuple[Operation, str] | None:
    """Return the likely cause of a stuck lock, with a phrase that describes it; None if there is no candidate.

    It is the last unsuccessful release, or acquire of unknown outcome, before the position `final`.
    """
    returned = {one.token for one in operations if one.f == "release" and one.outcome == "ok"}
    for one in reversed(operations):
        if one.index > final:
            continue
        if one.f == "release" and one.error != "not-held" and one.token not in returned:
            return one, "failed to release the lock"
        if one.f == "acquire" and one.outcome == "info":
            return (
                one,
                "its client disconnected" if "abandon_ms" in one.value else "its client never learned the outcome",
            )
    return None


def _finding(key: str, last: Operation, culprit: tuple[Operation, str] | None, narrator: FindingBuilder) -> Finding:
    refused = last.outcome == "fail" and last.reason in REFUSALS
    verdict = Verdict.INVALID if refused else Verdict.UNKNOWN
    if refused:
        waited_s = max(0, last.value.get("wait_ms", 0)) / 1000
        headline = (
            f"key {key!r}: stuck without a holder: all clients had finished, but an acquire failed after {waited_s:g} s"
        )
    else:
        headline = f"key {key!r}: the final phase does not show whether it can be acquired"
    roles = [*([] if culprit is None else [culprit]), (last, "the last attempt to acquire it")]
    return narrator.finding(
        CLAIM, verdict, headline, roles, key=key, data={"kind": "not-had" if refused else "unknown"}
    )
