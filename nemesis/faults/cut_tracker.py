"""Tracks which links are cut.

The cuts of overlapping faults are combined, so a link stays cut until every fault that cut it has ended.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from cluster.places.base import CutsPorts, Link, Place, PortCut, SupportsPromptCuts
from cluster.systems.base import MAIN_PORT


class _Cut(NamedTuple):
    links: frozenset[Link]
    port: str | None
    prompt: bool


class CutLinks:
    """The cut links of a cluster by fault id, shared by all injectors."""

    def __init__(self, place: Place) -> None:
        self._place = place
        self._active: dict[str, _Cut] = {}

    async def add(self, fault: str, links: frozenset[Link], port: str | None, *, prompt: bool = False) -> None:
        """Cut `links` on `port`, or on all ports if that is None. After a `prompt` cut, TCP does not back off."""
        self._active[fault] = _Cut(links, port, prompt)
        await self._set()

    async def drop(self, fault: str) -> None:
        if (cut := self._active.pop(fault, None)) is None:
            return
        try:
            await self._set()
        except BaseException:
            self._active[fault] = cut  # so that healing can be retried
            raise

    def uncut(self, links: Iterable[Link], port: str | None) -> list[Link]:
        """Return the links that are open on `port`, by default the main port."""
        named = port or MAIN_PORT
        cuts = self._whole() | {link for cut in self._active.values() if cut.port == named for link in cut.links}
        return [link for link in links if link not in cuts]

    def _whole(self) -> frozenset[Link]:
        return frozenset(link for cut in self._active.values() if cut.port is None for link in cut.links)

    async def _set(self) -> None:
        cuts = self._active.values()
        if isinstance(self._place, SupportsPromptCuts):
            self._place.set_prompt(self._whole().difference(*(cut.links for cut in cuts if not cut.prompt)))
        await self._place.set_cuts(self._whole())
        if isinstance(self._place, CutsPorts):
            await self._place.cut_ports(
                PortCut(link, cut.port) for cut in cuts if cut.port is not None for link in cut.links
            )
