"""A walk's waits for service. Each one that runs out is recorded, and `checker.service` judges those events.

A fresh cluster would lack the damage, and healing may hide it. So a stall is confirmed in place: the faults stay, the
load drops, and the wait is repeated.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field
from functools import partial

from msgspec.structs import replace

from checker.claims.waits import NO_FAILOVER, NO_RECOVERY, Wait
from checker.operations import LOST
from checker.promises import Promises
from nemesis.injector import Fault
from nemesis.partition_shapes import majority
from nemesis.walk.load import Load
from nemesis.walk.service_watch import ServiceWatch

#: The calls a second that only probe whether the service is back.
PROBE_RATE = 3


@dataclass(frozen=True, slots=True)
class Terrain:
    """What a walk may act on, and the seconds that the service may take to fail over and to recover."""

    nodes: Sequence[str]
    failover_s: float
    recovery_s: float
    commands: Sequence[str] = ()
    other_services: Sequence[str] = ()
    #: The lock's promise of that name. Some services need a majority of the nodes that last served together.
    quorum: str | None = None
    #: Whether one node may lead the others. Independent servers are all alike.
    has_leader: bool = True
    #: For how long a fault outlasts its failover, so that the leases of the holders at its node end.
    lease_s: float = 0
    #: Whether an outage may rightly end a lock, as it may end a session.
    outages_end_locks: bool = False
    #: Whether the run's events say which node leads.
    probes_leader: bool = False
    #: The members of the nodes' stores, and all services that the nodes depend on.
    stores: Sequence[str] = ()
    backends: Sequence[str] = ()
    promises: Promises = field(default_factory=Promises)
    #: Whether a renewal can choose its lease.
    renews_for_longer: bool = False
    #: Whether nodes answer for keys within a race: those that are left at its end, and a leader that it has replaced.
    asks_deposed: bool = False

    @property
    def has_fixed_leases(self) -> bool:
        """Whether a lock costs its client no connection, session or thread."""
        return self.promises.lease == "ends"


class ServiceWaits:
    """`record` is called with the name and the value of the event for a wait that has run out."""

    def __init__(
        self, terrain: Terrain, watch: ServiceWatch, load: Load, record: Callable[[str, dict[str, object]], object]
    ) -> None:
        self._terrain = terrain
        self._watch = watch
        self._load = load
        self._record = record
        #: Until when (s) connections may stay silent after a cut, on the event loop's clock.
        self._silent_until_s = 0.0

    def note_cut(self, lasted_s: float) -> None:
        """Allow for TCP, which doubles its pauses: a connection may stay silent for as long again as it was cut."""
        self._silent_until_s = max(self._silent_until_s, asyncio.get_running_loop().time() + lasted_s)

    def _backoff_s(self) -> float:
        return max(0, self._silent_until_s - asyncio.get_running_loop().time())

    async def fails_over(self, fault: Fault, out: Collection[str], *, after_swap: bool = False) -> bool:
        """Return whether the nodes that are not out serve in time. After a swap, one may not have rejoined yet."""
        wait = Wait(round(1000 * self._terrain.failover_s), fault.targets, kind=fault.kind, after_swap=after_swap)
        return await self._confirmed(NO_FAILOVER, wait, out, partial(self._watch.any_serves, out))

    async def calls_work(self, nodes: Sequence[str], out: Collection[str]) -> bool:
        """Return whether the calls on a grant work too at these nodes, which grant locks."""
        for call in (LOST, "renew", "release"):
            if self._watch.is_in_doubt(call, nodes):
                self._load.set_rate(PROBE_RATE)
                wait = Wait(round(1000 * self._terrain.recovery_s), tuple(nodes), call=call, without=tuple(sorted(out)))
                if not await self._confirmed(NO_RECOVERY, wait, out, partial(self._watch.call_works, call, nodes)):
                    return False
        return True

    async def recovered(self, out: Collection[str] = (), failover_s: float = 0) -> bool:
        """Return whether all nodes that are not out serve in time. The final phase confirms a failure."""
        since = self._watch.position
        within_s = max(self._terrain.recovery_s, failover_s) + self._backoff_s()
        served = await self._watch.all_serve(out, within_s)
        if not served:
            silent = tuple(self._watch.silent_nodes(since, out))
            self._give_up(NO_RECOVERY, Wait(round(1000 * within_s), silent, without=tuple(sorted(out))), out)
        return served

    async def await_survivors(self) -> None:
        """Wait for the nodes that have not exited, for as long as they are a majority. They may need an election."""
        nodes, gone = self._terrain.nodes, set[str]()
        while gone != self._watch.exited:
            gone = set(self._watch.exited)
            if len(set(nodes) - gone) >= majority(len(nodes)):
                await self.recovered(gone, self._terrain.failover_s)

    async def _confirmed(
        self, event: str, wait: Wait, out: Collection[str], works: Callable[[float], Awaitable[bool]]
    ) -> bool:
        if await works(wait.ms / 1000 + self._backoff_s()):
            return True
        self._give_up(event, wait, out)
        self._load.set_rate(PROBE_RATE)
        if not await works(wait.ms / 1000):
            self._give_up(event, replace(wait, again=True), out)
        return False

    def _give_up(self, event: str, wait: Wait, out: Collection[str]) -> None:
        if self._watch.exited.issubset(out):  # otherwise an exit has cut the wait short
            self._record(event, wait.to_value())
