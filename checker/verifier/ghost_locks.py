"""Verifies verdicts on `ghosts`: in the final phase of a run, the workload's keys could be acquired.

A violation is proved by the last attempt on a key: it was refused, and no attempt of the phase succeeded, although the
lease of every possible holder had expired. `valid` is confirmed by one pass over all keys.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from checker.history import NEMESIS, OPEN, Event, History, Operation
from checker.verifier import fault_intervals
from checker.verifier.certificate_format import Promises, Proof, Rejected

#: Faults that may make a node forget its clients, and the fault-free time (ns) that it needs to clean up after one.
STATE_LOSING_FAULTS = (
    "kill", "stop", "crash-loop", "membership", "starve", "disk-full", "disk-error", "disk-lose-unsynced", "disk-flip",
    "disk-truncate", "disk-restore", "disk-wipe", "restart", "power-cut", "upgrade",
)  # fmt: skip
CLEAN_UP_NS = 3 * 10**9
#: The `step` of a keeper's acquires. Its keys are outside the claim, because their leases outlast the final phase.
KEEPER = "(keeper)"


def verify(history: History, _: Promises, proof: Proof) -> None:
    """Raise Rejected unless the history supports the proof's verdict on the claim `ghosts`."""
    phases = [event.index for event in history.events if event.process == NEMESIS and event.f == "phase"]
    final = [index for index in phases if (history.events[index].value or {}).get("name") == "final"]
    if not final:
        raise Rejected("the history has no final phase")
    keys = {key for key, calls in history.by_key.items() if calls[0].value.get("step") != KEEPER}
    last: dict[str, Operation] = {}
    had: set[str] = set()
    for one in history.operations:
        if one.f == "acquire" and one.index > final[-1] and one.key in keys:
            last[one.key] = one
            had |= {one.key} if one.outcome == "ok" else set()
    if proof.verdict == "invalid":
        attempt = next((one for one in last.values() if [one.index] == proof.operations and one.key not in had), None)
        refused = attempt is not None and attempt.outcome == "fail" and attempt.reason in ("held", "timeout")
        if attempt is not None and refused and not _may_be_held(history, attempt):
            return
        raise Rejected("the cited operation does not show that a key could not be acquired")
    if not last or set(last) != keys:
        raise Rejected("not every key was tried in the final phase")
    for key in set(last) - had:
        if not _may_be_held(history, last[key]):
            raise Rejected(f"key {key!r} could not be acquired")


def _faults(history: History, acquire: Operation) -> Iterator[fault_intervals.FaultInterval]:
    """Yield the faults, except those that hit only other clients than the one of this acquire."""
    phases = (event.value or {} for event in history.events if event.process == NEMESIS and event.f == "phase")
    count = next((phase["clients"] for phase in phases if isinstance(phase.get("clients"), int)), 0)
    for fault in fault_intervals.active(history.events, attempts=True):
        hit = _only_clients(history.events[fault.begins])
        if not count or not hit or f"client-{acquire.process % count}" in hit:
            yield fault


def _only_clients(injection: Event) -> set[str]:
    """Return the clients that a fault hit, or whose links it hit; none if it can affect any client."""
    match injection.value:
        case {"detail": {"cuts": [_, *_] as cuts}} if not injection.f.startswith("client-"):
            places = [link for link in cuts if isinstance(link, list | tuple)]
        case {"targets": [*targets]}:
            places = [[target] for target in targets]
        case _:
            return set()
    clients = [{name for name in map(str, place) if name.startswith("client-")} for place in places]
    return set[str]().union(*clients) if all(clients) else set()


def _stable_from(history: History, acquire: Operation) -> int:
    """Return the position after the last fault and the last leader change; OPEN if a fault was never healed."""
    return max([0, *_changes(history), *(fault.ends for fault in _faults(history, acquire))])


def _changes(history: History) -> list[int]:
    """Return the positions of the leader changes."""
    leaders = [one for one in history.events if one.process == NEMESIS and one.f == "leader" and one.value]
    terms = [((one.value or {}).get("node"), (one.value or {}).get("term")) for one in leaders]
    return [leaders[at].index for at in range(1, len(leaders)) if terms[at] != terms[at - 1]]


def _cleaned_up(history: History, acquire: Operation, ended_ns: int) -> bool:
    """Return whether the acquire's node stayed up long enough to release an unacknowledged grant."""
    events = history.events
    spans: list[tuple[float, float, bool]] = [(events[at].time, events[at].time, False) for at in _changes(history)]
    for fault in _faults(history, acquire):
        first = events[fault.begins]
        targets = (first.value or {}).get("targets")
        hit = first.f in STATE_LOSING_FAULTS and isinstance(targets, list) and acquire.node in targets
        spans.append((first.time, math.inf if fault.ends == OPEN else events[fault.ends].time, hit))
    for event in events:
        result = event.value or {}
        if event.process == NEMESIS and event.f == "ready" and isinstance(result.get("nodes"), list):
            took = result["seconds"] if isinstance(result.get("seconds"), int | float) else 0
            spans.append(
                (event.time - took * 1e9, event.time, bool(acquire.node) and acquire.node not in result["nodes"])
            )
    done: float = ended_ns + CLEAN_UP_NS
    for begins, ends, _ in sorted(spans):
        if begins < done:
            done = max(done, ends + CLEAN_UP_NS)
    return not any(hit and begins < done and ends >= acquire.invoke.time for begins, ends, hit in spans)


def _may_be_held(history: History, attempt: Operation) -> bool:
    """Return whether a possible holder's lease may still have been running when the attempt ended."""
    if attempt.completion is None:
        return False
    operations = history.by_key[attempt.key]
    released = {
        one.token for one in operations if one.f == "release" and (one.outcome == "ok" or one.error == "not-held")
    }
    renewals = (one for one in operations if (one.f, one.outcome) == ("renew", "ok") and one.token not in released)
    if any(one.end < attempt.end and attempt.last_time < one.last_time + (one.lease_ns or 0) for one in renewals):
        return True
    for one in operations:
        if one.f != "acquire" or one.outcome == "fail" or one.index >= attempt.index or one.token in released:
            continue
        # A client that disconnected right after asking, without a token, acknowledged no grant. Only one or two nodes
        # know that, and only while they stay up.
        token = (one.completion.value or {}).get("token") if one.completion is not None else None
        hung_up = one.outcome == "info" and (one.invoke.value or {}).get("abandon_ms") == 0 and token is None
        if hung_up and one.index >= _stable_from(history, one):
            continue
        # A client that reports having received no token does not hold the lock either.
        if (
            one.outcome == "info"
            and one.completion is not None
            and (one.completion.value or {}).get("token", 0) is None
            and _cleaned_up(history, one, one.completion.time)
        ):
            continue
        end = attempt.completion if one.completion is None else one.completion
        if end.time + (one.lease_ns or 0) > attempt.completion.time:
            return True
    return False
