"""Link probes, which provide the evidence that a link is cut or healed."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from typing import TypeVar

from cluster.places.base import CutsPorts, DetectsProxyBypass, Link, Place, PortCut, ProcessState
from nemesis import other_services
from nemesis.faults.cut_tracker import CutLinks
from nemesis.injector import Skipped

T = TypeVar("T")

#: A probe on a healthy link takes milliseconds; this allows for a loaded machine.
PASS_TIMEOUT_S = 1.0
#: How long probes may fail after healing, since a restarted node must come up first.
HEAL_BUDGET_S = 3.0
HEAL_POLL_S = 0.1
#: The number of links named in a message. The history has the full list.
LINKS_NAMED_MAX = 4


class Probes:
    """Sends probes over the links between nodes, to test whether each link works."""

    def __init__(self, place: Place, nodes: Sequence[str], cuts: CutLinks) -> None:
        self._place = place
        self._nodes = (*nodes, *other_services.of(place))
        self._cuts = cuts

    async def to_running_nodes(self, links: Iterable[Link]) -> list[Link]:
        """Return the links whose target is running and can therefore reply."""
        states = dict(zip(self._nodes, await asyncio.gather(*map(self._place.state, self._nodes)), strict=True))
        return [link for link in links if states.get(link.target) is ProcessState.RUNNING]  # clients do not reply

    async def open(self, links: Iterable[Link], port: str | None = None) -> list[Link]:
        """Return the links that a probe should pass: those that are uncut and have a running target."""
        return self._cuts.uncut(await self.to_running_nodes(links), port)

    async def passing(
        self, links: Iterable[Link], timeout_s: float = PASS_TIMEOUT_S, port: str | None = None
    ) -> list[Link]:
        """Probe the links concurrently, on `port` if given, and return those that pass."""
        return sorted(await self.times(links, timeout_s, port))

    async def times(
        self, links: Iterable[Link], timeout_s: float = PASS_TIMEOUT_S, port: str | None = None
    ) -> dict[Link, float]:
        """Return the probe time in seconds for each link that passes."""
        clock = asyncio.get_running_loop().time

        async def probe(link: Link) -> float | None:
            started = clock()
            return clock() - started if await self._passes(link, timeout_s, port) else None

        probed = sorted(links)
        taken = await asyncio.gather(*map(probe, probed))
        return {link: seconds for link, seconds in zip(probed, taken, strict=True) if seconds is not None}

    async def _passes(self, link: Link, timeout_s: float, port: str | None) -> bool:
        if port is None:
            return await self._place.probe_link(link, timeout_s)
        assert isinstance(self._place, CutsPorts), "this place does not support the fault"
        return await self._place.probe_port(PortCut(link, port), timeout_s)

    async def require_no_bypass(self, links: Iterable[Link]) -> None:
        """Raise Skipped if traffic bypasses the proxies of these links, which probes cannot show."""
        if isinstance(self._place, DetectsProxyBypass) and (around := await self._place.ways_around(links)):
            raise Skipped(f"direct connections bypass the proxies of {listing(around)}")

    async def confirm_healed(self, links: Collection[Link], port: str | None = None) -> str:
        """Wait up to HEAL_BUDGET_S for probes to pass the links again, and describe the result."""
        passed, silent = await until_healed(
            links, lambda some: self.open(some, port), lambda some: self.passing(some, port=port)
        )
        if silent:
            return f"the fault was removed, but no probe passed {listing(silent)} within {HEAL_BUDGET_S:g} s"
        if not passed:
            return "healing was not verified: the links lead to nodes that are down, or are cut by another fault"
        return f"probes pass {listing(passed)} again"


async def until_healed(
    routes: Iterable[T], due: Callable[[list[T]], Awaitable[list[T]]], passing: Callable[[list[T]], Awaitable[list[T]]]
) -> tuple[list[T], list[T]]:
    """Probe `routes` repeatedly for up to HEAL_BUDGET_S. Return those that work, and those that should but do not.

    `passing` probes routes and returns the working ones. `due` returns the routes that should work now. It is called
    again after every round, because another fault may start meanwhile.
    """
    clock = asyncio.get_running_loop().time
    passed: list[T] = []
    silent = await due(list(routes))
    deadline = clock() + HEAL_BUDGET_S
    while silent and clock() < deadline:
        passed += await passing(silent)
        if silent := [route for route in silent if route not in passed]:
            await asyncio.sleep(HEAL_POLL_S)
            silent = await due(silent)
    return passed, silent


def listing(links: Collection[Link]) -> str:
    named = [f"{link.source}->{link.target}" for link in sorted(links)]
    more = len(named) - LINKS_NAMED_MAX
    return ", ".join(named[:LINKS_NAMED_MAX]) + (f" and {more} more" if more > 0 else "")
