"""Membership faults: nodes are removed and later rejoin, with or without their data.

Each change is retried against the current leader until the system reports it as final. This is safe after a lost reply,
because requests are idempotent. Changes for several nodes are requested concurrently; serializing the changes is the
system's job. A node is wiped only after its removal is final, since its votes and acknowledgements may count until
then.

Healing adds the nodes again. Unlike other healing, this needs a leader. Without one the fault stays active, at the
latest until the end of the run, when all other faults are healed too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.places.base import Place, ProcessState
from cluster.plurals import counted
from cluster.systems.base import ChangesMembers, Member, Outcome
from nemesis.faults.file_corruption import data_access
from nemesis.faults.processes import ProcessOwners
from nemesis.injector import Fault, Skipped
from nemesis.kinds import MEMBERSHIP
from nemesis.partition_shapes import majority
from nemesis.schedule import PlannedFault
from nemesis.targets import LEADER_BUDGET_S, LEADER_POLL_S, ask_all, choose

#: A change takes milliseconds, plus an election if the leader is lost. Other faults wait meanwhile.
CHANGE_BUDGET_S = 2.5
#: A wiped node must catch up first. A rejoin that takes longer, or finds no leader, is retried later.
RETURN_BUDGET_S = 4.0
RETURN_LEADER_BUDGET_S = 0.5
#: The timeout of one request, and the delay before a retry.
ASK_TIMEOUT_S = 2.0
ASK_POLL_S = 0.1

REMOVE, REPLACE = "remove", "replace"


@dataclass(frozen=True, slots=True)
class Configuration:
    """The cluster's members, as reported by the leader of `term`."""

    leader: str
    term: int
    members: Mapping[str, Member]

    def describe(self) -> str:
        names = [name if member.votes else f"{name} (learner)" for name, member in sorted(self.members.items())]
        return f"{self.leader} (term {self.term}) lists the members {', '.join(names)}"


async def configuration(place: Place, budget_s: float = LEADER_BUDGET_S) -> Configuration | None:
    """Return the highest-term leader's configuration, or None if no leader appears within `budget_s`."""
    clock = asyncio.get_running_loop().time
    deadline = clock() + budget_s
    while True:
        leading = [status for status in await ask_all(place, place.nodes) if status.leads and status.members]
        best = max(leading, key=lambda status: status.term, default=None)
        if best is not None and best.members is not None:
            return Configuration(best.id, best.term, best.members)
        if clock() >= deadline:
            return None
        await asyncio.sleep(LEADER_POLL_S)


class MembershipChanges:
    kind = MEMBERSHIP

    def __init__(self, place: Place, nodes: Sequence[str], holds: ProcessOwners) -> None:
        self._place = place
        self._nodes = tuple(nodes)
        self._holds = holds
        #: Each node's peer address, as first seen.
        self._where: dict[str, str] = {}
        #: The nodes that each fault may have removed.
        self._out: dict[str, set[str]] = {}
        self._asked: dict[str, int] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        spec = planned.spec
        assert spec.target is not None
        before = await self._known()
        states = dict(zip(self._nodes, await asyncio.gather(*map(self._place.state, self._nodes)), strict=True))
        candidates = [node for node in before.members if self._free(node, states[node])]
        chosen = choose(spec.target, self._nodes, candidates, before.leader, planned.draws())
        targets = tuple(node for node in chosen if node in candidates)
        if not targets:
            raise Skipped(f"{before.describe()}; {', '.join(chosen)} can't be removed now")
        if isinstance(spec.target, str):
            room = len(before.members) - majority(len(self._nodes))
            if room < 1:
                raise Skipped(f"{before.describe()}; a majority of all {len(self._nodes)} nodes must remain")
            targets = targets[:room]
        left = [node for node in before.members if node not in targets]
        alive = [node for node in left if states[node] is ProcessState.RUNNING]
        if len(alive) < majority(len(left)):
            raise Skipped(f"too few of the remaining members ({', '.join(left) or 'none'}) are up to form a quorum")
        change = str(spec.given()["change"])
        detail = {"target": _plain(spec.target), "change": change, "members": sorted(before.members)}
        explicit = replace(spec, target=targets)
        return Fault(planned.id, self.kind, targets, detail, explicit, f"{change} {','.join(targets)}")

    def _free(self, node: str, state: ProcessState) -> bool:
        return state is ProcessState.RUNNING and self._holds.holder(node) is None

    async def apply(self, fault: Fault) -> str:
        before = await self._known()
        self._where = {node: member.address for node, member in before.members.items()} | self._where
        out = self._out.setdefault(fault.id, set())
        clock = asyncio.get_running_loop().time
        started_s = clock()
        out.update(fault.targets)
        await all_of(self._remove(fault.id, node) for node in fault.targets)
        took_ms = (clock() - started_s) * 1000
        after = await self._known(without=fault.targets)
        if fault.detail["change"] == REPLACE:
            await all_of(self._wipe(fault, node) for node in fault.targets)
        asked = counted(self._asked.pop(fault.id, 0), "request")
        wiped = f"; the data of {', '.join(fault.targets)} was wiped" if fault.detail["change"] == REPLACE else ""
        return f"before: {before.describe()}; after {asked} in {took_ms:.0f} ms: {after.describe()}{wiped}"

    async def _known(self, without: Collection[str] = ()) -> Configuration:
        """Return the leader's configuration once it lists none of the nodes in `without`. Raises Skipped on timeout."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + LEADER_BUDGET_S
        while True:
            known = await configuration(self._place, max(0.0, deadline - clock()))
            if known is not None and not known.members.keys() & set(without):
                return known
            if clock() >= deadline:
                raise Skipped("the cluster has no leader" if known is None else known.describe())
            await asyncio.sleep(ASK_POLL_S)

    async def _remove(self, fault: str, node: str) -> None:
        def ask(leader: str) -> Awaitable[Outcome]:
            return _system(self._place).remove_member(self._place.address(leader), node, ASK_TIMEOUT_S)

        error = await self._until_final(fault, ask, CHANGE_BUDGET_S, CHANGE_BUDGET_S)
        if error is not None:
            raise Skipped(f"{node} could not be removed: {error}")

    async def _until_final(
        self, fault: str, ask: Callable[[str], Awaitable[Outcome]], budget_s: float, leader_budget_s: float
    ) -> str | None:
        """Send a membership change (`ask`) to the current leader, retrying for up to `budget_s` until it succeeds.

        Return None on success, or else the last error. Give up early if there is no leader for `leader_budget_s`.
        """
        clock = asyncio.get_running_loop().time
        deadline = clock() + budget_s
        error = "the cluster has no leader"
        while (left := deadline - clock()) > 0:
            known = await configuration(self._place, min(left, leader_budget_s))
            if known is None:
                return error
            self._asked[fault] = self._asked.get(fault, 0) + 1
            outcome = await ask(known.leader)
            if outcome.type == "ok":
                return None
            error = f"{known.leader} (term {known.term}) answered {outcome.error}"
            await asyncio.sleep(ASK_POLL_S)
        return error

    async def _wipe(self, fault: Fault, node: str) -> None:
        self._holds.take(node, fault)
        await self._place.kill_node(node)
        await data_access(self._place).wipe_node(node)

    async def undo(self, fault: Fault) -> None:
        await all_of(self._rejoin(fault, node) for node in sorted(self._out.get(fault.id, ())))
        self._out.pop(fault.id, None)

    async def _rejoin(self, fault: Fault, node: str) -> None:
        if self._holds.holder(node) == fault.id:
            await self._place.start_node(node)
            self._holds.release([node])

        def ask(leader: str) -> Awaitable[Outcome]:
            where = self._where[node]
            return _system(self._place).add_member(self._place.address(leader), node, where, ASK_TIMEOUT_S)

        error = await self._until_final(fault.id, ask, RETURN_BUDGET_S, RETURN_LEADER_BUDGET_S)
        if error is not None:
            raise PlaceError(f"{node} could not rejoin the cluster: {error}")
        self._out[fault.id].discard(node)

    async def confirm(self, fault: Fault) -> str:
        asked = counted(self._asked.pop(fault.id, 0), "request")
        known = await configuration(self._place)
        return f"after {asked} to rejoin, {'the cluster has no leader' if known is None else known.describe()}"


def _plain(target: str | Sequence[str]) -> str | list[str]:
    return target if isinstance(target, str) else list(target)


def _system(place: Place) -> ChangesMembers:
    assert isinstance(place.system, ChangesMembers), "this system does not support the fault"
    return place.system
