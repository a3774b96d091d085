"""Finds out whether client processes form a cluster among themselves, from their TCP connections."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable

import psutil


def are_linked(pids: Iterable[int], others: Iterable[int]) -> bool:
    """Return whether one of the processes has a TCP connection to one of the `others`."""
    own = _connections(pids)
    return bool(own) and any((remote, local) in own for local, remote in _connections(others))


def _connections(pids: Iterable[int]) -> set[tuple[int, int]]:
    """Return the local and the remote port of each connection. The two ends may spell one address differently."""
    found = set()
    for pid in pids:
        with contextlib.suppress(psutil.Error):
            found |= {
                (link.laddr.port, link.raddr.port) for link in psutil.Process(pid).net_connections("tcp") if link.raddr
            }
    return found
