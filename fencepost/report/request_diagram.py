"""Draws the calls, requests and faults that led to a violation as a sequence diagram, with the lock's holders."""

from __future__ import annotations

import math
import textwrap
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import NamedTuple

from checker.claims.catalog import EXCLUSION
from checker.error_reasons import DIED, KILLED
from checker.timeline import NANOSECONDS
from checker.verdict import Finding
from cluster.wire.log import Record
from fencepost import vocabulary
from fencepost.report.call_pairing import Call
from fencepost.report.history_view import HistoryView
from fencepost.report.hold_intervals import Grant
from fencepost.terminal_escaping import escape_controls
from nemesis.kinds import MESSAGE_FAULTS

ROWS_MAX = 70
#: Calls on the key that are shown before the first one that the finding cites.
CONTEXT_CALLS = 3
#: The longest block of rows whose repetitions are folded.
PERIOD_MAX = 12
#: Characters of an error message.
ERROR_WIDTH = 48
#: What Redis clients send on each new connection.
_HANDSHAKE = ("CLIENT", "HELLO")
_LEASE_ENDS = "lease ends"
#: The lane of a line about servers.
_NO_CLIENT = -1


@dataclass(frozen=True, slots=True)
class Row:
    """One line of the diagram. `arrow` is "request", "reply", or empty for an event on the lifeline.

    `holders` has the lanes that hold the lock from this line on; with `overlap`, they are too many.
    """

    time: int
    lane: int
    text: str
    arrow: str = ""
    fault: bool = False
    at_fault: bool = False
    holders: tuple[int, ...] = ()
    overlap: bool = False
    #: Whether the line is about no single client.
    general: bool = False
    #: Earlier releases drew a lane for each node, as the report's picture now does.
    nodes: tuple[int, ...] = ()
    leading: tuple[int, ...] = ()
    faulty: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Diagram:
    clients: list[str]
    rows: list[Row]
    nodes: list[str] = field(default_factory=list)

    @property
    def has_requests(self) -> bool:
        return any(row.arrow for row in self.rows)

    def lines(self) -> Iterator[str]:
        """Yield the diagram as text. Labels stand beside the lifelines, where they cannot hide a holder."""
        texts = [row.text + " [AT FAULT]" * row.at_fault for row in self.rows]
        width = 8 + max([16, *(len(text) for row, text in zip(self.rows, texts, strict=True) if row.arrow)])
        name_width = max(map(len, self.clients)) + 1
        numbers = "".join(f"{name.split()[-1]:<3}" for name in self.clients)
        yield f"   client  {numbers}{' ' * (name_width + width)}{'server' * self.has_requests}".rstrip()
        for row, text in zip(self.rows, texts, strict=True):
            marks = ("▒█"[row.overlap] if lane in row.holders else "│" for lane in range(len(self.clients)))
            drawn = {
                "request": f"─── {text} ".ljust(width - 1, "─") + ">│",
                "reply": f"<╌╌ {text} ".ljust(width, "╌") + "│",
            }.get(row.arrow, "✗ " * row.fault + text)
            name = "" if row.general else self.clients[row.lane].ljust(name_width)
            yield escape_controls(f"{row.time / NANOSECONDS:7.3f} s  {'  '.join(marks)}  {name}{drawn}")
        yield " " * 11 + "▒ holds the lock" + "   █ too many holders" * any(row.overlap for row in self.rows)


class _Recording:
    """Relates a history's calls to the requests and replies that the proxies recorded in `wire.jsonl`."""

    def __init__(self, view: HistoryView, wire: Sequence[Record]) -> None:
        self.timeline = view.timeline
        self.records = {one.index: one for one in wire}
        self.fates = {one.of: one for one in wire if one.kind in ("held", "delivered", "dropped", "rejected")}
        self._replies = [one for one in wire if one.kind == "reply"]
        self._count = self.timeline.clients or 1 + max(map(_client, wire), default=len(view.events))
        self.calls = [call for call in view.calls if isinstance(call.invoke.process, int)]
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

    def answered(self, client: int, start: int, end: int) -> int:
        """Return when the server last replied to the client between two times, or else `start`."""
        times = (one.time for one in self._replies if start <= one.time <= end and _client(one) == client)
        return max(times, default=start)


class _Hold(NamedTuple):
    """A time in which a client held the lock. `ending` says how it ended, unless that was the client's own call."""

    lane: int
    start: int
    end: int
    ending: str = ""
    #: When the lease ended, if the client had called release by then but had not yet succeeded.
    expiry: int | None = None


def _client(record: Record) -> int:
    return int(record.client.removeprefix("client-"))


def diagram(
    finding: Finding, view: HistoryView, wire: Sequence[Record], culprit: Record | None = None
) -> Diagram | None:
    """Return the diagram around a finding, or None without calls or requests. `culprit` is the request at fault."""
    return _diagram(finding, view, wire, culprit) if wire else None


def of_calls(finding: Finding, view: HistoryView) -> Diagram | None:
    """Return the diagram of a run whose requests were not recorded."""
    return _diagram(finding, view, (), None)


def _diagram(finding: Finding, view: HistoryView, wire: Sequence[Record], culprit: Record | None) -> Diagram | None:
    if not finding.operations:
        return None
    seen, key = _Recording(view, wire), finding.key
    indexes = {one.index for one in finding.operations}  # a finding about tokens may span keys, and then has none
    calls = [call for call in seen.calls if call.invoke.key == key or call.invoke.index in indexes]
    start, end = _period(finding, calls, None if culprit is None else seen.call(culprit))
    grants = [one for one in view.grants if one.key == key and one.start <= end and one.believed >= start]
    holds = [hold for one in grants for hold in _holds(one, grants, finding, seen, view)]
    rows = [*_call_rows(seen, _during(calls, start, end), grants), *_message_rows(seen, wire, key, culprit)]
    rows += [*_fault_rows(seen, rows), *_hold_rows(holds)]
    if not (rows := _shortened(rows, start, end)):
        return None
    allowed = view.options.promises.permits if view.options.promises else 1
    return _laid_out(rows, holds, _overlap_start(finding, grants), allowed)


def _during(calls: Sequence[Call], start: int, end: float) -> list[Call]:
    return [call for call in calls if call.invoke.time <= end and start <= (call.completion or call.invoke).time]


def _overlap_start(finding: Finding, grants: Sequence[Grant]) -> float:
    """Return when (ns) the last of the cited holders got the lock; infinity if the finding is about no overlap."""
    cited = {one.index for one in finding.operations} if finding.claim in EXCLUSION else set()
    return max((one.start for one in grants if one.index in cited), default=math.inf)


def _period(finding: Finding, calls: Sequence[Call], at_fault: Call | None) -> tuple[int, float]:
    """Return the first and the last time (ns) to draw."""
    first = min(one.index for one in finding.operations)
    granted = [call.invoke.time for call in calls if call.invoke.index <= first and _outcome(call) == "ok"]
    start = min((call.invoke.time for call in calls), default=0)
    if len(granted) > CONTEXT_CALLS:
        start = granted[-CONTEXT_CALLS - 1]
    if at_fault is not None and at_fault in calls:
        start = min(start, at_fault.invoke.time)
    needed = {*finding.details.renewals, finding.details.late_renewal}
    renewed = (call.completion.time for call in calls if call.invoke.index in needed and call.completion is not None)
    return start, max([(_last_s(finding) + 1e-6) * NANOSECONDS, *renewed])


def _last_s(finding: Finding) -> float:
    return max(one.completed_s or one.invoked_s for one in finding.operations)


def _hold_rows(holds: Sequence[_Hold]) -> Iterator[Row]:
    yield from (Row(hold.end, hold.lane, hold.ending) for hold in holds if hold.ending)
    yield from (Row(hold.expiry, hold.lane, _LEASE_ENDS) for hold in holds if hold.expiry)


def _shortened(rows: Sequence[Row], start: int, end: float) -> list[Row]:
    """Return the rows between two times in order, without repetitions and at most `ROWS_MAX` of them."""
    folded = _folded(sorted((row for row in rows if start <= row.time <= end), key=lambda row: row.time))
    if len(folded) > ROWS_MAX:
        half = ROWS_MAX // 2
        note = f"({len(folded) - ROWS_MAX} lines omitted: see wire.jsonl)"
        folded[half:-half] = [Row(folded[half].time, folded[0].lane, note, general=True)]
    return folded


def _laid_out(rows: list[Row], holds: Sequence[_Hold], since: float, allowed: int) -> Diagram:
    """Return the rows with their lanes and bands. More than `allowed` holders are too many from the time `since` on."""

    def holding(time: int) -> list[_Hold]:
        return [hold for hold in holds if hold.start <= time < max(hold.end, hold.start + 1)]

    def overlaps(time: int) -> bool:
        return time >= since and len(holding(time)) > allowed

    if (place := next((n for n, row in enumerate(rows) if overlaps(row.time)), None)) is not None:
        row = rows[place]
        text = f"{len(holding(row.time))} holders at once"
        rows.insert(place + 1, Row(row.time, row.lane, text, fault=True, general=True))
    involved = {row.lane for row in rows} | {hold.lane for row in rows for hold in holding(row.time)}
    lanes = sorted(involved - {_NO_CLIENT}) or [0]
    places = {lane: place for place, lane in enumerate(lanes)}
    for place, row in enumerate(rows):
        holders = tuple(sorted({places[hold.lane] for hold in holding(row.time)}))
        rows[place] = replace(row, lane=places.get(row.lane, 0), holders=holders, overlap=overlaps(row.time))
    return Diagram([f"client {lane}" for lane in lanes], rows)


def _holds(
    grant: Grant, grants: Sequence[Grant], finding: Finding, seen: _Recording, view: HistoryView
) -> Iterator[_Hold]:
    """Yield the times in which a grant was held: two if it was renewed after it had been lost."""
    lane, start, end = seen.client(grant.client), grant.start, grant.end
    asked, answered, lease = grant.invoked, grant.start, grant.lease
    for renewal in grant.renewals:
        if renewal.outcome == "ok" and renewal.completion is not None:
            asked, answered, lease = renewal.invoke.time, renewal.completion.time, renewal.lease_ns or lease
            if renewal.index == finding.details.late_renewal:
                yield _Hold(lane, start, round((finding.details.lease_ended_s or 0) * NANOSECONDS), _LEASE_ENDS)
                start = answered
    calls = (one for one in seen.calls if (one.invoke.f, one.invoke.key) == ("release", grant.key))
    release = next((one for one in calls if one.invoke.time >= end and seen.client(one.invoke.process) == lane), None)
    released = view.end + 1 if release is None else release.invoke.time
    ending, late = "may have lost the lock", None
    if grant.lease and lease:
        # The checker counts a lease from the start of its call. A waiter's starts later, as the server's reply shows.
        expiry = seen.answered(lane, asked, answered) + lease
        if grant.in_force_until >= asked + int(lease * (1 - view.options.clock_error)):
            ending = _LEASE_ENDS
            end = max(end, min([expiry, released, *(one.start for one in grants if one.start > end)]))
        elif release is not None and released == end:
            reply = release.completion
            late = expiry if reply is None or reply.type == "info" or reply.time > expiry else None
    yield _Hold(lane, start, end + (end == view.end), ending if end < min(released, view.end) else "", late)


def _outcome(call: Call) -> str:
    end = call.completion
    return "open" if end is None else textwrap.shorten(end.error or end.type, ERROR_WIDTH, placeholder=" ...")


def _call_rows(seen: _Recording, calls: Sequence[Call], grants: Sequence[Grant]) -> Iterator[Row]:
    leases = {one.index: f" for {one.lease / NANOSECONDS:g} s" for one in grants if one.lease}
    plain = {
        "acquire: ok": "acquire: granted",
        "release: ok": "release: succeeded",
        "renew: ok": "renew: succeeded",
        "release: not-held": "release: not the holder",
        "renew: not-held": "renew: not the holder",
        "acquire: held": "acquire: refused",
        "held?: ok": "held?: no",
        "held?: held": "held?: yes",
    }
    for call in calls:
        lane, name = seen.client(call.invoke.process), "held?" if call.invoke.f == "lost" else call.invoke.f
        if name == "release" and _outcome(call) in (KILLED, DIED):  # so a history records a holder's death
            yield Row(call.invoke.time, lane, "has died without a release")
            continue
        if call.completion is not None and call.completion.index == call.invoke.index:
            yield Row(call.invoke.time, lane, "is told that it has lost the lock")
            continue
        yield Row(call.invoke.time, lane, f"calls {name}")
        if call.completion is not None:
            text = f"{name}: {_outcome(call)}"
            text = plain.get(text, text) + leases.get(call.invoke.index, "")
            yield Row(call.completion.time, lane, text)


def _message_rows(seen: _Recording, wire: Sequence[Record], key: str | None, culprit: Record | None) -> Iterator[Row]:
    several_nodes = len({one.node for one in wire}) > 1
    for record in wire:
        call, lane = seen.call(record), _client(record)
        if (call is not None and call.invoke.key != key) or record.index in seen.fates:
            continue
        label = vocabulary.plain(record.label) + f" ({record.node})" * several_nodes
        blamed = culprit is not None and culprit.index == (
            record.index if record.kind in ("request", "reply") else record.of
        )
        row = partial(Row, record.time, lane, at_fault=blamed and record.kind != "held")
        if record.kind in ("request", "reply"):
            if seen.request(record).label not in _HANDSHAKE:
                yield row(label, record.kind)
        elif record.of in seen.records:
            kind = seen.records[record.of].kind
            if record.kind == "delivered":
                late = "after the client closed the connection" if record.abandoned else "late"
                yield row(f"{label} arrives {late}", kind, fault=True)
            elif record.kind == "dropped":
                yield row(f"{kind} '{label}' is lost; connection reset", fault=True)
            elif record.kind == "rejected":
                yield row(f"{kind} '{label}' is not executed; the reply is an error", fault=True)
            elif seen.fates[record.of].kind not in ("dropped", "rejected"):
                yield row(f"{kind} '{label}' is delayed", fault=True)


def _fault_rows(seen: _Recording, drawn: Sequence[Row]) -> Iterator[Row]:
    """Yield the starts and ends of faults. A cluster's search has many clients, and only those `drawn` matter."""
    involved = {row.lane for row in drawn}
    for fault in seen.timeline.faults:
        clients = [int(name.partition("-")[2]) for name in fault.targets if name.startswith("client-")]
        is_of_bystanders = bool(clients) and involved.isdisjoint(clients) and (seen.timeline.nodes or 1) > 1
        if fault.kind in MESSAGE_FAULTS or is_of_bystanders:
            continue
        for seconds, verb in ((fault.start_s, "starts"), (fault.healing_s, "ends")):
            if seconds is not None:
                text = f"{fault.kind} of {', '.join(fault.targets)} {verb}"
                yield Row(round(seconds * NANOSECONDS), next(iter(clients), _NO_CLIENT), text, fault=True, general=True)


def _folded(rows: Sequence[Row]) -> list[Row]:
    """Replace the repetitions of a block of rows, as in a polling loop, by their count."""
    # A poll's reply may be a number that changes each time, such as the rest of a lease.
    shapes = [
        (row.lane, "" if row.text.isdigit() and int(row.text) > 1 else row.text, row.arrow, row.at_fault)
        for row in rows
    ]
    folded: list[Row] = []
    start = 0
    while start < len(rows):
        for period in range(1, PERIOD_MAX + 1):
            end = start + period
            while shapes[end : end + period] == shapes[start : start + period]:
                end += period
            if (repeats := (end - start) // period - 1) > 1:
                note = Row(
                    rows[end - 1].time,
                    rows[start].lane,
                    f"(last {period} lines repeated {repeats} more times)",
                    general=True,
                )
                folded += [*rows[start : start + period], note]
                start = end
                break
        else:
            folded.append(rows[start])
            start += 1
    return folded
