"""A flood from a real client process, at a server that accepts connections and never answers."""

import asyncio
import sys
from pathlib import Path

import pytest

from cluster.libraries.clients import LibraryClients, Server
from cluster.systems.base import Address
from fencepost.runs import floods
from fencepost.scenario import adapters, load

ADAPTER = """
import socket

class Lock:
    server = "etcd"
    promises = {promises}

    def __init__(self, server):
        self.connection = socket.create_connection((server.host, server.port))

    def acquire(self, key, lease_s, wait_s):
        self.connection.sendall(key.encode() + b"\\n")
        return self.connection.recv(1)

    def release(self, lock):
        pass
"""
SCENARIO = """
library: flooding_lock
nodes: 3
time_limit: 60s
workload: {{kind: steady, clients: 3, keys: 1, rate: 9/s, lease: 60s, hold: 1s, timeout: 60s}}
nemesis: [{{fault: random, pace: cluster, kinds: [pause], steps: {steps}, at: 0s, for: 5s}}]
"""


def scenario_of(folder, promises=None, steps="relays"):
    (folder / "flooding_lock.py").write_text(ADAPTER.format(promises=promises or {}))
    (folder / "walk.yaml").write_text(SCENARIO.format(steps=steps))
    return load(folder / "walk.yaml")


@pytest.mark.live
@pytest.mark.parametrize(("promises", "connections"), [({}, 121), ({"lease": "session"}, 1)])
async def test_one_process_floods_a_node_and_leaves_no_connection(promises, connections, tmp_path):
    keys, opened, closed, changed = set(), [], [], asyncio.Event()

    async def serve(reader, writer):
        opened.append(writer)
        async for line in reader:
            keys.add(line)
            changed.set()
        closed.append(writer)
        writer.close()
        changed.set()

    async def until(is_met):
        async with asyncio.timeout(60):
            while not is_met():
                changed.clear()
                await changed.wait()

    scenario, events = scenario_of(tmp_path, promises), []
    processes = LibraryClients(adapters.for_scenario(scenario), Path(sys.executable), tmp_path)
    processes.serial, processes.standby, processes.threaded = True, {"client-9"}, {"client-9"}
    async with await asyncio.start_server(serve, "127.0.0.1", 0, backlog=200) as server:
        await processes.start({"client-9": Server("n1", {"n1": Address(*server.sockets[0].getsockname())}, 60)})
        flood = floods.Floods(scenario, processes, {"n1": "client-9"}, lambda *_, value: events.append(value))
        try:
            await flood.ready("n1")
            flood.send("n1", 120)
            await until(lambda: len(keys) == 120)
            assert len(opened) == connections
            flood.ebb("n1")
            await until(lambda: len(closed) == connections)
        finally:
            await flood.aclose()
            await processes.close()
    assert events == [{"node": "n1", "in_flight": 120}]


def test_only_a_walk_that_deals_situations_needs_floods(tmp_path):
    assert [floods.is_needed(scenario_of(tmp_path, steps=steps)) for steps in ("relays", "crashes")] == [True, False]
