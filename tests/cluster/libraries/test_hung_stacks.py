"""A call that hangs is recorded with its stack, however it waits."""

import sys
from pathlib import Path

import pytest

from checker.operations import STACK
from cluster.libraries import adapter_metadata
from cluster.libraries.clients import LibraryClients
from tests.cluster.libraries.connected import SERVERS, connect
from tests.sampling import first_quick

ADAPTER = """
import asyncio, ctypes, time

class Stuck:
    server = "redis"

    def __init__(self, server): pass

    {prefix}def acquire(self, key, lease_s, wait_s):
        {call}self.wait()

    {prefix}def wait(self):
        {wait}

    {prefix}def release(self, lock): pass
"""
WAITS = {
    "task": ("async ", "await asyncio.Event().wait()"),
    "loop": ("", "while True: pass"),
    "blocked in C": (
        "",
        "lock = ctypes.create_string_buffer(64); [ctypes.PyDLL(None).pthread_mutex_lock(lock) for _ in 'ab']",
    ),
    "blocked event loop": ("async ", "time.sleep(60)"),
}


@pytest.mark.live
@pytest.mark.parametrize("name", first_quick(list(WAITS), 1))
async def test_the_outcome_has_the_adapter_s_frames_innermost_first(name, tmp_path):
    prefix, wait = WAITS[name]
    (tmp_path / "stuck.py").write_text(ADAPTER.format(prefix=prefix, call="await " * bool(prefix), wait=wait))
    clients = LibraryClients(adapter_metadata.find("stuck", [tmp_path]), Path(sys.executable), tmp_path)
    await clients.start(SERVERS)
    try:
        outcome = await (await connect(clients, timeout=0.5)).acquire("k", 1000, 0)
    finally:
        await clients.close()
    own = [(line, function) for file, line, function in outcome.value[STACK] if file.endswith("stuck.py")]
    assert own[-2:] == [(13, "wait"), (10, "acquire")]
