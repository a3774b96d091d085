"""The one model of disturbed time. Promises about answers and waiting times hold only outside it.

Three things disturb a client:

- A *fault* of a server or of that client, until `SETTLE_NS` after it. It exempts the calls that it overlaps.
- A *stall*: the harness saw that the clients were starved of CPU. That time does not count towards a bound.
- A *suspected stall*: a server was starved of CPU, or a recording proxy slowed most requests of a call. How much time
  that cost is not known, so it exempts nothing. But a violation that disappears once it counts as a stall is `unknown`.

A rule compares undisturbed time with a bound from `checker.bounds`, and `DisturbedTime.judge` applies the third point.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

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
from checker.verdict import ClaimResult, Verdict

Interval = tuple[int, int]


@dataclass(frozen=True, slots=True)
class DisturbedTime:
    """The faults and stalls of each client of one history. All times are in nanoseconds."""

    exemptions: Exemptions
    operations: Sequence[Operation]
    round_trips: Mapping[int, Sequence[Interval]] = field(default_factory=dict)
    #: The suspected stalls that count, by client; those under None reached every client.
    suspected: Mapping[int | None, Sequence[Interval]] = field(default_factory=dict)

    @property
    def faults(self) -> FaultWindows:
        return FaultWindows(self.exemptions.impacts)

    def stalled_ns(self, call: Operation, start: int, end: int) -> int:
        """Return for how long the call's client was stalled between two times."""
        return _covered_ns([*self.exemptions.timeline.busy, *self._suspected(call)], start, end)

    def suspected_ns(self, call: Operation, start: int, end: int) -> int:
        """Return the part of `stalled_ns` that is only suspected."""
        return _covered_ns(self._suspected(call), start, end)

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
        healed = max((one.end for one in self.faults.during(call, since=0) if one.clients is None), default=None)
        if healed is None:
            return False
        since = [one for one in self.operations if one.f == "acquire" and healed <= one.last_time <= call.invoke.time]
        if {one.reason for one in since if one.key == call.key} == {Reason.RAISED}:
            return True
        return not any(one.node == call.node and one.outcome == "ok" and healed <= one.invoke.time for one in since)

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

    def _suspected(self, call: Operation) -> list[Interval]:
        if not self.suspected:
            return []
        return [*self.suspected.get(None, ()), *self.suspected.get(self.exemptions.impacts.client(call), ())]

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


def _covered_ns(intervals: Iterable[Interval], start: int, end: int) -> int:
    """Return how much of the time from `start` to `end` lies in at least one of the intervals."""
    covered = 0
    for since, until in sorted(intervals):
        if (length := min(until, end) - max(since, start)) > 0:
            covered += length
            start = until
    return covered
