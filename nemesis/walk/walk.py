"""Walks from one topology straight to the next, as fast as the cluster keeps serving. Each topology is an *epoch*.

Faults on a timer let a cluster repair itself between them, so that a damaged node is rarely needed, and rarely leads.

1. The next node goes before the last one returns. Only a bare majority is left, so the node that has just returned is
   needed at once, and soon leads. Of five nodes two are away, and a random one of them returns.
2. The node that has gone longest without a fault has the latest writes. Without a probe, it is taken for the leader.
3. Clients write in a burst around each change, and little otherwise, since a snapshot would erase the damage.
4. An epoch lasts until the remaining nodes serve and have answered for earlier keys. It may be dealt an early end, or
   one of the `situations`, which says how its node leaves, and what it misses.
5. A majority that needs a returning node may rightly not serve, unless its quorum is known to be fixed. The checker
   decides that. Healing could repair the damage, so the faults stay for as long as in any other stall.
6. Links and disks are slightly slow throughout, which widens every race. With `steps: races`, the walk instead
   runs each of the `race_scripts` once. Other `steps` do the same for the `handovers`.
7. Each of these is a *move*, and is announced by its name. A scenario can repeat moves, or skip some.

A stall, a suspect key or the exit of a node ends the walk, with everything healed.
"""

from __future__ import annotations

import asyncio
import itertools
import random
import statistics
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from nemesis import kinds
from nemesis.faults.clients import client_name
from nemesis.injector import Fault
from nemesis.nemesis import Nemesis
from nemesis.partition_shapes import minority
from nemesis.spec import FaultSpec
from nemesis.walk import handovers, moves, situations
from nemesis.walk.decks import BRIDGE, DECKS, ISOLATED, PROMPT_CUTS, Aim, dealt
from nemesis.walk.injections import Injections, now_s
from nemesis.walk.load import FULL_RATE, LOW_RATE, MANY_GRANTS, QUIET_RATE, Calls, Floods, Load, NoFloods
from nemesis.walk.move_names import ASK, ASKING, Epoch, epoch_of, name_of, race_of
from nemesis.walk.moves import MOVES, Part
from nemesis.walk.race_steps import Race
from nemesis.walk.races import Races
from nemesis.walk.service_waits import ServiceWaits, Terrain
from nemesis.walk.service_watch import ServiceWatch
from nemesis.walk.situations import LEAVES, InFlight, Leases, Misses, Situation
from nemesis.walk.steps import Scene, Stage, play

#: The longest pause between two actions. It varies where in a node's batches, timers and snapshots a fault falls.
PAUSE_S = 0.3
#: How long a fault lasts under which a correct cluster need not serve.
BRIEF_S = 4.0
#: The size of a flood, which comes on top of the writes of the node's own clients.
FLOOD_CALLS = {InFlight.FEW: 16, InFlight.MANY: 120}
#: The time in which a node accepts a flood, and that in which the probe shows a new leader.
SETTLE_S = 0.5
#: A node that is away returns when the leader is lost, and can win the election after that.
HANDOVERS = 2
#: After so many draws of skipped moves in a row, the decks have no other.
DRAWS_MAX = 50
#: Comes between the rounds of repeated moves. A snapshot is damaged only by chance, so each round needs its own.
_WARM_UP = "warm-up"


class _Absence(NamedTuple):
    """A fault that keeps a node away, and the situation that was dealt for it, if any."""

    fault: Fault
    situation: Situation | None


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
        floods: Floods | None = None,
        announce: Callable[[str], object] = lambda _: None,
        calls: Calls | None = None,
    ) -> None:
        self._announce = announce
        self._repeated = spec.listed(kinds.REPEATED)
        self._skipped = set(map(name_of, spec.listed(kinds.SKIP)))
        self._spec = spec
        self._terrain = terrain
        self._watch = watch
        self._load = load
        self._waits = waits
        self._floods = floods or NoFloods()
        self._faults = Injections(nemesis, f"{seed}/walk", waits.note_cut)
        draws = self._draws = random.Random(f"{seed}/walk")
        steps = str(dict(spec.options).get("steps", kinds.MIXED))
        decks = DECKS[steps]
        self._aims, self._shapes = dealt(decks.aims, draws), dealt(decks.shapes, draws)
        self._restarts, self._early_ends = dealt(decks.restarts, draws), dealt(decks.early_ends, draws)
        self._bursts, self._prompt_cuts = dealt(decks.bursts, draws), dealt(PROMPT_CUTS, draws)
        self._situations = self._deal_situations() if decks.deals_situations else None
        self._races = Races(spec.named_kinds, terrain, self._faults, watch, load, self._floods, draws)
        self._race_deck = self._races.deck() if steps == kinds.RACES and minority(len(terrain.nodes)) else []
        self._stage = calls and Stage(spec.named_kinds, terrain, self._faults, watch, calls, draws)
        if calls and terrain.asks_deposed:
            self._race_deck = [ASKING.get(race, race) for race in self._race_deck]
        if calls and steps in handovers.DECKS:
            self._race_deck = handovers.deck(steps, spec.named_kinds, terrain, draws)
        #: The kinds that slow the whole walk a little, instead of being drawn.
        self._slowing = [kind for kind in moves.SLIGHT if kind in spec.named_kinds and kind in decks.slowing]
        self._away_max = minority(len(terrain.nodes))
        #: Which of the absent nodes returns. Peers back off for as long as one is away, so none may stay by chance.
        self._returns = dealt(range(self._away_max), draws)
        self._chains = decks.chain > 1 and terrain.quorum != "shrinks" and self._away_max > 0
        #: Whether each epoch continues a chain.
        self._links = (self._chains and epoch % decks.chain > 0 for epoch in itertools.count())
        #: The nodes, starting with the one that has gone longest without a fault.
        self._queue = draws.sample(terrain.nodes, len(terrain.nodes))
        self._away: list[_Absence] = []
        #: Whether every node that is not away has served since it returned, and how long each failover took.
        self._is_settled = False
        self._failovers_s: list[float] = []
        #: The nodes that lost power with their syncs held, and have not restarted since their recovery.
        self._interrupted: set[str] = set()
        #: The kinds that have not been drawn yet, and the nodes of which one must be lost to measure a failover.
        self._unused = set(spec.named_kinds)
        self._measures = steps == kinds.FAILOVERS and bool(moves.outages(spec.named_kinds)) and not self._repeated
        self._may_lead = set(terrain.nodes if self._measures and terrain.has_leader else ())
        #: The task that heals the latest background fault.
        self._background: asyncio.Task[None] | None = None
        self._tasks = asyncio.TaskGroup()

    async def run(self) -> bool:
        """Walk for the fault's duration, and then wait until every node serves again. Return whether all do."""
        await asyncio.sleep((self._spec.at_ns or 0) / 1e9)
        going = await self._settle()
        await self._await_leader()
        end_s = now_s() + self._spec.for_ns / 1e9
        async with self._tasks:
            await self._slow_down()
            if going and self._needs_warm_up:
                await self._warm_up()
                end_s = now_s() + self._spec.for_ns / 1e9
            upcoming = self._moves()
            while going and (now_s() < end_s or self._owes_measurement()) and (move := next(upcoming, None)):
                if move == _WARM_UP:
                    await self._warm_up()
                    continue
                epoch = epoch_of(move)
                going = await self._goes_on(self._race(move) if epoch is None else self._epoch(epoch))
            for _ in range(HANDOVERS):
                going = going and await self._goes_on(self._hand_over())
            await self._faults.end_lasting(*self._slowing)
        has_recovery_failed = not (going or self._away or self._is_settled)
        self._is_settled = False
        serving = not has_recovery_failed and await self._settle()
        await self._waits.await_survivors()
        return serving

    @property
    def _needs_warm_up(self) -> bool:
        return not set(self._repeated).issubset(handovers.HANDOVERS)  # a handover sets up its own keys

    async def _warm_up(self) -> None:
        """Give a replay's fresh cluster what a search's has: held keys, and a snapshot that was taken amid writes."""
        self._load.burst(FULL_RATE)
        await asyncio.gather(self._watch.await_grants(MANY_GRANTS, 2 * BRIEF_S), asyncio.sleep(BRIEF_S))
        self._load.set_rate(LOW_RATE)

    def _moves(self) -> Iterator[str]:
        if self._repeated:
            yield from self._races.lead_in(self._repeated)
            yield from itertools.cycle((*self._repeated, _WARM_UP) if self._needs_warm_up else self._repeated)
        elif self._race_deck:
            yield from [race for race in self._race_deck if name_of(race) not in self._skipped] or self._race_deck
        else:
            while True:
                drawn = (self._draw_epoch() for _ in range(DRAWS_MAX))
                wanted = next((epoch for epoch in drawn if epoch.name not in self._skipped), None)
                yield (wanted or self._draw_epoch()).move

    def _draw_epoch(self) -> Epoch:
        kind = self._kind(Part.OUTAGE) if self._measures else self._kind(Part.OUTAGE, Part.HINDRANCE)
        aim = next(self._aims)
        shape = next(self._shapes) if kind == kinds.PARTITION and self._away_max else ISOLATED
        if kind is None or MOVES[kind].part is not Part.OUTAGE or shape != ISOLATED or aim is Aim.ALL:
            return Epoch(kind, aim, shape)
        if aim is Aim.SAME and self._away:
            return Epoch(kind, aim, restarts=next(self._restarts))
        situation = None
        if self._situations and self._away_max and kind in LEAVES:  # it chooses among the usual kinds of fault
            situation = next(self._situations)
            kind = situation.leaves
        aim = Aim.LEADER if aim is Aim.SAME else aim
        return Epoch(kind, aim, shape, situation, next(self._restarts), next(self._early_ends))

    async def _goes_on(self, epoch: Awaitable[bool]) -> bool:
        return await epoch and not (self._watch.exited or self._load.has_suspect)

    def _deal_situations(self) -> Iterator[Situation]:
        """Yield the situations that the scenario names, and then others."""
        leases = Leases.END if self._terrain.lease_s else Leases.LAST
        deck = situations.possible(self._spec.named_kinds, leases, floods=not isinstance(self._floods, NoFloods))
        first = [one for name in self._spec.listed(kinds.FIRST) if (one := situations.BY_NAME[name]) in deck]
        yield from first
        seen = (pair for one in first for pair in situations.pairs(one.aspects(leases)))
        yield from situations.dealt(deck, leases, self._draws, seen)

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

    async def _epoch(self, epoch: Epoch) -> bool:
        kind, aim, shape = epoch.kind, epoch.aim, epoch.shape
        is_outage = kind is not None and MOVES[kind].part is Part.OUTAGE
        if not await self._prepare(shape, chained=next(self._links) and is_outage and shape != BRIDGE):
            return False
        self._announce(epoch.move)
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
        if aim is Aim.SAME and self._away:
            await self._take_away(None, node, epoch.restarts)
            return await self._restart_recovered() and await self._outlast(Misses.FEW)
        return await self._relay(spec, node, epoch)

    async def _race(self, race: str) -> bool:
        await self._await_leader()
        self._draws.shuffle(self._queue)
        self._announce(race)
        node = self._victim(Aim.LEADER)
        if self._stage and race.endswith(ASK):
            return await self._race_and_ask(self._stage, race_of(race), node)
        if self._stage and race in handovers.HANDOVERS:
            self._load.hush(self._terrain.nodes)  # the steps decide what each node writes
            is_clean = await play(self._stage, node, handovers.HANDOVERS[race])
            return await self._end_race() and is_clean
        await self._races.run(race_of(race), node)
        return await self._end_race()

    async def _race_and_ask(self, stage: Stage, race: Race, leader: str) -> bool:
        async def run(scene: Scene) -> None:
            hit = await self._races.run(race, leader)
            scene.keys.is_stuck |= not await self._goes_on(self._end_race())
            scene.node = hit or self._watch.leader or leader

        async def promote(scene: Scene) -> None:
            await self._await_leader()
            if kinds.KILL in self._spec.named_kinds:
                await self._races.promote(scene.node, self._watch.leader or scene.node)

        return await play(stage, leader, handovers.around(run, promote)) and await self._end_race()

    async def _end_race(self) -> bool:
        self._load.hush(())
        return await self._recover()

    async def _hand_over(self) -> bool:
        """Pause the leader at the end of a chain. A damaged follower shows nothing, and the keys are soon released."""
        move = Epoch(kinds.PAUSE).move
        if not (self._chains and self._away and kinds.PAUSE in self._spec.named_kinds) or move in self._skipped:
            return True
        self._announce(move)
        node = self._victim(Aim.LEADER)
        await self._take_away(moves.draw(kinds.PAUSE, (node,), self._draws), node, 0)
        return await self._outlast(Misses.FEW)

    async def _relay(self, spec: FaultSpec, node: str, epoch: Epoch) -> bool:
        """Take the node away entirely."""
        situation = epoch.situation
        await self._take_away(spec, node, epoch.restarts, situation)
        if not await self._restart_recovered():
            return False
        if self._away and epoch.ends_early:
            await self._watch.any_serves(self._out(), self._draws.uniform(0, 1.5 * self._failover_s))
            self._is_settled = False
            return True
        return await self._outlast(Misses.FEW if situation is None else situation.misses)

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
        await self._faults.heal(fault)
        return await self._recover()

    async def _recover(self) -> bool:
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
            await self._faults.last(moves.draw(kinds.PAUSE, (node,), self._draws), 1.5 * self._failover_s)
            self._is_settled = False
        served = await self._outlast(self._draws.choice((*[Misses.FEW] * 5, Misses.SNAPSHOT)))
        return served and (spec.shape != BRIDGE or await self._settle())

    async def _take_away(
        self, spec: FaultSpec | None, node: str, restarts: int, situation: Situation | None = None
    ) -> None:
        """Begin the new faults, and only then end an old one. Otherwise this node could still update that one's."""
        if spec is not None and len(self._away) == self._away_max > 1:
            self._away.insert(0, self._away.pop(next(self._returns)))
        restart = self._restart([other for other in self._present() if other != node or spec is None][:restarts])
        stall = await self._hold_syncs(restart) or await self._hold_syncs(spec)
        if (fault := await self._strike(spec, node, situation)) is not None:
            self._away.append(_Absence(fault, situation))
            self._queue.sort(key=lambda name: name == node)
        crash = None if restart is None else await self._faults.inject(restart)
        await self._faults.heal(stall)
        await self._faults.heal(crash)
        self._is_settled &= crash is None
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
        await self._faults.last(moves.crash(kinds.KILL, nodes))
        self._is_settled = False
        return True

    def _restart(self, nodes: Sequence[str]) -> FaultSpec | None:
        kind = next((kind for kind in (kinds.POWER_CUT, kinds.KILL) if kind in self._spec.named_kinds), None)
        return moves.crash(kind, tuple(nodes)) if kind and nodes else None

    async def _let_return(self, count: int) -> None:
        self._load.set_rate(QUIET_RATE if self._is_quiet(self._away[count:]) else LOW_RATE)
        for _ in range(count):
            fault = self._away.pop(0).fault
            for node in fault.targets:
                self._floods.ebb(node)
            await self._faults.heal(fault)
            self._is_settled = False
        self._load.avoid(self._out())

    @staticmethod
    def _is_quiet(away: Sequence[_Absence]) -> bool:
        """Return whether one of these nodes must miss fewer writes than it has in flight."""
        return any(one.situation is not None and one.situation.misses is Misses.LESS for one in away)

    async def _outlast(self, misses: Misses) -> bool:
        """Keep the topology until the node that has just left has missed so many writes."""
        if not self._away:  # the fault was skipped
            return await self._settle()
        since, (fault, situation) = self._watch.position, self._away[-1]
        if not await self._majority_serves():
            return False
        lease_s = self._terrain.lease_s if situation or fault.kind == kinds.PARTITION else 0
        expiry_s = now_s() + lease_s  # an election may begin all leases again
        # A lease that the new leader ends early shows only now.
        if misses is not Misses.LESS and not await self._read_back(since):
            return False
        if misses is Misses.SNAPSHOT and not self._load.has_suspect and not await self._write_many(since):
            return False
        if not lease_s or self._load.has_suspect:
            return True
        await asyncio.sleep(expiry_s - now_s())
        if misses is not Misses.LESS:
            return await self._read_back(since)
        self._load.take_over(self._watch.serving_nodes(since, self._out()))
        await self._await_answers()
        return True

    async def _write_many(self, since: int) -> bool:
        self._load.set_rate(FULL_RATE)
        await asyncio.gather(self._watch.await_grants(MANY_GRANTS, 3 * BRIEF_S), asyncio.sleep(BRIEF_S / 4))
        self._load.set_rate(LOW_RATE)
        return await self._waits.calls_work(self._watch.serving_nodes(since, self._out()), self._out())

    async def _await_answers(self) -> None:
        """Wait for the rivals' answers, and for those that a node which is cut off gives to the former holders."""
        load, can_answer = self._load, any(one.fault.kind == kinds.PARTITION for one in self._away)
        await self._watch.until(lambda: not (load.is_reading or (can_answer and load.has_taken_over)), 2 * BRIEF_S)

    async def _majority_serves(self) -> bool:
        fault, began_s = self._away[-1].fault, now_s()
        after_swap = not self._is_settled and self._terrain.quorum != "fixed"
        served = await self._waits.fails_over(fault, self._out(), after_swap=after_swap)
        self._failovers_s.append(now_s() - began_s)
        await self._await_leader()
        return served

    async def _await_leader(self) -> None:
        """Give the probe time to show the leader, at which the next fault aims."""
        if self._terrain.probes_leader:
            await self._watch.until(lambda: self._watch.leader not in (None, *self._out()), SETTLE_S)

    async def _read_back(self, since: int) -> bool:
        """Ask each node that has served since this history position for the keys of earlier epochs."""
        watch, out = self._watch, self._out()
        self._load.burst(LOW_RATE)
        self._is_settled = await watch.all_serve(out, BRIEF_S, since)
        if not (serving := watch.serving_nodes(since, out)):
            return True
        self._load.read_back(serving)
        await self._slow_down()  # again, if a kill has needed plain disks
        await self._await_answers()
        return await self._waits.calls_work(serving, out)

    # Faults

    async def _strike(self, spec: FaultSpec | None, node: str, situation: Situation | None = None) -> Fault | None:
        """Inject an epoch's fault during a burst of writes, and perhaps during an operation of its node."""
        self._may_lead = set() if node == self._watch.leader else self._may_lead - {node}
        stays_quiet = situation is not None and situation.misses is Misses.LESS
        rate = next(self._bursts)
        if situation is not None:
            await self._floods.ready(node)
        if not (stays_quiet or self._is_quiet(self._away)):
            self._load.burst(rate)
        async with asyncio.TaskGroup() as group:
            if (operation := self._operation(node)) is not None:
                group.create_task(self._faults.last(operation))
            await self._pause(PAUSE_S if self._chains else 1)
            fault = None if spec is None else await self._leave(spec, node, situation)
        if not (stays_quiet or self._is_quiet(self._away)):
            self._load.burst(rate)
            await self._pause()
        self._load.set_rate(QUIET_RATE if stays_quiet else LOW_RATE)
        return fault

    async def _leave(self, spec: FaultSpec, node: str, situation: Situation | None) -> Fault | None:
        """Inject a fault, and give its node the writes that it must have in flight."""
        # After a cut that outlasts a lease, TCP would back off for as long again.
        if spec.fault == kinds.PARTITION and (self._terrain.lease_s or next(self._prompt_cuts)):
            spec = moves.prompt(spec)
        if situation is None:
            return await self._faults.inject(spec)
        send = partial(self._send_writes, node, situation.in_flight)
        if spec.fault != kinds.KILL:
            return await self._faults.inject(spec, send)
        if kinds.PARTITION not in self._spec.named_kinds:
            send()
            return await self._faults.inject(spec)
        # A dead node accepts nothing, and a connected one confirms a write too soon to be killed in time.
        cut = await self._faults.inject(moves.prompt(moves.draw(kinds.PARTITION, (node,), self._draws)), send)
        await asyncio.sleep(SETTLE_S / 2 if situation.in_flight is InFlight.MANY else 0)
        fault = await self._faults.inject(spec)
        await self._faults.heal(cut)
        return fault

    def _send_writes(self, node: str, in_flight: InFlight) -> None:
        self._load.rush(node)
        self._floods.send(node, FLOOD_CALLS[in_flight])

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

    async def _slow_down(self) -> None:
        for kind in self._slowing:
            spec = moves.draw(kind, tuple(self._present()), self._draws, **moves.SLIGHT[kind])
            await self._faults.keep(spec, self._tasks)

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
        fault = await self._faults.inject(spec)
        seconds = self._draws.uniform(1, max(BRIEF_S / 2, 1.5 * self._failover_s))
        self._background = self._tasks.create_task(self._faults.heal(fault, seconds))
        if kind == kinds.DISK_SLOW:
            self._faults.slow_disks = self._background
        await self._pause(1)

    async def _waiter(self) -> int | None:
        """Return a client whose request has had time to reach a lock's queue."""
        await self._watch.until(lambda: self._load.waiter() is not None, BRIEF_S)
        waiter = self._load.waiter()
        await asyncio.sleep(PAUSE_S)
        return waiter

    async def _hold_syncs(self, spec: FaultSpec | None) -> Fault | None:
        """Stall the disks that are about to lose power. A write is unsynced for too short a time to hit by chance."""
        if spec is None or spec.fault != kinds.POWER_CUT or "before" in spec.given():
            return None
        if not self._is_settled or kinds.DISK_STALL not in self._spec.named_kinds:
            return None
        stall = await self._faults.inject(FaultSpec(kinds.DISK_STALL, spec.target))
        self._interrupted.update(() if stall is None else stall.targets)
        self._load.burst(LOW_RATE)
        await asyncio.sleep(1)
        return stall

    def _out(self) -> set[str]:
        """Return the nodes that are away. The node in the middle of a bridge is not."""
        return {node for fault, _ in self._away if fault.detail.get("shape") != BRIDGE for node in fault.targets}

    def _present(self) -> Sequence[str]:
        out = self._out()
        return [node for node in self._queue if node not in out]

    def _kind(self, *parts: Part) -> str | None:
        """Draw a kind with one of these parts. Outside a chain, each comes once before any is repeated."""
        found = [kind for kind in self._spec.named_kinds if MOVES[kind].part in parts and kind not in self._slowing]
        if not found:
            return None
        if not (self._chains and Part.OUTAGE in parts):
            found = [kind for kind in found if kind in self._unused] or found
        (kind,) = self._draws.choices(found, [MOVES[kind].weight for kind in found])
        self._unused.discard(kind)
        return kind

    async def _pause(self, longest_s: float = PAUSE_S) -> None:
        await asyncio.sleep(self._draws.uniform(0, longest_s))
