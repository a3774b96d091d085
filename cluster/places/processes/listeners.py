"""Finds out whether, and from which processes, a port is served."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Iterable
from pathlib import Path

from cluster.address import Address

#: The kernel's socket tables, each with the state of a socket that waits for peers.
_WAITING = {"tcp": "0A", "tcp6": "0A", "udp": "07", "udp6": "07"}


async def accepts(address: Address, timeout_s: float) -> bool:
    """Return whether a TCP connection is accepted. The kernel accepts it for a busy or paused process too."""
    try:
        async with asyncio.timeout(timeout_s):
            _, writer = await asyncio.open_connection(address.host, address.port)
    except OSError:
        return False
    writer.close()
    return True


def sockets(pid: int) -> dict[str, int]:
    """Return the port of each listening socket in the process's network, by the socket's name in /proc."""
    found = {}
    for table, waiting in _WAITING.items():
        with contextlib.suppress(OSError):  # IPv6 may be disabled
            for row in map(str.split, Path(f"/proc/{pid}/net/{table}").read_text().splitlines()):
                if row[3] == waiting:
                    found[f"socket:[{row[9]}]"] = int(row[1].rpartition(":")[2], 16)
    return found


def ports_of(pids: Iterable[int], listening: dict[str, int]) -> set[int]:
    """Return the ports of those `listening` sockets that the processes have. Raises PermissionError."""
    files = set()
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for descriptor in os.listdir(f"/proc/{pid}/fd"):
                with contextlib.suppress(FileNotFoundError):
                    files.add(os.readlink(f"/proc/{pid}/fd/{descriptor}"))
    return {listening[name] for name in files & listening.keys()}
