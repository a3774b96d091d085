"""Draws a finding as a Mermaid sequence diagram of its operations, the surrounding faults and the leaders."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import structs

from checker.history import NEMESIS, Event
from checker.operations import readable_operations
from checker.timeline import Timeline
from checker.verdict import Finding, name_fault

#: A longer diagram would be unreadable.
LINES_MAX = 60


def mermaid(events: Sequence[Event], finding: Finding) -> str:
    """Return the sequence diagram of a finding.

    It shows the finding's operations, the acquires that got their tokens, and other calls on the key in between. Only
    the last `LINES_MAX` lines are kept.
    """
    cited = {operation.index: operation.token for operation in finding.operations}
    tokens = set(cited.values()) - {None}
    renewals = [call for call in readable_operations(events) if call.invoke.index in finding.details.renewals]
    cited = {call.invoke.index: None for call in renewals} | cited
    first = min(cited, default=0)
    last = max((operation.end or operation.index for operation in finding.operations), default=len(events) - 1)
    last = max([last, *(call.completion.index for call in renewals if call.completion is not None)])
    diagram: list[str] = []
    open_calls: dict[int | str, Event] = {}
    timeline = Timeline.of(events)
    notes = _notes(timeline)
    for event in events[: last + 1]:
        if event.process == NEMESIS:
            if event.index in notes:
                source, text = notes[event.index]
                diagram.append(_line(f"Note over {source}", f"{_time(event)} {text}"))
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
            diagram.append(_line(f"{_client(invoke)}--x{_node(invoke)}", _words(invoke)))
    if len(diagram) > LINES_MAX:
        left_out = _line(f"Note over {NEMESIS}", f"{len(diagram) - LINES_MAX} earlier lines left out")
        diagram = [left_out, *diagram[-LINES_MAX:]]
    return "\n".join(["sequenceDiagram", f"  participant {NEMESIS}", *diagram, ""])


def _call(invoke: Event, end: Event, settled: int | None, *, marked: bool) -> list[str]:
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
        _line(f"{client}->>{node}", f"{_time(invoke)} {_words(invoke)}"),
        _line(f"{node}{'--x' if end.type == 'info' else '-->>'}{client}", f"{_time(end)} {answer}"),
    ]
    return [*lines, _line(f"Note over {client}", "part of the violation")] if marked else lines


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


def _line(who: str, text: str) -> str:
    """Return a message or a note, without the characters that would end it."""
    return f"  {who}: " + text.replace(";", ",").replace("#", " ").replace("\n", " ")
