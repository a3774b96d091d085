"""Plays the relay (`workloads.lock_relay`), and pauses the holders for which it asks."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from nemesis import kinds
from nemesis.faults.clients import client_name
from nemesis.nemesis import Nemesis
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from workloads.interpreter import Interpreter
from workloads.lock_relay import Condition, LockRelay, RelayPlan

PHASE = "rules"


class RelayPhase:
    """`nemesis` is not that of the scenario: a replay plays the relay again, and must not list its pause as well."""

    def __init__(self, plan: RelayPlan, clients: Interpreter, nemesis: Nemesis) -> None:
        self._plan = plan
        self._clients = clients
        self._nemesis = nemesis
        self._tasks = asyncio.TaskGroup()

    async def run(self) -> None:
        await self._nemesis.run(self._play)

    async def _play(self) -> None:
        async with self._tasks:
            await self._clients.run(LockRelay(self._plan, self))

    def pause(self, threads: Sequence[int]) -> Condition:
        spec = FaultSpec(kinds.CLIENT_PAUSE, tuple(map(client_name, threads)), for_ns=self._plan.round_ns_max)
        planned = PlannedFault("f0", spec, 0, spec.for_ns, PHASE)  # the scenario's faults count from f1
        return self._tasks.create_task(self._nemesis.inject(planned)).done

    def resume(self) -> Condition:
        return self._tasks.create_task(self._nemesis.heal_all()).done
