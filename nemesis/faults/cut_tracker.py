"""Tracks which links are cut.

The cuts of overlapping faults are combined, so a link stays cut until every fault that cut it has ended.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster.places.base import CutsPorts, Link, Place, PortCut
from cluster.systems.base import MAIN_PORT


class CutLinks:
    """The cut links of a cluster by fault id, shared by all injectors."""

    def __init__(self, place: Place) -> None:
        self._place = place
        self._active: dict[str, tuple[frozenset[Link], str | None]] = {}

    async def add(self, fault: str, links: frozenset[Link], port: str | None) -> None:
        """Cut `links` on `port`, or on all ports if that is None."""
        self._active[fault] = links, port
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
        cut = self._whole() | {link for links, of in self._active.values() if of == named for link in links}
        return [link for link in links if link not in cut]

    def _whole(self) -> frozenset[Link]:
        return frozenset(link for links, port in self._active.values() if port is None for link in links)

    async def _set(self) -> None:
        await self._place.set_cuts(self._whole())
        if isinstance(self._place, CutsPorts):
            await self._place.cut_ports(
                PortCut(link, port) for links, port in self._active.values() if port is not None for link in links
            )
