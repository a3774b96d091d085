"""Decides what a bug's picture shows: a lane for each node and each client involved. `picture_svg` draws it.

1. The picture shows the events behind the entry's `Seen`, under the numbers of its lines. It selects no call of its
   own, so it cannot contradict the text.
2. Around them are the states of that period: who held the lock, who led, and which faults were active.
3. The calls of the proof are red, and the one that completes it is crossed. No hold is red: it may be the correct one.
4. A call is linked to a node only if its request was recorded, or if its client can use no other node.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import pairwise

from checker.history import Event, History
from checker.operations import LOST, Operation
from checker.timeline import NANOSECONDS
from cluster.wire.log import Record
from fencepost.basics import vocabulary
from fencepost.results.diagnosis.clusters import story_steps, wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.incident import is_failure
from fencepost.results.diagnosis.facts import call_words
from fencepost.results.diagnosis.facts.requests import Requests
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.entries.hold_intervals import Grant
from fencepost.results.entries.leaders import leaders, while_up
from nemesis.faults.clients import client_name
from nemesis.kinds import MESSAGE_FAULTS

#: More lanes would not fit a screen. The remaining clients share one.
CLIENTS_MAX, NODES_MAX = 6, 9
#: A loop of one call may send hundreds of requests. Its last ones decided it.
REQUESTS_PER_STEP_MAX = 4
LABEL_CHARACTERS_MAX = 56
#: The times of faults and leaders are stored in seconds.
ROUNDING_NS = 1_000
OTHER_CLIENTS, OTHER_EVENTS = "other clients", "other events"
#: A hold is drawn for as long as it is certain, and a lease may have begun at any time during its call.
LEASE_ENDS = "lease may end"


class Kind(StrEnum):
    FAULT = "fault"
    LEADER = "leader"
    HOLD = "hold"
    CALL = "call"
    REQUEST = "request"
    REPLY = "reply"
    EVENT = "event"


@dataclass(frozen=True, slots=True)
class Mark:
    """Something on a lane from `start` to `end` (ns). `index` is its place in the history, or in the wire log.

    `step` is its line in `Seen`, counted from 1. `peer` is the lane of a call's node, or of a message's client.
    A call that failed and a message that a fault hit are `disturbed`. The request at fault is `blamed`.
    """

    kind: Kind
    lane: str
    start: int
    end: int
    index: int
    text: str = ""
    step: int | None = None
    peer: str | None = None
    wrong: bool = False
    disturbed: bool = False
    blamed: bool = False
    proof: bool = False


@dataclass(frozen=True, slots=True)
class Lane:
    name: str
    title: str
    is_node: bool = False


@dataclass(frozen=True, slots=True)
class Picture:
    """The lanes and marks between two times in ns. A mark may reach beyond them."""

    lanes: tuple[Lane, ...]
    marks: tuple[Mark, ...]
    start: int
    end: int


def of(entry: BugEntry, view: HistoryView, wire: Sequence[Record] = ()) -> Picture | None:
    """Return the picture of an entry of this history; None if the entry cites no event."""
    scene = _Scene(entry, view, wire)
    return scene.picture() if scene.numbers or scene.wrong else None


class _Scene:
    def __init__(self, entry: BugEntry, view: HistoryView, wire: Sequence[Record]) -> None:
        self._entry, self._view, self._wire = entry, view, wire
        self._times = [time for time, _ in entry.facts]
        shown = {*entry.wrong, *(index for evidence in entry.evidence for index in evidence.events)}
        self._events = {event.index: event for event in view.events if event.index in shown}
        self._calls = {call.index: call for call in view.operations if call.index in shown}
        self.wrong = [index for index in entry.wrong if index in self._events]
        #: The line of `Seen` that each event begins.
        self.numbers: dict[int, int] = {}
        for number, evidence in enumerate(entry.evidence, 1):
            first = (index for index in evidence.events if index in self._events and index not in self.numbers)
            self.numbers.update((index, number) for index in sorted(first, key=self._is_right)[:1])
        ends = [(self._calls[index].last_time if index in self._calls else self._time(index)) for index in self.wrong]
        self._end = max([*ends, *self._times, 0])
        # The first leader may have been elected long before.
        starts = (self._time(index) for index in (*self.numbers, *self.wrong) if self._events[index].f != "leader")
        self._start = min([*starts, self._end])
        history = History(view.events, view.operations, {})
        self._cluster = Cluster(history, view.options.promises, self._end / NANOSECONDS)
        self._clients = self._chosen_clients()
        self._names = [*self._cluster.nodes, *map(client_name, self._clients)]
        self._names_keys = len(self.wrong) < 2 and len({call.key for call in self._calls.values()}) > 1

    def picture(self) -> Picture:
        marks = [*self._faults(), *self._leaders(), *self._holds(), *self._messages()]
        marks += map(self._call, self._calls.values())
        marks += self._other_events({mark.step for mark in marks}, marks)
        lanes = tuple(self._lanes(marks))
        names = {lane.name for lane in lanes}
        kept = (replace(mark, peer=mark.peer if mark.peer in names else None) for mark in marks if mark.lane in names)
        return Picture(lanes, tuple(kept), self._start, self._end)

    def _time(self, index: int) -> int:
        return self._events[index].time

    def _is_right(self, index: int) -> bool:
        return index not in (*self._entry.wrong, *self._entry.cited)

    def _overlaps(self, start: int, end: int) -> bool:
        return start <= self._end + ROUNDING_NS and self._start <= end

    def _chosen_clients(self) -> list[int]:
        """Return the clients with a lane of their own: first those of the wrong answer and of the lines of `Seen`."""
        order = (*self.wrong[-1:], *self._entry.cited, *reversed(self.numbers), *self.wrong, *self._calls)
        calls = (self._calls[index] for index in order if index in self._calls)
        clients = list(dict.fromkeys(self._view.timeline.client(call.process) for call in calls))
        shown = {index for evidence in self._entry.evidence for index in evidence.requests}
        clients += sorted({_sender(record) for record in self._wire if record.index in shown} - {*clients})
        return sorted(clients if len(clients) <= CLIENTS_MAX + 1 else clients[:CLIENTS_MAX])

    def _lane_of(self, client: int) -> str:
        return client_name(client) if client in self._clients else OTHER_CLIENTS

    def _lanes(self, marks: Sequence[Mark]) -> Iterator[Lane]:
        cluster, used = self._cluster, {mark.lane for mark in marks}
        nodes = cluster.nodes | {mark.lane for mark in marks if mark.kind is Kind.REQUEST}
        for node in sorted(sorted(nodes, key=lambda node: (node not in used, node))[:NODES_MAX]):
            yield Lane(node, "server" if len(nodes) == cluster.size == 1 else cluster.named(node), is_node=True)
        for client in self._clients:
            own = (call for call in self._calls.values() if cluster.timeline.client(call.process) == client)
            given = set() if cluster.pinned else set(filter(None, map(cluster.contact, own)))
            yield Lane(client_name(client), f"client {client}" + (f" of {given.pop()}" if len(given) == 1 else ""))
        yield from (Lane(name, name) for name in (OTHER_CLIENTS, OTHER_EVENTS) if name in used)

    def _faults(self) -> Iterator[Mark]:
        cluster = self._cluster
        for fault in (fault for fault in cluster.timeline.faults if fault.id not in cluster.background):
            step = self.numbers.get(fault.start)
            end = self._view.end if fault.healing_s is None else round(fault.healing_s * NANOSECONDS)
            is_active = fault.took_effect and self._overlaps(round(fault.start_s * NANOSECONDS), end)
            if step is None and (fault.kind in MESSAGE_FAULTS or not is_active):
                continue
            start = min(end, round(fault.start_s * NANOSECONDS) if step is None else self._times[step - 1])
            for place, lane in enumerate(cluster.hit_by(fault, self._names) or [OTHER_EVENTS] * bool(step)):
                is_first = step is not None and place == 0
                text = wording.happening(fault, cluster) if is_first else fault.kind
                yield Mark(Kind.FAULT, lane, start, end, fault.start, _short(text), step if is_first else None)

    def _leaders(self) -> Iterator[Mark]:
        """Yield each node's time as the leader. `Seen` may date an election before the poll that noticed it."""
        timeline = self._view.timeline
        times = {index: min(self._time(index), self._times[step - 1]) for index, step in self.numbers.items()}
        reigns = zip(timeline.leaders, leaders(timeline, self._view.end, times), strict=True)
        for seen, reign in reigns if self._cluster.size > 1 else ():
            if (step := self.numbers.get(seen.index)) or self._overlaps(reign.time, reign.end):
                text = "claims to lead" if self._cluster.may_be_stale(seen) else f"leader{seen.in_term}"
                for place, (start, end) in enumerate(while_up(reign, timeline)):
                    yield Mark(Kind.LEADER, seen.node, start, end, seen.index, text, None if place else step)

    def _holds(self) -> Iterator[Mark]:
        """Yield the holds on the locks of the violation. An outage, with its many failed calls, is about no lock."""
        cited = (*self.wrong, *self._entry.cited) if len(self.wrong) < 2 else ()
        keys = {self._calls[index].key for index in cited if index in self._calls}
        for grant in self._view.grants if keys else ():
            if grant.key in keys and grant.client in self._clients and grant.index in self._calls:
                lane, text = client_name(grant.client), f"holds {grant.key if self._names_keys else 'the lock'}"
                for start, end, expires in _held(grant, self._view.options.clock_error):
                    yield Mark(Kind.HOLD, lane, start, end, grant.index, _short(text))
                    if expires and end < self._end:
                        yield Mark(Kind.EVENT, lane, end, end, grant.index, LEASE_ENDS)

    def _call(self, call: Operation) -> Mark:
        cluster, step, is_wrong = self._cluster, self.numbers.get(call.index), call.index in self.wrong
        is_answered = call.completion is not None and call.last_time <= self._end + ROUNDING_NS
        has_outlived_node = story_steps.sent_ns(call, cluster.contact(call), cluster) < call.last_time
        text = ""
        if step is not None or call.index in self.wrong[-1:]:
            asked = ("check" if call.f == LOST else call.f) + f" {call.key}" * self._names_keys
            asked = "end" if call_words.is_death(call) else asked
            text = _short(f"{asked}: {call_words.outcome(call) if is_answered else 'no answer yet'}")
        return Mark(
            Kind.CALL,
            self._lane_of(cluster.timeline.client(call.process)),
            call.invoke.time,
            self._view.end if call.completion is None else call.last_time,
            call.index,
            text,
            step,
            peer=cluster.contact(call) if text and cluster.pinned and not (self._wire or has_outlived_node) else None,
            wrong=is_wrong,
            proof=is_wrong or call.index in self._entry.cited,
            disturbed=is_answered and is_failure(call),
        )

    def _messages(self) -> Iterator[Mark]:
        """Yield the requests of `Seen` on the lanes of their nodes, and each reply that was delayed."""
        words = Requests(self._wire, self._cluster)

        def arrival(message: Record) -> int:
            return words.arrival(message) or message.time

        rows = self._entry.diagram.rows if self._entry.diagram else ()
        blamed = {row.time for row in rows if row.at_fault and self._entry.request is None}  # by earlier releases

        def is_blamed(request: Record) -> bool:
            return request.index == self._entry.request or request.time in blamed or arrival(request) in blamed

        for number, evidence in enumerate(self._entry.evidence, 1):
            sent = [words.records[index] for index in evidence.requests if index in words.records]
            step = None if evidence.events else number
            for request in (
                [*filter(is_blamed, sent), *sent][:1]
                if step
                else _decisive(sent, [*filter(is_blamed, sent), *filter(words.was_hit, sent)])
            ):
                client = self._lane_of(_sender(request))
                text = _short(vocabulary.plain(words.described([request])).replace("->", "→"))
                mark = Mark(Kind.REQUEST, request.node, request.time, arrival(request), request.index, text, step)
                yield replace(mark, peer=client, disturbed=words.was_hit(request), blamed=is_blamed(request))
                if (reply := words.replies.get(request.index)) is not None and arrival(reply) > reply.time:
                    mark = Mark(Kind.REPLY, request.node, reply.time, arrival(reply), reply.index)
                    yield replace(mark, peer=client, disturbed=True)

    def _other_events(self, drawn: set[int | None], marks: Sequence[Mark]) -> list[Mark]:
        """Return a mark for each remaining line of `Seen`, such as the end of a fault or the exit of a node."""
        faults = {fault.healing: fault.start for fault in self._cluster.timeline.faults}
        lanes = {mark.index: mark.lane for mark in reversed(marks) if mark.kind is Kind.FAULT}
        found = []
        for index in dict.fromkeys((*self.numbers, *self.wrong)):
            step, event = self.numbers.get(index), self._events[index]
            is_wrong = index in self.wrong and index not in self._calls
            if is_wrong or (step is not None and step not in drawn):
                lane = lanes.get(faults.get(index, index)) or self._lane_of_event(event)
                time = event.time if step is None else self._times[step - 1]
                text = self._entry.kind if step is None else self._entry.facts[step - 1][1]
                is_proof = is_wrong or index in self._entry.cited
                found.append(
                    Mark(Kind.EVENT, lane, time, time, index, _short(text), step, wrong=is_wrong, proof=is_proof)
                )
        return found

    def _lane_of_event(self, event: Event) -> str:
        value = event.value or {}
        subjects = (value.get("client"), event.process, value.get("node"), event.node)
        return next((str(subject) for subject in subjects if subject in self._names), OTHER_EVENTS)


def _sender(request: Record) -> int:
    return int(request.client.rpartition("-")[2])


def _decisive(sent: Sequence[Record], notable: Sequence[Record]) -> list[Record]:
    """Return the first `notable` requests with the one before each, and the last request of each kind."""
    first = notable[:REQUESTS_PER_STEP_MAX]
    before = (one for one, following in pairwise(sent) if following in first)
    last = {request.label: request for request in sent}.values()
    latest = sorted(last, key=lambda request: request.index)[-REQUESTS_PER_STEP_MAX:]
    return list(dict.fromkeys([*first, *before, *latest]))


def _held(grant: Grant, clock_error: float) -> Iterator[tuple[int, int, bool]]:
    """Yield the start and end (ns) of a hold, and whether its lease ended it. A late renewal begins a new one."""
    start, asked, answered, lease = grant.start, grant.invoked, grant.start, grant.lease
    if not lease:
        yield start, grant.end, False
        return
    for renewal in grant.renewals:
        if renewal.outcome == "ok" and renewal.invoke.time <= grant.end:
            if answered + lease < renewal.last_time:
                yield start, max(start, asked + lease), True
                start = min(renewal.last_time, grant.end)
            asked, answered, lease = renewal.invoke.time, renewal.last_time, renewal.lease_ns or lease
    yield start, grant.end, grant.end == grant.in_force_until >= asked + int(lease * (1 - clock_error))


def _short(text: str) -> str:
    return textwrap.shorten(text, LABEL_CHARACTERS_MAX, placeholder=" …")
