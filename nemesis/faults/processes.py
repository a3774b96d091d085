"""Process faults: kill, stop, upgrade, crash loop and pause.

At most one fault holds a node's process at a time. A kill takes over a paused process, and healing the pause then
leaves that node alone. Any other fault skips a node that is held or has crashed, where it would have no effect. Healing
a fault therefore affects exactly the nodes that it holds.
"""

from __future__ import annotations

import asyncio
import random
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace

from cluster.concurrency import all_of
from cluster.places.base import Place, ProcessState, SupportsUpgrades
from cluster.plurals import counted
from cluster.systems.base import NodeUnreachable
from cluster.systems.server import answers_probes
from nemesis import other_services, step_signals
from nemesis.faults.task_registry import BackgroundTasks, sleep_random
from nemesis.injector import Fault, Skipped
from nemesis.kinds import CRASH_LOOP, KILL, PAUSE, STOP, UPGRADE
from nemesis.schedule import PlannedFault
from nemesis.targets import LEADER_TARGETS, NoTargetError, choose, find_leader, nodes_in_role

#: How long a node must stay silent to prove a pause. A running node replies in milliseconds.
SILENCE_TIMEOUT_S = 0.3


class ProcessOwners:
    """Tracks which fault last acted on each node's process, and so must heal it. Shared by all injectors."""

    def __init__(self) -> None:
        self._holders: dict[str, str] = {}

    def take(self, node: str, fault: Fault) -> None:
        self._holders[node] = fault.id

    def of(self, fault: Fault) -> list[str]:
        return [node for node in fault.targets if self._holders.get(node) == fault.id]

    def release(self, nodes: Collection[str], fault: Fault | None = None) -> None:
        """Free the nodes. With a `fault`, leave those that another has taken over while it was being healed."""
        for node in nodes:
            if fault is None or self._holders.get(node) == fault.id:
                self._holders.pop(node, None)

    def holder(self, node: str) -> str | None:
        return self._holders.get(node)


class ProcessFaults(ABC):
    """The base class of process faults.

    It targets nodes whose state is in `_changes`, and heals those that no later fault has taken over.
    """

    kind: str
    _changes: frozenset[ProcessState]

    def __init__(self, place: Place, nodes: Sequence[str], holds: ProcessOwners) -> None:
        self._place = place
        self._nodes = tuple(nodes)
        self._holds = holds
        self._healed: dict[str, list[str]] = {}

    @abstractmethod
    async def _heal_node(self, node: str) -> None: ...

    async def prepare(self, planned: PlannedFault) -> Fault:
        target = planned.spec.target
        assert target is not None
        leader = await find_leader(self._place, self._nodes) if target in LEADER_TARGETS else None
        states = await self._states([*self._nodes, *other_services.named(planned.spec, other_services.of(self._place))])
        candidates = [node for node, state in states.items() if state in self._changes]
        candidates = [*await nodes_in_role(self._place, target, candidates)]
        try:
            chosen = choose(target, self._nodes, candidates, leader.node if leader else None, planned.draws())
        except NoTargetError as problem:
            raise Skipped(f"{problem} ({self._describe(states)})") from problem
        targets = tuple(node for node in chosen if node in candidates)
        if not targets:
            raise Skipped(f"nothing to {self.kind}: {self._describe({node: states[node] for node in chosen})}")
        detail: dict[str, object] = {"target": target if isinstance(target, str) else list(target)}
        detail |= other_services.detail(self._place, targets)
        if leader is not None:
            detail["leader"] = {"node": leader.node} | ({} if leader.counted else {"term": leader.term})
        if left_out := [node for node in chosen if node not in targets]:
            detail["left_out"] = self._describe({node: states[node] for node in left_out})
        explicit = replace(planned.spec, target=targets)
        return Fault(planned.id, self.kind, targets, detail, explicit, f"{self.kind} {','.join(targets)}")

    async def _states(self, nodes: Sequence[str]) -> dict[str, ProcessState]:
        return dict(zip(nodes, await asyncio.gather(*map(self._place.state, nodes)), strict=True))

    def _describe(self, states: Mapping[str, ProcessState]) -> str:
        summaries = []
        for node, state in states.items():
            holder = self._holds.holder(node)
            summaries.append(f"{node} is {state}" + (f" by {holder}" if holder else ""))
        return ", ".join(summaries)

    async def _drive_to_state(self, fault: Fault, step: Callable[[str], Awaitable[None]], state: ProcessState) -> None:
        """Make the fault the owner of its target processes, and call `step` on each node.

        Raises Skipped unless all the processes are then in `state`.
        """
        for node in fault.targets:
            self._holds.take(node, fault)
        await all_of(map(step, fault.targets))
        step_signals.applied()
        states = await self._states(fault.targets)
        if others := {node: found for node, found in states.items() if found is not state}:
            raise Skipped(f"the targets should be {state}, but {self._describe(others)}")

    async def undo(self, fault: Fault) -> None:
        held = self._holds.of(fault)
        self._healed.setdefault(fault.id, held)
        await self._heal_nodes(fault, held)
        self._holds.release(held, fault)

    async def _heal_nodes(self, fault: Fault, nodes: Sequence[str]) -> None:
        await all_of(map(self._heal_node, nodes))

    async def confirm(self, fault: Fault) -> str:
        nodes = self._healed.pop(fault.id)
        if not nodes:
            return "nothing was left to heal: another fault has taken its nodes over"
        states = await self._states(nodes)
        accounts = [await self._place.account(node) for node, state in states.items() if state != ProcessState.RUNNING]
        return "; ".join(accounts) if accounts else f"the process of {', '.join(nodes)} is running again"


class Kills(ProcessFaults):
    """Sends SIGKILL. Healing restarts the node with its existing data."""

    kind = KILL
    _changes = frozenset({ProcessState.RUNNING, ProcessState.PAUSED})

    async def apply(self, fault: Fault) -> str:
        await self._drive_to_state(fault, self._place.kill_node, ProcessState.DEAD)
        return f"the process of {', '.join(fault.targets)} was killed"

    async def _heal_nodes(self, fault: Fault, nodes: Sequence[str]) -> None:
        """Restart the nodes together or, with `stagger`, in random order at random intervals."""
        if "stagger" not in fault.explicit.given():
            await super()._heal_nodes(fault, nodes)
            return
        draws = random.Random(f"{fault.id}/{fault.explicit}")
        for position, node in enumerate(draws.sample(nodes, len(nodes))):
            if position > 0:
                await sleep_random(fault.explicit.span_ms("stagger"), draws)
            await self._heal_node(node)

    async def _heal_node(self, node: str) -> None:
        await self._place.start_node(node)


class Stops(ProcessFaults):
    """Sends SIGTERM, then SIGKILL if the node does not exit. Healing restarts it."""

    kind = STOP
    _changes = frozenset({ProcessState.RUNNING})

    async def apply(self, fault: Fault) -> str:
        await self._drive_to_state(fault, self._place.stop_node, ProcessState.DEAD)
        accounts = await asyncio.gather(*map(self._place.account, fault.targets))
        return "; ".join(account.partition(";")[0] for account in accounts)

    async def _heal_node(self, node: str) -> None:
        await self._place.start_node(node)


class Upgrades(Stops):
    """Stops nodes that run the previous release. Healing starts them on the new one, with their volumes."""

    kind = UPGRADE

    async def prepare(self, planned: PlannedFault) -> Fault:
        assert isinstance(self._place, SupportsUpgrades), "this place does not support the fault"
        due = [node for node in self._nodes if self._place.upgrade_of(node) is not None]
        if planned.spec.target == "one" and due:
            planned = replace(planned, spec=replace(planned.spec, target=(planned.draws().choice(due),)))
        fault = await super().prepare(planned)
        if not (targets := tuple(node for node in fault.targets if node in due)):
            raise Skipped(f"{', '.join(fault.targets)} does not run the previous release")
        return replace(fault, targets=targets, explicit=replace(fault.explicit, target=targets))

    async def apply(self, fault: Fault) -> str:
        assert isinstance(self._place, SupportsUpgrades)
        stopped, releases = await super().apply(fault), self._place.upgrade_of(fault.targets[0])
        assert releases is not None
        for node in fault.targets:
            self._place.upgrade_node(node)
        return f"{stopped}; {releases[0]} is replaced with {releases[1]}"


class CrashLoops(Kills):
    """Kills and restarts each target node repeatedly, at random intervals that differ between nodes.

    A node may be killed again before it is ready. Only the first kill is verified.
    """

    kind = CRASH_LOOP

    def __init__(self, place: Place, nodes: Sequence[str], holds: ProcessOwners) -> None:
        super().__init__(place, nodes, holds)
        self._background = BackgroundTasks()
        self._deaths: dict[str, int] = {}
        self._errors: dict[str, str | None] = {}

    async def apply(self, fault: Fault) -> str:
        evidence = await super().apply(fault)
        self._deaths[fault.id] = len(fault.targets)
        self._background.start(fault.id, all_of(self._crash(fault, node) for node in fault.targets))
        return evidence

    async def _crash(self, fault: Fault, node: str) -> None:
        draws = random.Random(f"{fault.id}/{node}/{fault.explicit}")
        while True:
            await sleep_random(fault.explicit.span_ms("down"), draws)
            if node not in self._holds.of(fault):
                return  # another fault has taken it over
            await self._place.start_node(node)
            await sleep_random(fault.explicit.span_ms("up"), draws)
            if node not in self._holds.of(fault):
                return
            await self._place.kill_node(node)
            self._deaths[fault.id] += 1

    async def undo(self, fault: Fault) -> None:
        self._errors[fault.id] = await self._background.stop(fault.id)
        await super().undo(fault)

    async def confirm(self, fault: Fault) -> str:
        deaths, error = self._deaths.pop(fault.id, 0), self._errors.pop(fault.id, None)
        summary = f"{counted(deaths, 'kill')} in total; {await super().confirm(fault)}"
        return summary if error is None else f"{summary}; {error}"


class Pauses(ProcessFaults):
    """Pauses nodes with SIGSTOP. Healing resumes them with SIGCONT."""

    kind = PAUSE
    _changes = frozenset({ProcessState.RUNNING})

    async def apply(self, fault: Fault) -> str:
        await self._drive_to_state(fault, self._place.pause_node, ProcessState.PAUSED)
        if not answers_probes(self._place.system) or "services" in fault.detail:
            return f"the process of {', '.join(fault.targets)} is stopped"
        answered = await asyncio.gather(*map(self._answers, fault.targets))
        if talking := [node for node, answer in zip(fault.targets, answered, strict=True) if answer]:
            raise Skipped(f"{', '.join(talking)} still responds after SIGSTOP")
        timeout_ms = SILENCE_TIMEOUT_S * 1000
        return (
            f"the process of {', '.join(fault.targets)} is stopped; status requests time out after {timeout_ms:.0f} ms"
        )

    async def _answers(self, node: str) -> bool:
        try:
            await self._place.system.status(self._place.address(node), SILENCE_TIMEOUT_S)
        except NodeUnreachable:
            return False
        return True

    async def _heal_node(self, node: str) -> None:
        await self._place.resume_node(node)
