"""Reads from the wire log when each successful acquire wrote to its server, for `checker.faults.exemptions`."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence

from checker.check import granted
from checker.history import History, Operation
from checker.options import Writes
from cluster.wire.incidental_requests import HANDSHAKE, INCIDENTAL
from cluster.wire.log import Record
from fencepost.results.request_effects import has_stored, may_write
from nemesis.faults.clients import client_name


def by_grant(wire: Sequence[Record], history: History, clients: int) -> dict[int, Writes]:
    """Return the writes of each successful acquire that made any, by its position in the history."""
    sent: dict[str, list[Record]] = {}
    for record in sorted(wire, key=_time):
        if record.kind == "request" and record.label not in HANDSHAKE + INCIDENTAL and may_write(record):
            sent.setdefault(record.client, []).append(record)
    replies = {record.of: record for record in reversed(wire) if record.kind == "reply"}
    delayed = {record.of: record.time for record in wire if record.kind == "delivered"}

    def during(call: Operation) -> list[Record]:
        own = sent.get(client_name(call.process % clients), [])
        return own[bisect_left(own, call.invoke.time, key=_time) : bisect_right(own, call.last_time, key=_time)]

    # A heartbeat that is overdue after a pause may fall into the call, without being a part of it.
    in_calls = {request.index for call in history.operations for request in during(call)}
    background = {one.label for own in sent.values() for one in own if one.index not in in_calls and not one.file}

    def is_store(request: Record, grant: Operation) -> bool:
        reply = replies.get(request.index)
        if reply is None or reply.time > grant.last_time:
            return False
        return request.label not in background and has_stored(request, reply.label)

    found = {}
    for grant in granted(history):
        requests = during(grant)
        # A request that was still held when the call returned has no part in its answer.
        arrivals = {one.index: delayed.get(one.index, one.time) for one in requests}
        if (first := min(arrivals.values(), default=None)) is None or first > grant.last_time:
            continue
        stores = [request for request in requests if is_store(request, grant)]
        last = max((arrivals[store.index] for store in stores), default=first)
        found[grant.index] = Writes(first, last, to_lock=any(store.file for store in stores))
    return found


def _time(record: Record) -> int:
    return record.time
