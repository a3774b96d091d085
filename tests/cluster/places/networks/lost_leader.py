"""`lost_leader.py SYSTEM NODES FOLDER`: a cluster of a shipped system loses its leader to a partition and gets it back.

Each server has the configuration that its own manual gives. Run as any user; prints what happened, one step a line.
"""

from __future__ import annotations

import asyncio
import os
import sys
import time
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from cluster import systems
from cluster.places import node_names
from cluster.places.base import Link
from cluster.places.local import LocalPlace
from cluster.places.networks import privileges
from cluster.places.networks.selection import NAMESPACES
from cluster.readiness import await_ready
from cluster.systems.base import NodeUnreachable
from cluster.systems.redis import RedisSentinel, info
from cluster.systems.server import ask
from tests.patience import PATIENCE_S


async def leader(place: LocalPlace, without: str | None = None) -> str | None:
    """Who leads, as the nodes tell; `without` is not asked."""
    others = [node for node in place.nodes if node != without]
    if isinstance(place.system, RedisSentinel):
        sentinel = place.address(others[-1])
        told = await ask(sentinel, 1.0, b"SENTINEL get-master-addr-by-name main\r\nPING\r\n", until=b"+PONG")
        host = told.split(b"\r\n")[2].decode()
        return next((node for node in others if place.address(node).host == host), None)
    for node in others:
        try:
            if (await place.system.status(place.address(node), 1.0)).leads:
                return node
        except NodeUnreachable:
            continue
    return None


async def knows_replica(place: LocalPlace, sentinel: str) -> str | None:
    """A sentinel asks the primary for its replicas every ten seconds, and fails over to those that it knows."""
    says = (await info(place.address(sentinel), 1.0)).get("master0", "")
    return says if "slaves=1,sentinels=3" in says else None


async def until(ask_it: Callable[[], Awaitable[str | None]]) -> str:
    async with asyncio.timeout(PATIENCE_S):
        while True:
            try:
                if (found := await ask_it()) is not None:
                    return found
            except NodeUnreachable:
                pass
            await asyncio.sleep(0.1)


async def main(name: str, count: int, folder: Path) -> None:
    began = time.monotonic()

    def say(words: str) -> None:
        print(f"{time.monotonic() - began:.1f} s: {words}", flush=True)

    place = LocalPlace(systems.create(name), node_names(count), folder, network=NAMESPACES)
    await place.start()
    try:
        readiness = await await_ready(place, place.nodes, PATIENCE_S)
        assert readiness.complete, readiness.describe()
        if isinstance(place.system, RedisSentinel):
            for sentinel in place.system.client_nodes(place.nodes):
                await until(partial(knows_replica, place, sentinel))
        first = await until(lambda: leader(place))
        say(f"formed, {first} leads")
        away = [Link(first, node) for node in place.nodes if node != first]
        await place.set_cuts([*away, *(link.reverse for link in away)])
        second = await until(lambda: leader(place, without=first))
        assert second != first
        say(f"cut off, {second} leads")
        await place.set_cuts([])
        readiness = await await_ready(place, place.nodes, PATIENCE_S)
        assert readiness.complete, readiness.describe()
        say(f"together again, {await until(lambda: leader(place))} leads")
    finally:
        await place.close()


if __name__ == "__main__":
    if not privileges.held():
        assert privileges.unsupported() is None, privileges.unsupported()
        privileges.take()
    assert os.geteuid() != 0, "to be run as an ordinary user"
    asyncio.run(main(sys.argv[1], int(sys.argv[2]), Path(sys.argv[3])))
