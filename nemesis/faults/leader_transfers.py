"""Leadership transfers, once or repeatedly.

The evidence is a different leader in a higher term. It need not be the requested node, which can lose its election.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence
from dataclasses import replace

from checker.run_warnings import ALREADY_LEADS
from cluster import container_spec
from cluster.places.base import Place, ProcessState, SupportsCommands
from cluster.plurals import counted
from cluster.systems.base import MovesLeadership
from nemesis.faults.task_registry import BackgroundTasks, sleep_random
from nemesis.injector import Fault, Inapplicable, Skipped
from nemesis.kinds import TRANSFER
from nemesis.schedule import PlannedFault
from nemesis.targets import Leader, ask_all, choose, find_leader

#: A transfer takes two round trips. A leader abandons it after an election timeout, and is then asked again.
MOVE_BUDGET_S = 4.0
ASK_AGAIN_S = 1.0
ASK_TIMEOUT_S = 0.5
POLL_S = 0.02


class Transfers:
    kind = TRANSFER

    def __init__(self, place: Place, nodes: Sequence[str]) -> None:
        self._place = place
        self._nodes = tuple(nodes)
        self._background = BackgroundTasks()
        self._moves: dict[str, int] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        spec = planned.spec
        assert spec.target is not None
        leader, to = await self._choose(spec.target, planned.draws())
        detail = {"leader": {"node": leader.node, "term": leader.term}, "to": to}
        # A repeating transfer draws a new target each time.
        explicit = spec if "interval" in spec.given() else replace(spec, target=(to,))
        return Fault(planned.id, self.kind, (to,), detail, explicit, f"{self.kind} from {leader.node} to {to}")

    async def _choose(self, target: str | Sequence[str], draws: random.Random) -> tuple[Leader, str]:
        """Return the current leader and the transfer's target. Raises Skipped."""
        leader = await find_leader(self._place, self._nodes)
        if leader is None:
            raise Skipped("the cluster has no leader")
        states = dict(zip(self._nodes, await asyncio.gather(*map(self._place.state, self._nodes)), strict=True))
        voters = await self._voters(leader)
        able = [node for node in voters if node != leader.node and states[node] is ProcessState.RUNNING]
        chosen = [node for node in choose(target, self._nodes, able, leader.node, draws) if node in able]
        if not chosen and tuple(target) == (leader.node,):
            raise Inapplicable(f"{leader.node} {ALREADY_LEADS}")
        if not chosen:
            raise Skipped(f"{leader.node} is the leader, and none of {', '.join(target)} is a running voter")
        return leader, chosen[0]

    async def _voters(self, leader: Leader) -> list[str]:
        """Return the voters that the leader reports, or all nodes if it reports none."""
        for status in await ask_all(self._place, [leader.node]):
            if status.members is not None:
                return [node for node in self._nodes if node in status.members and status.members[node].votes]
        return list(self._nodes)

    async def apply(self, fault: Fault) -> str:
        before = Leader(**fault.detail["leader"])
        clock = asyncio.get_running_loop().time
        started_s = clock()
        after = await self._move(before, fault.targets[0])
        took_ms = (clock() - started_s) * 1000
        self._moves[fault.id] = 1
        if "interval" in fault.explicit.given():
            self._background.start(fault.id, self._repeat(fault))
        return f"{before.node} led term {before.term}, and {took_ms:.0f} ms later {after.node} led term {after.term}"

    async def _move(self, before: Leader, to: str) -> Leader:
        """Request the transfer and return the new leader. Raises Skipped if there is none."""
        clock = asyncio.get_running_loop().time
        deadline, ask_at, last_answer = clock() + MOVE_BUDGET_S, clock(), "nothing"
        while clock() < deadline:
            if clock() >= ask_at:
                last_answer = await self._ask(before.node, to)
                ask_at = clock() + ASK_AGAIN_S
            for status in await ask_all(self._place, self._nodes):
                if status.leads and status.term > before.term and status.id != before.node:
                    return Leader(status.id, status.term)
            await asyncio.sleep(POLL_S)
        raise Skipped(
            f"{before.node} still led after {MOVE_BUDGET_S:g} s; its answer to the transfer was {last_answer}"
        )

    async def _ask(self, leader: str, to: str) -> str:
        """Ask the leader to hand over, and return its answer."""
        if isinstance(self._place, SupportsCommands):
            code, output = await self._place.run_command(container_spec.TRANSFER, leader, to)
            return f"the exit code {code}" + f" ({output})" * bool(output)
        outcome = await _system(self._place).move_leadership(self._place.address(leader), to, ASK_TIMEOUT_S)
        return outcome.error or outcome.type

    async def _repeat(self, fault: Fault) -> None:
        draws = random.Random(f"{fault.id}/{fault.explicit}")
        target = fault.explicit.target
        assert target is not None
        while True:
            await sleep_random(fault.explicit.span_ms("interval"), draws)
            try:
                before, to = await self._choose(target, draws)
                await self._move(before, to)
            except Skipped:
                continue
            self._moves[fault.id] += 1

    async def undo(self, fault: Fault) -> None:
        await self._background.stop(fault.id)

    async def confirm(self, fault: Fault) -> str:
        leader = await find_leader(self._place, self._nodes)
        leads = "the cluster has no leader" if leader is None else f"{leader.node} leads term {leader.term}"
        return f"{counted(self._moves.pop(fault.id, 0), 'leadership transfer')} in total; {leads}"


def _system(place: Place) -> MovesLeadership:
    assert isinstance(place.system, MovesLeadership), "this system does not support the fault"
    return place.system
