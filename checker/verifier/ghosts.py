"""Verifies verdicts on `ghosts`: in the last phase of a run, when its clients were done, every key could be had.

That one could not is proved by the last attempt to get it: it was refused, as were all others of the phase, though each
lease under which somebody may have held the key was over by then. Otherwise one pass looks at all keys.
"""

from __future__ import annotations

import math

from checker.history import NEMESIS, OPEN, History, Operation
from checker.verifier import faults
from checker.verifier.document import Promises, Proof, Rejected

#: Faults under which a node may forget its clients; and the quiet time that it needs to clean up after one, in ns.
FORGETFUL = (
    "kill", "stop", "crash-loop", "membership", "starve", "disk-full", "disk-error", "disk-lose-unsynced", "disk-flip",
    "disk-truncate", "disk-restore", "disk-wipe",
)  # fmt: skip
CLEAN_UP_NS = 3 * 10**9


def verify(history: History, _: Promises, proof: Proof) -> None:
    """Raises Rejected unless the verdict is proved."""
    phases = [event.index for event in history.events if event.process == NEMESIS and event.f == "phase"]
    final = [index for index in phases if (history.events[index].value or {}).get("name") == "final"]
    if not final:
        raise Rejected("the history has no last phase")
    calm = _calm_from(history)
    last: dict[str, Operation] = {}
    had: set[str] = set()
    for one in history.operations:
        if one.f == "acquire" and one.index > final[-1]:
            last[one.key] = one
            had |= {one.key} if one.outcome == "ok" else set()
    if proof.verdict == "invalid":
        attempt = next((one for one in last.values() if [one.index] == proof.operations and one.key not in had), None)
        refused = attempt is not None and attempt.outcome == "fail" and attempt.error in ("held", "timeout")
        if attempt is not None and refused and not _may_be_held(history, attempt, calm):
            return
        raise Rejected("the operation that it names does not show that nobody could have a key")
    if not last or set(last) != set(history.by_key):
        raise Rejected("not every key was tried in the last phase")
    for key in set(last) - had:
        if not _may_be_held(history, last[key], calm):
            raise Rejected(f"key {key!r} could not be had")


def _calm_from(history: History) -> int:
    """Behind the last fault and the last change of leaders, by position; never while a fault was not healed."""
    return max([0, *_changes(history), *(fault.ends for fault in faults.active(history.events, attempts=True))])


def _changes(history: History) -> list[int]:
    """Where another leader was seen, by position."""
    leaders = [one for one in history.events if one.process == NEMESIS and one.f == "leader" and one.value]
    terms = [((one.value or {}).get("node"), (one.value or {}).get("term")) for one in leaders]
    return [leaders[at].index for at in range(1, len(leaders)) if terms[at] != terms[at - 1]]


def _cleaned_up(history: History, acquire: Operation, ended_ns: int) -> bool:
    """Whether the node of an acquire stayed up until it had had the time to release what came of it."""
    events = history.events
    spans: list[tuple[float, float, bool]] = [(events[at].time, events[at].time, False) for at in _changes(history)]
    for fault in faults.active(events, attempts=True):
        first = events[fault.begins]
        targets = (first.value or {}).get("targets")
        hit = first.f in FORGETFUL and isinstance(targets, list) and acquire.node in targets
        spans.append((first.time, math.inf if fault.ends == OPEN else events[fault.ends].time, hit))
    for event in events:
        said = event.value or {}
        if event.process == NEMESIS and event.f == "ready" and isinstance(said.get("nodes"), list):
            took = said["seconds"] if isinstance(said.get("seconds"), int | float) else 0
            spans.append(
                (event.time - took * 1e9, event.time, bool(acquire.node) and acquire.node not in said["nodes"])
            )
    done: float = ended_ns + CLEAN_UP_NS
    for begins, ends, _ in sorted(spans):
        if begins < done:
            done = max(done, ends + CLEAN_UP_NS)
    return not any(hit and begins < done and ends >= acquire.invoke.time for begins, ends, hit in spans)


def _may_be_held(history: History, attempt: Operation, calm: int) -> bool:
    """Whether a lease may still have run when the attempt ended."""
    if attempt.completion is None:
        return False
    operations = history.by_key[attempt.key]
    given_back = {
        one.token for one in operations if one.f == "release" and (one.outcome == "ok" or one.error == "not-held")
    }
    for one in operations:
        if one.f != "acquire" or one.outcome == "fail" or one.index >= attempt.index or one.token in given_back:
            continue
        # Whoever hung up as soon as it had asked can't have confirmed that it holds anything; that is known to a node
        # or two, while these live.
        if one.outcome == "info" and (one.invoke.value or {}).get("abandon_ms") == 0 and one.index >= calm:
            continue
        # Nor does anybody hold a lock who says that it was told of none.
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
