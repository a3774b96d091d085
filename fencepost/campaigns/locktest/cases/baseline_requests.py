"""Lists the requests that a client call sends, or its operations on lock files, as a fault-free run recorded them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from checker.history import History, Operation
from cluster.libraries.runtime.file_operations import DONE, READS
from cluster.wire.incidental_requests import HANDSHAKE, INCIDENTAL
from cluster.wire.log import Record
from fencepost.campaigns.locktest.cases.baseline_cases import Situation
from fencepost.campaigns.locktest.cases.case_scenario import KEY, RIVAL, VICTIM
from fencepost.scenario.lock_test import request_slug
from nemesis.faults.clients import client_name

#: A longer gap between two requests of a waiter means that it slept or polled.
SLEEP_NS = 40_000_000
#: How many requests with the same label are tested per call, and per polling call (at least one per server).
REPEATS_MAX, POLLS_MAX = 8, 2


@dataclass(frozen=True, slots=True)
class Request:
    """One request of a lock's protocol, as traced in a fault-free run.

    It is the `nth` request with this `label`, counted from the start of the client's call. If `woken` is set, the count
    starts instead when a competing client releases the lock. `answered_late` means that the server replies only after
    that release.
    """

    label: str
    nth: int
    answered: bool
    woken: bool = False
    answered_late: bool = False
    #: Whether it is sent only by an acquire that finds the lock held.
    contended: bool = False
    #: Whether the proxy can answer it with an error.
    can_fail: bool = False
    #: For an operation on a lock file: its call, such as "unlink", and whether it changed the file.
    file_call: str | None = None
    changed: bool = False

    @property
    def name(self) -> str:
        return self.label if self.nth == 1 else f"{self.label} #{self.nth}"

    @property
    def slug(self) -> str:
        return request_slug(self.name)


def of_protocol(records: Sequence[Record], skipped: Sequence[str]) -> list[Record]:
    """Return the requests among one client's records that are worth a fault, except those with a `skipped` label."""
    sent = [one for one in records if one.kind == "request" and one.label not in (*skipped, "MULTI")]
    # Only the first client of a Redis server has to upload a script.
    if misses := {one.of for one in records if one.label == "error NOSCRIPT"}:
        sent = [one for one in sent if one.index not in misses and one.label != "SCRIPT"]
    # A fault inside a Redis transaction has the same effect as one at its EXEC.
    queued = {one.of for one in records if one.label == "QUEUED"}
    return [one for one in sent if one.index not in queued]


def request_of(record: Record, nth: int, reply: Record | None) -> Request:
    call = record.label.split()[0] if record.file else None
    changed = record.file and reply is not None and reply.label == DONE and call not in READS
    return Request(record.label, nth, reply is not None, can_fail=record.can_fail, file_call=call, changed=changed)


def requests(situation: Situation, history: History, wire: Sequence[Record], clients: int) -> list[Request]:
    def first(client: int, f: str) -> Operation | None:
        calls = (one for one in history.operations if one.process % clients == client and one.key.endswith(KEY))
        return next((one for one in calls if one.f == f), None)

    call = first(VICTIM, situation.do or "acquire")
    if call is None or call.completion is None:
        return []
    start = call.invoke.time
    end = call.completion.time
    if situation.do is None:
        release = first(VICTIM, "release")
        start = end
        end = end if release is None else release.invoke.time
    unblock = first(RIVAL, "release") if situation.blocks else None
    woken = end if unblock is None else unblock.invoke.time
    own = [one for one in wire if one.client == client_name(VICTIM) and start <= one.time <= end]
    replies = {one.of: one for one in own if one.kind == "reply"}
    sent = of_protocol(own, (*(INCIDENTAL if situation.do else ()), *(HANDSHAKE if situation.warm else ())))
    polls = situation.do is None or situation.contended  # some libraries retry even an acquire that does not wait
    nodes = len({one.node for one in sent})

    def numbered(records: Sequence[Record]) -> Iterator[Request]:
        seen: Counter[str] = Counter()
        sleeps = (one.time for one, following in pairwise(records) if following.time - one.time > SLEEP_NS)
        first_sleep = next(sleeps, end)
        totals = Counter(one.label for one in records)
        for one in records:
            seen[one.label] += 1
            looping = polls and (one.time > first_sleep or totals[one.label] > REPEATS_MAX)
            if seen[one.label] <= (max(POLLS_MAX * (not one.file), nodes) if looping else REPEATS_MAX):
                reply = replies.get(one.index)
                late = reply is not None and one.time <= woken < reply.time
                yield replace(request_of(one, seen[one.label], reply), woken=one.time > woken, answered_late=late)

    before = [one for one in sent if one.time <= woken]
    after = [one for one in sent if one.time > woken]
    # One more round of polling may or may not slip in while the rival releases.
    polled = {label for label, count in Counter(one.label for one in before).items() if count > POLLS_MAX}
    return [*numbered(before), *(one for one in numbered(after) if one.nth <= nodes or one.label not in polled)]
