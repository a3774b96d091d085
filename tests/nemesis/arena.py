"""A real local place with stand-in nodes, and a nemesis on it, whose every event can be looked at.

However slow the machine is, faults overlap as they are planned: the nemesis' clock stands still while one takes effect
or ends, and while a test looks (`at`); and it passes no moment before who waits for that has woken up.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

from cluster.places.base import Capability, Link, Place
from cluster.places.local import LocalPlace
from cluster.readiness import await_ready
from cluster.systems.base import System
from nemesis.fault_ledger import Ledger
from nemesis.faults.clocks import EXACT, ClockBound
from nemesis.injector import FaultInjector, SupportsLateEvidence
from nemesis.kinds import Value
from nemesis.nemesis import Nemesis
from nemesis.schedule import plan
from nemesis.spec import FaultSpec, Trigger
from tests.cluster.standin import Standin
from tests.patience import PATIENCE_S

MS = 1_000_000
LIMIT_NS = 30_000 * MS

#: A probe of a whole link takes some milliseconds.
SHORT_S = 0.3

TEST = "the test"
START = "the start"


def fault(
    kind: str,
    target: str | tuple[str, ...] | None = None,
    *,
    shape: str | None = None,
    at: int = 0,
    lasts: int = 600,
    cuts: tuple[tuple[str, str], ...] | None = None,
    when: Trigger | None = None,
    **options: Value,
) -> FaultSpec:
    """`at` and `lasts` in milliseconds."""
    given = tuple(sorted(options.items()))
    return FaultSpec(kind, target, shape, at_ns=at * MS, for_ns=lasts * MS, cuts=cuts, options=given, when=when)


class Clock:
    """The monotonic one, without the time for which anybody stopped it."""

    def __init__(self) -> None:
        self._behind_ns = 0
        self._stopped_ns = 0
        self._stopped_by: set[str] = set()
        #: Moments that somebody sleeps until.
        self.alarms: list[int] = []

    def __call__(self) -> int:
        real_ns = self._stopped_ns if self._stopped_by else time.monotonic_ns()
        if self.alarms:
            self._behind_ns = max(self._behind_ns, real_ns - min(self.alarms))
        return real_ns - self._behind_ns

    def stop(self, who: str) -> None:
        if not self._stopped_by:
            self._stopped_ns = time.monotonic_ns()
        self._stopped_by.add(who)

    def resume(self, who: str) -> None:
        if self._stopped_by == {who}:
            self._behind_ns += time.monotonic_ns() - self._stopped_ns
        self._stopped_by.discard(who)


class Unhurried(Nemesis):
    """Its clock also stands still while a fault is prepared, which can take seconds of probes."""

    async def run(self):
        self._clock.stop(START)  # until there is a first alarm
        await super().run()

    async def _inject(self, planned):
        self._clock.stop(planned.id)  # until its evidence is recorded, or that it was skipped
        return await super()._inject(planned)

    async def _heal_one(self, fault):
        if fault.kind == "client-kill":  # other faults go on during a restart
            return await super()._heal_one(fault)
        self._clock.stop(f"the end of {fault.id}")
        try:
            return await super()._heal_one(fault)
        finally:
            self._clock.resume(f"the end of {fault.id}")

    async def _sleep_until(self, moment_ns):
        alarm_ns = max(self._clock(), self._started_ns + moment_ns)
        self._clock.alarms.append(alarm_ns)
        self._clock.resume(START)
        try:
            await super()._sleep_until(moment_ns)
        finally:
            self._clock.alarms.remove(alarm_ns)


@dataclass
class Arena:
    place: Place
    folder: Path
    events: list[dict[str, Any]] = field(default_factory=list)
    clock: Clock = field(default_factory=Clock)
    _awaited: tuple[str, str] | None = None
    #: Whether a fault is there whose evidence may be long in coming, while others begin and end.
    _patient: bool = False

    def record(
        self, process: int | str, type: Literal["info"], f: str, /, *, value: dict[str, Any] | None = None
    ) -> None:
        assert (process, type) == ("nemesis", "info")
        self.events.append({"f": f, **json.loads(json.dumps(value))})
        step = self.events[-1].get("fault"), self.events[-1].get("action")
        if step == self._awaited:
            self.clock.stop(TEST)
        match step:
            case str(fault), "inject" if not self._patient:
                self.clock.stop(fault)
            case str(fault), _:
                self.clock.resume(fault)

    def nemesis(
        self,
        specs: Sequence[FaultSpec],
        seed: int = 1,
        *,
        injectors: Sequence[FaultInjector] = (),
        clock_bound: ClockBound = EXACT,
    ) -> Nemesis:
        self._patient = any(isinstance(injector, SupportsLateEvidence) and injector.patient for injector in injectors)
        return (Nemesis if self._patient else Unhurried)(
            self.place,
            plan(specs, seed, LIMIT_NS),
            record=self.record,
            ledger=Ledger(self.folder / "ledger.jsonl"),
            clock=self.clock,
            time_limit_ns=LIMIT_NS,
            injectors=injectors,
            clock_bound=clock_bound,
        )

    def actions(self, fault: str) -> list[str]:
        return [event["action"] for event in self.events if event.get("fault") == fault]

    def event(self, fault: str, action: str) -> dict[str, Any]:
        (event,) = [event for event in self.events if event.get("fault") == fault and event["action"] == action]
        return event

    async def until(self, fault: str, action: str) -> dict[str, Any]:
        deadline = time.monotonic() + PATIENCE_S
        while action not in self.actions(fault):
            assert time.monotonic() < deadline, self.events
            await asyncio.sleep(0.005)
        return self.event(fault, action)

    @contextlib.asynccontextmanager
    async def at(self, fault: str, action: str = "injected") -> AsyncIterator[dict[str, Any]]:
        """Time stands still from this event on, until the block ends: no fault begins or ends meanwhile."""
        self._awaited = fault, action
        try:
            if action in self.actions(fault):
                self.clock.stop(TEST)
            event = await self.until(fault, action)
            assert action != "injected" or "heal" not in self.actions(fault), "it was over before it was looked at"
            yield event
        finally:
            self._awaited = None
            self.clock.resume(TEST)

    def ledger(self) -> list[tuple[str, str]]:
        lines = (self.folder / "ledger.jsonl").read_text().splitlines()
        return [(entry["fault"], entry["action"]) for entry in map(json.loads, lines)]

    def lead(self, leader: str | None, term: int, **nodes: dict[str, Any]) -> None:
        """What the stand-in nodes say from now on; `nodes` say something of their own."""
        draft = self.folder / "leader.draft"
        draft.write_text(json.dumps({"leader": leader, "term": term, "nodes": nodes}))
        draft.rename(self.folder / "leader.json")

    async def assert_passing(self, expected: set[Link]) -> None:
        """These links let probes through and no others, found out past the nemesis."""
        links = sorted(self.all_links())
        budgets = [PATIENCE_S if link in expected else SHORT_S for link in links]
        passed = await asyncio.gather(*map(self.place.probe_link, links, budgets))
        assert {link for link, answered in zip(links, passed, strict=True) if answered} == expected

    def all_links(self) -> set[Link]:
        return {Link(a, b) for a in self.place.nodes for b in self.place.nodes if a != b}


async def open_arena(
    folder: Path,
    nodes: Sequence[str],
    system: System | None = None,
    equipment: Collection[Capability] = (),
    network: str | None = None,
) -> Arena:
    place = LocalPlace(system or Standin(), nodes, folder, network=network)
    place.equip(equipment)
    await place.start()
    readiness = await await_ready(place, nodes, PATIENCE_S)
    if not readiness.complete:
        await place.close()
        raise AssertionError(readiness.describe())
    return Arena(place, folder)
