"""Link operations shared by all non-simulated places."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from cluster.places.base import Link, LinkCounts, PortCut, Shaping, SupportsPromptCuts
from cluster.systems.base import MAIN_PORT, Address, HasPorts, System


class Links(Protocol):
    """The links of one run, with the methods of the protocols in `cluster.places.base`. All may raise PlaceError."""

    def probe_address(self, link: Link, port: str = MAIN_PORT) -> AbstractAsyncContextManager[Address]:
        """Open a temporary local address that forwards to `port` of the link's target node, over this link only."""

    async def set_cuts(self, links: Iterable[Link]) -> None: ...
    async def cut_ports(self, cuts: Iterable[PortCut]) -> None: ...
    async def shape_links(self, shapings: Mapping[Link, Shaping]) -> None: ...
    async def reset_links(self, links: Collection[Link]) -> int: ...
    async def link_counts(self, link: Link) -> LinkCounts: ...


class LinkDelegation:
    """A mixin that delegates a place's link methods to its `links`."""

    system: System

    @property
    def links(self) -> Links:
        raise NotImplementedError

    async def set_cuts(self, links: Iterable[Link]) -> None:
        await self.links.set_cuts(links)

    def set_prompt(self, links: Iterable[Link]) -> None:
        if isinstance(self.links, SupportsPromptCuts):
            self.links.set_prompt(links)

    async def probe_link(self, link: Link, timeout: float) -> bool:
        async with self.links.probe_address(link) as address:
            return await self.system.probe(address, timeout)

    async def cut_ports(self, cuts: Iterable[PortCut]) -> None:
        await self.links.cut_ports(cuts)

    async def probe_port(self, cut: PortCut, timeout: float) -> bool:
        if cut.port == MAIN_PORT:
            return await self.probe_link(cut.link, timeout)
        assert isinstance(self.system, HasPorts)
        async with self.links.probe_address(cut.link, cut.port) as address:
            return await self.system.probe_port(cut.port, address, timeout)

    async def shape_links(self, shapings: Mapping[Link, Shaping]) -> None:
        await self.links.shape_links(shapings)

    async def reset_links(self, links: Collection[Link]) -> int:
        return await self.links.reset_links(links)

    async def link_counts(self, link: Link) -> LinkCounts:
        return await self.links.link_counts(link)
