"""The client for host agents, which tolerates SSH reconnects."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from cluster.concurrency import all_of
from cluster.errors import HostLostError
from cluster.places.agents.agent_client import Agents, AgentUnreachableError
from cluster.places.agents.packet_filter import Blocked
from cluster.places.fault_values import Link
from cluster.places.processes.data_folder import ENCODED_BYTES_MAX
from cluster.places.ssh.detours import Traffic
from cluster.places.ssh.traffic import Flow

#: How long to retry while the connection is down. Shorter than the nemesis's timeout for a step.
RETRY_BUDGET_S = 9.0
RETRY_INTERVAL_S = 0.1


class HostAgents(Agents):
    """The client for the agents on SSH hosts. It retries a request if the connection fails; all are safe to repeat.

    An agent that stays silent through all retries is lost. That ends the run, so only `check` still waits for it.
    """

    _answer_max = ENCODED_BYTES_MAX

    def __init__(self) -> None:
        super().__init__()
        #: Why each lost agent cannot be reached, by node.
        self.lost: dict[str, str] = {}
        #: Every port on which a node has listened. A system need not declare them, and some open only in a leader.
        self._service_ports: set[int] = set()
        #: This machine's addresses, as the hosts see them.
        self.harness: Collection[str] = ()

    async def _apply(self) -> None:
        if self._cuts:
            await all_of(map(self._survey, self._agents))
        await super()._apply()

    async def _block(self, name: str, *, renew: bool = False) -> None:
        if renew and self._cuts:
            await self._survey(name)
        await super()._block(name, renew=renew)

    async def _survey(self, name: str) -> None:
        """Learn a node's ports and its host's addresses. A floating address may have moved since the last time."""
        ports, addresses = await all_of(self.ask(name, what) for what in ("ports", "addresses"))
        self._service_ports.update(ports)
        self._cuts.assigned[name] = frozenset(addresses).difference(self.harness)

    async def detour(self, links: Collection[Link], lasted_s: float) -> str | None:
        ends = sorted({end for link in links for end in link})
        answers = await all_of(self.ask(name, "flows", within_s=lasted_s) for name in ends)
        in_run, in_cut = {}, {}
        for name, (every, recent) in zip(ends, answers, strict=True):
            in_run[name], in_cut[name] = list(map(Flow._make, every)), list(map(Flow._make, recent))
        owners = {address: name for name in self._agents for address in self._cuts.addresses(name)}
        return Traffic(in_run, in_cut, owners, self.harness, self._service_ports).detour(links)

    def _blocked_at(self, name: str) -> Blocked:
        blocked = super()._blocked_at(name)
        if not (blocked and self._service_ports):  # without ports, the filter would cut the whole host
            return Blocked()
        return replace(blocked, only_ports=frozenset(self._service_ports))

    async def check(self, name: str) -> None:
        """Raise PlaceError unless the agent responds. A lost one gets one attempt, with which it may return."""
        if name not in self.lost:
            await super().check(name)
            return
        await super()._ask(name, {"do": "blocked"})
        self.lost.pop(name, None)

    async def unreached(self) -> list[str]:
        """Test the connections between all nodes, and return a message for each port that some peer cannot reach.

        Each agent must already be listening on its node's ports. Raises PlaceError.
        """
        others = {
            f"port {address.port} of {address.host} ({name})": (address.host, address.port)
            for name, agent in self._agents.items()
            for address in agent.ports.values()
        }
        missed = await all_of(self.ask(name, "reach", others=others) for name in self._agents)
        problems = []
        for target in others:
            sources = [source for source, names in zip(self._agents, missed, strict=True) if target in names]
            if sources:
                problems.append(f"{target} can't be reached from {', '.join(sources)}")
        return problems

    async def ask(self, name: str, what: str, **about: Any) -> Any:
        """Send a request to a node's agent, retrying while its connection is down. Raises PlaceError."""
        return await self._ask(name, {"do": what, **about})

    async def _ask(self, name: str, request: Mapping[str, Any]) -> Any:
        clock = asyncio.get_running_loop().time
        deadline = clock() + RETRY_BUDGET_S
        while name not in self.lost:
            try:
                return await super()._ask(name, request)
            except AgentUnreachableError as problem:
                if clock() > deadline:
                    self.lost[name] = str(problem)
                await asyncio.sleep(RETRY_INTERVAL_S)
        raise HostLostError(self.lost[name])
