"""`fencepost try`: checks that the leader of a cluster can be found, and that the user's probes work.

A broken probe fails no call. Without these checks it would show only minutes later, as cases that were not exercised.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

from cluster.concurrency import all_of
from cluster.places.base import Place, SupportsLeaderProbe, SupportsReplicaProbe
from cluster.systems.base import NodeStatus, NodeUnreachable, ReplicaState
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.scenario import Scenario, container_fields, fault_plan
from nemesis import targets

#: For the nodes to agree on a leader, or to answer the `replica` probe. They are ready, so most do at once.
PATIENCE_S = 15.0
POLL_S = 0.5
_LEADER, _REPLICA = "the leader", "the `replica` probe"


async def run(scenario: Scenario, place: Place) -> AsyncIterator[CheckResult]:
    """Yield the results of the checks that apply to the scenario's running nodes."""
    deployment = scenario.deployment
    probed = deployment is not None and deployment.leader is not None
    if (notice := container_fields.unknown_leader(scenario)) is not None:
        yield CheckResult(_LEADER, notice, CheckStatus.NOTE)
    elif probed or (len(place.nodes) > 1 and fault_plan.has_leader(scenario)):
        yield await _leader(place, probed)
    elif len(place.nodes) > 1 and fault_plan.roles(scenario):
        statuses = await targets.ask_all(place, place.nodes, targets.SLOW_STATUS_TIMEOUT_S)
        if roles := [f"{status.id} is a {status.role}" for status in statuses if status.role is not None]:
            yield CheckResult("the roles", ", ".join(roles))
    if isinstance(place, SupportsReplicaProbe) and (probe := place.replica_probe()) is not None:
        yield await _replicas(probe, place.nodes)


async def _leader(place: Place, probed: bool) -> CheckResult:
    """Wait for exactly one node to lead. Anything else is an error if the user's own probe reports it."""
    time = asyncio.get_running_loop().time
    deadline_s = time() + PATIENCE_S
    while len(leaders := await _leaders(place)) != 1 and time() < deadline_s:
        await asyncio.sleep(POLL_S)
    if len(leaders) == 1:
        term = "" if leaders[0].term_is_counted or not leaders[0].term else f", in term {leaders[0].term}"
        return CheckResult(_LEADER, f"is {leaders[0].id}{term}")
    if leaders:
        found = f"{', '.join(one.id for one in leaders)} all claim to lead"
        found += "; the `leader` probe must succeed on the leader only, or have a `match` for it" * probed
    else:
        problem = place.leader_probe_problem() if isinstance(place, SupportsLeaderProbe) else None
        found = problem or f"no node reported within {PATIENCE_S:g} s that it leads"
    return CheckResult(_LEADER, found, CheckStatus.WRONG if probed else CheckStatus.UNKNOWN)


async def _leaders(place: Place) -> list[NodeStatus]:
    return [
        status for status in await targets.ask_all(place, place.nodes, targets.SLOW_STATUS_TIMEOUT_S) if status.leads
    ]


async def _replicas(probe: Callable[[str, float], Awaitable[ReplicaState]], nodes: Sequence[str]) -> CheckResult:
    time = asyncio.get_running_loop().time
    deadline_s = time() + PATIENCE_S

    async def read(node: str) -> tuple[bool, str]:
        while True:
            try:
                return True, f"{node} at position {(await probe(node, targets.SLOW_STATUS_TIMEOUT_S)).position}"
            except NodeUnreachable as problem:
                if time() >= deadline_s:
                    return False, f"on {node}, {problem}"
            await asyncio.sleep(POLL_S)

    answers = await all_of(map(read, nodes))
    if failures := [text for worked, text in answers if not worked]:
        return CheckResult(_REPLICA, "; ".join(failures), CheckStatus.WRONG)
    return CheckResult(_REPLICA, f"reads {', '.join(text for _, text in answers)}")
