"""Lists the TCP connections of processes. Unlike psutil, it also sees those in another network namespace."""

from __future__ import annotations

import contextlib
import os
import socket
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from cluster.systems.base import Address

_ESTABLISHED = "01"


def peers(pids: Iterable[int]) -> set[Address]:
    """Return the IPv4 addresses to which the processes are connected; none without /proc."""
    return set(established(pids))


def established(pids: Iterable[int]) -> list[Address]:
    """Return the remote address of each of the processes' connections."""
    found: list[Address] = []
    for pid in pids:
        with contextlib.suppress(OSError):  # the process has ended
            found.extend(_peers(Path(f"/proc/{pid}")))
    return found


def _peers(process: Path) -> Iterator[Address]:
    own = set()
    for descriptor in (process / "fd").iterdir():
        with contextlib.suppress(OSError):
            own.add(os.readlink(descriptor))
    for table in ("tcp", "tcp6"):  # a JVM connects from IPv6 sockets, with the IPv4 address in the last word
        for line in (process / "net" / table).read_text().splitlines()[1:]:
            _, _, remote, state, *_, inode = line.split()[:10]
            if state == _ESTABLISHED and f"socket:[{inode}]" in own:
                host, port = remote.split(":")
                yield Address(socket.inet_ntoa(int(host[-8:], 16).to_bytes(4, sys.byteorder)), int(port, 16))
