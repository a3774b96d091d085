"""Links between namespaced hosts, cut by the receiver's packet filter and probed from the sender."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from functools import partial

from cluster.concurrency import all_of, uncancellable
from cluster.errors import PlaceError
from cluster.places.agents.network_agent import AgentError, run_step
from cluster.places.agents.packet_filter import PROMPT_SYSCTLS, Blocked, Nft, Step
from cluster.places.agents.partition_rules import Cuts
from cluster.places.agents.probe_connections import ProbePorts, relay
from cluster.places.base import Link, LinkCounts, PortCut, Shaping
from cluster.places.networks.frame_proxies import FrameProxies
from cluster.places.networks.packet_shaping import PacketLinks
from cluster.places.networks.virtual_hosts import GATEWAY, Host, Hosts
from cluster.systems.base import MAIN_PORT, Address

#: Linux's default ephemeral port range.
OPENED_FROM = range(32_768, 61_000)
_SYSCTLS = [
    Step(("tee", f"/proc/sys/{name.replace('.', '/')}"), value, optional=True) for name, value in PROMPT_SYSCTLS.items()
]


class HostLinks:
    """Cuts, degrades and probes the links between a run's hosts, each of which is a network namespace.

    `node_port` is the port on which nodes listen for clients. Methods raise PlaceError.
    """

    def __init__(self, hosts: Hosts, node_port: int) -> None:
        self._hosts = hosts
        self._filter = Nft(node_port=node_port, prompt=True)
        self._packets = PacketLinks(hosts)
        self._frames = FrameProxies(hosts, self._run, self._reset_nodes)
        self._cuts = Cuts()
        self._ports: dict[str, Mapping[str, Address]] = {}
        self._nodes: dict[str, Mapping[str, Address]] = {}
        self._probes: dict[str, ProbePorts] = {}
        self._blocked: dict[str, Blocked] = {}
        self._changing = asyncio.Lock()

    def add(self, name: str, ports: Mapping[str, Address], *, node: bool = True) -> None:
        """Register a host with its addresses by port name, including MAIN_PORT. `node` is False for a client."""
        if node:
            self._nodes[name] = ports
        self._ports[name] = ports
        self._cuts.add(name, ports)
        self._probes[name] = ProbePorts(self._hosts[name].socket)

    async def set_cuts(self, links: Iterable[Link]) -> None:
        """Cut the given links on all ports, replacing the previous set of whole-link cuts."""
        self._cuts.set_links(links)
        await self._apply()

    def set_prompt(self, links: Iterable[Link]) -> None:
        self._cuts.prompt = frozenset(links)

    async def cut_ports(self, cuts: Iterable[PortCut]) -> None:
        """Replace the set of cuts that block a single port of a link. Cuts of whole links are not affected."""
        self._cuts.set_ports(cuts)
        await self._apply()

    async def cut_clients(self, nodes: Collection[str], clients: Iterable[str] = ()) -> None:
        """Cut these nodes off from all clients, replacing the previous set of client cuts.

        This covers clients in the harness process and clients on the hosts named in `clients`.
        """
        addresses = [GATEWAY, *(self._hosts[client].address for client in clients)]
        self._cuts.set_clients(dict.fromkeys(nodes, addresses))
        await self._apply()

    async def _apply(self) -> None:
        """Apply the cuts, finishing even if cancelled, so that a stale update cannot overwrite a later one."""
        await uncancellable(self._apply_now())

    async def _apply_now(self) -> None:
        async with self._changing:
            await all_of(self._block(self._hosts[name]) for name in self._cuts.names)

    async def _block(self, host: Host) -> None:
        """Update the host's filter to match the current cuts."""
        blocked = self._cuts.blocked_at(host.name)
        if blocked == self._blocked.get(host.name, Blocked()):
            return
        install = (*self._filter.install(), *_SYSCTLS) if host.name not in self._blocked else ()
        # No timeout is needed, because the hosts end with this process.
        for step in (*install, *self._filter.replace(blocked, None)):
            await self._run(host, step)
        self._blocked[host.name] = blocked

    async def shape_links(self, shapings: Mapping[Link, Shaping]) -> None:
        """Apply each link's traffic shaping, such as latency or loss, and remove the shaping from all other links."""
        self._cuts.set_losses({link: shaping.loss for link, shaping in shapings.items() if shaping.loss})
        await uncancellable(self._shape(shapings))

    async def _shape(self, shapings: Mapping[Link, Shaping]) -> None:
        await self._apply_now()
        async with self._changing:
            await self._packets.shape(shapings)
            await self._frames.shape(shapings, self._nodes)

    async def link_counts(self, link: Link) -> LinkCounts:
        self._cuts.check([link])
        counts = LinkCounts(*map(sum, zip(self._packets.counts(link), self._frames.counts(link), strict=True)))
        if link.target not in self._blocked:
            return counts
        listing = await self._run(self._hosts[link.target], self._filter.count_lost())
        return counts._replace(lost=self._filter.lost(listing, self._cuts.address(link.source)))

    async def reset_links(self, links: Collection[Link]) -> int:
        """Reset every connection that the links' sources opened, and return the count."""
        self._cuts.check(links)
        return sum(await all_of(map(self._reset, links)))

    async def _reset_nodes(self) -> int:
        return await self.reset_links(
            [Link(source, to) for source in self._nodes for to in self._nodes if source != to]
        )

    async def _reset(self, link: Link) -> int:
        # The side that opened a connection has an ephemeral port.
        ours = ("sport", "ge", f":{OPENED_FROM[0]}", "and", "sport", "le", f":{OPENED_FROM[-1]}")
        selected = ("dst", self._cuts.address(link.target), "and", *ours)
        argv = ("ss", "--kill", "--no-header", "--tcp", "--numeric", *selected)
        return len((await self._run(self._hosts[link.source], Step(argv))).splitlines())

    async def _run(self, host: Host, step: Step) -> str:
        """Run a tool in the host's network namespace."""
        try:
            return await run_step(step._replace(argv=("nsenter", f"--net={host.network}", *step.argv)))
        except AgentError as problem:
            raise PlaceError(f"the links of {host.name} can't be changed: {problem}") from problem

    def probe_address(self, link: Link, port: str = MAIN_PORT) -> AbstractAsyncContextManager[Address]:
        self._cuts.check([link])
        target = self._ports[link.target].get(port)
        if target is None:
            raise PlaceError(f"{link.target} has no port named {port}")
        return self._way(link.source, target)

    def close(self) -> None:
        """Stop shaping. Call this before closing the hosts."""
        self._packets.close()
        self._frames.close()

    def bypass_address(self, name: str) -> AbstractAsyncContextManager[Address]:
        """Open a relay that connects to the node from its own host, bypassing all cuts."""
        return self._way(name, self._ports[name][MAIN_PORT])

    def _way(self, source: str, target: Address) -> AbstractAsyncContextManager[Address]:
        return relay(partial(self._probes[source].dial, target.host, target.port))
