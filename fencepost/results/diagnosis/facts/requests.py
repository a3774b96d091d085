"""Words the requests that the proxies recorded, as in "SET -> nil, DEL -> 1"."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import groupby

from checker.history import OPEN, Operation
from cluster.wire.fallback_decoder import UNLABELLED
from cluster.wire.incidental_requests import HANDSHAKE, INCIDENTAL
from cluster.wire.log import Record
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.exchanges import Exchanges, end_of, start_of
from fencepost.results.diagnosis.facts.fact import PROMPT_NS, Fact, clock, repeats
from nemesis.faults.clients import client_name

#: A line names this many requests at each end of its call, and an entry has this many lines of background requests.
EDGE_REQUESTS, BACKGROUND_MAX = 4, 6
_FATES = {"dropped": "lost", "rejected": "not executed", "held": "delayed"}


class Requests(Exchanges):
    """The wire log of a run, which may be empty."""

    def __init__(self, wire: Sequence[Record], cluster: Cluster) -> None:
        super().__init__(cluster.history, wire, cluster.timeline.clients or OPEN)
        self._cluster = cluster

    @cached_property
    def _by_sender(self) -> defaultdict[int | str, list[Record]]:
        """The requests of each call, by its index. Any other is under the words for when its client sent it.

        A proxy does not see threads. So among concurrent calls, it must be the only one that is not awaiting a reply.
        """
        found: defaultdict[int | str, list[Record]] = defaultdict(list)
        calls, running = deque(self.history.operations), list[Operation]()
        for request in sorted((record for record in self.wire if record.kind == "request"), key=_time):
            if request.label in (*HANDSHAKE, *INCIDENTAL, UNLABELLED) and not self.was_hit(request):
                continue
            while calls and start_of(calls[0]) <= request.time:
                running.append(calls.popleft())
            running = [call for call in running if request.time <= end_of(call)]
            own = [call.index for call in running if client_name(self.client(call)) == request.client]
            free = [
                call for call in own if all((self.reply_arrival(one) or 0) < request.time for one in found[call][-1:])
            ]
            senders = free or own
            unknown = "in one of its concurrent calls" if senders else "in the background"
            found[senders[0] if len(senders) == 1 else unknown].append(request)
        return found

    def of(self, call: Operation) -> list[Record]:
        return self._by_sender.get(call.index, [])

    def kinds(self, call: Operation) -> frozenset[str]:
        """Return what repeated calls share. A poll's reply may differ each time, as the rest of a lease does."""
        return frozenset(self._exchange(one) if self.was_hit(one) else one.label for one in self.of(call))

    def described(self, requests: Sequence[Record]) -> str:
        """Return the requests in their order. Of many, those are the first, the last, and any that a fault hit."""
        runs = [(text, list(alike)) for text, alike in groupby(requests, self._exchange)]
        parts: list[str] = []
        for place, (text, alike) in enumerate(runs):
            if place < EDGE_REQUESTS or place >= len(runs) - EDGE_REQUESTS or self.was_hit(alike[0]):
                parts.append(text + f" x{len(alike)}" * (len(alike) > 1))
            elif parts[-1] != "...":
                parts.append("...")
        return ", ".join(parts)

    def in_background(self, calls: Sequence[Operation], start_ns: int, end_ns: int) -> Iterator[Fact]:
        """Yield what the clients of these calls sent outside any known call, such as a heartbeat."""
        clients = {client_name(self.client(call)) for call in calls}
        kinds: defaultdict[str, list[Record]] = defaultdict(list)
        for when, sent in self._by_sender.items():
            for request in sent if isinstance(when, str) else ():
                if request.client in clients and start_ns <= request.time <= end_ns:
                    kinds[f"{request.client.replace('-', ' ')} {when} [{self._exchange(request)}]"].append(request)
        by_weight = sorted(kinds.items(), key=lambda item: (self.was_hit(item[1][0]), item[1][-1].time))
        for text, alike in by_weight[-BACKGROUND_MAX:]:
            yield Fact(alike[0].time, text + repeats(len(alike), alike[-1].time), (), _indexes(alike))
        if omitted := [request for _, alike in by_weight[:-BACKGROUND_MAX] for request in alike]:
            yield Fact(min(map(_time, omitted)), f"({len(omitted)} more requests)", (), _indexes(omitted), context=True)

    def _exchange(self, request: Record) -> str:
        text = request.label
        if self._cluster.size > 1 and not self._cluster.pinned:
            text += f" to {request.node}"
        text += self._fate(request)
        if (reply := self.replies.get(request.index)) is not None:
            text += f" -> {reply.label}{self._fate(reply)}"
        return text

    def _fate(self, message: Record) -> str:
        if (fate := self.fates.get(message.index)) is None:
            arrival = self.arrival(message) or 0  # a file operation may be slow without any fault
            return f" (delayed until {clock(arrival)})" * (arrival - message.time > PROMPT_NS)
        return f" ({_FATES.get(fate.kind) or f'delayed until {clock(fate.time)}'})"


def _time(record: Record) -> int:
    return record.time


def _indexes(records: Sequence[Record]) -> tuple[int, ...]:
    return tuple(record.index for record in records)
