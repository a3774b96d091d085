"""Builds the sentences of an explanation: calls and their results, faults, and the headline."""

from __future__ import annotations

from checker.error_reasons import Reason
from checker.faults.traits import traits
from checker.operations import LOST
from checker.timeline import Timeline
from checker.verdict import Finding
from fencepost.report.call_pairing import Call, Ending


def describe_fault(kind: str, targets: str, shape: str = "") -> str:
    """Describe a fault in a short sentence, such as "n1 is cut off (isolated-leader)."."""
    several = "," in targets
    verb = "are" if several else "is"
    named = targets.replace(", ", " and ") if targets.count(",") == 1 else targets
    if shape == "exit":
        return f"{named} {'exit' if several else 'exits'} normally."
    pattern = traits(kind).phrase
    if pattern is None or not targets:
        return f"{kind.replace('-', ' ').capitalize()}{f' of {named}' if targets else ''}."
    sentence = pattern.replace("{} ", f"{{}} {verb} ") if pattern.startswith("{} ") else pattern
    return sentence.format(named) + (f" ({shape})" if shape else "") + "."


def asked_and_answered(call: Call) -> str:
    """Describe a call and its result, to follow the client's name: "asks for k1 and is refused: held"."""
    key, f = call.invoke.key or "the resource", call.invoke.f
    error = call.completion.error if call.completion is not None else None
    token = call.asked("token")
    of_token = "" if token is None else f" (token {token})"
    asked = {
        "acquire": f"asks for {key}",
        "release": f"releases {key}{of_token}",
        "inspect": f"asks who holds {key}",
        LOST: f"asks whether it still holds {key}",
        "renew": f"renews {key}{of_token}",
        "write": f"writes under {key}{of_token}",
        "read": f"reads the value under {key}",
    }.get(f, f"calls {f} on {key}{of_token}")
    if f == LOST and call.ending is Ending.OK:
        return f"is told that it has lost {key}"
    if f == LOST and call.reason is Reason.HELD:
        return f"is told that it still holds {key}"
    if call.ending is Ending.OPEN:
        return f"{asked} and never gets a reply"
    if call.completion is not None and call.reason is Reason.GAVE_UP:
        return f"{asked} and gives up after {format_seconds(call.completion.time - call.invoke.time)}"
    if call.ending is Ending.INFO:
        return f"{asked}; the outcome is unknown" + (f" ({error})" if error else "")
    if call.ending is Ending.FAIL:
        return f"{asked} and is refused" + (f": {error}" if error else "")
    if f == "inspect":
        seen = call.answered("token")
        return f"{asked}: it is free" if seen is None else f"{asked}: token {seen}"
    answer = call.answered("token") if f == "acquire" else call.answered("value")
    return asked if answer is None else f"{asked} and gets {answer}"


def format_seconds(ns: int) -> str:
    """Format a duration in a unit that does not round it to zero, such as "0.140 s" or "80 µs"."""
    if ns < 1_000:
        return f"{ns} ns"
    return f"{ns / 1e3:.0f} µs" if ns < 1_000_000 else f"{ns / 1e9:.3f} s"


def lease_left(finding: Finding) -> str:
    """Return ", with 2.9 s of its lease left" for an overlap's first holder, or "" if it had no lease that expires."""
    left_s = finding.data.get("lease_left_s")
    if not left_s:
        return ""
    return f", with {f'{left_s:.1f} s' if left_s >= 1 else format_seconds(round(left_s * 1e9))} of its lease left"


def _overlap(finding: Finding, timeline: Timeline) -> str | None:
    """Say who acquired the lock while who held it; None if the finding's data does not name both."""
    data = finding.data
    clients = {one.index: timeline.client(one.process) for one in finding.operations}
    holder, rival = clients.get(data.get("holder", -1)), clients.get(data.get("rival", -1))
    if holder is None or rival is None:
        return None
    if "late_renewal" in data:
        return f"Client {holder} renewed {finding.key} after losing it to client {rival}"
    if holder == rival:
        return f"Client {rival} acquired {finding.key} again while it still held it{lease_left(finding)}"
    return f"Client {rival} acquired {finding.key} while client {holder} held it{lease_left(finding)}"


def headline(claim: str, finding: Finding, timeline: Timeline, both_ns: int | None) -> str:
    """Describe the violation in one sentence that does not rely on the names of claims.

    `both_ns` is how long two of the cited grants overlapped, if they did.
    """
    key, data = finding.key, finding.data
    lock = f"lock {key}" if key is not None else "a lock"
    kind, tokens = data.get("kind"), data.get("tokens") or []
    clients = [timeline.client(operation.process) for operation in finding.operations]
    if claim == "permits" and (beside := data.get("beside")):
        return f"{len(beside) + 2} clients held {lock} at once, but its limit is {len(beside) + 1}"
    if (overlap := _overlap(finding, timeline)) is not None:
        return overlap
    if claim == "fencing" and kind == "duplicate" and tokens:
        return f"Token {tokens[0]} was issued twice"
    if claim == "fencing" and len(tokens) == 2 and clients:
        acquired = f"Client {clients[-1]} acquired {finding.operations[-1].key}"
        return f"{acquired} with the stale token {tokens[1]}, after token {tokens[0]} had been issued"
    if both_ns is not None and not data.get("stale_token"):
        who = f"Two clients held {lock}" if len(set(clients)) > 1 else f"One client held {lock} twice"
        return f"{who} at once, for {format_seconds(both_ns)}"
    if claim == "resource" and len(tokens) == 2:
        return f"The resource accepted a write with the stale token {tokens[1]} after one with {tokens[0]}"
    if claim == "leases":
        held_on = f"{lock[0].upper()}{lock[1:]} stayed held long after its lease"
        return held_on if kind == "late" else f"A client lost {lock} while its lease was running"
    if claim == "ghosts":
        return f"No client holds {lock}, but none can acquire it"
    if claim == "linearizable":
        return f"What clients saw of {lock} fits no order of events"
    first = finding.message.partition("\n")[0]
    return first[:1].upper() + first[1:]
