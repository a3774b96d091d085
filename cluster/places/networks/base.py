"""The network interface of the place `local`: hosts for its nodes, and links that can be cut and shaped."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import Any, ParamSpec, Protocol, TypeVar

from cluster.places.base import Link, Process
from cluster.places.link_interface import Links
from cluster.places.networks.async_process import PipedProcess
from cluster.systems.base import MAIN_PORT, Address, Port

T = TypeVar("T")
P = ParamSpec("P")


class Network(Protocol):
    """The network of one run. Methods raise PlaceError; those that start a process also raise OSError."""

    async def open(self, nodes: Mapping[str, Path]) -> None:
        """Create a host for each node, given its directory."""

    async def add_client(self, client: str, home: Path) -> Mapping[str, Address]:
        """Create a host for a client process. Return the address at which it reaches each node."""

    def port(self, node: str, name: str = MAIN_PORT) -> Port:
        """Return the node's listening address for the port `name`, and where it reaches that port on each peer."""

    def address(self, node: str) -> Address:
        """Return the address at which the harness reaches the node. Client partitions do not affect it."""

    def client_address(self, node: str) -> Address: ...

    async def start(self, host: str, *argv: str, **options: Any) -> Process:
        """Start a process on the host; `options` are those of `subprocess.Popen`."""

    async def mounter(self, host: str, *argv: str, **options: Any) -> PipedProcess:
        """Start the command `argv`, which mounts a file system on the node's host, and return its process.

        When its stdin closes, the process restores the host's files and exits.
        """

    async def do(self, host: str, work: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
        """Call `work` in the host's mount namespace, so that it sees the file system as the node does."""

    @property
    def links(self) -> Links: ...

    async def ways_around(self, links: Iterable[Link]) -> Collection[Link]:
        """Return the links on which nodes bypass the proxies; see `cluster.places.base.DetectsProxyBypass`."""

    async def cut_clients(self, nodes: Collection[str]) -> None: ...

    async def close(self) -> None:
        """Stop the remaining processes and free all resources. Idempotent."""
