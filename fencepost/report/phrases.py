"""Builds the sentences of an explanation: calls and their results, faults, and the headline."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checker.faults.traits import traits
from checker.operations import GAVE_UP
from fencepost.report.call_pairing import Call, Ending


def describe_fault(kind: str, targets: str, shape: str = "") -> str:
    """Describe a fault in a short sentence, such as "n1 is cut off (isolated-leader)."."""
    several = "," in targets
    verb = "are" if several else "is"
    named = targets.replace(", ", " and ") if targets.count(",") == 1 else targets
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
        "renew": f"renews {key}{of_token}",
        "write": f"writes under {key}{of_token}",
        "read": f"reads the value under {key}",
    }.get(f, f"calls {f} on {key}{of_token}")
    if call.ending is Ending.OPEN:
        return f"{asked} and never gets a reply"
    if call.completion is not None and error in GAVE_UP:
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


def headline(claim: str, finding: Mapping[str, Any], both_ns: int | None) -> str:
    """Describe the violation in one sentence that does not rely on the names of claims."""
    key = finding.get("key")
    lock = f"lock {key}" if key is not None else "a lock"
    kind = (finding.get("data") or {}).get("kind")
    tokens = (finding.get("data") or {}).get("tokens") or []
    processes = {operation.get("process") for operation in finding.get("operations") or ()}
    if both_ns is not None:
        who = f"Two clients held {lock}" if len(processes) > 1 else f"One client held {lock} twice"
        return f"{who} at once, for {format_seconds(both_ns)}"
    early_s = (finding.get("data") or {}).get("early_s")
    if claim == "permits" and (beside := (finding.get("data") or {}).get("beside")):
        return f"{len(beside) + 2} clients held {lock} at once, but its limit is {len(beside) + 1}"
    if claim == "mutual-exclusion" and early_s is not None:
        return f"{lock[0].upper()}{lock[1:]} had a new holder {format_seconds(round(early_s * 1e9))} too early"
    if claim == "fencing" and kind == "duplicate" and tokens:
        return f"Token {tokens[0]} was issued twice"
    if claim == "fencing" and len(tokens) == 2:
        return f"A later holder of {lock} got a smaller token: {tokens[1]} after {tokens[0]}"
    if claim == "resource" and len(tokens) == 2:
        return f"The resource accepted a write with the old token {tokens[1]} after one with {tokens[0]}"
    if claim == "leases":
        held_on = f"{lock[0].upper()}{lock[1:]} stayed held long after its lease"
        return held_on if kind == "late" else f"A client lost {lock} while its lease was running"
    if claim == "ghosts":
        return f"No client holds {lock}, but none can acquire it"
    if claim == "linearizable":
        return f"What clients saw of {lock} fits no order of events"
    first = str(finding.get("message", "")).partition("\n")[0]
    return first[:1].upper() + first[1:]
