"""The one model of disturbed time. Promises about answers and waiting times hold only outside it.

Three things disturb a client:

- A *fault* of a server or of that client, until `SETTLE_NS` after it. It exempts the calls that it overlaps.
- A *stall*: the harness saw that the clients were starved of CPU, or the call first had to create its adapter. That
  time does not count towards a bound.
- A *suspected stall*: a server was starved of CPU, or a recording proxy slowed most requests of a call. How much time
  that cost is not known, so it exempts nothing. But a violation that disappears once it counts as a stall is `unknown`.

A rule compares undisturbed time with a bound from `checker.bounds`, and `DisturbedTime.judge` applies the third point.

Only a part of each stall is measured. So starvation may also explain a delay if the measured stalls exceed half of it.
`starvation_explains` is that formula, for every rule and command.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from operator import attrgetter
from typing import Any, TypeVar, cast

from checker.bounds import (
    BLOCKED_TRIP_NS,
    DETECTION_NS,
    OVERRUN_NS,
    SETTLE_NS,
    SLOW_SHARE_MIN,
    SLOW_TRIP_NS,
    SLOW_TRIPS_MIN,
)
from checker.error_reasons import Reason
from checker.faults.exemptions import Exemptions
from checker.faults.faults_during_calls import FaultWindows
from checker.faults.threats import SLOW_REQUESTS, STARVATION, doubted
from checker.history import Operation
from checker.intervals import Interval, IntervalIndex, Postponements, between, indexed
from checker.operations import refused, setup_ns
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Finding, Verdict

T = TypeVar("T")
_ENDED = attrgetter("last_time")
#: Any machine has stalls of this total length. They explain no more than their own time.
USUAL_STALLS_NS = 2 * NANOSECONDS
#: For this long after a stall, servers under load may still be working off their queues.
BACKLOG_NS = 30 * NANOSECONDS


@dataclass(frozen=True)
class DisturbedTime:
    """The faults and stalls of each client of one history. All times are in nanoseconds."""

    exemptions: Exemptions
    operations: Sequence[Operation]
    round_trips: Mapping[int, Sequence[Interval]] = field(default_factory=dict)
    #: The suspected stalls that count, by client; those under None reached every client.
    suspected: Mapping[int | None, Sequence[Interval]] = field(default_factory=dict)
    #: Whether the clients call as fast as they can, so that a stall leaves a backlog.
    under_load: bool = False
    _kept: dict[Hashable, Any] = field(default_factory=dict, compare=False, repr=False)

    def once(self, name: Hashable, compute: Callable[[], T]) -> T:
        """Return the result of `compute`, which must not depend on stalls, and keep it for all passes of `judge`."""
        if name not in self._kept:
            self._kept[name] = compute()
        return cast(T, self._kept[name])

    @cached_property
    def faults(self) -> FaultWindows:
        return self.once("faults", lambda: FaultWindows(self.exemptions.impacts, operations=self.operations))

    def stalled_ns(self, call: Operation, start: int, end: int) -> int:
        """Return for how long the call's client was stalled between two times."""
        stalls = self._busy.overlapping(start, end) + self._suspected(call, start, end)
        if created_ns := setup_ns(call):
            stalls.append((call.invoke.time, call.invoke.time + created_ns))
        return covered_ns(stalls, start, end)

    def suspected_ns(self, call: Operation, start: int, end: int) -> int:
        """Return the part of `stalled_ns` that is only suspected."""
        return covered_ns(self._suspected(call, start, end), start, end)

    def running_ns(self, call: Operation, start: int, end: int) -> int:
        """Return the time between `start` and `end` in which the call's client was not stalled."""
        return end - start - self.stalled_ns(call, start, end)

    def before_rejoining(self, call: Operation) -> bool:
        """Return whether a call raised after a server fault, when its node had not answered any client again.

        How long a node may take to rejoin is a matter for the rules of recovery, and not for the client's library.
        A service may elect a leader for each shard or key, so the same holds while all calls on the key have raised.
        """
        if call.reason is not Reason.RAISED:
            return False
        healed = self._server_faults.last_end(call.last_time)
        if healed is None:
            return False
        of_key, granted_by = self.once("acquires", self._acquires)
        reasons = (one.reason for one in between(of_key.get(call.key, []), healed, call.invoke.time, _ENDED))
        if next(reasons, None) is Reason.RAISED and all(reason is Reason.RAISED for reason in reasons):
            return True
        grants = between(granted_by.get(call.node, []), healed, call.invoke.time, _ENDED)
        return not any(healed <= one.invoke.time for one in grants)

    def starvation_explains(
        self, start: int, end: int, servers: Collection[str] | None = None, delay_ns: int | None = None
    ) -> bool:
        return starvation_explains(self.exemptions.timeline, start, end, servers, delay_ns)

    def judge(self, check: Callable[[DisturbedTime], ClaimResult]) -> ClaimResult:
        """Return the result of `check`, with the violations that stalls may explain as `unknown`."""
        result = self._with_suspected_stalls(check)
        if not any(map(self._is_starved, result.findings)):
            return result
        findings = [doubted(found, STARVATION) if self._is_starved(found) else found for found in result.findings]
        findings.sort(key=lambda found: found.verdict is not Verdict.INVALID)
        return replace(result, verdict=Verdict.worst(found.verdict for found in findings), findings=tuple(findings))

    def _is_starved(self, finding: Finding) -> bool:
        if finding.verdict is not Verdict.INVALID or not finding.operations:
            return False
        calls = cited_calls(finding, self.operations)
        start, end = calls[0].invoke.time, calls[-1].last_time
        if finding.data.get("kind") == "late-answer":
            late_ns = round(finding.data["late_s"] * NANOSECONDS)
            if self.under_load:
                return self.starvation_explains(start - BACKLOG_NS, end, delay_ns=late_ns - OVERRUN_NS)
            return self.starvation_explains(start, end, delay_ns=late_ns)
        # A definite refusal is no matter of time.
        return not refused(calls[-1]) and self.starvation_explains(start, end)

    def _with_suspected_stalls(self, check: Callable[[DisturbedTime], ClaimResult]) -> ClaimResult:
        result = check(self)
        if result.verdict is not Verdict.INVALID:
            return result
        suspected: dict[int | None, Sequence[Interval]] = {}
        for doubt, stalls in ((STARVATION, self._starved_servers), (SLOW_REQUESTS, self._slowed_calls)):
            if found := stalls():
                suspected |= found
                lenient = check(replace(self, suspected=suspected))
                if lenient.verdict is not Verdict.INVALID:
                    findings = (
                        doubted(one, doubt) if one.verdict is Verdict.INVALID else one for one in result.findings
                    )
                    return replace(result, verdict=Verdict.UNKNOWN, findings=tuple(findings))
                result = lenient
        return result

    @cached_property
    def _server_faults(self) -> Postponements:
        return Postponements((one.start, one.end) for one in self.exemptions.impacts.all if one.clients is None)

    def _acquires(self) -> tuple[dict[str, list[Operation]], dict[str | None, list[Operation]]]:
        """Return the acquires of each key, and the grants of each node, in the order in which they ended."""
        of_key: dict[str, list[Operation]] = {}
        granted_by: dict[str | None, list[Operation]] = {}
        for acquire in sorted((one for one in self.operations if one.f == "acquire"), key=_ENDED):
            of_key.setdefault(acquire.key, []).append(acquire)
            if acquire.outcome == "ok":
                granted_by.setdefault(acquire.node, []).append(acquire)
        return of_key, granted_by

    @cached_property
    def _busy(self) -> IntervalIndex[Interval]:
        return indexed(self.exemptions.timeline.busy)

    @cached_property
    def _suspected_by_client(self) -> dict[int | None, IntervalIndex[Interval]]:
        return {client: indexed(stalls) for client, stalls in self.suspected.items()}

    def _suspected(self, call: Operation, start: int, end: int) -> list[Interval]:
        if not self.suspected:
            return []
        clients = self.suspected.keys() & {None, self.exemptions.impacts.client(call)}
        return [stall for client in clients for stall in self._suspected_by_client[client].overlapping(start, end)]

    def _starved_servers(self) -> Mapping[int | None, Sequence[Interval]]:
        """Return the servers' stalls, each with time to catch up, or for an election if it was long enough for one."""
        stalls = [
            (start, end + (SETTLE_NS if end - start >= DETECTION_NS else end - start))
            for start, end in self.exemptions.timeline.starved
        ]
        return {None: stalls} if stalls else {}

    def _slowed_calls(self) -> Mapping[int | None, Sequence[Interval]]:
        """Return the calls whose round trips were slow.

        A proxy that runs in the harness's event loop adds tens of milliseconds to each on a busy machine. That is too
        little to be recorded as starvation, but a call that sends many requests may then miss its limit.
        """
        trips = {client: sorted(own) for client, own in self.round_trips.items()}
        found: dict[int | None, list[Interval]] = {}
        for call in self.operations if trips else ():
            client, start, end = self.exemptions.impacts.client(call), call.invoke.time, call.last_time
            own = trips.get(client, [])
            within = own[bisect_left(own, (start, 0)) : bisect_left(own, (end, 0))]
            lengths = [answered - sent for sent, answered in within if answered <= end]
            slow = [length for length in lengths if SLOW_TRIP_NS < length < BLOCKED_TRIP_NS]
            if (
                len(slow) >= SLOW_TRIPS_MIN
                and 2 * len(slow) > len(lengths)
                and sum(slow) > SLOW_SHARE_MIN * (end - start)
            ):
                found.setdefault(client, []).append((start, end))
        return found


def starvation_explains(
    timeline: Timeline, start: int, end: int, servers: Collection[str] | None = None, delay_ns: int | None = None
) -> bool:
    """Return whether the stalls between two times (ns) may explain a delay, by default one that lasted throughout.

    The stalls of the clients count, and those of `servers`; None stands for all.
    """
    of_servers = [
        (since, until) for name, since, until in timeline.starved_servers if servers is None or name in servers
    ]
    stalls_ns = covered_ns((*timeline.busy, *of_servers), start, end)
    return stalls_ns > USUAL_STALLS_NS and 2 * stalls_ns > (end - start if delay_ns is None else delay_ns)


def cited_calls(finding: Finding, operations: Sequence[Operation]) -> list[Operation]:
    """Return the calls that a finding cites, in its own order."""
    return [operations[bisect_left(operations, cited.index, key=attrgetter("index"))] for cited in finding.operations]


def covered_ns(intervals: Iterable[Interval], start: int, end: int) -> int:
    """Return how much of the time from `start` to `end` lies in at least one of the intervals."""
    covered = 0
    for since, until in sorted(intervals):
        if (length := min(until, end) - max(since, start)) > 0:
            covered += length
            start = until
    return covered
