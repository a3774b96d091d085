"""Walks from one set of faulted nodes to the next, as fast as the cluster keeps serving.

Faults on a timer either leave a fast service idle, or keep a slow one from ever serving, and a fault that meets no
request shows nothing. So each step waits for what the clients see:

1. A fault lasts until the other nodes have granted a lock, and have answered for recent keys. Some end sooner, at a
   random moment of the election. Such moments scale with the failovers and recoveries that the walk has seen.
2. The next follows once every node grants locks again. Some come sooner, while a node is catching up.
3. In a *relay*, the next node goes as the last one returns. After X, Y and Z in turn, only X has the latest writes, so
   the node that was hit first must lead and update Y. Whatever its fault did to it then reaches the clients. From then
   on, every turn of a three-node cluster hits the leader, even without a probe. So one failover interrupts writes,
   returns a deposed leader to an election that it must not win, and makes a node that has just recovered answer.
4. In some turns, the remaining nodes restart, so that they meet the deposed leader with only what they have stored.
5. With five nodes or more, one may stay out for many steps.
6. The load is highest just before a fault. While nodes return it mostly drops, in a *lull*: they start sooner, need no
   snapshot that would erase their damage, and leave CPU to other clusters.

The walk's gait says how often each of these happens. Every wait that it gives up is recorded, and
`checker.claims.outages` judges those events. A service that does not come back ends the walk, with everything healed.
So does the exit of a node, after which the others must still serve.
"""

from __future__ import annotations

import asyncio
import itertools
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from checker.claims.waits import NO_FAILOVER, NO_RECOVERY, NO_SERVICE, Wait
from checker.faults.traits import Effect, traits
from nemesis import kinds
from nemesis.injector import Fault
from nemesis.nemesis import Nemesis
from nemesis.partition_shapes import majority, minority
from nemesis.schedule import PlannedFault
from nemesis.spec import SHAPES, FaultSpec
from nemesis.walk import moves
from nemesis.walk.gaits import GAITS
from nemesis.walk.moves import MOVES, Part
from nemesis.walk.service_watch import ServiceWatch

#: The longest pause between two actions. It varies where in a node's batches, timers and snapshots a fault falls.
PAUSE_S = 0.5
#: How long to wait for service where a correct cluster may have none, unless this one has needed longer for a failover.
BRIEF_S = 4.0
#: The most acquires that a new leader gets to answer before that pause.
ANSWERS_MAX = 40
#: A slow disk takes no second fault, and a kill there would lose even the unsynced files of the node's set-up.
WITH_SLOW_DISKS = (kinds.POWER_CUT, kinds.PARTITION, kinds.PAUSE)
#: Partitions that leave some route between all nodes.
PARTIAL_SHAPES = ("one-way", "bridge", "majorities-ring")


@dataclass(frozen=True, slots=True)
class Terrain:
    """What a walk may act on, and the seconds that the service may take to fail over and to recover."""

    nodes: Sequence[str]
    failover_s: float
    recovery_s: float
    commands: Sequence[str] = ()
    other_services: Sequence[str] = ()
    #: Whether any majority is known to suffice. Some services need a majority of the nodes that last served together.
    fixed_quorum: bool = False
    #: Whether one node may lead the others. Independent servers are all alike.
    has_leader: bool = True


class Walk:
    """Runs one `random` fault with `pace: cluster`.

    `on_change` is called before each fault and each healing, and `on_give_up` with the name and the value of the event
    for a wait that has run out. `on_lull` is told whether there is a lull.
    """

    def __init__(
        self,
        spec: FaultSpec,
        seed: int,
        terrain: Terrain,
        nemesis: Nemesis,
        watch: ServiceWatch,
        on_change: Callable[[], object],
        on_give_up: Callable[[str, dict[str, object]], object] = lambda *_: None,
        on_lull: Callable[[bool], object] = lambda _: None,
    ) -> None:
        self._spec = spec
        self._terrain = terrain
        self._nemesis = nemesis
        self._watch = watch
        self._on_change = on_change
        self._on_give_up = on_give_up
        self._on_lull = on_lull
        self._steps_name = str(dict(spec.options).get("steps", kinds.MIXED))
        self._gait = GAITS[self._steps_name]
        self._stream = f"{seed}/walk"
        self._draws = random.Random(self._stream)
        self._numbers = itertools.count(1)
        #: The nodes that steps may hit, starting with the one that has gone longest without a fault.
        self._queue = list(terrain.nodes)
        self._draws.shuffle(self._queue)
        #: When the current steps end, on the event loop's clock, and the longest that a failover has taken.
        self._end_s = 0.0
        self._failover_s = BRIEF_S / 2
        #: The longest that healed nodes have taken to serve again.
        self._rejoin_s = BRIEF_S
        #: The kinds that have not been drawn yet, and the nodes of which one must be lost to measure a failover.
        self._unused = set(spec.named_kinds)
        measures = self._steps_name == kinds.FAILOVERS and any(MOVES[kind].part is Part.OUTAGE for kind in self._unused)
        self._may_lead = set(terrain.nodes if measures and terrain.has_leader else ())
        #: When each active fault that drops packets began, and until when connections may stay silent after one.
        self._began_s: dict[str, float] = {}
        self._silent_until_s = 0.0
        #: The tasks that heal the latest background fault, and the latest that has slowed the disks.
        self._background: asyncio.Task[None] | None = None
        self._slow_disks: asyncio.Task[None] | None = None
        self._tasks = asyncio.TaskGroup()

    @property
    def _brief_s(self) -> float:
        return max(BRIEF_S, 1.5 * self._failover_s)

    async def run(self) -> bool:
        """Walk for the fault's duration, and then wait until every node serves again. Return whether all do."""
        time = asyncio.get_running_loop().time
        await asyncio.sleep((self._spec.at_ns or 0) / 1e9)
        serving = await self._recovered()
        duration_s = self._spec.for_ns / 1e9
        end_s = time() + duration_s
        async with self._tasks:
            if serving and minority(len(self._queue)) > 1 and self._chance(self._gait.absent):
                serving = await self._steps_without_one(end_s - duration_s / 3)
            if serving:
                serving = await self._steps(end_s)
        serving = serving and await self._recovered()
        if self._watch.exited:
            await self._await_survivors()
        return serving

    async def _await_survivors(self) -> None:
        """Wait for the nodes that have not exited, for as long as they are a majority. They may need an election."""
        nodes, gone = self._terrain.nodes, set[str]()
        while gone != self._watch.exited:
            gone = set(self._watch.exited)
            if len(set(nodes) - gone) >= majority(len(nodes)):
                await self._all_serve(gone, max(self._terrain.recovery_s, self._terrain.failover_s))

    async def _steps_without_one(self, end_s: float) -> bool:
        if (kind := self._kind(Part.OUTAGE)) is None:
            return True
        node = self._queue.pop(0)
        fault = await self._inject(moves.draw(kind, (node,), self._draws))
        serving = await self._recovered(self._terrain.failover_s) and await self._steps(end_s)
        await self._heal(fault)
        self._queue.append(node)
        return serving

    async def _steps(self, end_s: float) -> bool:
        """Take steps until `end_s` on the event loop's clock. Return False if the service did not come back."""
        self._end_s = end_s
        settled = True
        while asyncio.get_running_loop().time() < end_s or self._may_lead:
            await self._pause()
            await self._step(settled=settled)
            # Never twice in a row, or the service might not serve at all.
            if settled and self._chance(self._gait.hasty):
                settled = False
                await self._watch.all_serve(self._out(), self._draws.uniform(0, self._rejoin_s / 2))
            elif await self._recovered():
                settled = True
            else:
                return False
        return True

    async def _step(self, *, settled: bool) -> None:
        await self._start_background(self._out())
        node = self._victim()
        kind = self._kind(Part.OUTAGE) if self._may_lead else self._kind(Part.OUTAGE, Part.HINDRANCE)
        self._may_lead = set() if node == self._watch.leader else self._may_lead - {node}
        async with asyncio.TaskGroup() as group:
            if (operation := self._operation(node)) is not None:
                group.create_task(self._last(operation, 0))
                await self._pause()
            if kind is None:
                return
            fault = await self._inject(self._aimed(kind, node))
        if fault is None:
            return
        served = await self._outlast(fault, settled=settled)
        if served and self._is_clean_outage(fault) and self._chance(self._gait.relay):
            await self._relay(fault)
        else:
            await self._heal(fault)

    async def _outlast(self, fault: Fault, *, settled: bool) -> bool:
        """Wait while the fault lasts. Return whether the other nodes have served meanwhile."""
        out = self._out(fault)
        left = [node for node in self._terrain.nodes if node not in out]
        cut_short = MOVES[fault.kind].part is Part.OUTAGE and self._chance(self._gait.cut_short)
        if len(left) < majority(len(self._terrain.nodes)) or cut_short:
            # A restart itself lasts into the election, and a brief one leaves time for more.
            await self._pause(self._draws.choice((0, PAUSE_S)) if _is_crash(fault.kind) else self._failover_s)
            return False
        must_serve = (settled or self._terrain.fixed_quorum) and self._is_clean_outage(fault)
        time = asyncio.get_running_loop().time
        began_s = time()
        served = await (self._fails_over(fault) if must_serve else self._others_serve(fault, self._brief_s))
        if served and must_serve:
            self._failover_s = max(self._failover_s, time() - began_s)
        await (self._let_answer() if self._is_clean_outage(fault) else self._pause(BRIEF_S))
        return served

    async def _let_answer(self) -> None:
        """Let the nodes that serve answer for recent keys, while the one that is out falls behind."""
        self._on_lull(False)
        await self._watch.await_acquires(self._draws.randint(0, ANSWERS_MAX), BRIEF_S)
        # Mostly it misses a few writes. Sometimes it misses so many that it needs a snapshot, or leases end.
        await self._pause(BRIEF_S if self._chance(0.15) else PAUSE_S)

    async def _fails_over(self, fault: Fault) -> bool:
        """Return whether the nodes outside the fault serve, as they must."""
        return await self._others_serve(fault, self._terrain.failover_s, NO_FAILOVER)

    async def _others_serve(self, fault: Fault, within_s: float, otherwise: str = NO_SERVICE) -> bool:
        served = await self._watch.any_serves(self._out(fault), within_s)
        if not served:
            self._give_up(otherwise, Wait(round(1000 * within_s), fault.targets, kind=fault.kind), self._out(fault))
        return served and not self._watch.exited

    def _give_up(self, event: str, wait: Wait, out: set[str]) -> None:
        if self._watch.exited <= out:  # otherwise an exit has cut the wait short
            self._on_give_up(event, wait.to_value())

    async def _crash_others(self, out: set[str]) -> None:
        """Crash and restart one or all of the nodes that are not out."""
        crashes = list(filter(_is_crash, self._spec.named_kinds))
        others = tuple(node for node in self._queue if node not in out)
        if crashes and others:
            order = list(self._queue)
            victims = others[:1] if self._chance(0.5) else others
            await self._last(moves.draw(self._draws.choice(crashes), victims, self._draws), 0)
            self._queue = order  # they still have the latest writes, so they go next

    async def _regrouped(self, fault: Fault) -> bool:
        """Return whether the nodes outside the fault serve, some of which have only just returned."""
        if self._terrain.fixed_quorum:
            served = await self._fails_over(fault)
        else:  # they may rightly never serve, so their silence must stay within bounds
            patience_s = min(self._terrain.failover_s / 2, self._brief_s + self._rejoin_s)
            served = await self._others_serve(fault, patience_s)
        if served and len(self._queue) - 1 > majority(len(self._terrain.nodes)):  # that did not need the returning node
            await self._watch.all_serve(self._out(fault), self._rejoin_s)
        await self._let_answer()
        return served

    async def _relay(self, first: Fault) -> None:
        """Take further nodes away in turn, until the first has had to lead or for longer, and heal them all."""
        time = asyncio.get_running_loop().time
        fault = first
        turns = 2
        while turns > 0 or (time() < self._end_s and self._chance(self._gait.relay)):
            turns -= 1
            if (following := await self._hand_over(fault)) is None:
                return
            fault = following
            if not await self._regrouped(fault):
                break
        await self._heal(fault)

    async def _hand_over(self, previous: Fault) -> Fault | None:
        """Take the next node of a relay away, let the previous one return, and return the new fault."""
        await self._start_background(self._out(previous))
        leader = self._watch.leader
        if leader not in previous.targets and self._chance(self._gait.leader):
            self._queue.sort(key=lambda node: node != leader)
        spec = moves.draw(self._kind(Part.OUTAGE) or previous.kind, (self._queue[0],), self._draws)
        # Before the healing, or this node could still update the one that returns.
        fault = await self._inject(spec)
        if self._chance(self._gait.regroup):
            await self._crash_others(self._out(previous) | self._out(fault))
        await self._heal(previous)
        return fault

    def _victim(self) -> str:
        other = self._draws.choice([node for node in self._queue if node in self._may_lead] or self._queue)
        leader = self._watch.leader
        return leader if self._chance(self._gait.leader) and leader is not None and leader in self._queue else other

    def _aimed(self, kind: str, node: str) -> FaultSpec:
        """Return the fault of a step: mostly on this node alone."""
        draws = self._draws
        count = len(self._terrain.nodes)
        spec = moves.draw(kind, (node,), draws)
        if self._steps_name == kinds.FAILOVERS:
            return spec
        if kind in (kinds.KILL, kinds.PAUSE) and self._terrain.other_services and self._chance(0.2):
            return replace(spec, target=(draws.choice(self._terrain.other_services),))
        if MOVES[kind].several and self._chance(self._gait.wide):
            size = count if self._chance(self._gait.total) else draws.choice((max(2, minority(count)), majority(count)))
            others = [other for other in self._queue if other != node]
            return replace(spec, target=(node, *others[: size - 1]))
        if kind == kinds.PARTITION and self._chance(self._gait.wide):
            shape = draws.choice([name for name in PARTIAL_SHAPES if SHAPES[name].nodes_min <= count])
            return replace(spec, shape=shape, target=spec.target if SHAPES[shape].targets else None)
        return spec

    def _operation(self, node: str) -> FaultSpec | None:
        kind = self._kind(Part.OPERATION)
        if kind is None or self._chance(0.3):
            return None
        if kind != kinds.COMMAND:
            return moves.draw(kind, (node,), self._draws)
        return moves.draw(kind, (node,), self._draws, name=self._draws.choice(self._terrain.commands))

    async def _start_background(self, out: set[str]) -> None:
        """Let a background fault take effect before the step's own fault can take its node away."""
        kind = self._kind(Part.BACKGROUND)
        if kind is None or not (self._background is None or self._background.done()):
            return
        nodes = tuple(node for node in self._queue if node not in out)
        if not MOVES[kind].several:
            nodes = nodes[:1] if (victim := self._victim()) in out else (victim,)
        fault = await self._inject(moves.draw(kind, nodes, self._draws))
        self._background = self._tasks.create_task(self._heal_after(fault, self._draws.uniform(1, self._brief_s)))
        if kind == kinds.DISK_SLOW:
            self._slow_disks = self._background
        await self._pause(2 * PAUSE_S)

    async def _last(self, spec: FaultSpec, seconds: float) -> None:
        await self._heal_after(await self._inject(spec), seconds)

    async def _heal_after(self, fault: Fault | None, seconds: float) -> None:
        await asyncio.sleep(seconds)
        await self._heal(fault)

    async def _inject(self, spec: FaultSpec) -> Fault | None:
        if self._slow_disks is not None and spec.fault not in WITH_SLOW_DISKS:
            await self._slow_disks
        number = next(self._numbers)
        began_s = asyncio.get_running_loop().time()
        self._on_change()
        fault = await self._nemesis.inject(PlannedFault(f"w{number}", spec, 0, 0, f"{self._stream}/{number}"))
        if fault is not None and traits(fault.kind).effect is Effect.LOSES_PACKETS:
            self._began_s[fault.id] = began_s
        if fault is not None and MOVES[fault.kind].part is Part.OUTAGE:
            self._queue.sort(key=lambda node: node in fault.targets)
        return fault

    async def _heal(self, fault: Fault | None) -> None:
        if fault is not None:
            self._on_change()
            is_slow = self._rejoin_s > BRIEF_S  # its nodes would take several times as long under load
            if MOVES[fault.kind].part is Part.OUTAGE and (is_slow or self._chance(self._gait.lull)):
                self._on_lull(True)
            await self._nemesis.heal(fault)
            # TCP doubles its pauses, so a connection may stay silent for as long again as it was cut.
            now_s = asyncio.get_running_loop().time()
            self._silent_until_s = max(self._silent_until_s, 2 * now_s - self._began_s.pop(fault.id, now_s))

    async def _recovered(self, failover_s: float = 0) -> bool:
        """Return whether all nodes serve again in time, apart from one that stays out."""
        served = await self._all_serve(self._out(), max(self._terrain.recovery_s, failover_s))
        return served and not self._watch.exited

    async def _all_serve(self, out: set[str], within_s: float) -> bool:
        time = asyncio.get_running_loop().time
        began_s = time()
        since = self._watch.position
        within_s += max(0, self._silent_until_s - began_s)
        served = await self._watch.all_serve(out, within_s)
        if not served:
            silent = tuple(self._watch.silent_nodes(since, out))
            self._give_up(NO_RECOVERY, Wait(round(1000 * within_s), silent, without=tuple(sorted(out))), out)
        self._rejoin_s = max(self._rejoin_s, time() - began_s)
        return served

    def _out(self, fault: Fault | None = None) -> set[str]:
        """Return the node that stays out, if any, and the fault's targets."""
        absent = set(self._terrain.nodes) - set(self._queue)
        return absent if fault is None else absent.union(fault.targets)

    def _is_clean_outage(self, fault: Fault) -> bool:
        if fault.detail.get("shape") in PARTIAL_SHAPES or not set(fault.targets) <= set(self._terrain.nodes):
            return False
        return MOVES[fault.kind].part is Part.OUTAGE

    def _kind(self, *parts: Part) -> str | None:
        """Draw a kind with one of these parts. Each comes once before any is repeated, since steps may be few."""
        found = [kind for kind in self._spec.named_kinds if MOVES[kind].part in parts]
        if not found:
            return None
        found = [kind for kind in found if kind in self._unused] or found
        (kind,) = self._draws.choices(found, [MOVES[kind].weight for kind in found])
        self._unused.discard(kind)
        return kind

    def _chance(self, share: float) -> bool:
        return self._draws.random() < share

    async def _pause(self, longest_s: float = PAUSE_S) -> None:
        """Wait at full load for the next action."""
        self._on_lull(False)
        await asyncio.sleep(self._draws.uniform(0, longest_s))


def _is_crash(kind: str) -> bool:
    return kind in (kinds.KILL, kinds.POWER_CUT)
