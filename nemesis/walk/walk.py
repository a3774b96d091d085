"""Walks from one topology straight to the next, as fast as the cluster keeps serving. Each topology is an *epoch*.

Faults on a timer let a cluster repair itself between them, so that a damaged node is rarely needed, and rarely leads.

1. The next node goes before the last one returns. Only a bare majority is left, so the node that has just returned is
   needed at once, and soon leads. Of five nodes two are away, and a random one of them returns.
2. The node that has gone longest without a fault has the latest writes. Without a probe, it is taken for the leader.
3. Clients write in a burst around each change, and little otherwise, since a snapshot would erase the damage.
4. An epoch lasts until the remaining nodes serve and have answered for earlier keys, unless it is dealt an early end.
5. A majority that needs a returning node may rightly not serve, unless its quorum is known to be fixed. The checker
   decides that. Healing could repair the damage, so the faults stay for as long as in any other stall.

A stall, a suspect key or the exit of a node ends the walk, with everything healed.
"""

from __future__ import annotations

import asyncio
import itertools
import random
import statistics
from collections.abc import Sequence
from dataclasses import replace

from checker.faults.traits import Effect, traits
from nemesis import kinds
from nemesis.faults.clients import client_name
from nemesis.injector import Fault
from nemesis.nemesis import Nemesis
from nemesis.partition_shapes import minority
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from nemesis.walk import moves
from nemesis.walk.decks import BRIDGE, DECKS, ISOLATED, Aim, End, dealt
from nemesis.walk.load import Load
from nemesis.walk.moves import MOVES, Part
from nemesis.walk.service_waits import ServiceWaits, Terrain
from nemesis.walk.service_watch import ServiceWatch

#: The longest pause between two actions. It varies where in a node's batches, timers and snapshots a fault falls.
PAUSE_S = 0.3
#: How long a fault lasts under which a correct cluster need not serve.
BRIEF_S = 4.0
#: The calls a second while nodes return, and at most.
LOW_RATE, FULL_RATE = 12, 5000
#: The grants after which an absent node may need a snapshot.
MANY_GRANTS = 130
#: A slow disk takes no second fault, and a kill there would lose even the unsynced files of the node's set-up.
WITH_SLOW_DISKS = (kinds.POWER_CUT, kinds.PARTITION, kinds.PAUSE)


def _now_s() -> float:
    return asyncio.get_running_loop().time()


class Walk:
    """Runs one `random` fault with `pace: cluster`. Each epoch returns whether the service has kept its promises."""

    def __init__(
        self,
        spec: FaultSpec,
        seed: int,
        terrain: Terrain,
        nemesis: Nemesis,
        watch: ServiceWatch,
        load: Load,
        waits: ServiceWaits,
    ) -> None:
        self._spec = spec
        self._terrain = terrain
        self._nemesis = nemesis
        self._watch = watch
        self._load = load
        self._waits = waits
        self._stream = f"{seed}/walk"
        draws = self._draws = random.Random(self._stream)
        self._numbers = itertools.count(1)
        steps = str(dict(spec.options).get("steps", kinds.MIXED))
        decks = DECKS[steps]
        self._aims, self._shapes = dealt(decks.aims, draws), dealt(decks.shapes, draws)
        self._restarts, self._ends = dealt(decks.restarts, draws), dealt(decks.ends, draws)
        self._bursts = dealt(decks.bursts, draws)
        self._away_max = minority(len(terrain.nodes))
        #: Which of the absent nodes returns. Peers back off for as long as one is away, so none may stay by chance.
        self._returns = dealt(range(self._away_max), draws)
        self._chains = decks.chain > 1 and terrain.quorum != "shrinks" and self._away_max > 0
        #: Whether each epoch continues a chain.
        self._links = (self._chains and epoch % decks.chain > 0 for epoch in itertools.count())
        #: The nodes, starting with the one that has gone longest without a fault.
        self._queue = draws.sample(terrain.nodes, len(terrain.nodes))
        #: The faults that keep nodes away, and the start of every active fault, by its ID.
        self._away: list[Fault] = []
        self._began_s: dict[str, float] = {}
        #: Whether every node that is not away has served since it returned, and how long each failover took.
        self._is_settled = False
        self._failovers_s: list[float] = []
        #: The nodes that lost power with their syncs held, and have not restarted since their recovery.
        self._interrupted: set[str] = set()
        #: The kinds that have not been drawn yet, and the nodes of which one must be lost to measure a failover.
        self._unused = set(spec.named_kinds)
        self._measures = steps == kinds.FAILOVERS and bool(moves.outages(spec.named_kinds))
        self._may_lead = set(terrain.nodes if self._measures and terrain.has_leader else ())
        #: The tasks that heal the latest background fault, and the latest that has slowed the disks.
        self._background: asyncio.Task[None] | None = None
        self._slow_disks: asyncio.Task[None] | None = None
        self._tasks = asyncio.TaskGroup()

    async def run(self) -> bool:
        """Walk for the fault's duration, and then wait until every node serves again. Return whether all do."""
        await asyncio.sleep((self._spec.at_ns or 0) / 1e9)
        going = await self._settle()
        end_s = _now_s() + self._spec.for_ns / 1e9
        async with self._tasks:
            while going and (_now_s() < end_s or self._owes_measurement()):
                going = await self._epoch() and not (self._watch.exited or self._load.has_suspect)
        has_recovery_failed = not (going or self._away or self._is_settled)
        self._is_settled = False
        serving = not has_recovery_failed and await self._settle()
        await self._waits.await_survivors()
        return serving

    @property
    def _failover_s(self) -> float:
        return statistics.median_low(self._failovers_s or [BRIEF_S / 2])

    def _owes_measurement(self) -> bool:
        return self._measures and bool(self._may_lead or moves.outages(self._unused))

    async def _settle(self) -> bool:
        """Let every node return, and wait until all serve."""
        if self._away or not self._is_settled:
            await self._let_return(len(self._away))
            self._is_settled = await self._waits.recovered()
        return self._is_settled

    # Epochs

    async def _epoch(self) -> bool:
        kind = self._kind(Part.OUTAGE) if self._measures else self._kind(Part.OUTAGE, Part.HINDRANCE)
        aim = next(self._aims)
        shape = next(self._shapes) if kind == kinds.PARTITION and self._away_max else ISOLATED
        is_outage = kind is not None and MOVES[kind].part is Part.OUTAGE
        if not await self._prepare(shape, chained=next(self._links) and is_outage and shape != BRIDGE):
            return False
        await self._start_background()
        node = self._victim(aim if shape == ISOLATED else Aim.LEADER)
        if kind is None:
            await self._strike(None, node)
            await self._pause(BRIEF_S / 2)
            return await self._read_back(self._watch.position)
        spec = moves.draw(kind, (node,), self._draws)
        if aim is Aim.ALL and MOVES[kind].several:
            return await self._interrupt(replace(spec, target=tuple(self._queue)), node, 0)
        if not (is_outage and self._away_max):
            return await self._interrupt(spec, node, BRIEF_S)
        if self._hits_another_service(kind):
            service = self._draws.choice(self._terrain.other_services)
            return await self._settle() and await self._interrupt(replace(spec, target=(service,)), node, BRIEF_S)
        if shape != ISOLATED:
            return await self._cut_partly(replace(spec, shape=shape), node)
        await self._take_away(None if aim is Aim.SAME and self._away else spec, node, next(self._restarts))
        return await self._restart_recovered() and await self._outlast(next(self._ends))

    async def _prepare(self, shape: str, *, chained: bool) -> bool:
        """Let the nodes return that must be back before the next fault."""
        since, away = self._watch.position, len(self._away)
        if not chained and not await self._settle():
            return False
        if shape != ISOLATED and not await self._make_room():
            return False
        if len(self._away) < away and self._terrain.outages_end_locks:
            return await self._read_back(since)  # or the next outage would excuse what a returning node has done
        return True

    def _hits_another_service(self, kind: str) -> bool:
        can = kind in (kinds.KILL, kinds.PAUSE) and bool(self._terrain.other_services) and not self._measures
        return can and self._draws.random() < 0.2

    async def _interrupt(self, spec: FaultSpec, node: str, longest_s: float) -> bool:
        """Run a fault under which a correct cluster need not serve."""
        fault = await self._strike(spec, node)
        await self._pause(longest_s)
        await self._heal(fault)
        self._is_settled = False
        since = self._watch.position
        return await self._settle() and await self._read_back(since)

    async def _make_room(self) -> bool:
        """Let a node rejoin before the next goes, so that the others owe service whatever their quorum is."""
        await self._let_return(len(self._away) - self._away_max + 1)
        if not self._away:
            return await self._settle()
        # Under a partial cut, the node that has returned need not serve.
        self._is_settled = self._is_settled or await self._watch.all_serve(self._out(), self._terrain.recovery_s / 2)
        return True

    async def _cut_partly(self, spec: FaultSpec, node: str) -> bool:
        """Leave the leader half connected. Such a cut does its harm only if it lasts."""
        await self._take_away(spec, node, 0)
        if spec.shape == BRIDGE and kinds.PAUSE in self._spec.named_kinds:
            # Both sides call an election meanwhile, and the node between them then gets their requests at once.
            await self._last(moves.draw(kinds.PAUSE, (node,), self._draws), 1.5 * self._failover_s)
            self._is_settled = False
        end = next(self._ends)
        served = await self._outlast(End.FEW_WRITES if end is End.EARLY else end)
        return served and (spec.shape != BRIDGE or await self._settle())

    async def _take_away(self, spec: FaultSpec | None, node: str, restarts: int) -> None:
        """Begin the new faults, and only then end an old one. Otherwise this node could still update that one's."""
        restart = self._restart([other for other in self._present() if other != node or spec is None][:restarts])
        stall = await self._hold_syncs(restart) or await self._hold_syncs(spec)
        if (fault := await self._strike(spec, node)) is not None:
            self._away.append(fault)
            self._queue.sort(key=lambda name: name == node)
        crash = None if restart is None else await self._inject(restart)
        await self._heal(stall)
        await self._heal(crash)
        self._is_settled &= crash is None
        if len(self._away) > self._away_max > 1:
            self._away.insert(0, self._away.pop(next(self._returns)))
        await self._let_return(len(self._away) - self._away_max)

    async def _restart_recovered(self) -> bool:
        """Restart the nodes that have recovered from an interrupted write, once they have written more.

        Only the next start reads the files that a recovery leaves, and a snapshot soon replaces them.
        """
        nodes = tuple(node for node in self._present() if node in self._interrupted)
        if not (nodes and self._away and kinds.KILL in self._spec.named_kinds):
            return True
        if not await self._majority_serves():
            return False
        self._interrupted.difference_update(nodes)
        await self._pause()
        await self._last(moves.crash(kinds.KILL, nodes), 0)
        self._is_settled = False
        return True

    def _restart(self, nodes: Sequence[str]) -> FaultSpec | None:
        kind = next((kind for kind in (kinds.POWER_CUT, kinds.KILL) if kind in self._spec.named_kinds), None)
        return moves.crash(kind, tuple(nodes)) if kind and nodes else None

    async def _let_return(self, count: int) -> None:
        self._load.set_rate(LOW_RATE)
        for _ in range(count):
            await self._heal(self._away.pop(0))
            self._is_settled = False
        self._load.avoid(self._out())

    async def _outlast(self, end: End) -> bool:
        """Keep the topology until the epoch's end."""
        if not self._away:  # the fault was skipped
            return await self._settle()
        if end is End.EARLY:
            await self._watch.any_serves(self._out(), self._draws.uniform(0, 1.5 * self._failover_s))
            self._is_settled = False
            return True
        since = self._watch.position
        if not await self._majority_serves():
            return False
        if any(fault.kind == kinds.PARTITION for fault in self._away[-1:]):
            await asyncio.sleep(self._terrain.lease_s)
        if not await self._read_back(since):
            return False
        if end is End.MANY_WRITES and not self._load.has_suspect:
            self._load.set_rate(FULL_RATE)
            await asyncio.gather(self._watch.await_grants(MANY_GRANTS, 3 * BRIEF_S), asyncio.sleep(BRIEF_S / 2))
            return await self._waits.calls_work(self._watch.serving_nodes(since, self._out()), self._out())
        return True

    async def _majority_serves(self) -> bool:
        fault, began_s = self._away[-1], _now_s()
        after_swap = not self._is_settled and self._terrain.quorum != "fixed"
        served = await self._waits.fails_over(fault, self._out(), after_swap=after_swap)
        self._failovers_s.append(_now_s() - began_s)
        return served

    async def _read_back(self, since: int) -> bool:
        """Ask each node that has served since this history position for the keys of earlier epochs."""
        watch, out = self._watch, self._out()
        self._load.burst(LOW_RATE)
        self._is_settled = await watch.until(lambda: not watch.silent_nodes(since, out), BRIEF_S)
        if not (serving := watch.serving_nodes(since, out)):
            return True
        self._load.read_back(serving)
        await watch.until(lambda: not self._load.is_reading, 2 * BRIEF_S)
        return await self._waits.calls_work(serving, out)

    # Faults

    async def _strike(self, spec: FaultSpec | None, node: str) -> Fault | None:
        """Inject an epoch's fault during a burst of writes, and perhaps during an operation of its node."""
        self._may_lead = set() if node == self._watch.leader else self._may_lead - {node}
        rate = next(self._bursts)
        self._load.burst(rate)
        async with asyncio.TaskGroup() as group:
            if (operation := self._operation(node)) is not None:
                group.create_task(self._last(operation, 0))
            await self._pause(PAUSE_S if self._chains else 1)
            fault = None if spec is None else await self._inject(spec)
        self._load.burst(rate)
        await self._pause()
        self._load.set_rate(LOW_RATE)
        return fault

    def _victim(self, aim: Aim) -> str:
        present = self._present()
        unmeasured = [node for node in present if node in self._may_lead]
        leader = next((node for node in present if node == self._watch.leader), (unmeasured or present)[0])
        others = [node for node in present if node != leader]
        return self._draws.choice(others) if aim is Aim.OTHER and others else leader

    def _operation(self, node: str) -> FaultSpec | None:
        kind = self._kind(Part.OPERATION)
        if kind is None or not self._is_settled or self._draws.random() < 0.3:
            return None
        if kind != kinds.COMMAND:
            return moves.draw(kind, (node,), self._draws)
        return moves.draw(kind, (node,), self._draws, name=self._draws.choice(self._terrain.commands))

    async def _start_background(self) -> None:
        """Let a background fault take effect before the epoch's own fault can take its node away."""
        is_active = self._background is not None and not self._background.done()
        if is_active or (self._away and self._draws.random() < 0.7):
            return
        if (kind := self._kind(Part.BACKGROUND)) is None:
            return
        nodes = self._present() if MOVES[kind].several else [self._victim(self._draws.choice((Aim.LEADER, Aim.OTHER)))]
        spec = moves.draw(kind, tuple(nodes), self._draws)
        if kind == kinds.CLIENT_KILL and (waiter := await self._waiter()) is not None:
            spec = replace(spec, target=(client_name(waiter),))
        fault = await self._inject(spec)
        seconds = self._draws.uniform(1, max(BRIEF_S / 2, 1.5 * self._failover_s))
        self._background = self._tasks.create_task(self._heal_after(fault, seconds))
        if kind == kinds.DISK_SLOW:
            self._slow_disks = self._background
        await self._pause(1)

    async def _waiter(self) -> int | None:
        """Return a client whose request has had time to reach a lock's queue."""
        await self._watch.until(lambda: self._load.waiter() is not None, BRIEF_S)
        waiter = self._load.waiter()
        await asyncio.sleep(PAUSE_S)
        return waiter

    async def _last(self, spec: FaultSpec, seconds: float) -> None:
        await self._heal_after(await self._inject(spec), seconds)

    async def _heal_after(self, fault: Fault | None, seconds: float) -> None:
        await asyncio.sleep(seconds)
        await self._heal(fault)

    async def _inject(self, spec: FaultSpec) -> Fault | None:
        if self._slow_disks is not None and spec.fault not in WITH_SLOW_DISKS:
            await self._slow_disks
        number = next(self._numbers)
        began_s = _now_s()
        planned = PlannedFault(f"w{number}", spec, 0, 0, f"{self._stream}/{number}")
        fault = await self._nemesis.inject(planned)
        if fault is not None:
            self._began_s[fault.id] = began_s
        return fault

    async def _hold_syncs(self, spec: FaultSpec | None) -> Fault | None:
        """Stall the disks that are about to lose power. A write is unsynced for too short a time to hit by chance."""
        if spec is None or spec.fault != kinds.POWER_CUT or "before" in spec.given():
            return None
        if not self._is_settled or kinds.DISK_STALL not in self._spec.named_kinds:
            return None
        stall = await self._inject(FaultSpec(kinds.DISK_STALL, spec.target))
        self._interrupted.update(() if stall is None else stall.targets)
        self._load.burst(LOW_RATE)
        await asyncio.sleep(1)
        return stall

    async def _heal(self, fault: Fault | None) -> None:
        if fault is not None:
            await self._nemesis.heal(fault)
            began_s = self._began_s.pop(fault.id)
            if traits(fault.kind).effect is Effect.LOSES_PACKETS:
                self._waits.note_cut(_now_s() - began_s)

    def _out(self) -> set[str]:
        """Return the nodes that are away. The node in the middle of a bridge is not."""
        return {node for fault in self._away if fault.detail.get("shape") != BRIDGE for node in fault.targets}

    def _present(self) -> Sequence[str]:
        out = self._out()
        return [node for node in self._queue if node not in out]

    def _kind(self, *parts: Part) -> str | None:
        """Draw a kind with one of these parts. Outside a chain, each comes once before any is repeated."""
        found = [kind for kind in self._spec.named_kinds if MOVES[kind].part in parts]
        if not found:
            return None
        if not (self._chains and Part.OUTAGE in parts):
            found = [kind for kind in found if kind in self._unused] or found
        (kind,) = self._draws.choices(found, [MOVES[kind].weight for kind in found])
        self._unused.discard(kind)
        return kind

    async def _pause(self, longest_s: float = PAUSE_S) -> None:
        await asyncio.sleep(self._draws.uniform(0, longest_s))
