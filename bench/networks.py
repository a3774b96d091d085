"""Compares the two networks of the place `local`: seconds until five nodes all serve, acquire-release cycles per second
with ten clients, and the testbed's CPU time per cycle, clients and proxies together. Medians of alternating rounds.

python -m bench.networks
"""

from __future__ import annotations

import asyncio
import statistics
import tempfile
import time
from pathlib import Path

from cluster.errors import PlaceError
from cluster.places import node_names
from cluster.places.local import LocalPlace
from cluster.places.networks import selection
from cluster.readiness import await_ready
from cluster.systems.lockd import Lockd

NODES = 5
CLIENTS = 10
ROUNDS = 3
SECONDS = 4.0


def main() -> None:
    try:
        selection.choose(selection.NAMESPACES)
    except PlaceError as problem:
        print(f"networks: not measured: {problem}")
        return
    print(f"{'network':<12} {'ready s':>8} {'cycles/s':>9} {'CPU ms a cycle':>15}")
    rounds = [{name: asyncio.run(_measure(name)) for name in selection.NAMES} for _ in range(ROUNDS)]
    for name in selection.NAMES:
        ready_s, rate, cpu_ms = (
            statistics.median(figures) for figures in zip(*(one[name] for one in rounds), strict=True)
        )
        print(f"{name:<12} {ready_s:>8.2f} {rate:>9.0f} {cpu_ms:>15.2f}")


async def _measure(network: str) -> tuple[float, float, float]:
    with tempfile.TemporaryDirectory() as folder:
        place = LocalPlace(Lockd(), node_names(NODES), Path(folder), network=network)
        began = time.monotonic()
        await place.start()
        try:
            readiness = await await_ready(place, place.nodes, 60)
            if not readiness.complete:
                raise PlaceError(readiness.describe())
            ready_s = time.monotonic() - began
            cpu_s, began = time.process_time(), time.monotonic()
            counts = await asyncio.gather(*(_cycles(place, number, began + SECONDS) for number in range(CLIENTS)))
            return (
                ready_s,
                sum(counts) / (time.monotonic() - began),
                (time.process_time() - cpu_s) * 1000 / max(1, sum(counts)),
            )
        finally:
            await place.close()


async def _cycles(place: LocalPlace, number: int, until: float) -> int:
    """Acquire and release this client's own lock until the deadline. Return the number of cycles."""
    client = await place.system.connect(place.address(place.nodes[number % NODES]), 10)
    count = 0
    try:
        while time.monotonic() < until:
            outcome = await client.acquire(f"k{number}", 10_000, 0)
            if outcome.value is None:
                raise PlaceError(f"could not acquire a free lock: {outcome.error}")
            await client.release(f"k{number}", outcome.value["token"])
            count += 1
    finally:
        await client.close()
    return count


if __name__ == "__main__":
    main()
