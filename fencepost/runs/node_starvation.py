"""Detects CPU starvation of a service's nodes.

A starved node misses heartbeats and answers late. No fault explains that, so the checker would blame the service.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Mapping

from cluster.errors import PlaceError
from cluster.libraries.cpu_contention import SAMPLE_INTERVAL_S, RunQueueSamples, TreeWaits
from cluster.places.base import Place, SupportsProcessIds

#: Receives a node's name, and for how many seconds up to now it was starved.
Listener = Callable[[str, float], object]


class NodeStarvation:
    """Samples the nodes of a place once for all the runs that share them."""

    def __init__(self, place: Place) -> None:
        self._place = place
        self._listeners: list[Listener] = []
        self._sampling = asyncio.Lock()

    async def watch(self, listener: Listener) -> None:
        """Report each period of starvation until cancelled. Nothing is reported for nodes on other machines."""
        if not isinstance(self._place, SupportsProcessIds):
            return
        self._listeners.append(listener)
        trees = {node: TreeWaits() for node in self._place.nodes}
        try:
            async with self._sampling:  # when the run that samples ends, the next one takes over
                await self._sample(self._place, trees)
        finally:
            self._listeners.remove(listener)
            for tree in trees.values():
                tree.close()

    async def _sample(self, place: SupportsProcessIds, trees: Mapping[str, TreeWaits]) -> None:
        time = asyncio.get_running_loop().time
        samples = {node: (RunQueueSamples(), tree) for node, tree in trees.items()}
        while True:
            for node, (waits, tree) in samples.items():
                pids = []
                with contextlib.suppress(PlaceError):  # the health check reports a place that has failed
                    pids = [] if (pid := await place.process_id(node)) is None else [pid]
                if seconds := waits.busy_s(time(), tree.seconds(pids)):
                    for listener in self._listeners:
                        listener(node, seconds)
            await asyncio.sleep(SAMPLE_INTERVAL_S)
