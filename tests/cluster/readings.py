"""What the clock of a real node says."""

from __future__ import annotations

import asyncio

from cluster.places.base import Clock, Place
from nemesis.faults.clocks import read
from tests.patience import PATIENCE_S

ERROR_NS_MAX = 100_000_000


async def ahead_s(place: Place, node: str, clock: Clock) -> float:
    """How far it is ahead of our monotonic one, to a tenth of a second: an answer that was slow says too little."""
    async with asyncio.timeout(PATIENCE_S):
        while (reading := await read(place, node, clock)) is None or reading.error_ns > ERROR_NS_MAX:
            await asyncio.sleep(0.02)
    return reading.ahead_ns / 1e9
