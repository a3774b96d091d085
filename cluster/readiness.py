"""Waits for a cluster to become ready by probing its nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from cluster.places.base import Place, ProcessState, SupportsHealthChecks
from cluster.probe_pauses import pause_s
from cluster.redaction import redact
from cluster.systems.server import LAST_REPLY

#: A linearizable read takes milliseconds with a leader and blocks without one. Retrying is cheap and notices a node
#: that has restarted.
ATTEMPT_TIMEOUT_S = 1.0
#: Between attempts, so that a node that refuses connections is not asked in a tight loop.
ATTEMPT_INTERVAL_S = 0.05


@dataclass(frozen=True, slots=True)
class Readiness:
    """The result of waiting for a cluster: how long it took, and which nodes are not ready.

    `missing` has the state and log tail of each such node.
    """

    seconds: float
    missing: Mapping[str, str]

    @property
    def complete(self) -> bool:
        return not self.missing

    def describe(self) -> str:
        if self.complete:
            return f"all nodes were ready after {self.seconds:.2f}s"
        return f"not ready after {self.seconds:.2f}s:\n" + "\n".join(self.missing.values())


async def await_ready(place: Place, nodes: Collection[str], budget_s: float) -> Readiness:
    """Probe the nodes concurrently until each has served a request or died, or `budget_s` has passed.

    A dead node fails immediately, because nothing restarts it during this wait.
    """
    clock = asyncio.get_running_loop().time
    started = clock()
    checked = place if isinstance(place, SupportsHealthChecks) else None

    async def wait_for(node: str) -> str | None:
        replies: list[str] = []
        LAST_REPLY.set(replies)  # each node is awaited in its own task
        unhealthy = None
        while (left := started + budget_s - clock()) > 0:
            unhealthy = None if checked is None else await checked.unhealthy(node)
            if await place.system.ready(place.address(node), min(ATTEMPT_TIMEOUT_S, left)) and unhealthy is None:
                return None
            if await place.state(node) is ProcessState.DEAD:
                break
            await asyncio.sleep(ATTEMPT_INTERVAL_S if checked is None else pause_s(clock() - started))
        reasons = [unhealthy, *(f"its last reply: {reply}" for reply in replies)]
        return redact("\n".join([await place.account(node), *(f"{node}: {reason}" for reason in reasons if reason)]))

    answers = await asyncio.gather(*(wait_for(node) for node in nodes))
    missing = {node: why for node, why in zip(nodes, answers, strict=True) if why is not None}
    return Readiness(clock() - started, missing)
