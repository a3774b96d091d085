"""Clock faults: a jump, jumps back and forth (strobe), or a changed rate.

The evidence is the difference between two readings. A wall clock's offset is read back from the node's processes, so it
works for any server. Other clocks are reported by the node, with an error of half the request's duration.

A scenario bounds the error of lease clocks with `clock_error`: a relative rate error, or a step of that fraction of the
shortest lease. A fault that exceeds the bound sets `breaks`, so that the checker attributes the resulting violations to
the broken assumption.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.places.base import Clock, ClockSetting, Place, ProcessState, SupportsClockReadback, SupportsClockSkew
from cluster.systems.base import Feature, NodeUnreachable, features
from nemesis import other_services
from nemesis.faults.task_registry import BackgroundTasks, sleep_random
from nemesis.injector import Fault, Skipped
from nemesis.kinds import CLOCK
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from nemesis.targets import choose, leader_for, nodes_in_role

#: Replies normally take milliseconds; this allows for a loaded machine.
ASK_TIMEOUT_S = 1.0
#: The time between the two readings that measure a clock's rate.
RATE_WINDOW_S = 0.4
#: A reading that takes longer than this is repeated, up to READINGS_MAX times in total.
READING_S_MAX = 0.02
READINGS_MAX = 5
#: Enough for a node that has just restarted to come up.
SILENCE_BUDGET_S = 2.0
SILENCE_POLL_S = 0.1

#: The tolerance for the machine's own wall-clock corrections during a fault.
BACK_NS_MAX = 50_000_000

#: The checker's name for the assumption that an excessive clock fault breaks.
CLOCK_ERROR = "clock_error"


@dataclass(frozen=True, slots=True)
class ClockBound:
    """How much clock error the scenario allows.

    A clock's rate may be off by the fraction `error`, and it may jump by that fraction of `lease_ns`, the shortest
    lease. That bound covers wall clocks only if leases follow them: `wall_declared_by` says who declares so. With
    `any_wall_clock`, the lock must survive whatever wall clocks do.
    """

    error: float = 0.0
    lease_ns: int = 0
    any_wall_clock: bool = False
    wall_declared_by: str | None = None

    def broken_by(self, spec: FaultSpec) -> bool:
        options = spec.given()
        step_ns = max(abs(int(spec.number(name))) if name in options else 0 for name in ("jump", "strobe"))
        rate = spec.number("rate") if "rate" in options else 1.0
        return step_ns > self.error * self.lease_ns or abs(rate - 1) > self.error


#: Allows no clock error.
EXACT = ClockBound()


@dataclass(frozen=True, slots=True)
class Reading:
    """The offset of a node's clock from the harness's clock, measured at `at_ns` and accurate to `error_ns`."""

    at_ns: int
    ahead_ns: int
    error_ns: int
    source: str = "as reported by the nodes"


async def read(place: Place, node: str, clock: Clock, timeout_s: float = ASK_TIMEOUT_S) -> Reading | None:
    """Ask the node for its clock. Return None if it does not reply or does not report this clock."""
    loop = asyncio.get_running_loop()
    before_ns = round(loop.time() * 1e9)
    try:
        status = await place.system.status(place.address(node), timeout_s)
    except NodeUnreachable:
        return None
    took_ns = round(loop.time() * 1e9) - before_ns
    reading = status.lease_ns if clock is Clock.LEASE else status.wall_ns
    middle_ns = before_ns + took_ns // 2
    return None if reading is None else Reading(middle_ns, reading - middle_ns, took_ns // 2 + 1)


async def read_closely(place: Place, node: str, clock: Clock) -> Reading:
    """Return the most precise available reading of a node's clock.

    The place reads it if it can; otherwise the node is asked a few times. Raises Skipped if there is no reading.
    """
    if clock is Clock.WALL and isinstance(place, SupportsClockReadback):
        try:
            offset = await place.wall_clock_offset(node)
        except PlaceError as problem:
            raise Skipped(str(problem)) from problem
        if offset is not None:
            return Reading(offset.at_ns, offset.offset_ns, 1, "as read back from the processes")
    time = asyncio.get_running_loop().time
    deadline = time() + SILENCE_BUDGET_S
    while (best := await read(place, node, clock)) is None:
        if time() > deadline:
            raise Skipped(f"{node} does not report its {clock} clock")
        await asyncio.sleep(SILENCE_POLL_S)
    for _ in range(READINGS_MAX - 1):
        if best.error_ns < READING_S_MAX / 2 * 1e9:
            break
        reading = await read(place, node, clock)
        if reading is not None and reading.error_ns < best.error_ns:
            best = reading
    return best


class Clocks:
    """Skews node clocks. Only one fault at a time may skew a given clock."""

    kind = CLOCK

    def __init__(self, place: Place, nodes: Sequence[str], bound: ClockBound) -> None:
        self._place = place
        self._nodes = tuple(nodes)
        self._bound = bound
        self._background = BackgroundTasks()
        self._skewed: dict[tuple[str, Clock], str] = {}
        self._before: dict[str, dict[str, Reading]] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        spec = planned.spec
        clock, target = Clock(str(spec.given()["clock"])), spec.target
        assert target is not None
        leader = await leader_for(self._place, self._nodes, target)
        hosts = [*self._nodes, *other_services.named(spec, other_services.of(self._place))]
        states = dict(zip(hosts, await asyncio.gather(*map(self._place.state, hosts)), strict=True))
        candidates = [
            node
            for node, state in states.items()
            if state is ProcessState.RUNNING and (node, clock) not in self._skewed
        ]
        candidates = [*await nodes_in_role(self._place, target, candidates)]
        chosen = choose(target, self._nodes, candidates, leader, planned.draws())
        targets = tuple(node for node in chosen if node in candidates)
        if not targets:
            raise Skipped(f"the {clock} clock of {', '.join(chosen)} is already skewed, or the node is not running")
        detail: dict[str, object] = {**spec.given(), **other_services.detail(self._place, (), targets)}
        if "strobe" not in detail:
            detail.pop("period", None)
        declared_by = self._bound.wall_declared_by if clock is Clock.WALL else None
        monotonic = self._bound.any_wall_clock or Feature.NO_WALL_CLOCK in features(self._place.system)
        exempt = clock is Clock.LEASE or declared_by is not None or not monotonic
        breaks = (CLOCK_ERROR,) if exempt and self._bound.broken_by(spec) else ()
        if breaks and declared_by is not None:
            detail["declared_by"] = declared_by
        explicit = replace(spec, target=targets)
        summary = f"{clock} clock of {','.join(targets)}"
        return Fault(planned.id, self.kind, targets, detail, explicit, summary, breaks=breaks)

    async def apply(self, fault: Fault) -> str:
        clock, spec = _clock(fault), fault.explicit
        options = spec.given()
        before = self._before[fault.id] = await self._read_all(fault.targets, clock)
        self._skewed |= {(node, clock): fault.id for node in fault.targets}
        if "rate" in options:
            rate = spec.number("rate")
            await self._turn(fault, ClockSetting(rate=rate))
            return await self._verify_rate(fault, rate)
        step_ns = int(spec.number("jump" if "jump" in options else "strobe"))
        await self._turn(fault, ClockSetting(step_ns))
        evidence = await self._verify_step(fault, before, step_ns)
        if "strobe" in options:
            self._background.start(fault.id, self._strobe(fault, step_ns))
        return evidence

    async def _strobe(self, fault: Fault, step_ns: int) -> None:
        draws = random.Random(f"{fault.id}/{fault.explicit}")
        while True:
            step_ns = -step_ns
            await sleep_random(fault.explicit.span_ms("period"), draws)
            await self._turn(fault, ClockSetting(step_ns))

    async def _turn(self, fault: Fault, setting: ClockSetting) -> None:
        place, clock = _capable(self._place), _clock(fault)
        await all_of(place.skew_clock(node, clock, setting) for node in fault.targets)

    async def _read_all(self, nodes: Sequence[str], clock: Clock) -> dict[str, Reading]:
        readings = await asyncio.gather(*(read_closely(self._place, node, clock) for node in nodes))
        return dict(zip(nodes, readings, strict=True))

    async def _verify_step(self, fault: Fault, before: Mapping[str, Reading], step_ns: int) -> str:
        clock = _clock(fault)
        if step_ns < 0 and clock is Clock.LEASE:
            return await self._verify_rate(fault, 0.0, min(RATE_WINDOW_S, -step_ns / 2e9))
        after = await self._read_all(fault.targets, clock)
        parts = []
        for node, reading in after.items():
            moved_ns = reading.ahead_ns - before[node].ahead_ns
            slack_ns = reading.error_ns + before[node].error_ns
            if abs(moved_ns - step_ns) > slack_ns + abs(step_ns) // 10:
                raise Skipped(f"the {clock} clock of {node} moved by {_s(moved_ns)} instead of {_s(step_ns)}")
            parts.append(f"{node} by {_s(moved_ns)}")
        return f"the {clock} clock moved, {after[fault.targets[0]].source}: {', '.join(parts)}"

    async def _verify_rate(self, fault: Fault, rate: float, window_s: float = RATE_WINDOW_S) -> str:
        clock = _clock(fault)
        first = await self._read_all(fault.targets, clock)
        await asyncio.sleep(window_s)
        second = await self._read_all(fault.targets, clock)
        parts = []
        for node, end in second.items():
            begin = first[node]
            window_ns = end.at_ns - begin.at_ns
            found = 1 + (end.ahead_ns - begin.ahead_ns) / window_ns
            slack = (end.error_ns + begin.error_ns) / window_ns
            if abs(found - rate) > abs(1 - rate) / 4 + slack:
                raise Skipped(f"the {clock} clock of {node} runs at rate {found:.3f} instead of {rate:g}")
            parts.append(f"{node} at rate {found:.3f}")
        return f"the {clock} clock over {window_s:g} s, {second[fault.targets[0]].source}: {', '.join(parts)}"

    async def undo(self, fault: Fault) -> None:
        await self._background.stop(fault.id)
        place, clock = _capable(self._place), _clock(fault)
        mine = [node for (node, turned), by in self._skewed.items() if turned is clock and by == fault.id]
        await all_of(place.reset_clock(node, clock) for node in mine)
        for node in mine:
            del self._skewed[node, clock]

    async def confirm(self, fault: Fault) -> str:
        before = self._before.pop(fault.id, {})
        running = [node for node in fault.targets if await self._place.state(node) is ProcessState.RUNNING]
        if not running:
            return "healing was not verified: the target nodes are down"
        try:
            parts = await self._verify_rate(replace(fault, targets=tuple(running)), 1.0)
            if _clock(fault) is Clock.LEASE:
                return f"{parts}; any offset remains, because a monotonic clock cannot go back"
            return f"{parts}; {await self._shown_back(running, before)}"
        except Skipped as problem:
            return f"the fault was undone, but {problem}"

    async def _shown_back(self, nodes: Sequence[str], before: Mapping[str, Reading]) -> str:
        after = await self._read_all(nodes, Clock.WALL)
        off_ns = {node: after[node].ahead_ns - before[node].ahead_ns for node in nodes if node in before}
        astray = [
            f"{node} by {_s(ns)}"
            for node, ns in off_ns.items()
            if abs(ns) > BACK_NS_MAX + before[node].error_ns + after[node].error_ns
        ]
        if astray:
            raise Skipped(f"the wall clock is still off: {', '.join(astray)}")
        return "the wall clock shows the correct time again"


def _capable(place: Place) -> SupportsClockSkew:
    assert isinstance(place, SupportsClockSkew), "this place does not support the fault"
    return place


def _clock(fault: Fault) -> Clock:
    return Clock(str(fault.detail["clock"]))


def _s(ns: int) -> str:
    return f"{ns / 1e9:+.3f} s"
