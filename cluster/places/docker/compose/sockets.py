"""Reads the kernel's tables of TCP sockets, to see where servers listen and where clients connect."""

from __future__ import annotations

import contextlib
import ipaddress
import os
import struct
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from cluster.systems.base import Address

_LISTEN = "0A"


class Socket(NamedTuple):
    local: Address
    remote: Address
    inode: str


def table(pid: int) -> Iterator[Socket]:
    """Yield the sockets in the process's network namespace; none if it is not visible on this machine."""
    return map(_socket, _rows(pid))


def listeners(pid: int) -> Iterator[Address]:
    """Yield the addresses of those that listen. A busy server has thousands of others, which are slow to parse."""
    return (_socket(row).local for row in _rows(pid) if f" {_LISTEN} " in row)


def _rows(pid: int) -> Iterator[str]:
    for name in ("tcp", "tcp6"):
        with contextlib.suppress(OSError):
            yield from Path(f"/proc/{pid}/net/{name}").read_text().splitlines()[1:]


def _socket(row: str) -> Socket:
    fields = row.split()
    return Socket(_address(fields[1]), _address(fields[2]), fields[9])


def _address(text: str) -> Address:
    words, _, port = text.partition(":")
    packed = b"".join(struct.pack("=I", int(words[at : at + 8], 16)) for at in range(0, len(words), 8))
    host = ipaddress.ip_address(packed)
    return Address(str(getattr(host, "ipv4_mapped", None) or host), int(port, 16))


def _open_by(pid: int) -> set[Address]:
    """Return the remote addresses of the process's open connections."""
    held = set()
    with contextlib.suppress(OSError):
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                held.add(os.readlink(descriptor))
    return {one.remote for one in table(pid) if f"socket:[{one.inode}]" in held}


class Entries:
    """Finds out whether a client enters the cluster through a service that is not a node, such as a balancer.

    `services` has the ports of those services by label, and `pids` a process in the network of each. `nodes` are the
    nodes' hosts, and connections from this machine come from `gateway`.
    """

    def __init__(
        self, services: Mapping[str, Address], pids: Iterable[int], nodes: Collection[str], gateway: str
    ) -> None:
        self._labels = {address: label for label, address in services.items()}
        self._pids = (os.getpid(), *pids)
        self._nodes = nodes
        self._gateway = gateway
        self._stale = self._from_here()  # of an earlier run in the same subnet

    def of(self, pids: Iterable[int]) -> str | None:
        """Return the label of the port that a client's processes use, after a reply. None: it connects to nodes."""
        remotes = {remote for pid in pids for remote in _open_by(pid)}
        if any(remote.host in self._nodes for remote in remotes):
            return None
        # A closed connection stays in the table of the end that closed it, for a minute and without its process. All
        # clients run the same adapter, and the harness itself connects to no such port.
        used = remotes & self._labels.keys() or {server for _, server in self._from_here() - self._stale}
        return min((self._labels[address] for address in used), default=None)

    def _from_here(self) -> set[tuple[Address, Address]]:
        """Return both ends of each connection from this machine to one of the services."""
        ends = (pair for pid in self._pids for one in table(pid) for pair in (one[:2], one[1::-1]))
        return {(client, server) for client, server in ends if client.host == self._gateway and server in self._labels}
