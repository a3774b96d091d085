"""Draws a finding as a sequence diagram of its operations, the surrounding faults and the leaders.

`diagram_lines` selects the lines, and `mermaid` renders them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from msgspec import structs

from checker.history import NEMESIS, Event
from checker.timeline import Timeline
from checker.verdict import Finding, name_fault
from fencepost.report.call_pairing import pair

#: A longer diagram would be unreadable.
LINES_MAX = 60


@dataclass(frozen=True, slots=True)
class Line:
    """One line of the diagram: a message, or a note over `source` if `target` is None.

    A `lost` message has no reply or an unknown outcome.
    """

    kind: Literal["call", "answer", "lost", "note"]
    source: str
    target: str | None
    text: str


def diagram_lines(events: Sequence[Event], finding: Finding) -> list[Line]:
    """Return the lines of the sequence diagram for a finding.

    They show the finding's operations, the acquires that got their tokens, and other calls on the key in between. Only
    the last `LINES_MAX` lines are kept.
    """
    cited = {operation.index: operation.token for operation in finding.operations}
    tokens = set(cited.values()) - {None}
    renewals = [call for call in pair(events) if call.invoke.index in finding.details.renewals]
    cited = {call.invoke.index: None for call in renewals} | cited
    first = min(cited, default=0)
    last = max((operation.end or operation.index for operation in finding.operations), default=len(events) - 1)
    last = max([last, *(call.completion.index for call in renewals if call.completion is not None)])
    diagram: list[Line] = []
    open_calls: dict[int | str, Event] = {}
    timeline = Timeline.of(events)
    notes = _notes(timeline)
    for event in events[: last + 1]:
        if event.process == NEMESIS:
            if event.index in notes:
                source, text = notes[event.index]
                diagram.append(Line("note", source, None, f"{_time(event)} {text}"))
        elif event.type == "invoke":
            client = timeline.client(event.process) if isinstance(event.process, int) else event.process
            open_calls[event.process] = structs.replace(event, process=client)
        else:
            invoke = open_calls.pop(event.process)
            granted = invoke.f == "acquire" and (event.value or {}).get("token") in tokens
            if invoke.index in cited or (event.key == finding.key and (granted or invoke.index >= first)):
                diagram += _call(invoke, event, cited.get(invoke.index), marked=invoke.index in cited)
    for invoke in open_calls.values():
        if invoke.index in cited:
            diagram.append(Line("lost", _client(invoke), _node(invoke), _words(invoke)))
    if len(diagram) > LINES_MAX:
        left_out = Line("note", NEMESIS, None, f"{len(diagram) - LINES_MAX} earlier lines left out")
        diagram = [left_out, *diagram[-LINES_MAX:]]
    return diagram


def mermaid(events: Sequence[Event], finding: Finding) -> str:
    """Return the diagram in Mermaid syntax."""
    arrows = {"call": "->>", "answer": "-->>", "lost": "--x"}
    lines = ["sequenceDiagram", f"  participant {NEMESIS}"]
    for line in diagram_lines(events, finding):
        who = f"Note over {line.source}" if line.target is None else f"{line.source}{arrows[line.kind]}{line.target}"
        lines.append(f"  {who}: {_clean(line.text)}")
    return "\n".join(lines) + "\n"


def _call(invoke: Event, end: Event, settled: int | None, *, marked: bool) -> list[Line]:
    """Return the request and reply arrows of one call.

    `settled` is the token that a call without a reply was granted, if the finding knows it.
    """
    client, node = _client(invoke), _node(invoke)
    answer = end.type if end.error is None else f"{end.type} {end.error}"
    token = (end.value or {}).get("token")
    if end.type == "ok" and invoke.f in ("acquire", "inspect"):
        answer = f"ok, token {token}" if token is not None else "ok, free"
    elif invoke.f == "acquire" and (granted := settled if token is None else token) is not None:
        answer += f", token {granted}"
    lines = [
        Line("call", client, node, f"{_time(invoke)} {_words(invoke)}"),
        Line("lost" if end.type == "info" else "answer", node, client, f"{_time(end)} {answer}"),
    ]
    return [*lines, Line("note", client, None, "part of the finding")] if marked else lines


def _notes(timeline: Timeline) -> dict[int, tuple[str, str]]:
    """Return the column and the text of the note on each leader and fault, by history position."""
    notes = {leader.index: (leader.node, f"leads{leader.in_term}") for leader in timeline.leaders}
    for fault in timeline.logged:
        for index, action in ((fault.injected_at, "injected"), (fault.healed_at, "healed")):
            if index is not None:
                notes[index] = (NEMESIS, f"{name_fault(fault.kind, fault.targets, fault.cuts)} {action}")
    return notes


def _client(event: Event) -> str:
    return f"client_{event.process}"


def _node(event: Event) -> str:
    return event.node or "service"


def _words(event: Event) -> str:
    token = (event.value or {}).get("token")
    return f"{event.f} {event.key or ''}" + (f" (token {token})" if token is not None else "")


def _time(event: Event) -> str:
    return f"{event.time / 1e9:.3f} s"


def _clean(text: str) -> str:
    """Replace the characters that would end a Mermaid message."""
    return text.replace(";", ",").replace("#", " ").replace("\n", " ")
