"""Which links are cut.

Several faults may cut at once. What is cut is the union of their cuts, and each that ends takes only its own away, so a
link that two of them cut stays cut until both have ended.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster.places.base import CutsPorts, Link, Place, PortCut
from cluster.systems.base import MAIN_PORT


class Cuts:
    """All cuts of a place, by the fault that made them; one for all injectors."""

    def __init__(self, place: Place) -> None:
        self._place = place
        self._active: dict[str, tuple[frozenset[Link], str | None]] = {}

    async def add(self, fault: str, links: frozenset[Link], port: str | None) -> None:
        """`port`: that one alone; None: whatever the port."""
        self._active[fault] = links, port
        await self._set()

    async def drop(self, fault: str) -> None:
        if (cut := self._active.pop(fault, None)) is None:
            return
        try:
            await self._set()
        except BaseException:
            self._active[fault] = cut  # so that who heals once more does not find it done
            raise

    def uncut(self, links: Iterable[Link], port: str | None) -> list[Link]:
        """Those of the links on which something passes, to that port if one is named."""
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
