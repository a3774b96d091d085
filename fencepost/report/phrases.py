"""The sentences of a story: what an operation asked and was answered, what a fault did, what a violation is."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checker.operations import GAVE_UP
from fencepost.report.calls import Call, Ending

#: What a fault does to its targets, after their names.
_FAULTS = {
    "partition": "{} cut off",
    "flapping": "The link of {} comes and goes",
    "kill": "{} killed",
    "stop": "{} stopped",
    "pause": "{} standing still",
    "crash-loop": "{} crashing again and again",
    "clock": "The clock of {} is wrong",
    "client-pause": "{} standing still",
    "client-kill": "{} killed",
    "client-clock": "The clock of {} is wrong",
    "client-partition": "{} cut off",
    "lose-reply": "A reply of {} is lost",
    "client-disconnect": "{} disconnected",
    "drop-request": "A request from {} is lost",
    "drop-reply": "A reply to {} is lost",
    "hold-request": "A request from {} is delayed",
    "hold-reply": "A reply to {} is delayed",
    "transfer": "Leadership is moved",
}


def fault_words(kind: str, targets: str, shape: str = "") -> str:
    """A fault as a short sentence: "n1 is cut off (isolated-leader)."."""
    several = "," in targets
    verb = "are" if several else "is"
    named = targets.replace(", ", " and ") if targets.count(",") == 1 else targets
    pattern = _FAULTS.get(kind)
    if pattern is None or not targets:
        return f"{kind.replace('-', ' ').capitalize()}{f' of {named}' if targets else ''}."
    words = pattern.replace("{} ", f"{{}} {verb} ") if pattern.startswith("{} ") else pattern
    return words.format(named) + (f" ({shape})" if shape else "") + "."


def asked_and_answered(call: Call) -> str:
    """What a client did and was told, after its name: "asks for k1 and is refused: held"."""
    key, f = call.invoke.key or "the resource", call.invoke.f
    error = call.completion.error if call.completion is not None else None
    token = call.asked("token")
    of_token = "" if token is None else f" (token {token})"
    asked = {
        "acquire": f"asks for {key}",
        "release": f"gives {key} back{of_token}",
        "inspect": f"asks who holds {key}",
        "renew": f"renews {key}{of_token}",
        "write": f"writes under {key}{of_token}",
        "read": f"reads what is under {key}",
    }.get(f, f"calls {f} on {key}{of_token}")
    if call.ending is Ending.OPEN:
        return f"{asked} and never hears of it again"
    if call.completion is not None and error in GAVE_UP:
        return f"{asked} and gives up after {lasting(call.completion.time - call.invoke.time)}"
    if call.ending is Ending.INFO:
        return f"{asked}; whether it worked nobody knows" + (f" ({error})" if error else "")
    if call.ending is Ending.FAIL:
        return f"{asked} and is refused" + (f": {error}" if error else "")
    if f == "inspect":
        seen = call.answered("token")
        return f"{asked}: nobody" if seen is None else f"{asked}: token {seen}"
    answer = call.answered("token") if f == "acquire" else call.answered("value")
    return asked if answer is None else f"{asked} and gets {answer}"


def lasting(ns: int) -> str:
    """How long something took, never as nothing: "0.140 s", "80 µs"."""
    if ns < 1_000:
        return f"{ns} ns"
    return f"{ns / 1e3:.0f} µs" if ns < 1_000_000 else f"{ns / 1e9:.3f} s"


def headline(claim: str, finding: Mapping[str, Any], both_ns: int | None) -> str:
    """The violation in one sentence for somebody who knows no claim by name."""
    key = finding.get("key")
    lock = f"lock {key}" if key is not None else "a lock"
    kind = (finding.get("data") or {}).get("kind")
    tokens = (finding.get("data") or {}).get("tokens") or []
    processes = {operation.get("process") for operation in finding.get("operations") or ()}
    if both_ns is not None:
        who = "Two clients" if len(processes) > 1 else "One client twice"
        return f"{who} held {lock} at once, for {lasting(both_ns)}"
    early_s = (finding.get("data") or {}).get("early_s")
    if claim == "permits" and (beside := (finding.get("data") or {}).get("beside")):
        return f"{len(beside) + 2} clients had {lock} at once, and {len(beside) + 1} may"
    if claim == "mutual-exclusion" and early_s is not None:
        return f"{lock[0].upper()}{lock[1:]} had a new holder {lasting(round(early_s * 1e9))} too early"
    if claim == "fencing" and kind == "duplicate" and tokens:
        return f"Token {tokens[0]} was given out twice"
    if claim == "fencing" and len(tokens) == 2:
        return f"A later holder of {lock} got a smaller token: {tokens[1]} after {tokens[0]}"
    if claim == "resource" and len(tokens) == 2:
        return f"The resource took a write with the old token {tokens[1]} after one with {tokens[0]}"
    if claim == "leases":
        held_on = f"{lock[0].upper()}{lock[1:]} stayed taken long after its lease"
        return held_on if kind == "late" else f"A client lost {lock} while its lease was running"
    if claim == "ghosts":
        return f"Nobody holds {lock}, and nobody can get it"
    if claim == "linearizable":
        return f"What clients saw of {lock} fits no order of events"
    first = str(finding.get("message", "")).partition("\n")[0]
    return first[:1].upper() + first[1:]
