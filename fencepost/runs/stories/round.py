"""Performs one round of a story.

Each step and fault has a task, which waits for its cue, finds its nodes, and then hands it to the script or to the
nemesis. A cue has these parts, in this order:

1. The signals in `after`. For a step, also the end of its client's previous step.
2. The nodes' events in `after`. They are states, so they count only from here on.
3. The delay `at`, and then the trigger `when`.

Roles are bound after the cue, so `leader` means the leader at that point of the story. Each wait for the cluster ends
with the recovery bound. If it does, or if the narrator finds the round off course, nothing further starts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import TypeVar

from cluster.errors import PlaceError
from cluster.places.base import Place
from cluster.quantities import format_duration
from cluster.trigger_spec import Trigger
from fencepost.runs.stories.narrator import Narrator
from fencepost.runs.stories.seats import Seats
from fencepost.scenario import Scenario, story
from nemesis import roles, triggers
from nemesis.elections import ELECTIONS, Elections
from nemesis.injector import Skipped
from nemesis.kinds import TRANSFER
from nemesis.nemesis import Nemesis
from nemesis.node_references import LEADS, OF_STEP, SERVES, node_of, signals_among, targets_of, with_targets
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from nemesis.step_signals import REPLACED, STARTED, Signals
from workloads.spec import LEAD, Step

T = TypeVar("T")

#: A leader that no fault has hit for this long is taken to stay.
SETTLED_S = 3.0


class _OffCourseError(Exception):
    """Ends the round's tasks. The narrator has the reason."""


@dataclass(frozen=True, slots=True)
class Means:
    """What all rounds of a run act through."""

    place: Place
    nemesis: Nemesis
    signals: Signals
    seats: Seats
    elections: Elections


class Round:
    """`steps` are those of the scenario, as `script_thread_mapping` assigns them to threads."""

    def __init__(
        self, scenario: Scenario, steps: Sequence[Step], means: Means, narrator: Narrator, assignment: int
    ) -> None:
        self._scenario = scenario
        self._steps = [replace(step, id=story.step_name(step, step.position)) for step in steps]
        self._means = means
        self._signals = means.signals
        self._narrator = narrator
        self._cast = roles.Cast(means.place, scenario.roles, assignment, self._on_bound)
        self._tasks = asyncio.TaskGroup()
        self._early_moves: list[asyncio.Task[None]] = []
        #: The number of elections at the time when each role was bound.
        self._elections: dict[str, int] = {}
        #: Whether the round did not happen only because of who won an election.
        self.unlucky = False
        #: Whether it did not happen because no node took over, or one did not serve, within the recovery bound.
        self.stalled = False
        self._time = asyncio.get_running_loop().time

    def script(self) -> list[Step]:
        """Return the calls for the workload's script. Each waits only for this round to give its cue."""
        return [
            replace(step, after=(f"{step.id}.cued",), at_ns=0, when=None, until=_private(step.until, step.id))
            for step in self._steps
            if step.is_call
        ]

    async def run(self, plan: Sequence[PlannedFault]) -> None:
        """Return when all steps and faults are done, or when the round is over early. Faults may then be active."""
        try:
            async with self._tasks as tasks:
                guard = tasks.create_task(self._guard())
                for node in self._means.seats.nodes:
                    self._move_early(node, node)
                parts = [tasks.create_task(self._fault(planned)) for planned in plan]
                parts += [tasks.create_task(self._step(step)) for step in self._steps]
                if parts:
                    await asyncio.wait(parts)
                guard.cancel()
        except* _OffCourseError:
            pass

    async def _guard(self) -> None:
        await self._narrator.over.wait()
        raise _OffCourseError

    def _check_course(self) -> None:
        if self._narrator.over.is_set():
            raise _OffCourseError

    def _off_course(self, why: str) -> _OffCourseError:
        self._narrator.miss(why)
        return _OffCourseError()

    async def _bounded(
        self, work: Awaitable[T], otherwise: Callable[[], str], limit_ns: int = 0, *, owed: bool = False
    ) -> T:
        """Await `work` for `limit_ns`, by default the recovery bound. `otherwise` words what then did not happen.

        It is `owed` if a cluster that works does it in every round.
        """
        limit_ns = limit_ns or self._scenario.recovery_ns
        try:
            async with asyncio.timeout(limit_ns / 1e9):
                return await work
        except TimeoutError:
            self.stalled |= owed and not self._narrator.over.is_set()
            raise self._off_course(f"{otherwise()} within {format_duration(limit_ns)}") from None

    # ---- steps

    async def _step(self, step: Step) -> None:
        name = str(step.id)
        await self._cue(step, step.at_ns, self._predecessors(step))
        if step.do == LEAD:
            await self._cast.nominate(str(step.node))
        node = None if step.node is None or self._stays(step) else await self._node(step.node)
        if step.is_call and node is not None:
            await self._move(step, node)
        self._check_course()
        if step.is_call:
            watches = self._watch(step.until, name, since=name + STARTED)
            self._signals.from_fault(f"{name}.cued")
            await self._signals.wait([name])
            _cancel(watches)
            return
        self._signals.from_fault(name + STARTED)
        if step.do == LEAD and node is not None:
            work, limit_ns = self._means.elections.make_lead(node), ELECTIONS * self._scenario.recovery_ns
            await self._bounded(work, lambda: f"{step.node} could not be made the leader", limit_ns)
        self._narrator.reached(step.position, node)
        self._signals.from_fault(name)

    def _predecessors(self, step: Step) -> list[str]:
        earlier = self._steps[: step.position] if step.is_call else ()
        return [str(other.id) for other in earlier if other.is_call and other.client == step.client]

    def _stays(self, step: Step) -> bool:
        """Return whether the step uses a library's grant, which a move would lose."""
        return self._scenario.library is not None and step.grant is not None and step.do != "acquire"

    async def _move(self, step: Step, node: str) -> None:
        seats, client = self._means.seats, step.client % self._scenario.workload.clients
        if node not in seats.nodes:
            raise self._off_course(f"client {client} cannot use {node}: clients connect to {', '.join(seats.nodes)}")
        await self._bounded(seats.move(client, node), lambda: f"client {client} did not start at {node}")

    def _on_bound(self, role: str, node: str) -> None:
        self._elections[role] = self._means.nemesis.replacement.elections
        self._narrator.bound(role, node, self._scenario.roles[role])
        self._move_early(role, node)

    def _move_early(self, reference: str, node: str) -> None:
        """Move the clients whose first step names this node. That takes time, and may be impossible after a fault."""
        clients = self._scenario.workload.clients
        first_steps = {step.client % clients: step for step in reversed(self._steps) if step.is_call}
        moves = (self._move(step, node) for step in first_steps.values() if step.node == reference)
        self._early_moves += map(self._tasks.create_task, moves)

    # ---- faults

    async def _fault(self, planned: PlannedFault) -> None:
        nemesis, spec = self._means.nemesis, planned.spec
        name = self._narrator.names.get(planned.id)
        lookahead_ns = min(nemesis.lookahead_ns(planned), planned.start_ns)
        # The nemesis itself waits for a request's step, so that the request cannot slip by.
        left_ns = planned.start_ns if spec.step else lookahead_ns
        await self._cue(spec, planned.start_ns - left_ns)
        aimed = replace(await self._aimed(spec), id=name, after=(), when=None, until=_private(spec.until, name))
        if spec.is_open_ended:
            aimed = replace(aimed, for_ns=self._scenario.time_limit_ns)
        self._check_course()
        watches = self._watch(spec.until, name, since=str(name))
        if spec.is_open_ended:
            watches.append(self._tasks.create_task(self._limit(spec, str(name))))
        await nemesis.perform(replace(planned, spec=aimed), left_ns, on_over=lambda: _cancel(watches))

    async def _aimed(self, spec: FaultSpec) -> FaultSpec:
        if spec.needs_leader and not spec.is_recurring:  # the fault itself would not wait for an election
            await self._node(roles.LEADER)
        for name in targets_of(spec) if spec.fault == TRANSFER else ():
            await self._cast.nominate(name)
        # Leaders first, so that no other role takes their node.
        names = sorted(targets_of(spec), key=lambda name: self._scenario.roles.get(name) != roles.LEADER)
        nodes = {name: await self._node(name) for name in names}
        moving = [move for move in self._early_moves if not move.done()]
        if moving and not spec.step and not self._means.nemesis.active:
            await asyncio.wait(moving)
        aimed = with_targets(spec, nodes.__getitem__)
        # Two references may turn out to mean one node.
        aimed = replace(aimed, cuts=aimed.cuts and tuple(link for link in aimed.cuts if link[0] != link[1]))
        return replace(aimed, target=tuple(dict.fromkeys(aimed.target))) if isinstance(aimed.target, tuple) else aimed

    async def _limit(self, spec: FaultSpec, name: str) -> None:
        """End the round unless a fault without `for` cancels this task in time."""
        awaits_cluster = all(event == name + REPLACED for event in signals_among(spec.until))
        limit_ns = self._scenario.recovery_ns if awaits_cluster else story.round_limit_ns(self._scenario)
        await self._signals.wait([name])
        events = " or ".join(spec.until)
        owed = any(map(self._is_owed, spec.until))
        await self._bounded(
            asyncio.Event().wait(), lambda: f"{name} lasts until {events}, which did not come", limit_ns, owed=owed
        )

    # ---- cues

    async def _cue(self, part: Step | FaultSpec, delay_ns: int, predecessors: Sequence[str] = ()) -> None:
        for signal in signals_among(part.after):
            await self._signal(signal)
        since_s = self._time()
        await self._signals.wait(predecessors)
        for event in filter(node_of, part.after):
            await self._bounded_state(event)
            since_s = self._time()
        if (left_s := since_s + delay_ns / 1e9 - self._time()) > 0:
            await asyncio.sleep(left_s)
        self._check_course()
        if part.when is not None:
            await self._trigger(part.when)

    async def _signal(self, name: str) -> None:
        fault = name.removesuffix(REPLACED)
        await self._signals.wait([fault])
        await self._bounded(self._signals.wait([name]), lambda: f"no other node took over after {fault}", owed=True)

    async def _bounded_state(self, event: str) -> None:
        reference, _, verb = event.rpartition(".")
        await self._node(reference)
        await self._bounded(
            self._state(event), lambda: f"{reference} did not {verb.removesuffix('s')}", owed=self._is_owed(event)
        )

    def _is_owed(self, event: str) -> bool:
        """Return whether an event comes whichever node wins an election."""
        if event.endswith(LEADS):
            reference = str(node_of(event))
            return self._scenario.roles.get(reference, reference) in (roles.LEADER, roles.PRIMARY)
        return event.endswith((SERVES, REPLACED))

    async def _state(self, event: str) -> None:
        """Return once a node's event holds."""
        reference = str(node_of(event))
        node = await self._find(reference)
        if not event.endswith(LEADS):
            await self._means.seats.await_service(node, self._scenario.recovery_ns / 1e9)
            return
        while not await self._cast.leads(node):
            await asyncio.sleep(roles.POLL_S)

    def _watch(self, until: Sequence[str], owner: str | None, since: str) -> list[asyncio.Task[None]]:
        """Start a task for each node's event in `until`, which signals it to its owner."""

        async def watch(event: str) -> None:
            await self._signals.wait([since])
            await self._state(event)
            self._signals.from_fault(*_private([event], owner))

        return [self._tasks.create_task(watch(event)) for event in filter(node_of, until)]

    async def _trigger(self, wanted: Trigger) -> None:
        """Wait for a trigger. If its node is a role of the kind `one` without a node, the first to fire gets it."""
        place, role = self._means.place, wanted.node or ""
        is_open = self._scenario.roles.get(role) == roles.ANY and role not in self._cast.bound
        nodes = self._cast.free() if is_open else [await self._node(role)] if role else place.nodes
        try:
            node, _ = await self._bounded(triggers.fired(place, nodes, wanted), lambda: triggers.absence(wanted))
        except (Skipped, PlaceError) as reason:
            raise self._off_course(str(reason)) from reason
        if is_open and role not in self._cast.bound and node in self._cast.free():
            self._cast.bind(role, node)
        await asyncio.sleep(wanted.after_ns / 1e9)

    # ---- nodes

    async def _node(self, reference: str) -> str:
        """Return the node that a reference stands for, within the recovery bound."""
        if reference in self._scenario.roles:
            seen = self._means.nemesis.replacement
            return await self._bounded(
                self._find(reference), lambda: self._cast.why_unbound(reference, seen.leader), owed=True
            )
        if story.is_kind(self._scenario, reference):
            return await self._bounded(self._find(reference), lambda: f"no {reference} was found", owed=True)
        return await self._find(reference)

    async def _find(self, reference: str) -> str:
        if reference in self._scenario.roles:
            return await self._role(reference)
        if story.is_kind(self._scenario, reference):
            return await self._cast.current(reference)
        if not reference.endswith(OF_STEP):
            return reference
        step = reference.removesuffix(OF_STEP)
        await self._signals.wait([step])
        if (node := self._narrator.nodes.get(step, "")) not in self._means.place.nodes:
            raise self._off_course(f"it is not known which node served the step {step}")
        return node

    async def _role(self, role: str) -> str:
        if role in self._cast.bound:
            return self._cast.bound[role]
        watch = self._tasks.create_task(self._watch_election(role))
        try:
            return await self._cast.node(role)
        finally:
            watch.cancel()

    async def _watch_election(self, role: str) -> None:
        """End the round as unlucky if another role's node keeps the leadership that this role waits for."""
        seen, since_s = self._means.nemesis.replacement, self._time()
        while self._time() - since_s < SETTLED_S:
            await asyncio.sleep(roles.POLL_S)
            leader = str(seen.leader)
            if not self._means.nemesis.spares(leader):
                is_taken = False
            elif self._elected_again(role):  # a cluster that has elected no node at all has stalled
                is_taken = await self._cast.leads(leader)
            else:
                is_taken = self._cast.usurper(role, leader) is not None
            if not is_taken:
                since_s = self._time()
        why = self._cast.why_unbound(role, seen.leader)
        if (winner := self._elected_again(role)) is not None:
            why = (
                f"{winner} was elected again (`do: lead` chooses the winner), so no node was found for the role {role}"
            )
        self.unlucky = not self._narrator.over.is_set()
        raise self._off_course(why)

    def _elected_again(self, role: str) -> str | None:
        """Return the earlier `leader` role whose node led last, if there has been an election since it was bound."""
        seen = self._means.nemesis.replacement
        earlier = self._cast.predecessor(role, seen.leader)
        return earlier if earlier is not None and seen.elections > self._elections[earlier] else None


def _private(events: Sequence[str], owner: str | None) -> tuple[str, ...]:
    """Return the signals for `until`. A node's event gets a name of its own, because it may hold at several times."""
    return tuple(event if node_of(event) is None else f"{event} (during {owner})" for event in events)


def _cancel(tasks: Sequence[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
