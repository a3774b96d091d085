"""Real leaders die under load: every lock that is left belongs to somebody who knows."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest

from cluster.node.client import Client, Reply
from tests.cluster.node.real import RealCluster
from tests.patience import HOUR_MS, PATIENCE_S

CLIENTS = 30


@pytest.fixture
def three(tmp_path: Path) -> Iterator[RealCluster]:
    with closing(RealCluster(tmp_path, 3)) as made:
        yield made


async def acquire(client: Client, name: str, got: dict[str, Reply], over: asyncio.Event) -> None:
    """One key after another, until one isn't granted, or that is `over`."""
    for turn in count():
        key = f"{name}-{turn}"
        got[key] = await client.acquire(key, HOUR_MS)
        if got[key].type != "ok" or over.is_set():
            return


async def orphans(client: Client, got: dict[str, Reply]) -> list[str]:
    """The keys that are held under a token of which their client was not told. A look that fails sees all of them."""
    unsure = [key for key, reply in got.items() if reply.type != "ok"]
    found = await asyncio.gather(*(client.inspect(key) for key in unsure))
    return [
        key
        for key, seen in zip(unsure, found, strict=True)
        if seen.type != "ok" or seen.token not in (None, got[key].token)
    ]


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("kills", [2, pytest.param(50, marks=[pytest.mark.exhaustive, pytest.mark.timeout(3000)])])
async def test_no_lock_is_left_that_no_client_knows_of(three: RealCluster, kills: int) -> None:
    """Clients of all nodes, the leader's own too; those of nodes that live are told what became of everything."""
    for turn in range(kills):
        await asyncio.gather(*(three.serving(node) for node in three.ports))
        leader = await three.leader()
        homes = [list(three.ports)[number % 3] for number in range(CLIENTS)]
        clients = [await three.client(home) for home in homes]
        got: dict[str, Reply] = {}
        over = asyncio.Event()
        tasks = [asyncio.create_task(acquire(one, f"{turn}-{number}", got, over)) for number, one in enumerate(clients)]
        async with asyncio.timeout(PATIENCE_S):
            while len(got) < 2 * CLIENTS:
                await asyncio.sleep(0.01)
        three.kill(leader)
        over.set()
        killed = time.monotonic()
        await asyncio.gather(*tasks)
        for number, home in enumerate(homes):
            mine = [reply.type for key, reply in got.items() if key.startswith(f"{turn}-{number}-")]
            assert home == leader or "info" not in mine
        watcher = await three.serving(next(node for node in three.ports if node != leader))
        three.clock.restore()  # a grant that nobody acknowledges ends by a time-out
        async with asyncio.timeout(PATIENCE_S):
            while await orphans(watcher, got):
                await asyncio.sleep(0.1)
        unsure = sum(reply.type == "info" for reply in got.values())
        print(f"{len(got)} acquires, {unsure} unknown; no orphan {time.monotonic() - killed:.1f} s after the kill")
        for client in (*clients, watcher):
            await client.close()
        three.start(leader)
