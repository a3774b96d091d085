"""Implements the scenario setting `recovery: quorum`, which checks that a bare majority of the nodes can serve.

A cluster that recovers only once every node is back is not fault-tolerant. So after the faults are healed, all nodes
outside a random majority are killed. The majority must serve within the recovery limit; then the others are restarted.
"""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from cluster.places.base import Place


def pick(nodes: Sequence[str], seed: int) -> tuple[str, ...]:
    """Pick a majority of the nodes. The same seed gives the same nodes on every machine."""
    return tuple(sorted(random.Random(f"{seed}/quorum").sample(list(nodes), len(nodes) // 2 + 1)))


@asynccontextmanager
async def others_killed(place: Place, quorum: Sequence[str]) -> AsyncIterator[None]:
    """Keep all nodes outside `quorum` killed for the duration of the block. Raises PlaceError."""
    rest = [node for node in place.nodes if node not in quorum]
    try:
        for node in rest:
            await place.kill_node(node)
        yield
    finally:
        for node in rest:
            await place.start_node(node)
