"""Lists the requests of any run, and tells which of them come from code that has had no fault yet."""

from __future__ import annotations

import contextlib
from bisect import bisect_right
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from typing import NamedTuple

import msgspec

from checker.history import Operation
from cluster.libraries.runtime import request_sites
from cluster.wire.incidental_requests import HANDSHAKE, INCIDENTAL
from cluster.wire.log import Record
from fencepost.basics.run_folder import ORIGIN, Origin, RunFolder
from fencepost.campaigns.locktest.cases import baseline_requests
from fencepost.campaigns.locktest.cases.baseline_requests import REPEATS_MAX, Request
from fencepost.campaigns.locktest.judging.attempt import Attempt
from nemesis.faults.clients import client_name, client_number
from nemesis.kinds import CLIENT_KILL
from workloads.script_thread_mapping import STEP

BACKGROUND = "the background"


class Sent(NamedTuple):
    """A request, numbered from the start of `step`. In the background, that is its client's latest step.

    `site` identifies the lines that sent it, and is 0 if they are not known.
    """

    request: Request
    client: int
    step: str
    call: str
    site: int = 0

    @property
    def code(self) -> Hashable:
        """What requests from the same code have in common."""
        return self.request.label, self.site or self.call


def of_run(attempt: Attempt) -> Iterator[Sent]:
    """Yield the requests that a repeat of the run's steps can be expected to send again."""
    evidence = attempt.evidence
    clients = attempt.case.scenario.workload.clients
    kills = [fault for fault in evidence.timeline.faults if fault.kind == CLIENT_KILL]
    for name in sorted({record.client for record in evidence.wire}):
        own = [record for record in evidence.wire if record.client == name]
        calls = [call for call in evidence.history.operations if client_name(call.process % clients) == name]
        # A client that fails to start is a harness failure, so its replacement gets no faults until it is ready.
        restarts = [fault for fault in kills if name in fault.targets]
        sites = _sites(attempt.outcome.folder, name)
        replies = {record.of: record for record in own if record.kind == "reply"}
        faulted = {record.of for record in own if record.kind == "held"}
        counts: Counter[tuple[str, str]] = Counter()
        for record in baseline_requests.of_protocol(own, (*HANDSHAKE, *INCIDENTAL)):
            if (call := _latest_call(calls, record)) is None or (step := call.value.get(STEP)) is None:
                continue
            if any(call.index < fault.start and fault.start_s * 1e9 < record.time for fault in restarts):
                continue
            counts[step, record.label] += 1
            reply = replies.get(record.index)
            if (
                counts[step, record.label] > REPEATS_MAX
                or record.index in faulted
                or (reply and reply.index in faulted)
            ):
                continue
            request = baseline_requests.request_of(record, counts[step, record.label], reply)
            _, site = sites[bisect_right(sites, record.time, key=lambda mark: mark[0]) - 1]
            yield Sent(
                request, client_number(name), step, call.f if record.time <= call.last_time else BACKGROUND, site
            )


def _latest_call(calls: list[Operation], request: Record) -> Operation | None:
    place = bisect_right(calls, request.time, key=lambda call: call.invoke.time)
    return calls[place - 1] if place else None


def _sites(run: RunFolder, client: str) -> list[tuple[int, int]]:
    """Return the time (ns) and the site of each of a client's requests, after an entry for the unknown site."""
    marks = [(0, 0)]
    with contextlib.suppress(OSError, ValueError, msgspec.DecodeError):
        origin = msgspec.json.decode((run.path / "nodes" / ORIGIN).read_bytes(), type=Origin)
        for line in (run.path / "clients" / f"{client}{request_sites.SUFFIX}").read_bytes().splitlines():
            time_ns, site = map(int, line.split())
            marks.append((time_ns - origin.at_ns, site))
    return sorted(marks)


class KnownCode:
    """A set of the places that requests come from."""

    def __init__(self) -> None:
        self._sites: set[int] = set()
        self._calls: dict[str, set[str]] = {}

    def add(self, requests: Iterable[Sent]) -> None:
        for sent in requests:
            self._sites.add(sent.site)
            self._calls.setdefault(sent.request.label, set()).add(sent.call)

    def __contains__(self, sent: Sent) -> bool:
        calls = self._calls.get(sent.request.label, set())
        if sent.site:  # not as a pair: two threads that send at once can swap their sites
            return sent.site in self._sites and bool(calls)
        return sent.call in calls or BACKGROUND in calls  # a renewal can fall into any call
