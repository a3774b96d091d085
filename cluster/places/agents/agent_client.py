"""The client for the network agents: cuts, their renewal, and probes.

Cuts expire CUT_LASTS_S after the last renewal, so a killed harness leaves no partition behind.
"""

from __future__ import annotations

import asyncio
import json
import logging
import secrets
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from types import MappingProxyType
from typing import Any

from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.places.agents.packet_filter import Blocked
from cluster.places.agents.partition_rules import Cuts
from cluster.places.agents.probe_connections import Streams, relay
from cluster.places.base import LOOPBACK, Link, LinkCounts, PortCut, Shaping
from cluster.systems.base import MAIN_PORT, Address

#: Three renewal intervals, so that one late renewal is harmless.
CUT_LASTS_S = 9.0
RENEWAL_INTERVAL_S = 3.0

#: Replies normally take milliseconds; this allows for a loaded machine.
REQUEST_BUDGET_S = 5.0

logger = logging.getLogger(__name__)


@dataclass(slots=True, eq=False)
class _Agent:
    """One agent's `control` address, and the addresses of its node's `ports` by name, including MAIN_PORT."""

    control: Address
    ports: Mapping[str, Address]
    blocked: Blocked = field(default_factory=Blocked)
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)  # serializes filter changes


class AgentUnreachableError(PlaceError):
    """The agent did not reply. It may still have executed the request."""


class Agents:
    """A run's agents, by node name. They share a secret, since anyone who can reach an agent could otherwise cut
    links."""

    #: The maximum reply size in bytes.
    _answer_max = 64 * 1024

    def __init__(self) -> None:
        self.secret = secrets.token_hex(16)
        self._agents: dict[str, _Agent] = {}
        self._cuts = Cuts()
        self._unproxied: frozenset[str] = frozenset()
        self._lossy = False  # whether packet loss has ever been enabled
        self._renewal: asyncio.Task[None] | None = None

    def add(
        self, name: str, control: Address, node: Address, ports: Mapping[str, Address] = MappingProxyType({})
    ) -> None:
        """Register an agent. `node` is its node's main address; `ports` are the others, by name."""
        self._agents[name] = _Agent(control, {MAIN_PORT: node, **ports})
        self._cuts.add(name, self._agents[name].ports)

    async def check(self, name: str) -> None:
        """Raise PlaceError unless the agent responds."""
        await self._ask(name, {"do": "blocked"})

    async def blocked(self, name: str) -> Blocked:
        """Return the addresses that the named agent reports as blocked. Raises PlaceError."""
        reply = await self._ask(name, {"do": "blocked"})
        return Blocked.of(reply)

    async def set_cuts(self, links: Iterable[Link]) -> None:
        """Cut exactly these links. Raises PlaceError."""
        self._cuts.set_links(links)
        await self._apply()

    def set_prompt(self, links: Iterable[Link]) -> None:
        self._cuts.prompt = frozenset(links)

    def set_backends(self, addresses: Iterable[str]) -> None:
        """Name the services that a node loses whenever it cannot hear a majority of the nodes."""
        self._cuts.backends = frozenset(addresses)

    def set_other_services(self, names: Iterable[str], proxied: Iterable[str] = ()) -> None:
        """Name the agents that have no node. Their links can be cut, and those of the `proxied` ones shaped."""
        self._cuts.other_services = frozenset(names)
        self._unproxied = self._cuts.other_services.difference(proxied)

    def _proxied(self) -> dict[str, _Agent]:
        return {name: agent for name, agent in self._agents.items() if name not in self._unproxied}

    async def set_names(self, overrides: Mapping[str, Sequence[str]]) -> None:
        """Make these DNS names resolve to these addresses, or to none, in every container. Raises PlaceError."""
        await all_of(self._ask(name, {"do": "names", "overrides": overrides}) for name in self._agents)

    async def cut_ports(self, cuts: Iterable[PortCut]) -> None:
        """Block exactly these ports on their links, in addition to fully cut links. Raises PlaceError."""
        self._cuts.set_ports(cuts)
        await self._apply()

    async def cut_clients(self, clients: Mapping[str, str]) -> None:
        """Cut exactly these nodes off from clients, in both directions. `clients` maps each node to its clients' source
        address. Raises PlaceError."""
        self._cuts.set_clients({node: [address] for node, address in clients.items()})
        await self._apply()

    async def _apply(self) -> None:
        if self._cuts and self._renewal is None:
            self._renewal = asyncio.create_task(self._renew())
        await all_of(self._block(name) for name in self._agents)

    async def proxy_links(self, name: str, *, framed: bool, transparent: bool = False) -> dict[str, dict[str, Address]]:
        """Proxy the node's links in its agent. Return the addresses at which the node reaches each port of its peers:
        their real ones if `transparent`. Raises PlaceError."""
        targets = {
            port: {other: [agent.ports[port].host, agent.ports[port].port] for other, agent in self._proxied().items()}
            for port in self._agents[name].ports
        }
        opened = await self._ask(
            name, {"do": "links", "node": name, "targets": targets, "framed": framed, "transparent": transparent}
        )
        if transparent:
            return self.direct(name)
        return {
            port: {peer: Address(LOOPBACK, number) for peer, number in peers.items()} for port, peers in opened.items()
        }

    def direct(self, name: str) -> dict[str, dict[str, Address]]:
        """Return the unproxied addresses of the node's peers, by port name and peer."""
        others = {other: agent for other, agent in self._proxied().items() if other != name}
        return {
            port: {other: agent.ports[port] for other, agent in others.items()} for port in self._agents[name].ports
        }

    async def shape_links(self, shapings: Mapping[Link, Shaping]) -> None:
        """Replace the traffic shaping of all links with `shapings`. Raises PlaceError.

        The receiving node's packet filter implements packet loss. The agents' proxies implement the other effects.
        """
        losses = {link: shaping.loss for link, shaping in shapings.items() if shaping.loss}
        self._cuts.set_losses(losses)
        self._lossy = self._lossy or bool(losses)
        await self._apply()
        listed = [[*link, asdict(replace(shaping, loss=0.0))] for link, shaping in shapings.items()]
        await all_of(self._ask(name, {"do": "shape", "shapings": listed}) for name in self._proxied())

    async def reset_links(self, links: Collection[Link]) -> int:
        """Reset every connection that the links' sources opened, and return the count. Raises PlaceError."""
        by_source = {link.source: [list(other) for other in links if other.source == link.source] for link in links}
        counts = await all_of(self._ask(name, {"do": "reset", "links": listed}) for name, listed in by_source.items())
        return sum(counts)

    async def link_counts(self, link: Link) -> LinkCounts:
        """Return the link's traffic counters. Raises PlaceError.

        Each agent proxies only its own node's connections, so the counters of the agents at both ends are added.
        """
        counts = await all_of(self._ask(name, {"do": "counts", "link": list(link)}) for name in link)
        both = LinkCounts(*map(sum, zip(*counts, strict=True)))
        if not self._lossy:
            return both
        sources = self._cuts.addresses(link.source)
        lost = await all_of(self._ask(link.target, {"do": "lost", "from": address}) for address in sources)
        return both._replace(lost=sum(lost))

    async def close(self) -> None:
        if self._renewal is not None:
            renewal, self._renewal = self._renewal, None
            renewal.cancel()
            await asyncio.wait({renewal})

    async def _renew(self) -> None:
        """Keep renewing the cuts, with one task per agent, so that an unreachable agent does not delay the others."""
        await asyncio.gather(*map(self._renew_at, self._agents))

    async def _renew_at(self, name: str) -> None:
        while True:
            await asyncio.sleep(RENEWAL_INTERVAL_S)
            try:
                await self._block(name, renew=True)
            except Exception as problem:
                logger.error("could not renew the network partition on %s: %s", name, problem)

    async def _block(self, name: str, *, renew: bool = False) -> None:
        """Update the addresses that the named agent blocks to match the current cuts."""
        agent = self._agents[name]
        async with agent.lock:
            blocked = self._blocked_at(name)
            if blocked == agent.blocked and not (renew and blocked):
                return
            await self._ask(name, {"do": "block", "seconds": CUT_LASTS_S, **blocked.plain()})
            agent.blocked = blocked

    def _blocked_at(self, name: str) -> Blocked:
        return self._cuts.blocked_at(name)

    def probe_address(self, link: Link, port: str = MAIN_PORT) -> AbstractAsyncContextManager[Address]:
        """Open a local relay that connects from the source's network to a port of the target. Raises PlaceError."""
        self._cuts.check([link])
        target = self._agents[link.target].ports.get(port)
        if target is None:
            raise PlaceError(f"{link.target} has no port named {port}")
        unproxied = link.target in self._unproxied
        return relay(partial(self._dial, Link(link.source, link.source) if unproxied else link, port, target))

    def route_from_inside(self, name: str) -> AbstractAsyncContextManager[Address]:
        """Open a local relay to the node, and yield its address.

        The relay connects through the node's own agent, so no partition affects it.
        """
        return relay(partial(self._dial, Link(name, name), MAIN_PORT, self._agents[name].ports[MAIN_PORT]))

    def ping(self) -> bytes:
        """Return a harmless request that every agent answers."""
        return self._line({"do": "blocked"})

    async def _dial(self, link: Link, port: str, target: Address) -> Streams:
        """Connect to `target` through the agent of the node `link.source`. Raises OSError."""
        control = self._agents[link.source].control
        reader, writer = await asyncio.open_connection(control.host, control.port)
        asked = {"do": "connect", "host": target.host, "port": target.port, "link": list(link), "named": port}
        try:
            writer.write(self._line(asked))
            _answer(await reader.readline())
        except PlaceError as problem:
            writer.close()
            raise ConnectionError(str(problem)) from problem
        except BaseException:
            writer.close()
            raise
        return reader, writer

    async def _ask(self, name: str, request: Mapping[str, Any]) -> Any:
        control = self._agents[name].control
        try:
            async with asyncio.timeout(REQUEST_BUDGET_S):
                reader, writer = await asyncio.open_connection(control.host, control.port, limit=self._answer_max)
                try:
                    writer.write(self._line(request))
                    return _answer(await reader.readline())
                finally:
                    writer.close()
        except OSError as problem:
            raise AgentUnreachableError(
                f"the agent of {name} can't be reached: {str(problem) or 'it gave no answer'}"
            ) from problem

    def _line(self, request: Mapping[str, Any]) -> bytes:
        return json.dumps({"secret": self.secret, **request}).encode() + b"\n"


def _answer(line: bytes) -> Any:
    """Decode a reply. Raises PlaceError for an error reply and OSError for an empty one."""
    if not line:
        raise ConnectionError("the agent closed the connection")
    answer = json.loads(line)
    if "error" in answer:
        raise PlaceError(str(answer["error"]))
    return answer["ok"]
