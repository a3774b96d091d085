"""Helpers for tests that start library clients as real processes."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path

import psutil

from cluster.libraries.clients import LibraryClient, LibraryClients, Server
from cluster.systems.base import Address, NodeUnreachable
from tests.patience import PATIENCE_S

HERE = Path(__file__).parent
SERVERS = {"client-0": Server("n2", {"n1": Address("127.0.0.1", 1), "n2": Address("127.0.0.1", 2)}, lease_s=4.5)}


async def connect(clients: LibraryClients, timeout: float = 60) -> LibraryClient:
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            return await clients.connect("client-0", timeout)
        except NodeUnreachable:
            assert time.monotonic() < deadline
            await asyncio.sleep(0.05)


def ended(process: psutil.Process) -> bool:
    try:
        return not process.is_running() or process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True
