"""Connects a scenario's walk (`nemesis.walk`) with the run's events and its workload."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from checker import Promises
from checker.bounds import GRACE_NS
from checker.claims.node_exits import EXIT
from checker.claims.waits import NO_FAILOVER as NO_FAILOVER
from checker.claims.waits import NO_RECOVERY, Wait
from checker.faults.exemptions import lifetime_ns
from checker.faults.traits import traits
from checker.history import NEMESIS, Event
from checker.service.duty import patience_s
from cluster import systems
from cluster.quantities import NS_PER_MS
from fencepost.runs.analysis import judging
from fencepost.runs.client_providers import ClientProvider
from fencepost.runs.floods import Floods
from fencepost.scenario import Scenario, adapters, fault_plan
from nemesis.nemesis import Nemesis
from nemesis.spec import FaultSpec
from nemesis.walk import handovers
from nemesis.walk.load import Load, OtherLoad
from nemesis.walk.move_names import MOVE
from nemesis.walk.service_waits import ServiceWaits, Terrain
from nemesis.walk.service_watch import ServiceWatch
from nemesis.walk.walk import Walk
from workloads.behaviours.steady import FAULTS_OVER, ORDERED, ROLL_CALL, Steady
from workloads.generators.generator import Generator

#: A fault does not wait for the end of a longer lease or session.
OUTLASTED_S_MAX = 30


class WalkDriver:
    """Runs the walk `spec`. All events of the run must go through `record`. `seats` are the nodes that clients call."""

    def __init__(self, scenario: Scenario, spec: FaultSpec, seats: Sequence[str], record: Callable[..., Event]) -> None:
        self._scenario = scenario
        self._promises = adapters.promises(scenario) or Promises()
        self._spec = spec
        self._record = record
        self._watch = ServiceWatch(seats, scenario.workload.clients)
        self._steady: Steady | None = None

    def direct(self, workload: Generator, earlier: Sequence[Event]) -> None:
        """Let the walk direct a workload that takes orders. Its ledger gets the keys that `earlier` calls released."""
        if isinstance(workload, Steady):
            self._steady = workload
            self._watch.hurry = workload.hurry
            workload.follow_walk(
                trusts_leases=self._promises.lease == "ends" and self._promises.permits == 1,
                # Their waiters would occupy the clients that a handover needs.
                plays_scripts=self._spec.given().get("steps") not in handovers.DECKS,
            )
            for event in earlier:
                if (event.f, event.type) == ("release", "ok") and event.key not in self._scenario.workload.key_names():
                    workload.ledger.note_free(str(event.key))

    def record(self, *fields: Any, **named: Any) -> Event:
        event = self._record(*fields, **named)
        self._watch.see(event)
        if self._steady is not None and event.process == NEMESIS:
            self._steady.ledger.note_crash(_crashed(event))
        return event

    async def run(self, nemesis: Nemesis, signal: Callable[[str], object], clients: ClientProvider) -> None:
        """Walk, and then tell the workload to end. `signal` passes it a signal."""
        scenario = self._scenario
        tiers = () if scenario.deployment is None else scenario.deployment.tiers
        promises = self._promises
        adapter = adapters.for_scenario(scenario)
        terrain = Terrain(
            scenario.node_names(),
            failover_s=patience_s(scenario.progress_ns / 1e9),
            recovery_s=patience_s(scenario.recovery_ns / 1e9),
            commands=fault_plan.commands(scenario),
            other_services=[service for tier in tiers if tier.takes_faults for service in tier.services],
            quorum=promises.quorum or scenario.quorum or _known_quorum(scenario),
            has_leader=judging.fails_over(scenario.system) is not False,
            lease_s=outlasted_s(scenario, promises),
            outages_end_locks=promises.lease in ("session", "renewed"),
            probes_leader=fault_plan.has_leader(scenario),
            stores=[member for store in scenario.stores() for member in store.services],
            backends=scenario.backends(),
            promises=promises,
            renews_for_longer=adapter is not None and adapter.renews_for_any_lease,
            asks_deposed=adapter is not None,  # a stored simulation keeps its history
        )
        calls = None if self._steady is None else self._steady.ordered
        if calls is not None:
            calls.wake = partial(signal, ORDERED)
        load: Load = self._steady or OtherLoad()
        waits = ServiceWaits(terrain, self._watch, load, self._give_up)
        with contextlib.suppress(TimeoutError):
            async with self._floods(clients) as floods, asyncio.timeout(scenario.time_limit_ns / 1e9):
                walk = Walk(
                    self._spec,
                    scenario.seed,
                    terrain,
                    nemesis,
                    self._watch,
                    load,
                    waits,
                    floods,
                    self._note_move,
                    calls,
                )
                if await walk.run() and self._steady is not None:
                    await self._call_roll(signal, terrain.recovery_s)
        signal(FAULTS_OVER)

    def _floods(self, clients: ClientProvider) -> contextlib.AbstractAsyncContextManager[Floods | None]:
        if clients.processes is None or not clients.flooders:
            return contextlib.nullcontext()
        return contextlib.aclosing(Floods(self._scenario, clients.processes, clients.flooders, self._record))

    async def _call_roll(self, signal: Callable[[str], object], within_s: float) -> None:
        """Give each client the time to get a lock. The workload ends once all have, which cancels this wait."""
        watch = self._watch
        since = watch.position
        signal(ROLL_CALL)
        await asyncio.sleep(within_s)
        if clients := watch.unserved_clients(since):
            nodes = sorted({watch.seats[client % len(watch.seats)] for client in clients})
            self._give_up(NO_RECOVERY, Wait(round(1000 * within_s), tuple(nodes), tuple(clients)).to_value())

    def _note_move(self, move: str) -> None:
        self._record(NEMESIS, "info", MOVE, value={MOVE: move})

    def _give_up(self, event: str, value: dict[str, object]) -> None:
        self._record(NEMESIS, "info", event, value=value)


def _known_quorum(scenario: Scenario) -> str | None:
    """Return "fixed" for a shipped server whose nodes are all alike, since none of those shrinks its quorum."""
    is_shipped = scenario.deployment is None and systems.is_shipped(scenario.system)
    return "fixed" if is_shipped and not fault_plan.roles(scenario) else None


def _crashed(event: Event) -> Sequence[str]:
    """Return the nodes whose process may have ended at an event of the nemesis."""
    value = event.value or {}
    if event.f == EXIT and "node" in value:
        return [value["node"]]
    return value.get("targets", ()) if "fault" in value and traits(event.f).may_end_process else ()


def outlasted_s(scenario: Scenario, promises: Promises) -> float:
    """Return the seconds after which a holder at an absent node has lost its lock; 0 if no fault waits for that."""
    spec = scenario.workload
    lifetime_s = lifetime_ns(promises, spec.lease_ms * NS_PER_MS) / 1e9
    can_expire = bool(spec.asks) or promises.lease in ("ends", "renewed")
    if can_expire and spec.hold_ms[1] > spec.lease_ms and lifetime_s <= OUTLASTED_S_MAX:
        return lifetime_s + GRACE_NS / 1e9
    return 0
