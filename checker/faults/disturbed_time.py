"""The one model of disturbed time. Promises about answers and waiting times hold only outside it.

Three things disturb a client:

- A *fault* of a server or of that client, until `SETTLE_NS` after it. It exempts the calls that it overlaps.
- A *stall*: the harness saw that the clients were starved of CPU, or the call first had to create its adapter. That
  time does not count towards a bound.
- A *suspected stall*: a server was starved of CPU, or a recording proxy slowed most requests of a call. How much time
  that cost is not known, so it exempts nothing. But a violation that disappears once it counts as a stall is `unknown`.

A rule compares undisturbed time with a bound from `checker.bounds`, and `DisturbedTime.judge` applies the third point.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from operator import attrgetter
from typing import Any, TypeVar, cast

from checker.bounds import (
    BLOCKED_TRIP_NS,
    DETECTION_NS,
    SETTLE_NS,
    SLOW_SHARE_MIN,
    SLOW_TRIP_NS,
    SLOW_TRIPS_MIN,
)
from checker.error_reasons import Reason
from checker.faults.exemptions import SLOW_REQUESTS, STARVATION, Exemptions, doubted
from checker.faults.faults_during_calls import FaultWindows
from checker.history import Operation
from checker.intervals import Interval, IntervalIndex, Postponements, between, indexed
from checker.operations import setup_ns
from checker.verdict import ClaimResult, Verdict

T = TypeVar("T")
_ENDED = attrgetter("last_time")


@dataclass(frozen=True)
class DisturbedTime:
    """The faults and stalls of each client of one history. All times are in nanoseconds."""

    exemptions: Exemptions
    operations: Sequence[Operation]
    round_trips: Mapping[int, Sequence[Interval]] = field(default_factory=dict)
    #: The suspected stalls that count, by client; those under None reached every client.
    suspected: Mapping[int | None, Sequence[Interval]] = field(default_factory=dict)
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

    def judge(self, check: Callable[[DisturbedTime], ClaimResult]) -> ClaimResult:
        """Return the result of `check`, changed to `unknown` if suspected stalls explain all of its violations."""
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


def covered_ns(intervals: Iterable[Interval], start: int, end: int) -> int:
    """Return how much of the time from `start` to `end` lies in at least one of the intervals."""
    covered = 0
    for since, until in sorted(intervals):
        if (length := min(until, end) - max(since, start)) > 0:
            covered += length
            start = until
    return covered
