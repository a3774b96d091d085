"""Words the requests that the proxies recorded, as in "SET -> nil, DEL -> 1"."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence

from checker.history import Operation
from cluster.wire.fallback_decoder import UNLABELLED
from cluster.wire.incidental_requests import HANDSHAKE, INCIDENTAL
from cluster.wire.log import Record
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.exchanges import end_of
from fencepost.diagnosis.facts.fact import Fact, clock, repeats
from nemesis.faults.clients import client_name

#: A line names this many kinds of request, and an entry has this many lines of background requests.
KINDS_MAX, BACKGROUND_MAX = 6, 6
_FATES = {"dropped": "lost", "rejected": "not executed", "held": "delayed"}


class Requests:
    """The wire log of a run, which may be empty."""

    def __init__(self, wire: Sequence[Record], cluster: Cluster) -> None:
        self._cluster = cluster
        self._replies = {record.of: record for record in reversed(wire) if record.kind == "reply"}
        self._fates = {record.of: record for record in wire if record.kind in (*_FATES, "delivered")}
        self._by_client: defaultdict[str, list[Record]] = defaultdict(list)
        for record in sorted(wire, key=_time):
            says_something = record.label not in (*HANDSHAKE, *INCIDENTAL, UNLABELLED) or self._was_hit(record)
            if record.kind == "request" and says_something:
                self._by_client[record.client].append(record)

    def of(self, call: Operation) -> list[Record]:
        """Return the requests that a call's client sent during it."""
        return self._sent(self._client(call), call.invoke.time, end_of(call))

    def kinds(self, call: Operation) -> frozenset[str]:
        return frozenset(map(self._exchange, self.of(call)))

    def described(self, requests: Sequence[Record]) -> str:
        """Return each kind of request once, in the order of their last use: a loop ends with what decided it."""
        kinds: dict[str, list[Record]] = {}
        for request in requests:
            text = self._exchange(request)
            kinds[text] = [*kinds.pop(text, ()), request]
        parts: list[str] = []
        for place, (text, alike) in enumerate(kinds.items()):
            if place >= len(kinds) - KINDS_MAX or self._was_hit(alike[0]):
                parts.append(text + f" x{len(alike)}" * (len(alike) > 1))
            elif parts[-1:] != ["..."]:
                parts.append("...")
        return ", ".join(parts)

    def in_background(self, calls: Sequence[Operation], start_ns: int, end_ns: int) -> Iterator[Fact]:
        """Yield what the clients of these calls sent outside any call, such as a heartbeat."""
        if not self._by_client:
            return
        meanwhile = (one for one in self._cluster.history.operations if one.invoke.time <= end_ns)
        in_calls = {request.index for call in meanwhile if start_ns <= end_of(call) for request in self.of(call)}
        kinds: defaultdict[str, list[Record]] = defaultdict(list)
        for client in dict.fromkeys(map(self._client, calls)):
            for request in self._sent(client, start_ns, end_ns):
                if request.index not in in_calls:
                    kinds[f"{client.replace('-', ' ')} in the background [{self._exchange(request)}]"].append(request)
        by_weight = sorted(kinds.items(), key=lambda item: (self._was_hit(item[1][0]), item[1][-1].time))
        for text, alike in by_weight[-BACKGROUND_MAX:]:
            yield Fact(alike[0].time, text + repeats(len(alike), alike[-1].time), (), _indexes(alike))
        if omitted := [request for _, alike in by_weight[:-BACKGROUND_MAX] for request in alike]:
            yield Fact(min(map(_time, omitted)), f"({len(omitted)} more in the background)", (), _indexes(omitted))

    def _client(self, call: Operation) -> str:
        return client_name(self._cluster.timeline.client(call.process))

    def _sent(self, client: str, start_ns: int, end_ns: int) -> list[Record]:
        own = self._by_client.get(client, [])
        return own[bisect_left(own, start_ns, key=_time) : bisect_right(own, end_ns, key=_time)]

    def _was_hit(self, request: Record) -> bool:
        reply = self._replies.get(request.index)
        return request.index in self._fates or (reply is not None and reply.index in self._fates)

    def _exchange(self, request: Record) -> str:
        text = request.label
        if self._cluster.size > 1 and not self._cluster.pinned:
            text += f" to {request.node}"
        text += self._fate(request)
        if (reply := self._replies.get(request.index)) is not None:
            text += f" -> {reply.label}{self._fate(reply)}"
        return text

    def _fate(self, message: Record) -> str:
        if (fate := self._fates.get(message.index)) is None:
            return ""
        return f" ({_FATES.get(fate.kind) or f'delayed until {clock(fate.time)}'})"


def _time(record: Record) -> int:
    return record.time


def _indexes(records: Sequence[Record]) -> tuple[int, ...]:
    return tuple(record.index for record in records)
