"""Joins a run's history with its wire log: the requests of each call, their replies, and what they changed."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property

from checker.history import OPEN, History, Operation
from checker.operations import is_shared, refused
from cluster.wire.incidental_requests import HANDSHAKE, INCIDENTAL
from cluster.wire.log import Record
from fencepost.results import request_effects as effects
from fencepost.results.request_effects import AFTERMATH
from nemesis.faults.clients import client_name


def start_of(call: Operation) -> int:
    return call.invoke.time


def end_of(call: Operation) -> int:
    return OPEN if call.completion is None else call.completion.time


class Exchanges:
    """The calls and requests of one run. Times are ns since its start."""

    def __init__(self, history: History, wire: Sequence[Record], clients: int) -> None:
        self.history = history
        self.wire = wire
        self._clients = clients
        self.records = {one.index: one for one in wire}
        self.fates = {one.of: one for one in wire if one.kind not in ("request", "reply", "truncated")}
        self.replies = {one.of: one for one in reversed(wire) if one.kind == "reply"}

    def client(self, call: Operation) -> int:
        return call.process % self._clients

    def requests(self, call: Operation) -> list[Record]:
        """Return the requests that the call's client sent during it."""
        name, start, end = client_name(self.client(call)), start_of(call), end_of(call)
        return [one for one in self.wire if one.kind == "request" and one.client == name and start <= one.time <= end]

    def sent_by(self, call: Operation, start: int, end: int) -> list[Record]:
        """Return the requests of the call's client in a period, without those that only concern its connection."""
        name = client_name(self.client(call))
        sent = (record for record in self.wire if record.kind == "request" and record.client == name)
        return [record for record in sent if start <= record.time <= end and record.label not in HANDSHAKE + INCIDENTAL]

    def lock_requests(self, call: Operation) -> list[Record]:
        return self.sent_by(call, start_of(call), end_of(call))

    def writes(self, call: Operation) -> list[Record]:
        """Return the requests of a call that tried to take, change or free a lock."""
        return list(filter(effects.may_write, self.lock_requests(call)))

    def last_request(self, call: Operation) -> Record | None:
        """Return the call's last request that may have changed the lock."""
        requests = self.requests(call)
        return next((one for one in reversed(requests) if one.label not in AFTERMATH), next(iter(requests), None))

    def sender(self, request: Record) -> Operation | None:
        """Return the last call that a request's client had begun, and not ended, when it sent that."""
        calls = self._by_client[request.client]
        begun = reversed(range(bisect_right(calls, request.time, key=start_of)))
        return next((calls[place] for place in begun if request.time <= end_of(calls[place])), None)

    @cached_property
    def _by_client(self) -> defaultdict[str, list[Operation]]:
        found = defaultdict(list)
        for call in self.history.operations:
            found[client_name(self.client(call))].append(call)
        return found

    def arrival(self, message: Record) -> int | None:
        """Return when the proxy passed a message on, or None if no peer received it.

        A file operation may be slow, and takes effect with its result.
        """
        fate = self.fates.get(message.index, message)
        received = fate is message or (fate.kind == "delivered" and not (fate.abandoned and message.kind == "reply"))
        result = self.replies.get(message.index, fate) if message.file else fate
        return max(fate.time, result.time) if received else None

    def reply(self, request: Record) -> str | None:
        """Return the label of the reply to a request, or None if there was none."""
        return reply.label if (reply := self.replies.get(request.index)) else None

    def reply_arrival(self, request: Record) -> int | None:
        reply = self.replies.get(request.index)
        return None if reply is None or self.arrival(request) is None else self.arrival(reply)

    def answer(self, request: Record) -> str:
        return "no reply" if (reply := self.reply(request)) is None else f"the reply {reply}"

    def answered(self, request: Record, call: Operation) -> bool:
        """Return whether the server got the request, and its reply reached the client before the call ended."""
        arrival = self.reply_arrival(request)
        return arrival is not None and arrival <= end_of(call)

    def decided(self, call: Operation) -> int:
        """Return when the server answered a call's last request; without one, when the call ended."""
        request = self.last_request(call)
        reply = request and self.replies.get(request.index)
        return end_of(call) if reply is None else reply.time

    @cached_property
    def targeted(self) -> Record | None:
        """The first request that a fault hit, itself or at its reply."""
        message = self.records.get(next(iter(self.fates), None) or -1)
        return self.records.get(message.of or -1) if message is not None and message.kind == "reply" else message

    def failed(self, request: Record, call: Operation) -> bool:
        """Return whether a request got an error reply, or a fault kept its reply from the call."""
        lost = request is self.targeted and not self.answered(request, call)
        return lost or effects.is_error(self.reply(request))

    def declined(self, request: Record) -> bool:
        return effects.is_declined(request, self.reply(request))

    def changed_lock(self, request: Record) -> bool:
        return effects.shows_change(request, self.reply(request))

    def was_hit(self, request: Record) -> bool:
        """Return whether a fault hit a request or its reply."""
        return request.index in self.fates or self.replies.get(request.index, request).index in self.fates

    def is_harmless(self, request: Record) -> bool:
        """Return whether a request's label or reply says that it changed nothing."""
        return effects.is_read(request) or self.declined(request) or effects.is_error(self.reply(request))

    def was_refused(self, request: Record) -> bool:
        """Return whether the server declined a write. A script may give the same reply when it succeeds."""
        if not effects.may_write(request) or not self.declined(request):
            return False
        if not effects.is_script(request):
            return True
        call = self.sender(request)
        if call is not None and refused(call):
            return True
        usual = self._usual_request(request.label, call)
        return usual is not None and self.reply(usual) not in (None, self.reply(request))

    def _usual_request(self, label: str, beside: Operation | None) -> Record | None:
        """Return the last request with a label in the first successful call that sent one, `beside` a given call."""
        for request in self.wire:
            call = self.sender(request) if (request.kind, request.label) == ("request", label) else None
            if call is not None and call is not beside and call.outcome == "ok":
                return [own for own in self.requests(call) if own.label == label][-1]
        return None

    def changed_nothing(self, request: Record) -> bool:
        """Return whether it is certain that a request left every lock as it was."""
        return effects.is_read(request) or self.was_refused(request)

    def ignored_refusal(self, call: Operation) -> Record | None:
        """Return the last write of a call that reported success, if the server refused all of its writes."""
        writes = self.writes(call)
        return writes[-1] if writes and call.outcome == "ok" and all(map(self.was_refused, writes)) else None

    def is_unwritten(self, grant: Operation) -> bool:
        """Return whether an acquire only read or was refused, although this lock is normally taken by a write."""
        requests = self.lock_requests(grant)
        # A client may not have read the reply to a request that a fault hit.
        if not requests or any(self.failed(one, grant) for one in requests if one is self.targeted):
            return False
        own = (call for call in self.history.by_key[grant.key] if self.client(call) == self.client(grant))
        earlier = [call for call in own if call.index < grant.index]
        if earlier and earlier[-1].outcome == "info":  # that call's write may be the one that this acquire found
            return False
        accepted = [request for request in self.writes(grant) if not self.was_refused(request)]
        if not all(request.label == "SELECT" or effects.verb(request) == "create" for request in accepted):
            return False
        if (taking := self._taking_request(grant)) is None:
            return False
        # SELECT may lock a row, and creating a file may be all that it takes. If so, other grants end that way too.
        unrelated = "create" if effects.takes_kernel_lock(taking) else "SELECT"
        return all(effects.verb(request) == unrelated and request.label != taking.label for request in accepted)

    def _taking_request(self, grant: Operation) -> Record | None:
        """Return the last write of another grant of the same kind, which shows how this lock is normally taken."""
        for other in self.history.operations:
            alike = (other.f, other.outcome, is_shared(other)) == ("acquire", "ok", is_shared(grant))
            if not alike or other is grant or end_of(other) < self.wire[0].time:
                continue
            if (writes := self.writes(other)) and not self.is_harmless(writes[-1]):
                return writes[-1]
        return None

    def unlock_elsewhere(self, grant: Operation, release: Operation) -> Record | None:
        """Return the request with which a release unlocked on another connection than the one that has the lock."""
        lock = next(filter(effects.takes_session_lock, reversed(self.requests(grant))), None)
        unlocks = list(filter(effects.frees_session_lock, self.requests(release)))
        if lock is None or not unlocks or self.reply(unlocks[-1]) == "true":
            return None
        route = lock.client, lock.node, lock.connection
        for record in self.wire:
            since = lock.index < record.index and record.time <= end_of(release)
            may_free = record in unlocks or record.label == "quit" or record.kind == "dropped"
            if since and may_free and (record.client, record.node, record.connection) == route:
                return None
        return unlocks[-1]

    def files_left_by(self, grant: Operation) -> dict[str, int]:
        """Return the files that an acquire made and kept, with the time of that. Those of kernel locks do not count."""
        made: dict[str, int] = {}
        writes = [request for request in self.writes(grant) if not self.is_harmless(request)]
        for request in writes:
            made.setdefault(effects.file_name(request), self.arrival(request) or OPEN)
            if effects.verb(request) in ("unlink", "rmdir"):
                del made[effects.file_name(request)]
        locked = {effects.file_name(request) for request in writes if effects.takes_kernel_lock(request)}
        return {name: time for name, time in made.items() if name not in locked}
