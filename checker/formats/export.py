"""Exports histories for other tools: Jepsen's EDN, a Perfetto trace, and the precedence graph as GraphML."""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import StrEnum
from typing import Any, ClassVar

import msgspec

from checker.check import precedence_graph
from checker.events import NEMESIS, Event
from checker.formats.edn import Keyword, write
from checker.history import OPEN, History
from checker.options import Options
from checker.timeline import Timeline


class Target(StrEnum):
    JSONL = "jsonl"
    EDN = "edn"
    PERFETTO = "perfetto"
    GRAPHML = "graphml"


#: Characters that XML 1.0 cannot represent.
_NOT_XML = "[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]"


def export(history: History, target: Target, options: Options | None = None) -> Iterator[str]:
    """Return the exported history as chunks of text. `options` holds the assumptions for the precedence graph."""
    if target is Target.GRAPHML:
        return _graphml(history, options)
    if target is Target.EDN:
        return _edn(history)
    return _perfetto(history) if target is Target.PERFETTO else _jsonl(history)


def _graphml(history: History, options: Options | None) -> Iterator[str]:
    import networkx as nx  # slow to load

    graph = precedence_graph(history, options)
    for _, attributes in graph.nodes(data=True):
        if "key" in attributes:
            attributes["key"] = re.sub(_NOT_XML, lambda found: ascii(found[0])[1:-1], attributes["key"])
    return (f"{line}\n" for line in nx.generate_graphml(graph, named_key_ids=True))


def _jsonl(history: History) -> Iterator[str]:
    encode = msgspec.json.Encoder().encode
    for event in history.events:
        yield encode(event).decode() + "\n"


def _edn(history: History) -> Iterator[str]:
    """Yield one EDN map per line, as Jepsen reads them."""
    nemesis = _Nemesis()
    for event in history.events:
        record: dict[str, Any] = {
            "index": event.index,
            "time": event.time,
            "type": Keyword(event.type),
            "process": event.process if isinstance(event.process, int) else Keyword(nemesis.process(event)),
            "f": _name(event.f),
            "value": _keyed(event.value),
        }
        record |= {name: found for name in ("key", "error", "node") if (found := getattr(event, name)) is not None}
        yield write({Keyword(name): value for name, value in record.items()}) + "\n"


class _Nemesis:
    """Chooses the Jepsen process name of each nemesis event.

    Jepsen reads two consecutive events of a process as a call and its return. So `:nemesis` is used only for the pair
    of events that begin and end a fault's injection or healing. Every other event gets a process of its own.
    """

    #: The events that begin a step of a fault, with those that end it.
    STEPS: ClassVar[dict[str, tuple[str, ...]]] = {"inject": ("injected", "skipped"), "heal": ("healed",)}

    def __init__(self) -> None:
        self._under_way: tuple[Any, tuple[str, ...]] | None = None

    def process(self, event: Event) -> str:
        value = event.value or {}
        fault, action = value.get("fault"), value.get("action")
        if self._under_way is None and action in self.STEPS:
            self._under_way = fault, self.STEPS[action]
            return NEMESIS
        if self._under_way is not None and self._under_way[0] == fault and action in self._under_way[1]:
            self._under_way = None
            return NEMESIS
        return f"{NEMESIS}-{event.index}"


#: What Clojure reads as a keyword.
_KEYWORD = re.compile(r"[A-Za-z*+!_?<>=.$&%-][\w*+!?<>=.$&%#:-]*", re.ASCII)


def _name(text: str) -> str:
    """Return a keyword if the text is a valid one, and otherwise the text."""
    return Keyword(text) if _KEYWORD.fullmatch(text) else text


def _keyed(value: Any) -> Any:
    if isinstance(value, dict):
        return {_name(name): _keyed(item) for name, item in value.items()}
    return [_keyed(item) for item in value] if isinstance(value, list) else value


def _perfetto(history: History) -> Iterator[str]:
    """Yield Chrome's trace format, in microseconds: a process per key and one for the nemesis, a thread per client."""
    last = history.events[-1].time
    encode = msgspec.json.Encoder().encode
    events: list[dict[str, Any]] = []
    for number, key in enumerate(history.by_key, 1):
        events.append({"ph": "M", "name": "process_name", "pid": number, "args": {"name": f"key {key}"}})
        for operation in history.by_key[key]:
            completion = operation.completion
            end = last if completion is None else completion.time
            named = "" if operation.token is None else f" {operation.token}"
            shown = "open" if operation.end == OPEN and completion is None else operation.outcome
            arguments = {"outcome": shown, "index": operation.index, "token": operation.token}
            arguments |= {"error": operation.error, "node": operation.node}
            events.append(
                {
                    "ph": "X",
                    "name": f"{operation.f}{named} {operation.error or shown}",
                    "cat": operation.outcome,
                    "pid": number,
                    "tid": operation.process,
                    "ts": operation.invoke.time / 1000,
                    "dur": (end - operation.invoke.time) / 1000,
                    "args": {name: value for name, value in arguments.items() if value is not None},
                }
            )
    events.append({"ph": "M", "name": "process_name", "pid": 0, "args": {"name": "nemesis"}})
    timeline = Timeline.of(history.events)
    for number, fault in enumerate(timeline.faults):
        events.append(
            {
                "ph": "X",
                "name": f"{fault.kind} {', '.join(fault.targets)}".strip(),
                "cat": "fault",
                "pid": 0,
                "tid": number,
                "ts": fault.start_s * 1e6,
                "dur": ((last / 1e9 if fault.end_s is None else fault.end_s) - fault.start_s) * 1e6,
                "args": {"id": fault.id, "evidence": fault.evidence},
            }
        )
    events += [
        {"ph": "i", "s": "g", "name": f"leader {leader.node}", "pid": 0, "tid": 0, "ts": leader.time_s * 1e6}
        for leader in timeline.leaders
    ]
    yield '{"displayTimeUnit":"ms","traceEvents":[\n'
    for place, event in enumerate(events):
        yield encode(event).decode() + (",\n" if place + 1 < len(events) else "\n")
    yield "]}\n"
