"""Faults that run an operator's command, which the user has declared for their containers.

`command` runs any of them in its targets. `membership` runs `remove-member` in a node that stays, and `add-member` to
heal. `leader_transfers` runs `transfer`. The evidence is the exit code, since the testbed knows no command's effect.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from cluster.concurrency import all_of
from cluster.container_spec import ADD_MEMBER, REMOVE_MEMBER
from cluster.errors import PlaceError
from cluster.places.base import Place, ProcessState, SupportsCommands, SupportsPowerCuts
from nemesis import step_signals
from nemesis.faults.processes import ProcessFaults, ProcessOwners
from nemesis.injector import Fault, Skipped
from nemesis.kinds import COMMAND, MEMBERSHIP
from nemesis.schedule import PlannedFault
from nemesis.targets import find_leader

#: The exit codes of the engine and of shells for a program that cannot be run.
NOT_RUN = (126, 127)


async def _run(place: Place, name: str, inside: str, about: str) -> tuple[int, str]:
    """Run a command, and return its exit code and a description of its end. Raises PlaceError."""
    assert isinstance(place, SupportsCommands), "this place does not support the fault"
    code, output = await place.run_command(name, inside, about)
    return code, f"{name} in {inside} exited with code {code}" + f": {output}" * bool(output)


class Commands(ProcessFaults):
    """Runs a command in each target. Nothing is healed, and a node that exits has crashed."""

    kind = COMMAND
    #: Other faults are meant to interrupt a long command.
    patient = True
    _changes = frozenset({ProcessState.RUNNING})

    async def apply(self, fault: Fault) -> str:
        options = fault.explicit.given()
        disks = self._place.disks() if isinstance(self._place, SupportsPowerCuts) else {}
        # A later power cut then lists the calls of this command.
        await all_of(disks[node].begin_run() for node in fault.targets if node in disks)
        step_signals.applied()
        name = str(options["name"])
        ends = await all_of(_run(self._place, name, node, str(options.get("node", node))) for node in fault.targets)
        said = "; ".join(text for _, text in ends)
        if any(code in NOT_RUN or (code and options["outcome"] != "any") for code, _ in ends):
            raise Skipped(said)
        return said

    async def _heal_node(self, node: str) -> None:
        pass

    async def confirm(self, fault: Fault) -> str:
        self._healed.pop(fault.id, None)
        return "a command is not undone"


class CommandedMembership(ProcessFaults):
    """Removes nodes from the cluster. Healing adds them again, and restarts those that have exited meanwhile."""

    kind = MEMBERSHIP
    _changes = frozenset({ProcessState.RUNNING})

    def __init__(self, place: Place, nodes: Sequence[str], holds: ProcessOwners) -> None:
        super().__init__(place, nodes, holds)
        #: The nodes that may be out of the cluster, each with whether its removal was confirmed.
        self._out: dict[str, bool] = {}
        #: An addition outlives a healing that times out, because running it twice may fail.
        self._additions: dict[str, asyncio.Future[tuple[int, str]]] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        fault = await super().prepare(planned)
        if out := [node for node in fault.targets if node in self._out]:
            raise Skipped(f"{', '.join(out)} has been removed already")
        return fault

    async def apply(self, fault: Fault) -> str:
        said = []
        for node in fault.targets:
            inside = await self._member(fault.targets)
            self._out[node] = False
            code, text = await _run(self._place, REMOVE_MEMBER, inside, node)
            if code:
                raise Skipped(text)
            self._out[node] = True
            said.append(text)
        return "; ".join(said)

    async def _member(self, leaving: Sequence[str]) -> str:
        """Return a running node that stays, if possible the leader. Raises PlaceError."""
        states = await self._states([node for node in self._nodes if node not in (*leaving, *self._out)])
        if not (running := [node for node, state in states.items() if state is ProcessState.RUNNING]):
            raise PlaceError("no other member is running")
        leader = await find_leader(self._place, running, budget_s=0)
        return running[0] if leader is None else leader.node

    async def undo(self, fault: Fault) -> None:
        for node in (node for node in fault.targets if node in self._out):
            if node not in self._additions:
                inside = await self._member(fault.targets)
                self._additions[node] = asyncio.ensure_future(_run(self._place, ADD_MEMBER, inside, node))
            await asyncio.wait([self._additions[node]])
            code, text = self._additions.pop(node).result()
            if self._out[node] and code:  # after a removal that failed, the node is probably still a member
                raise PlaceError(text)
            del self._out[node]
        await all_of(self._heal_node(node) for node in fault.targets if self._holds.holder(node) is None)
        self._healed[fault.id] = list(fault.targets)

    async def _heal_node(self, node: str) -> None:
        await self._place.start_node(node)
