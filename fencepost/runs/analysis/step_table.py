"""Shows what a script's steps and faults did, in the order in which it happened."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from checker import Promises, story
from checker.claims import waits
from checker.history import Event
from checker.operations import SHARED
from fencepost.scenario import story_order
from workloads.step_results import ERROR, GRANTED

#: A generated script may have hundreds of steps. Its end shows how it went.
ROWS_MAX = 40
ERROR_CHARACTERS_MAX = 40


def lines(events: Sequence[Event], promises: Promises | None = None) -> list[str]:
    """Return the table of the last round that happened, or else of the last one; nothing without a script."""
    rounds = story.rounds(events)
    if not rounds:
        return []
    round = next((round for round in reversed(rounds) if round.happened is not False), rounds[-1])
    if any(map(waits.is_unmet_need, rounds[-1].events)):  # an outage has ended the story
        round = rounds[-1]
    roams = promises is not None and promises.connects_to == "any"
    rows = list(_rows(round, {event.index: event for event in events}, roams=roams))
    heading = [f"round {round.number} of {len(rounds)}:"] if len(rounds) > 1 else []
    if len(rows) > ROWS_MAX:
        heading.append(f"after {len(rows) - ROWS_MAX} earlier steps and faults:")
    rows = rows[-ROWS_MAX:]
    name_width = max((len(name) for _, name, _, _ in rows), default=0)
    width = max((len(what) for _, _, what, result in rows if result), default=0)
    return heading + [
        f"{time_ns / 1e9:5.1f} s  {name:<{name_width}}  {what:<{width}}  {result}".rstrip()
        for time_ns, name, what, result in rows
    ]


def _rows(round: story.Round, by_index: Mapping[int, Event], *, roams: bool) -> Iterator[tuple[int, str, str, str]]:
    values = [(event, event.value or {}) for event in round.events]
    labels = {value["node"]: f"{value['role']} ({value['node']})" for event, value in values if event.f == story.ROLE}
    for event, value in values:
        if event.f == story.STEP:
            node = labels.get(value["node"], value["node"])
            call = by_index.get(value.get("call", -1))
            if roams and call is not None and call.node == value["node"]:
                node = None  # the client was only given this node, and chose its server itself
            shared = call is not None and _is_shared(call, by_index)
            what = story_order.action(value["do"], value.get("client"), value.get("key", ""), node, shared=shared)
            yield event.time, value["name"], what, _result(value, call)
        elif (name := round.names.get(value.get("fault", ""))) and (what := _fault(event.f, value, labels)):
            yield event.time, name, what, ""


def _is_shared(call: Event, by_index: Mapping[int, Event]) -> bool:
    """Return whether a call asked for a shared lock. Only its invocation records that."""
    earlier = (by_index[index] for index in range(call.index, -1, -1) if index in by_index)
    invoke = next((event for event in earlier if event.process == call.process and event.type == "invoke"), call)
    return (invoke.value or {}).get(SHARED) is True


def _fault(kind: str, value: Mapping[str, Any], labels: Mapping[str, str]) -> str:
    targets = ", ".join(labels.get(target, target) for target in value.get("targets", ()))
    preposition = "between" if value.get("detail", {}).get("shape") == "cuts" else "of"
    words = {"inject": f"{kind} {preposition} {targets}", "heal": f"{kind} ends", "skipped": f"{kind} took no effect"}
    return words.get(value["action"], "")


def _result(step: Mapping[str, Any], call: Event | None) -> str:
    result = step["result"] if "client" in step else ""
    if step["do"] == "die" and result == ERROR:  # as intended
        result = ""
    if call is not None and result == GRANTED and (token := (call.value or {}).get("token")) is not None:
        result = f"{result}, token {token}"
    elif call is not None and result == ERROR:
        result = f"{result}: {' '.join((call.error or 'no answer').split())[:ERROR_CHARACTERS_MAX]}"
    return f"{result}  <- wrong" if "wrong" in step else result
