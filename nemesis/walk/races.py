"""Short scripts that aim faults at the narrow moments of a replicated service. They know no protocol.

A moment that lasts a millisecond cannot be hit from outside. So each script first holds it open, with a stalled disk, a
cut or slow links, and takes its cue from what that shows. It begins on a whole cluster, and heals all its faults.
It demands no service meanwhile: the walk then waits for recovery, and reads the keys back.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator, Collection
from functools import partial

from nemesis.kinds import CLOCK, DELAY, DISK_SLOW, DISK_STALL, KILL, PARTITION, POWER_CUT, STALL, STOP
from nemesis.partition_shapes import minority
from nemesis.spec import FaultSpec
from nemesis.walk import moves
from nemesis.walk.injections import Injections, now_s
from nemesis.walk.load import FULL_RATE, LOW_RATE, MANY_GRANTS, QUIET_RATE, Floods, Load
from nemesis.walk.move_names import RACES
from nemesis.walk.service_waits import Terrain
from nemesis.walk.service_watch import ServiceWatch
from nemesis.walk.steps import ARRIVAL_S

#: The probes of a longer delay would not end within the nemesis's budget.
DELAY_MS_MAX = 2500
#: More writes than all other clients can have waiting for a new leader.
FLOOD_CALLS = 48
#: Enough for a snapshot, if a service is set up to take them often.
LOADED_S = 4


class Races:
    """Runs the scripts that need only the `named` kinds of fault."""

    def __init__(
        self,
        named: Collection[str],
        terrain: Terrain,
        faults: Injections,
        watch: ServiceWatch,
        load: Load,
        floods: Floods,
        draws: random.Random,
    ) -> None:
        self._terrain = terrain
        self._faults = faults
        self._watch = watch
        self._load = load
        self._floods = floods
        self._draws = draws
        self._named = named
        #: How long the others take to replace a leader, and for how long a race waits for that.
        self._election_s = 1.0
        self._patience_s = terrain.failover_s / 2

    def deck(self) -> list[str]:
        """Return the races in their order. Even a short walk measures an election, and then restarts all nodes."""
        races = list(RACES)
        races[2:] = self._draws.sample(races[2:], len(races) - 2)
        return [race for race in races if RACES[race].issubset(self._named)]

    def lead_in(self, repeated: Collection[str]) -> list[str]:
        """Return the race that measures an election, if the timing of one of these moves depends on that."""
        is_timed = not {"restart-voters", "delay-votes"}.isdisjoint(repeated)
        return ["depose-unawares"] if is_timed and PARTITION in self._named else []

    async def run(self, race: str, leader: str) -> None:
        """Run one of the `RACES`. Each is the method of its name."""
        await getattr(self, "_" + race.replace("-", "_"))(leader)

    async def _depose_unawares(self, leader: str) -> None:
        """The leader is replaced while it waits for its disk. It gets more calls before it notices, and returns."""
        await self._hush([leader])  # a client whose call hangs cannot make another
        stall = None
        if DISK_STALL in self._named:
            stall = await self._faults.inject(
                FaultSpec(DISK_STALL, (leader,)), partial(self._load.hurry, self._others(leader))
            )
        began_s = now_s()
        async with self._during(self._cut(leader)):
            await self._successor(leader)
            self._election_s = now_s() - began_s
            self._load.rush(leader)
            await asyncio.sleep(ARRIVAL_S)
            await self._faults.heal(stall)

    async def _restart_voters(self, leader: str) -> None:
        """The leader crashes, and so do the others during their election. They return with different votes."""
        self._load.set_rate(QUIET_RATE)  # a candidate with a shorter log gets no vote anyway
        first = await self._faults.inject(moves.crash(KILL, (leader,)))
        await asyncio.sleep(self._draws.uniform(0.25, 0.65) * self._election_s)
        async with self._during(moves.crash(KILL, self._others(leader))):
            await self._faults.heal(first)  # its first request for votes must meet the others, so nothing waits here
            self._load.recheck([leader])

    async def _crash_under_load(self, _leader: str) -> None:
        """All nodes crash after snapshots that were taken amid writes. Whichever leads next has restored one."""
        self._load.burst(FULL_RATE)
        await asyncio.sleep(LOADED_S)
        async with self._during(moves.crash(KILL, tuple(self._terrain.nodes))):
            self._load.set_rate(QUIET_RATE)

    async def _promote_straggler(self, leader: str) -> None:
        """A follower catches up by a snapshot. It then leads, because its rivals have missed a later write."""
        straggler = self._draws.choice(self._others(leader))
        await self._faults.end_lasting(DISK_SLOW, DELAY)  # the writes would take several times as long
        async with self._during(self._cut(straggler)):
            self._load.burst(FULL_RATE)
            await asyncio.gather(self._watch.await_grants(2 * MANY_GRANTS, 2 * LOADED_S), asyncio.sleep(LOADED_S))
            self._load.set_rate(LOW_RATE)
        await self._watch.all_serve((), self._patience_s)
        await self.promote(straggler, self._watch.leader or leader)  # its return may have caused an election

    async def promote(self, heir: str, leader: str) -> None:
        """Make a node lead: its rivals miss a write, and then the leader crashes."""
        if leader == heir:
            return
        followers = tuple(node for node in self._others(leader) if node != heir)
        rivals = followers[: minority(len(self._terrain.nodes))]
        absence = await self._faults.inject(moves.crash(KILL, rivals))
        await self._watch.any_serves(rivals, self._patience_s)
        async with self._during(moves.crash(KILL, (leader,))):
            await self._faults.heal(absence)
            await self._successor(leader)

    async def _lose_new_leader(self, leader: str) -> None:
        """The next leader is cut off after its first grant, and its voters restart.

        They then meet only the first leader, which has a longer but older log, and may believe that it still leads.
        """
        self._load.set_rate(QUIET_RATE)
        await self._floods.ready(leader)

        def write() -> None:
            self._load.rush(leader)
            self._floods.send(leader, FLOOD_CALLS)

        first = await self._faults.inject(self._cut(leader), write)
        await self._watch.any_serves([leader], self._patience_s)
        successor = await self._successor(leader)
        voters = tuple(node for node in self._others(leader) if node != successor)
        async with self._during(self._cut(successor)):
            async with self._during(moves.crash(KILL, voters)):
                self._floods.ebb(leader)
                await self._faults.heal(first)
            self._load.hush(())
            await self._watch.any_serves([successor], self._patience_s)

    async def _stop_under_load(self, leader: str) -> None:
        """The leader shuts down amid writes, some of which arrive while it hands over."""
        self._load.burst(FULL_RATE)
        await asyncio.sleep(ARRIVAL_S)
        async with self._during(FaultSpec(STOP, (leader,))):
            self._load.set_rate(LOW_RATE)

    async def _jump_clock(self, leader: str) -> None:
        await self._faults.last(moves.draw(CLOCK, (leader,), self._draws, jump=moves.JUMP_NS), 1)

    async def _crash_writing_followers(self, leader: str) -> None:
        """The followers lose power in a write, and elect a leader without the only node that has stored it."""
        followers = self._others(leader)
        await self._hush(self._terrain.nodes)  # only the first write reaches a stalled disk, and it must be a grant
        stall = await self._faults.inject(FaultSpec(DISK_STALL, followers), partial(self._load.rush, leader))
        await asyncio.sleep(ARRIVAL_S)
        async with self._during(moves.crash(KILL, (leader,))):
            async with self._during(moves.crash(POWER_CUT, followers)):
                await self._faults.heal(stall)
            await self._successor(leader)

    async def _delay_votes(self, _leader: str) -> None:
        """A round trip takes about as long as an election, so its answers arrive in the next one."""
        longest_ms = min(DELAY_MS_MAX, round(800 * self._election_s))
        delay = moves.draw(DELAY, tuple(self._terrain.nodes), self._draws, delay=(longest_ms // 3, longest_ms))
        await self._faults.last(delay, self._draws.uniform(3, 5) * longest_ms / 1000)

    async def _deliver_late(self, leader: str) -> None:
        """The leader's connections hang until new ones have carried later writes, and then deliver their data."""
        async with self._during(FaultSpec(STALL, (leader,))):
            self._load.rush(leader)
            await self._watch.all_serve((), 4 * self._election_s)

    @contextlib.asynccontextmanager
    async def _during(self, spec: FaultSpec) -> AsyncIterator[None]:
        """Keep a fault for the block. After an error, the nemesis heals it."""
        fault = await self._faults.inject(spec)
        yield
        await self._faults.heal(fault)
        if fault is not None:  # reads wait for the next leader, which may answer them before it has caught up
            self._load.recheck(fault.targets)
            await asyncio.sleep(ARRIVAL_S)

    async def _hush(self, nodes: Collection[str]) -> None:
        """Let the writes at these nodes end. Their next grants are kept."""
        self._load.hush(nodes)
        await self._watch.until(lambda: all(map(self._watch.is_idle, nodes)), self._election_s)
        self._load.burst(LOW_RATE)
        self._load.set_rate(QUIET_RATE)

    async def _successor(self, leader: str) -> str:
        """Wait until another node leads or serves. Return the new leader, or a guess."""
        watch, others = self._watch, self._others(leader)
        self._load.hush([leader])
        await watch.any_serves([leader], self._patience_s, or_leads=True)
        return watch.leader if watch.leader in others else self._draws.choice(others)

    def _others(self, leader: str) -> tuple[str, ...]:
        return tuple(node for node in self._terrain.nodes if node != leader)

    def _cut(self, node: str) -> FaultSpec:
        return moves.prompt(moves.draw(PARTITION, (node,), self._draws))
