"""Draws the recorded network requests that led to a violation as a sequence diagram. Nothing is inferred."""

from __future__ import annotations

import textwrap
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from checker.history import Event
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import Finding
from cluster.wire.log import Record
from fencepost.report.call_pairing import Call, pair
from fencepost.stored_results import finding_of
from fencepost.terminal_escaping import escape_controls
from nemesis.kinds import MESSAGE_FAULTS

ROWS_MAX = 70
#: Calls on the key that are shown before the first one that the finding cites.
CONTEXT_CALLS = 3
#: The longest block of rows whose repetitions are folded.
PERIOD_MAX = 12
#: Characters between two lifelines in a terminal, and of an error message.
LANE_WIDTH, ERROR_WIDTH = 12, 48
#: What Redis clients send on each new connection.
_HANDSHAKE = ("CLIENT", "HELLO")


@dataclass(frozen=True, slots=True)
class Row:
    """One line of the diagram. `arrow` is "request", "reply", or empty for an event on the lifeline."""

    time: int
    lane: int
    text: str
    arrow: str = ""
    fault: bool = False


@dataclass(frozen=True, slots=True)
class Diagram:
    clients: list[str]
    rows: list[Row]

    def lines(self) -> Iterator[str]:
        """Yield the diagram as text."""
        width = max(LANE_WIDTH * len(self.clients), *(LANE_WIDTH * row.lane + len(row.text) + 8 for row in self.rows))
        lifelines = "".join("│".ljust(LANE_WIDTH) for _ in self.clients).ljust(width)
        yield " " * 11 + "".join(name.ljust(LANE_WIDTH) for name in self.clients).ljust(width) + "server"
        for row in self.rows:
            left = LANE_WIDTH * row.lane
            drawn = {
                "request": f"├── {row.text} ".ljust(width - left - 1, "─") + ">",
                "reply": f"│<╌ {row.text} ".ljust(width - left, "╌"),
            }.get(row.arrow, f"{'✗' if row.fault else '●'} {row.text} ")
            yield escape_controls(
                f"{row.time / NANOSECONDS:7.3f} s  {lifelines[:left]}{drawn}{lifelines[left + len(drawn) :]}│"
            )


class _Recording:
    """Relates a history's calls to the requests and replies that the proxies recorded in `wire.jsonl`."""

    def __init__(self, events: Sequence[Event], wire: Sequence[Record]) -> None:
        self.timeline = Timeline.of(events)
        self.records = {one.index: one for one in wire}
        self.fates = {one.of: one for one in wire if one.kind in ("held", "delivered", "dropped", "rejected")}
        self._count = self.timeline.clients or 1 + max(map(_client, wire))
        self.calls = [call for call in pair(events) if isinstance(call.invoke.process, int)]
        self._by_client: defaultdict[int, list[Call]] = defaultdict(list)
        for call in self.calls:
            self._by_client[self.client(call.invoke.process)].append(call)

    def client(self, process: int | str) -> int:
        return int(process) % self._count

    def request(self, record: Record) -> Record:
        """Return the request that a reply or fault record refers to; a request is returned unchanged."""
        while record.of in self.records and record.of < record.index:
            record = self.records[record.of]
        return record

    def call(self, record: Record) -> Call | None:
        """Return the call during which the record's request was sent."""
        calls, time = self._by_client[_client(record)], self.request(record).time
        position = bisect_right(calls, time, key=lambda call: call.invoke.time)
        call = calls[position - 1] if position else None
        return call if call is not None and (call.completion is None or time <= call.completion.time) else None


def _client(record: Record) -> int:
    return int(record.client.removeprefix("client-"))


def diagram(finding: Finding | Mapping[str, Any], events: Sequence[Event], wire: Sequence[Record]) -> Diagram | None:
    """Return the sequence diagram of the requests around a finding, or None if none was recorded at that time."""
    finding = finding_of(finding)
    cited = finding.operations
    if not wire or not cited:
        return None
    seen, key = _Recording(events, wire), finding.key
    calls = [call for call in seen.calls if call.invoke.key == key]
    first = min(one.index for one in cited)
    granted = [call.invoke.time for call in calls if call.invoke.index <= first and _outcome(call) == "ok"]
    start = (
        granted[-CONTEXT_CALLS - 1] if len(granted) > CONTEXT_CALLS else min((c.invoke.time for c in calls), default=0)
    )
    end = (max(one.completed_s or one.invoked_s for one in cited) + 1e-6) * NANOSECONDS
    renewals = [call for call in calls if call.invoke.index in finding.data.get("renewals", ())]
    end = max([end, *(call.completion.time for call in renewals if call.completion is not None)])
    rows = [*_call_rows(seen, calls), *_message_rows(seen, wire, key), *_fault_rows(seen)]
    rows = _folded(sorted((row for row in rows if start <= row.time <= end), key=lambda row: row.time))
    if not any(row.arrow for row in rows):
        return None
    if len(rows) > ROWS_MAX:
        half = ROWS_MAX // 2
        rows[half:-half] = [
            Row(rows[half].time, rows[0].lane, f"({len(rows) - ROWS_MAX} lines omitted: see wire.jsonl)")
        ]
    lanes = sorted({row.lane for row in rows})
    return Diagram([f"client {lane}" for lane in lanes], [replace(row, lane=lanes.index(row.lane)) for row in rows])


def _outcome(call: Call) -> str:
    end = call.completion
    return "open" if end is None else textwrap.shorten(end.error or end.type, ERROR_WIDTH, placeholder=" ...")


def _call_rows(seen: _Recording, calls: Sequence[Call]) -> Iterator[Row]:
    plain = {
        "acquire: ok": "acquire: granted",
        "acquire: held": "acquire: refused",
        "held?: ok": "held?: no",
        "held?: held": "held?: yes",
    }
    for call in calls:
        lane, name = seen.client(call.invoke.process), "held?" if call.invoke.f == "lost" else call.invoke.f
        yield Row(call.invoke.time, lane, f"calls {name}")
        if call.completion is not None:
            text = f"{name}: {_outcome(call)}"
            yield Row(call.completion.time, lane, plain.get(text, text))


def _message_rows(seen: _Recording, wire: Sequence[Record], key: str | None) -> Iterator[Row]:
    several_nodes = len({one.node for one in wire}) > 1
    for record in wire:
        call, lane = seen.call(record), _client(record)
        if (call is not None and call.invoke.key != key) or record.index in seen.fates:
            continue
        label = record.label + f" ({record.node})" * several_nodes
        if record.kind in ("request", "reply"):
            if seen.request(record).label not in _HANDSHAKE:
                yield Row(record.time, lane, label, record.kind)
        elif record.of in seen.records:
            kind = seen.records[record.of].kind
            if record.kind == "delivered":
                late = "after the client closed the connection" if record.abandoned else "late"
                yield Row(record.time, lane, f"{label} arrives {late}", kind, fault=True)
            elif record.kind == "dropped":
                yield Row(record.time, lane, f"{kind} '{label}' is lost; connection reset", fault=True)
            elif record.kind == "rejected":
                yield Row(record.time, lane, f"{kind} '{label}' is not executed; the reply is an error", fault=True)
            elif seen.fates[record.of].kind not in ("dropped", "rejected"):
                yield Row(record.time, lane, f"{kind} '{label}' is delayed", fault=True)


def _fault_rows(seen: _Recording) -> Iterator[Row]:
    for fault in seen.timeline.faults:
        if fault.kind not in MESSAGE_FAULTS:
            lane = next((int(name.partition("-")[2]) for name in fault.targets if name.startswith("client-")), 0)
            for seconds, verb in ((fault.start_s, "starts"), (fault.healing_s, "ends")):
                if seconds is not None:
                    yield Row(
                        round(seconds * NANOSECONDS),
                        lane,
                        f"{fault.kind} of {', '.join(fault.targets)} {verb}",
                        fault=True,
                    )


def _folded(rows: Sequence[Row]) -> list[Row]:
    """Replace the repetitions of a block of rows, as in a polling loop, by their count."""
    # A poll's reply may be a number that changes each time, such as the rest of a lease.
    shapes = [(row.lane, "" if row.text.isdigit() and int(row.text) > 1 else row.text, row.arrow) for row in rows]
    folded: list[Row] = []
    start = 0
    while start < len(rows):
        for period in range(1, PERIOD_MAX + 1):
            end = start + period
            while shapes[end : end + period] == shapes[start : start + period]:
                end += period
            if (repeats := (end - start) // period - 1) > 1:
                note = Row(rows[end - 1].time, rows[start].lane, f"(last {period} lines repeated {repeats} more times)")
                folded += [*rows[start : start + period], note]
                start = end
                break
        else:
            folded.append(rows[start])
            start += 1
    return folded
