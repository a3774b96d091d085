"""Lost replies: the server executes a request, but the client never gets the reply.

A library that retries, or treats the broken connection as a failure, can then hold the lock without knowing it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from cluster.places.base import Place
from cluster.places.proxies.client_proxies import ClientProxies
from nemesis.injector import Fault, Inapplicable
from nemesis.kinds import LOSE_REPLY
from nemesis.schedule import PlannedFault
from nemesis.targets import choose, leader_for, nodes_in_role

#: Connected clients send requests constantly, so a longer silence means that the node has none.
REPLY_BUDGET_S = 5.0
REPLY_POLL_S = 0.01


class LostReplies:
    """Drops each target's next reply and resets its connection."""

    kind = LOSE_REPLY

    def __init__(self, place: Place, nodes: Sequence[str], proxies: ClientProxies | None) -> None:
        """`proxies` are the client-facing proxies, or None if the scenario does not use this fault."""
        self._place = place
        self._proxies = proxies
        self._nodes = tuple(nodes)

    async def prepare(self, planned: PlannedFault) -> Fault:
        target = planned.spec.target
        assert target is not None
        leader = await leader_for(self._place, self._nodes, target)
        candidates = [*await nodes_in_role(self._place, target, self._nodes)]
        targets = choose(target, self._nodes, candidates, leader, planned.draws())
        explicit = replace(planned.spec, target=targets)
        return Fault(planned.id, self.kind, targets, {}, explicit, f"{self.kind} of {','.join(targets)}")

    async def apply(self, fault: Fault) -> str:
        proxies = self._proxies
        assert proxies is not None
        before = {node: proxies.replies_lost(node) for node in fault.targets}
        for node in fault.targets:
            proxies.lose_reply(node)
        clock = asyncio.get_running_loop().time
        deadline = clock() + REPLY_BUDGET_S
        while waiting := [node for node in fault.targets if proxies.replies_lost(node) == before[node]]:
            if clock() > deadline:
                raise Inapplicable(f"{', '.join(waiting)} sent no reply to any client within {REPLY_BUDGET_S:g} s")
            await asyncio.sleep(REPLY_POLL_S)
        return f"a reply from {', '.join(fault.targets)} was dropped, and the client's connection was reset"

    async def undo(self, fault: Fault) -> None:
        if self._proxies is not None:
            for node in fault.targets:
                self._proxies.lose_reply(node, False)

    async def confirm(self, fault: Fault) -> str:
        return f"replies from {', '.join(fault.targets)} are delivered again"
