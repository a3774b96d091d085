"""Injects and heals the faults of a walk."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable

from checker.faults.traits import Effect, Row, traits
from nemesis import kinds, step_signals
from nemesis.injector import Fault
from nemesis.nemesis import Nemesis
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec


def _needs_plain_disks(kind: str) -> bool:
    """A slow disk takes no second fault, and a kill there would lose even the unsynced files of the node's set-up."""
    return kind != kinds.POWER_CUT and (traits(kind).may_end_process or traits(kind).row is Row.DISKS)


def now_s() -> float:
    return asyncio.get_running_loop().time()


class Injections:
    """`stream` seeds the faults. `on_cut` is called with the seconds for which each healed fault has lost packets."""

    def __init__(self, nemesis: Nemesis, stream: str, on_cut: Callable[[float], object]) -> None:
        self._nemesis = nemesis
        self._stream = stream
        self._on_cut = on_cut
        self._numbers = itertools.count(1)
        #: The start of every active fault, by its ID.
        self._began_s: dict[str, float] = {}
        #: The task that heals the latest fault that has slowed the disks.
        self.slow_disks: asyncio.Task[None] | None = None
        #: By kind, the injection of a fault that lasts until `end_lasting`.
        self._lasting: dict[str, asyncio.Task[Fault | None]] = {}

    async def keep(self, spec: FaultSpec, tasks: asyncio.TaskGroup) -> None:
        """Begin a lasting fault in the background, unless one of its kind is active or was skipped."""
        if spec.fault not in self._lasting:
            self._lasting[spec.fault] = tasks.create_task(self._inject(spec, lambda: None))
            await asyncio.sleep(0)  # it takes its turn before the next fault, which would spoil its evidence

    async def end_lasting(self, *ending: str) -> None:
        for kind in ending:
            if kind in self._lasting and (fault := await self._lasting[kind]) and self._lasting.pop(kind, None):
                await self.heal(fault)

    async def inject(self, spec: FaultSpec, on_applied: Callable[[], object] = lambda: None) -> Fault | None:
        """Return the fault, or None if it was skipped. `on_applied` is called before its effect is verified."""
        if _needs_plain_disks(spec.fault):
            await self.end_lasting(kinds.DISK_SLOW)
            if self.slow_disks is not None:
                await self.slow_disks
        return await self._inject(spec, on_applied)

    async def _inject(self, spec: FaultSpec, on_applied: Callable[[], object]) -> Fault | None:
        number = next(self._numbers)
        began_s = now_s()
        token = step_signals.on_applied.set(on_applied)
        try:
            fault = await self._nemesis.inject(PlannedFault(f"w{number}", spec, 0, 0, f"{self._stream}/{number}"))
        finally:
            step_signals.on_applied.reset(token)
        if fault is not None:
            self._began_s[fault.id] = began_s
        return fault

    async def heal(self, fault: Fault | None, after_s: float = 0) -> None:
        if after_s:
            await asyncio.sleep(after_s)
        if fault is not None:
            await self._nemesis.heal(fault)
            began_s = self._began_s.pop(fault.id)
            if traits(fault.kind).effect is Effect.LOSES_PACKETS:
                self._on_cut(now_s() - began_s)

    async def last(self, spec: FaultSpec, seconds: float = 0) -> None:
        await self.heal(await self.inject(spec), seconds)
