"""The steps of which `handovers` composes its moves. Each is a coroutine function of one `Scene`.

Nothing says which node owns a key. So a move takes enough keys that its node owns some of them, and takes its cues from
their answers. The steps can come in any order: each acts on whatever keys and faults there are, and has a time limit.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import random
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from checker.history import Event
from nemesis.injector import Fault
from nemesis.walk.injections import Injections
from nemesis.walk.keys import RETRY_S, Keys, until_true
from nemesis.walk.load import Calls
from nemesis.walk.moves import SLIGHT
from nemesis.walk.service_waits import Terrain
from nemesis.walk.service_watch import ServiceWatch

#: With so many keys for each node, a node owns none of them less than once in fifty times.
KEYS_PER_NODE = 4
#: More than a page or a batch usually has, even if they are spread over some shards.
MANY_KEYS = 450
#: How many of the latest holders check their locks.
CHECKS_MAX = 60
#: How long the calls of a step may take if a fault may block them, and how long hundreds of calls may take.
BRIEF_S, BULK_S = 4.0, 15.0
#: Longer than the usual failure detectors, and shorter than a search's long lease. Some services never take over.
TAKEOVER_S_MAX = 40.0
#: The time in which a client's call reaches its node.
ARRIVAL_S = 0.2
#: A longer renewal asks for so many leases.
LONGER = 5

Work = Coroutine[Any, Any, object]


@dataclass(slots=True)
class Stage:
    """What all moves of a walk share. `named` are its kinds of fault."""

    named: Collection[str]
    terrain: Terrain
    faults: Injections
    watch: ServiceWatch
    calls: Calls
    draws: random.Random
    takeover_s_max: float = TAKEOVER_S_MAX


@dataclass(slots=True)
class Scene:
    """The state of one move, which is aimed at `node`."""

    stage: Stage
    node: str
    keys: Keys
    tasks: asyncio.TaskGroup
    #: The grants that rivals ask for during the faults, and those that are released then.
    watched: list[Event] = field(default_factory=list)
    spare: list[Event] = field(default_factory=list)
    active: list[Fault] = field(default_factory=list)
    #: Whether a fault keeps the node from serving.
    is_away: bool = False
    #: The calls that go on until the move ends, and those of them that end with its faults.
    background: list[asyncio.Task[object]] = field(default_factory=list)
    writers: list[asyncio.Task[object]] = field(default_factory=list)

    @property
    def present(self) -> Sequence[str]:
        """The nodes that clients call, and that may serve."""
        seats = self.stage.watch.seats
        return [seat for seat in seats if not (self.is_away and seat == self.node)] or seats

    @property
    def seat(self) -> str:
        """The move's node, or another if no client calls it."""
        return self.node if self.node in self.stage.watch.seats else self.any_node()

    def any_node(self) -> str:
        return self.stage.draws.choice(self.present)

    def held(self) -> list[Event]:
        return list(self.keys.held.values())

    def start(self, works: Iterable[Work]) -> list[asyncio.Task[object]]:
        started = list(map(self.tasks.create_task, works))
        self.background += started
        return started

    async def finish(self, works: Iterable[Work], within_s: float = BRIEF_S) -> bool:
        """Run these in parallel, and return whether all end in time. The exit of a node ends the wait."""
        pending = started = self.start(works)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                while pending and not self.stage.watch.exited:
                    await asyncio.wait(pending, timeout=1)
                    pending = [task for task in pending if not task.done()]
        return not [task for task in started if task.cancel()]

    async def take(self, nodes: Sequence[str], each: int, within_s: float = BRIEF_S) -> list[Event]:
        """Return the grants of so many fresh keys at each node. Only one, if each lock may take a connection."""
        before = set(self.keys.held)
        count = each if self.stage.terrain.has_fixed_leases else 1
        await self.finish((until_true(self.keys.take, node) for _ in range(count) for node in nodes), within_s)
        return [grant for grant in self.held() if grant.key not in before]

    async def await_answers(self, grants: Sequence[Event], node: Callable[[], str], within_s: float) -> bool:
        """Return whether rivals get an answer for each of these keys in time, or for a fresh one if they would wait."""
        if not (self.keys.can_refuse and grants):
            return await self.finish([until_true(lambda: self.keys.take(node()))], within_s)
        challenges = (until_true(self.keys.challenge, node(), grant.key) for grant in grants)
        return await self.finish(challenges, within_s)


Step = Callable[[Scene], Awaitable[object]]


async def play(stage: Stage, node: str, steps: Iterable[Step]) -> bool:
    """Run the steps, heal their faults and release their locks. Return whether no key is suspect."""
    keys = Keys(stage.calls, stage.terrain.promises)
    try:
        async with asyncio.TaskGroup() as tasks:
            scene = Scene(stage, node, keys, tasks)
            for step in steps:
                if not (keys.has_suspect or stage.watch.exited):
                    await step(scene)
            await heal(scene)
            await rest(scene)
            await scene.finish(map(keys.release, scene.held()), BULK_S)
    finally:
        stage.calls.hand_over()
    return not keys.has_suspect


# Setting up keys


async def hold(scene: Scene) -> None:
    """Take the watched locks through all nodes."""
    await _watch(scene, await scene.take(scene.present, KEYS_PER_NODE))


async def hold_few(scene: Scene) -> None:
    """Take a few watched and spare locks, which is enough where one node owns all keys."""
    grants = await scene.take(scene.present, 2)
    scene.spare += grants[1:][:3]
    await _watch(scene, [grant for grant in grants if grant not in scene.spare])


async def hold_at_node(scene: Scene) -> None:
    """Give each client of the node one watched lock. A hanging call for a second one would delay its renewals."""
    seat = scene.seat
    await _watch(scene, await scene.take([seat], scene.stage.calls.clients_at(seat)))


async def _watch(scene: Scene, grants: Sequence[Event]) -> None:
    scene.watched += grants
    if grants and not scene.keys.can_refuse:
        await scene.finish([scene.keys.challenge(scene.any_node(), str(grants[0].key))], BRIEF_S / 2)


async def hold_spares(scene: Scene) -> None:
    scene.spare += await scene.take(scene.present, 3 * KEYS_PER_NODE)


async def _speed_up(scene: Scene) -> None:
    """End the walk's slight delays for this move. Hundreds of writes would take several times as long."""
    await scene.stage.faults.end_lasting(*SLIGHT)


async def hold_many(scene: Scene) -> None:
    await _speed_up(scene)
    await scene.take(scene.present, MANY_KEYS // len(scene.present), BULK_S)


def count_to(multiple: int) -> Step:
    """Return a step that uses one key until its token is round. Tokens are often reserved in blocks of such a size."""

    async def count(scene: Scene) -> None:
        key = scene.stage.calls.new_key()
        for _ in range(2 * multiple):
            if (grant := await scene.keys.take(scene.seat, key)) is None or not await scene.keys.release(grant):
                key = scene.stage.calls.new_key()
            elif (grant.value or {}).get("token", 0) % multiple == 0:
                return

    async def step(scene: Scene) -> None:
        await _speed_up(scene)
        await scene.finish([count(scene)], 2 * BULK_S)

    return step


# Calls that go on in the background


async def contest(scene: Scene) -> None:
    """Let rivals keep asking for the watched locks, so that some question meets a new owner in its first moments."""

    async def keep_asking(grant: Event) -> None:
        while True:
            await asyncio.sleep(scene.stage.draws.uniform(0, 3 * RETRY_S))
            await scene.keys.challenge(scene.any_node(), str(grant.key))

    if scene.keys.can_refuse:
        scene.start(map(keep_asking, scene.watched))


async def write(scene: Scene) -> None:
    """Take fresh keys until the next healing, and keep most. The pace drops, since all are asked for later."""

    async def keep_writing(node: str) -> None:
        for number in itertools.count(1):
            grant = await scene.keys.take(node)
            if grant is not None and (scene.stage.draws.random() < 1 / 3 or not scene.stage.terrain.has_fixed_leases):
                await scene.keys.release(grant)
            await asyncio.sleep(number / 100 if grant else RETRY_S)

    scene.writers += scene.start(map(keep_writing, 2 * list(scene.present)))
    await asyncio.sleep(scene.stage.draws.uniform(1, 2) * ARRIVAL_S)


async def keep_renewing(scene: Scene) -> None:
    async def renew(grant: Event) -> None:
        while await scene.keys.renew(grant):
            await asyncio.sleep(scene.stage.calls.lease_s / 8)

    scene.start(map(renew, scene.watched))


async def keep_checking(scene: Scene) -> None:
    """Let every other watched holder keep asking. The rest stay free to renew, since a check may hang."""

    async def check(grant: Event) -> None:
        while True:
            await asyncio.sleep(scene.stage.draws.uniform(RETRY_S, 4 * RETRY_S))
            await scene.keys.check(grant)

    scene.start(map(check, scene.watched[::2]))


async def retake(scene: Scene) -> None:
    """Begin to acquire the free keys, and release them again."""
    scene.start(scene.keys.demand(scene.seat, key) for key in list(scene.keys.free))


async def rest(scene: Scene) -> None:
    """End the calls in the background."""
    while scene.background:
        scene.background.pop().cancel()


# Changing keys


async def pass_on(scene: Scene) -> None:
    """Release the spare locks through the nodes that are present, and give two in three to another holder."""

    async def change(number: int, grant: Event) -> None:
        keys, key = scene.keys, str(grant.key)
        await until_true(keys.release, grant)
        successor = await keys.take(scene.any_node(), key) if number % 3 else None
        if successor is not None and number % 6 == 1:  # the key's next token must exceed this one
            await keys.release(successor)

    grants = [grant for grant in scene.spare if grant.node in scene.present]
    scene.stage.draws.shuffle(grants)
    await asyncio.wait(scene.start([asyncio.sleep(0), *itertools.starmap(change, enumerate(grants))]), timeout=BRIEF_S)


async def renew_for_longer(scene: Scene) -> None:
    await scene.finish(scene.keys.renew(grant, LONGER) for grant in scene.held())


async def renew_at_expiry(scene: Scene) -> None:
    """Let all leases end at once. While the service clears them away, renew each lock or give it to another holder."""
    keys, draws, lease_s = scene.keys, scene.stage.draws, scene.stage.calls.lease_s

    async def revive(grant: Event) -> None:
        await keys.renew(grant)
        renews = draws.random() < 2 / 3
        # A renewal that is sent just in time is still being stored when the service looks at the lease.
        await asyncio.sleep(lease_s + draws.uniform(-ARRIVAL_S if renews else 0, 2 * ARRIVAL_S))
        if not (renews and await keys.renew(grant)):
            await keys.release(grant)
            await keys.take(scene.any_node(), grant.key)

    if scene.stage.terrain.lease_s:
        await scene.finish(map(revive, scene.held()), lease_s + BRIEF_S)


# Waiting


def wait(low_s: float, high_s: float) -> Step:
    return lambda scene: asyncio.sleep(scene.stage.draws.uniform(low_s, high_s))


async def outlast_lease(scene: Scene) -> None:
    await asyncio.sleep(scene.stage.terrain.lease_s)


async def await_takeover(scene: Scene) -> None:
    """Wait until the nodes that are present answer for every watched key."""
    stage = scene.stage
    within_s = min(stage.takeover_s_max, stage.terrain.failover_s / 2)
    if not await scene.await_answers(scene.watched, scene.any_node, within_s):
        stage.takeover_s_max = max(BRIEF_S, within_s / 2)


async def await_new_holders(scene: Scene) -> None:
    """Let rivals ask for the watched locks until those have expired, and keep them."""

    async def succeed(grant: Event) -> None:
        while not await scene.keys.take(scene.any_node(), grant.key):
            await asyncio.sleep(RETRY_S)

    await scene.finish(map(succeed, scene.watched), scene.stage.terrain.lease_s + BRIEF_S / 2)


async def heal(scene: Scene) -> None:
    """End all faults, the latest first."""
    while scene.active:
        await scene.stage.faults.heal(scene.active.pop())
    while scene.writers:
        scene.writers.pop().cancel()
    scene.is_away = False


def end(kind: str) -> Step:
    """Return a step that heals only the faults of one kind."""

    async def heal_kind(scene: Scene) -> None:
        for fault in [fault for fault in scene.active if fault.kind == kind]:
            scene.active.remove(fault)
            await scene.stage.faults.heal(fault)

    return heal_kind


# Asking


async def ask_absent(scene: Scene) -> None:
    """Ask the node about what it has missed, before it can catch up. A paused one finds the calls when it wakes."""

    async def insist(grant: Event) -> None:
        if scene.stage.draws.random() < 0.5:  # the first answer may teach the node better
            await scene.keys.renew(grant)
        await scene.keys.check(grant)
        await scene.keys.renew(grant)

    keys, seat = scene.keys, scene.seat
    scene.start(insist(grant) for grant in scene.watched if keys.held.get(str(grant.key)) is not grant)
    scene.start(keys.demand(seat, key) for key in keys.free[:KEYS_PER_NODE])
    if keys.can_refuse:
        scene.start(keys.challenge(seat, key) for key in list(keys.held)[-KEYS_PER_NODE:])
    await asyncio.sleep(2 * ARRIVAL_S)


async def ask(scene: Scene, every: int = 1) -> None:
    """Let the node answer for each held key and for `every` so many free ones, or the others while it is away."""
    keys = scene.keys

    def node() -> str:
        return scene.any_node() if scene.is_away else scene.seat

    # Once all is healed, the checker takes a key that fails for this long for an outage.
    within_s = BRIEF_S if scene.active else scene.stage.terrain.recovery_s
    if not await scene.await_answers(scene.watched, node, within_s):
        keys.is_stuck |= not scene.active
        return
    if keys.can_refuse:
        others = (grant for grant in scene.held() if grant not in scene.watched)
        await scene.finish((until_true(keys.challenge, node(), grant.key) for grant in others), BULK_S)
    # A rival is refused whoever holds the lock, so only the holder can show that the node knows the right one.
    holders = [grant for grant in scene.held() if grant.node in scene.present][-CHECKS_MAX:]
    await scene.finish(until_true(keys.check, grant) for grant in holders)
    await scene.finish((keys.demand(node(), key) for key in keys.free[::every]), BULK_S)


#: A grant repairs a free key, so half of them are left for a later question.
ask_some: Step = partial(ask, every=2)
