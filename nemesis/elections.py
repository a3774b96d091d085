"""Makes a chosen node the leader, without restarting it.

A service that can transfer its leadership is asked to. Any other is left no choice: the leader is cut off, with as many
nodes as a majority can spare. If another node wins, it is cut off in turn, with its other voters, before the first
group returns. Only the chosen node then has the latest term's log, so no other can win.

A deposed leader that returns still claims to lead, and followers may report no term that refutes it. Taking it for the
winner would swap the cuts before any election ends. So a winner has no earlier term than the last, and has lasted.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Collection, Sequence

from checker.faults.traits import Effect, traits
from cluster.places.base import Capability, Place
from nemesis import kinds
from nemesis.injector import Fault
from nemesis.nemesis import Nemesis
from nemesis.partition_shapes import majority
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from nemesis.targets import LEADER_POLL_S, Leader, ask_all, find_leader

#: The two elections above, and the return of the other nodes, which may cause a third.
ELECTIONS = 3
#: How long a leader must have lasted: to have written to its voters, or to have survived the return of the others.
STABLE_S = 1.0


def means(able: Collection[Capability]) -> list[str]:
    """Return the kinds of fault that are used, in that order. A paused node may catch up from its socket buffers."""
    outages = [kind for kind in (kinds.PARTITION, kinds.PAUSE) if kinds.needs(kind, {}) in able]
    return [*([kinds.TRANSFER] if Capability.MOVE_LEADERSHIP in able else []), *outages[:1]]


class Elections:
    """Steers elections with the kinds of fault in `means`. One takes the service `failover_s` at most."""

    def __init__(self, place: Place, nemesis: Nemesis, means: Sequence[str], failover_s: float) -> None:
        self._place = place
        self._nemesis = nemesis
        self._means = means
        self._failover_s = failover_s
        self._numbers = itertools.count(1)
        self._turn = asyncio.Lock()

    async def make_lead(self, node: str) -> None:
        """Return once the node leads, and these faults are healed. The caller limits the time."""
        async with self._turn:  # two at once would undo each other's work
            await self._steer(node)

    async def _steer(self, node: str) -> None:
        attempts = itertools.chain(self._means, itertools.repeat(self._means[-1]))
        leader = await self._leader(self._connected())
        while leader.node != node:
            if (kind := next(attempts)) == kinds.TRANSFER:
                await self._heal(await self._inject(kind, [node]))
            else:
                await self._relay(kind, node, leader)
            await asyncio.sleep(STABLE_S)
            leader = await self._leader(self._connected())

    async def _relay(self, kind: str, node: str, leader: Leader) -> None:
        voters = [status.id for status in await ask_all(self._place, self._connected())]
        spare = max(1, len(voters) - majority(len(self._place.nodes)))
        others = [voter for voter in voters if voter != node]
        fault: Fault | None = None
        with contextlib.suppress(TimeoutError):  # no majority is left; the next election comes with the healing
            while leader.node != node:
                out = [leader.node, *(other for other in others if other != leader.node)][:spare]
                others.sort(key=out.__contains__)
                previous, fault = fault, await self._inject(kind, out)
                await self._heal(previous)
                async with asyncio.timeout(self._failover_s + STABLE_S):
                    leader = await self._winner([voter for voter in voters if voter not in out], leader.term)
        await self._heal(fault)

    async def _winner(self, among: Sequence[str], term_min: int) -> Leader:
        """Return the node that leads these, once it has done so for `STABLE_S`."""
        earlier = None
        while (leader := await self._leader(among, term_min)).node != earlier:
            earlier = leader.node
            await asyncio.sleep(STABLE_S)
        return leader

    def _connected(self) -> list[str]:
        """Return the nodes that no fault isolates. An isolated one may still claim to lead."""
        cuts = [
            active.fault for active in self._nemesis.active if traits(active.fault.kind).effect is Effect.LOSES_PACKETS
        ]
        spares = self._nemesis.replacement.spares
        return [node for node in self._place.nodes if all(spares(fault, node) for fault in cuts)]

    async def _leader(self, among: Sequence[str], term_min: int = 0) -> Leader:
        while (found := await find_leader(self._place, among)) is None or found.term < term_min:
            await asyncio.sleep(LEADER_POLL_S)
        return found

    async def _inject(self, kind: str, nodes: Sequence[str]) -> Fault | None:
        name = f"e{next(self._numbers)}"
        return await self._nemesis.inject(PlannedFault(name, FaultSpec(kind, tuple(nodes)), 0, 0, name))

    async def _heal(self, fault: Fault | None) -> None:
        if fault is not None:
            await self._nemesis.heal(fault)
