"""Resolves target names to nodes at injection time."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Collection, Sequence
from dataclasses import dataclass

import msgspec

from cluster.places.base import Place, ProcessState, SupportsLeaderProbe, SupportsNodeInspection
from cluster.systems.base import NodeStatus, NodeUnreachable
from nemesis.injector import Skipped
from nemesis.partition_shapes import majority, minority
from nemesis.spec import LEADER_TARGETS as LEADER_TARGETS
from nemesis.spec import ROLES

#: A node that is alive answers in milliseconds; a paused one never.
STATUS_TIMEOUT_S = 0.3
#: For running nodes that missed that limit, as one behind TLS or on a busy machine does.
SLOW_STATUS_TIMEOUT_S = 3.0
#: Electing a leader takes about a second; without a majority there will be none for as long as another fault lasts.
LEADER_BUDGET_S = 3.0
LEADER_POLL_S = 0.1


class NoTargetError(Skipped):
    """No node currently matches the target."""


@dataclass(frozen=True, slots=True)
class Leader:
    node: str
    term: int
    #: Whether `term` is a probe's count, which the service does not know.
    counted: bool = False

    @staticmethod
    def of(status: NodeStatus) -> Leader:
        return Leader(status.id, status.term, status.term_is_counted)


def choose(
    target: str | Sequence[str],
    nodes: Sequence[str],
    candidates: Collection[str],
    leader: str | None,
    draws: random.Random,
) -> tuple[str, ...]:
    """Return the nodes for `target`. Random targets come from `candidates`, the nodes that the fault can affect;
    minority and majority sizes refer to all `nodes`. Raises NoTargetError."""
    if not isinstance(target, str):
        return tuple(target)
    if target in LEADER_TARGETS and leader is None:
        raise NoTargetError("the cluster has no leader")
    if target == "leader":
        assert leader is not None
        return (leader,)
    pool = [node for node in nodes if node in candidates]
    if target == "follower":
        pool = [node for node in pool if node != leader]
    sizes = {"minority": minority(len(nodes)), "majority": majority(len(nodes)), "all": len(nodes)}
    drawn = draws.sample(pool, min(sizes.get(target, 1), len(pool)))
    if not drawn:
        raise NoTargetError(f"no available node matches the target {target}")
    return tuple(node for node in nodes if node in drawn)


async def nodes_in_role(
    place: Place, target: str | Sequence[str], candidates: Collection[str], budget_s: float = LEADER_BUDGET_S
) -> Collection[str]:
    """Return the candidates that report the role `target`, retrying for `budget_s` if none does. If `target` is not a
    role, return all candidates."""
    if target not in ROLES:
        return candidates
    clock = asyncio.get_running_loop().time
    deadline = clock() + budget_s
    while True:
        answers = await ask_all(place, candidates)
        found = {status.id for status in answers if status.role == target}
        if not found:
            found = {status.id for status in await _ask_slow(place, candidates, answers) if status.role == target}
        if found or clock() >= deadline:
            return [node for node in candidates if node in found]
        await asyncio.sleep(LEADER_POLL_S)


async def leader_for(place: Place, nodes: Collection[str], target: str | Sequence[str]) -> str | None:
    """Return the leading node, if `target` depends on it."""
    leader = await find_leader(place, nodes) if target in LEADER_TARGETS else None
    return leader.node if leader else None


async def find_leader(place: Place, nodes: Collection[str], budget_s: float = LEADER_BUDGET_S) -> Leader | None:
    """Return the leader with the highest term, retrying until no node reports a higher term. After `budget_s`, return
    the best known one, which may be about to be deposed, or None."""
    clock = asyncio.get_running_loop().time
    deadline = clock() + budget_s
    while True:
        answers = await ask_all(place, nodes)
        if not any(answer.leads for answer in answers):
            answers += await _ask_slow(place, nodes, answers)
        leading = [answer for answer in answers if answer.leads]
        best = max(leading, key=lambda answer: answer.term, default=None)
        settled = best is not None and best.term >= max(answer.term for answer in answers)
        if settled or clock() >= deadline:
            return None if best is None else Leader.of(best)
        await asyncio.sleep(LEADER_POLL_S)


async def ask_node(place: Place, node: str, timeout: float) -> NodeStatus:
    """Return a node's status, under the run's name for it. Raises NodeUnreachable."""
    status = await place.probe_leader(node, timeout) if isinstance(place, SupportsLeaderProbe) else None
    status = status or await place.system.status(place.address(node), timeout)
    return status if status.id == node else msgspec.structs.replace(status, id=node)


async def _ask_slow(place: Place, nodes: Collection[str], answers: Sequence[NodeStatus]) -> list[NodeStatus]:
    """Ask the running nodes that are missing from `answers` again, with a longer timeout."""
    if isinstance(place, SupportsNodeInspection):  # a simulation, whose stored seeds must replay identically
        return []
    answered = {answer.id for answer in answers}
    silent = [node for node in nodes if node not in answered and await place.state(node) is ProcessState.RUNNING]
    return await ask_all(place, silent, SLOW_STATUS_TIMEOUT_S)


async def ask_all(place: Place, nodes: Collection[str], timeout_s: float | None = None) -> list[NodeStatus]:
    """Query the nodes concurrently and return the statuses that arrive in time."""

    async def ask(node: str) -> NodeStatus | None:
        try:
            return await ask_node(place, node, timeout_s or STATUS_TIMEOUT_S)
        except NodeUnreachable:
            return None

    answers = await asyncio.gather(*(ask(node) for node in nodes))
    return [answer for answer in answers if answer is not None]
