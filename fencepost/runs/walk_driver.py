"""Connects a scenario's walk (`nemesis.walk`) with the run's events and its workload."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from checker.bounds import CALL_S
from checker.claims.waits import NO_FAILOVER as NO_FAILOVER
from checker.claims.waits import NO_RECOVERY, Wait
from checker.history import NEMESIS, Event
from fencepost.runs.results import judging
from fencepost.scenario import Scenario, adapters, fault_plan
from nemesis.nemesis import Nemesis
from nemesis.spec import FaultSpec
from nemesis.walk.service_watch import ServiceWatch
from nemesis.walk.walk import Terrain, Walk
from workloads.behaviours import steady
from workloads.behaviours.steady import FAULTS_CHANGE, FAULTS_OVER, LULL, ROLL_CALL, SURGE


class WalkDriver:
    """Runs the walk `spec`. All events of the run must go through `record`. `seats` are the nodes that clients call."""

    def __init__(self, scenario: Scenario, spec: FaultSpec, seats: Sequence[str], record: Callable[..., Event]) -> None:
        self._scenario = scenario
        self._spec = spec
        self._record = record
        self._watch = ServiceWatch(seats, scenario.workload.clients)

    def record(self, *fields: Any, **named: Any) -> Event:
        event = self._record(*fields, **named)
        self._watch.see(event)
        return event

    async def run(self, nemesis: Nemesis, signal: Callable[[str], object]) -> None:
        """Walk, and then tell the workload to end. `signal` passes it a signal."""
        scenario = self._scenario
        tiers = () if scenario.deployment is None else scenario.deployment.tiers
        promises = adapters.promises(scenario)
        # It waits past the checker's bounds, so that a service that it gives up on has violated one.
        terrain = Terrain(
            scenario.node_names(),
            failover_s=scenario.progress_ns / 1e9 + CALL_S,
            recovery_s=scenario.recovery_ns / 1e9 + CALL_S,
            commands=fault_plan.commands(scenario),
            other_services=[service for tier in tiers if tier.takes_faults for service in tier.services],
            fixed_quorum=promises is not None and promises.quorum == "fixed",
            has_leader=judging.fails_over(scenario.system) is not False,
        )

        walk = Walk(
            self._spec,
            scenario.seed,
            terrain,
            nemesis,
            self._watch,
            on_change=partial(signal, FAULTS_CHANGE),
            on_give_up=self._give_up,
            on_lull=lambda lull: signal(LULL if lull else SURGE),
        )
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(scenario.time_limit_ns / 1e9):
                if await walk.run() and scenario.workload.kind == steady.KIND:
                    await self._call_roll(signal, terrain.recovery_s)
        signal(FAULTS_OVER)

    async def _call_roll(self, signal: Callable[[str], object], within_s: float) -> None:
        """Give each client the time to get a lock. The workload ends once all have, which cancels this wait."""
        watch = self._watch
        since = watch.position
        signal(ROLL_CALL)
        await asyncio.sleep(within_s)
        if clients := watch.unserved_clients(since):
            nodes = sorted({watch.seats[client % len(watch.seats)] for client in clients})
            self._give_up(NO_RECOVERY, Wait(round(1000 * within_s), tuple(nodes), tuple(clients)).to_value())

    def _give_up(self, event: str, value: dict[str, object]) -> None:
        self._record(NEMESIS, "info", event, value=value)
