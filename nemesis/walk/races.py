"""Runs races, step by step. A race demands no service: the walk then waits for recovery, and reads the keys back."""

from __future__ import annotations

import asyncio
import itertools
import random
from collections.abc import Collection

from nemesis.injector import Fault
from nemesis.kinds import CLOCK, DELAY, DISK_SLOW, DISK_STALL, KILL, PARTITION, POWER_CUT
from nemesis.partition_shapes import minority
from nemesis.spec import FaultSpec
from nemesis.walk import moves
from nemesis.walk import race_steps as do
from nemesis.walk.injections import Injections, now_s
from nemesis.walk.load import FULL_RATE, LOW_RATE, MANY_GRANTS, QUIET_RATE, Floods, Load
from nemesis.walk.move_names import race_of
from nemesis.walk.race_scripts import MEASURING, NEEDS, SCRIPTS
from nemesis.walk.race_steps import Race, Step
from nemesis.walk.service_waits import Terrain
from nemesis.walk.service_watch import ServiceWatch
from nemesis.walk.steps import ARRIVAL_S

#: The probes of a longer delay would not end within the nemesis's budget.
DELAY_MS_MAX = 2500
#: A few round trips of that delay.
WAIT_S_MAX = 5 * DELAY_MS_MAX / 1000
#: More writes than all other clients can have waiting for a new leader.
FLOOD_CALLS = 48
#: Enough for a snapshot, if a service is set up to take them often.
LOADED_S = 4


class Races:
    """Leaves out the faults whose kind is not `named`."""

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
        #: Of the current race: the nodes of each role, those that get no writes, the active faults, and when the
        #: latest began.
        self._roles: dict[str, tuple[str, ...]] = {}
        self._hushed: set[str] = set()
        self._active: dict[Step, Fault] = {}
        self._struck_s = 0.0
        #: The history position at which the latest wait for a cue began.
        self._awaited_since = 0

    def deck(self) -> list[str]:
        """Return the scripts in their order. Even a short walk measures an election, and then restarts all nodes."""
        names = list(SCRIPTS)
        names[2:] = self._draws.sample(names[2:], len(names) - 2)
        return [name for name in names if NEEDS[name].issubset(self._named)]

    def lead_in(self, repeated: Collection[str]) -> list[str]:
        """Return the race that measures an election, if the timing of one of these moves depends on that."""
        is_timed = any(do.is_timed(race_of(move)) for move in repeated)
        return [MEASURING] if is_timed and PARTITION in self._named else []

    async def run(self, race: Race, leader: str) -> str | None:
        """Run a race, and heal its faults unless it raises. Return the last node that it hit alone."""
        await self._prepare(race, leader)
        steps = list(race)
        while steps:
            step = steps.pop(0)
            if step.is_fault:
                calls = list(itertools.takewhile(lambda later: later.verb in do.PROMPT_CALLS, steps))
                del steps[: len(calls)]
                await self._strike(step, calls)
            else:
                await self._take(step)
            if not steps and step.verb == do.AWAIT and self._terrain.asks_deposed:
                await self._ask_survivors()
            if race is SCRIPTS[MEASURING] and step == Step(do.AWAIT, do.SUCCESSOR):
                self._election_s = now_s() - self._struck_s
        latest_first = list(reversed(self._active))
        # No node can restart on a stalled disk.
        for fault in sorted(latest_first, key=lambda step: step.verb != DISK_STALL):
            await self._end(fault)
            await self._await_next_leader(self._roles[fault.argument])
        self._floods.ebb(leader)
        alone = [self._roles[step.argument][0] for step in do.faults_of(race) if step.argument in do.SINGLE]
        return alone[-1] if alone else None

    async def _prepare(self, race: Race, leader: str) -> None:
        others = self._others(leader)
        self._hushed = set()
        self._roles = {do.LEADER: (leader,), do.OTHERS: others, do.ALL: tuple(self._terrain.nodes)}
        if any(step.argument == do.FOLLOWER for step in race):
            self._roles[do.FOLLOWER] = (self._draws.choice(others),)
        if Step(do.AWAIT, do.SNAPSHOT) in race:
            await self._faults.end_lasting(DISK_SLOW, DELAY)  # the writes would take several times as long
        if Step(do.FLOOD, do.LEADER) in race:
            await self._floods.ready(leader)

    async def _take(self, step: Step) -> None:
        if step.ends:
            await self._end(step._replace(ends=False))
        elif step.verb == do.WAIT:
            await asyncio.sleep(self._seconds(step.argument))
        elif step.verb == do.AWAIT:
            await self._await(step.argument)
        elif step.verb == do.DRAIN:
            await self._drain(self._roles[step.argument])
        elif step.verb == do.PROMOTE:  # a return may have caused an election
            await self.promote(self._roles[step.argument][0], self._watch.leader or self._roles[do.LEADER][0])
        else:
            self._call(step)

    # Faults

    async def _strike(self, step: Step, calls: list[Step]) -> None:
        def send() -> None:
            while calls:
                self._call(calls.pop(0))

        self._struck_s = now_s()
        if step.verb in self._named:
            fault = await self._faults.inject(self._spec(step.verb, self._roles[step.argument]), send)
            if fault is not None:
                self._active[step] = fault
        send()  # not every kind of fault says when it is applied

    def _spec(self, kind: str, nodes: tuple[str, ...]) -> FaultSpec:
        if kind in (KILL, POWER_CUT):
            return moves.crash(kind, nodes)
        if kind == PARTITION:
            return moves.prompt(moves.draw(kind, nodes, self._draws))
        if kind == CLOCK:
            return moves.draw(kind, nodes, self._draws, jump=moves.JUMP_NS)
        if kind == DELAY:
            longest_ms = min(DELAY_MS_MAX, round(800 * self._election_s))
            return moves.draw(kind, nodes, self._draws, delay=(longest_ms // 3, longest_ms))
        return FaultSpec(kind, nodes)

    async def _end(self, step: Step) -> None:
        if step.verb in do.OUTAGES:
            for node in self._roles[step.argument]:
                self._floods.ebb(node)
        await self._faults.heal(self._active.pop(step, None))

    async def _await_next_leader(self, nodes: Collection[str]) -> None:
        """Let reads at these nodes wait for the next leader, which may answer them before it has caught up."""
        self._load.recheck(nodes)
        await asyncio.sleep(ARRIVAL_S)

    async def promote(self, heir: str, leader: str) -> None:
        """Make a node lead: its rivals miss a write, and then the leader crashes."""
        if leader == heir:
            return
        followers = tuple(node for node in self._others(leader) if node != heir)
        rivals = followers[: minority(len(self._terrain.nodes))]
        absence = await self._faults.inject(moves.crash(KILL, rivals))
        await self._watch.any_serves(rivals, self._patience_s)
        crash = await self._faults.inject(moves.crash(KILL, (leader,)))
        await self._faults.heal(absence)
        await self._successor(leader, self._patience_s)
        await self._faults.heal(crash)
        await self._await_next_leader([leader])

    # Calls

    def _call(self, step: Step) -> None:
        nodes = self._roles.get(step.argument, ())
        if step.verb == do.HURRY:
            self._load.hurry(nodes)
        elif step.verb == do.RUSH:
            self._load.rush(nodes[0])
        elif step.verb == do.FLOOD:
            self._floods.send(nodes[0], FLOOD_CALLS)
        elif step.verb == do.CHECK:
            self._load.recheck(nodes)
        elif step.argument == do.FULL:
            self._load.burst(FULL_RATE)
        else:
            self._load.set_rate(QUIET_RATE if step.argument == do.QUIET else LOW_RATE)

    async def _ask_survivors(self) -> None:
        """Let the nodes that serve answer for earlier keys. One that returns may repair their damage, or stop them."""
        away = self._nodes_with(do.OUTAGES)
        if away and (serving := self._watch.serving_nodes(self._awaited_since, away)):
            self._load.read_back(serving)
            await self._watch.until(lambda: not self._load.is_reading, self._election_s)

    async def _drain(self, nodes: Collection[str]) -> None:
        """Let the writes at these nodes end. Their next grants are kept."""
        self._hush(nodes)
        await self._watch.until(lambda: all(map(self._watch.is_idle, nodes)), self._election_s)
        self._load.burst(LOW_RATE)
        self._load.set_rate(QUIET_RATE)

    def _hush(self, nodes: Collection[str]) -> None:
        self._hushed = set(nodes)
        self._load.hush(self._hushed)

    # Cues

    def _seconds(self, time: str) -> float:
        parts = do.TIME.fullmatch(time)
        assert parts is not None
        amount = self._draws.uniform(int(parts["low"]), int(parts["high"])) if parts["high"] else int(parts["low"])
        unit_s = self._election_s / 100 if parts["unit"] == "%" else 1 / 1000
        return min(WAIT_S_MAX, amount * unit_s)

    async def _await(self, cue: str) -> None:
        away, self._awaited_since = self._nodes_with(do.OUTAGES), self._watch.position
        self._hush(self._hushed & away)  # a cue is the answer to a write
        if cue == do.SNAPSHOT:
            await asyncio.gather(self._watch.await_grants(2 * MANY_GRANTS, 2 * LOADED_S), asyncio.sleep(LOADED_S))
        elif cue == do.SERVICE:
            await self._watch.all_serve(away, self._within_s(away))
        elif cue == do.GRANT:
            await self._watch.any_serves(away, self._within_s(away))
        else:
            (leader,) = self._roles[do.LEADER]
            successor = await self._successor(leader, self._within_s(away))
            self._roles[do.SUCCESSOR] = (successor,)
            self._roles[do.VOTERS] = tuple(node for node in self._others(leader) if node != successor)

    def _within_s(self, away: set[str]) -> float:
        """Return how long to wait for service. Unless a healthy majority is left, it may rightly not come."""
        is_owed = self._nodes_with(do.FAULTS) == away and len(away) <= minority(len(self._terrain.nodes))
        return self._patience_s if is_owed else min(self._patience_s, 4 * self._election_s)

    def _nodes_with(self, kinds: Collection[str]) -> set[str]:
        return {node for step in self._active if step.verb in kinds for node in self._roles[step.argument]}

    async def _successor(self, leader: str, within_s: float) -> str:
        """Wait until another node leads or serves. Return the new leader, or a guess."""
        watch, others = self._watch, self._others(leader)
        self._hush([leader])
        await watch.any_serves([leader], within_s, or_leads=True)
        return watch.leader if watch.leader in others else self._draws.choice(others)

    def _others(self, leader: str) -> tuple[str, ...]:
        return tuple(node for node in self._terrain.nodes if node != leader)
