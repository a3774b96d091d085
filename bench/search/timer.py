"""The baseline: random faults on a timer, as in Jepsen's combined nemesis, with the search's load, ledger and judge."""

from __future__ import annotations

import asyncio
import itertools
import random

from nemesis import kinds
from nemesis.nemesis import Nemesis
from nemesis.partition_shapes import majority
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from nemesis.walk import moves
from nemesis.walk.decks import Decks
from nemesis.walk.load import Load
from nemesis.walk.service_waits import ServiceWaits, Terrain
from nemesis.walk.service_watch import ServiceWatch
from nemesis.walk.walk import BRIEF_S, PAUSE_S

KINDS = (kinds.KILL, kinds.PAUSE, kinds.PARTITION, kinds.CLOCK)


class TimerWalk:
    """Stands in for `Walk`. Faults begin and end at random, `interval_s` apart on average, whatever clients see."""

    def __init__(
        self,
        interval_s: float,
        spec: FaultSpec,
        seed: int,
        terrain: Terrain,
        nemesis: Nemesis,
        watch: ServiceWatch,
        load: Load,
        waits: ServiceWaits,
        _floods: object,
    ) -> None:
        self._interval_s = interval_s
        self._duration_s = spec.for_ns / 1e9
        self._seed = seed
        self._draws = random.Random(f"{seed}/timer")
        self._terrain = terrain
        self._waits = waits
        self._nemesis = nemesis
        self._watch = watch
        self._load = load

    async def run(self) -> bool:
        time = asyncio.get_running_loop().time
        end_s = time() + self._duration_s
        numbers = itertools.count(1)
        while time() < end_s and not self._load.has_suspect:
            name = f"t{next(numbers)}"
            await self._wait()
            fault = await self._nemesis.inject(PlannedFault(name, self._draw(), 0, 0, f"{self._seed}/{name}"))
            if fault is not None:
                await self._wait()
                await self._nemesis.heal(fault)
        return await self._waits.recovered()

    async def _wait(self) -> None:
        """Wait for the next change, which like those of a walk follows a read-back and meets a burst of writes."""
        since = self._watch.position
        self._load.set_rate(None)
        await asyncio.sleep(self._draws.uniform(0, 2 * self._interval_s))
        if serving := self._watch.serving_nodes(since, ()):
            self._load.read_back(serving)
            await self._watch.until(lambda: not self._load.is_reading, BRIEF_S)
        self._load.burst(self._draws.choice(Decks().bursts))
        await asyncio.sleep(self._draws.uniform(0, PAUSE_S))

    def _draw(self) -> FaultSpec:
        """Return a fault on one node, the leader if that is known, a majority, or all nodes."""
        nodes = self._draws.sample(self._terrain.nodes, len(self._terrain.nodes))
        kind = self._draws.choice(KINDS)
        targets = [nodes[:1], [self._watch.leader or nodes[0]]]
        if kind != kinds.PARTITION:
            targets += [nodes[: majority(len(nodes))], nodes]
        return moves.draw(kind, tuple(self._draws.choice(targets)), self._draws)
