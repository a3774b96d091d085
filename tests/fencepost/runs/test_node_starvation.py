"""Starved nodes are reported to every run that shares them."""

import asyncio
import itertools
import os

from fencepost.runs import node_starvation
from fencepost.runs.node_starvation import NodeStarvation
from tests.patience import PATIENCE_S


class Place:
    nodes = ("n1", "n2")

    async def process_id(self, node):
        return os.getpid() if node == "n2" else None


async def test_each_run_learns_of_a_starved_node_also_after_another_has_ended(monkeypatch):
    waited_s = itertools.count()
    monkeypatch.setattr(node_starvation, "SAMPLE_INTERVAL_S", 0.001)
    monkeypatch.setattr(node_starvation.TreeWaits, "seconds", lambda _, pids: {1: next(waited_s)} if pids else {})
    starvation, queues = NodeStarvation(Place()), [asyncio.Queue(), asyncio.Queue()]
    runs = [asyncio.create_task(starvation.watch(lambda node, _, to=one: to.put_nowait(node))) for one in queues]
    async with asyncio.timeout(PATIENCE_S):
        assert [await queue.get() for queue in queues] == ["n2", "n2"]
        runs[0].cancel()
        await asyncio.wait(runs[:1])
        assert {await queues[1].get() for _ in range(queues[1].qsize() + 2)} == {"n2"}
    runs[1].cancel()
