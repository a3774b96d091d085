"""Takes a dead container's names out of DNS, as Docker does. See `cluster.places.agents.name_server`."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping

from cluster.places.agents.agent_client import Agents


class DeadNames:
    """Tells every agent which names have lost an address. `names` has the DNS names of each agent's container."""

    def __init__(self, agents: Agents, names: Mapping[str, Collection[str]]) -> None:
        self._agents = agents
        self._names = {host: {name.lower() for name in own} for host, own in names.items()}
        self._addresses: Mapping[str, str] = {}
        self._dead: set[str] = set()
        self._lock = asyncio.Lock()  # an older table must not overtake a newer one

    async def open(self, addresses: Mapping[str, str]) -> None:
        """Start the agents' name servers. `addresses` has each container's. Raises PlaceError."""
        self._addresses = addresses
        await self._agents.set_names({})

    async def set_dead(self, host: str, dead: bool) -> None:
        """Record that a container has died, or is about to start. Raises PlaceError."""
        self._dead = self._dead | {host} if dead else self._dead - {host}
        async with self._lock:
            if self._addresses:
                alive = {one: address for one, address in self._addresses.items() if one not in self._dead}
                affected = {name for one in self._dead for name in self._names[one]}
                table = {name: [alive[one] for one in alive if name in self._names[one]] for name in affected}
                await self._agents.set_names(table)

    def close(self) -> None:
        self._addresses = {}
