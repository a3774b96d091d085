"""What the place `local` asks of a network: hosts for its nodes, and links between them that can be cut and shaped."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import Any, ParamSpec, Protocol, TypeVar

from cluster.places.base import Link, Process
from cluster.places.links import Links
from cluster.places.networks.process import TalkingProcess
from cluster.systems.base import MAIN_PORT, Address, Port

T = TypeVar("T")
P = ParamSpec("P")


class Network(Protocol):
    """Of one run. Everything here raises PlaceError; starting something, OSError too."""

    async def open(self, nodes: Mapping[str, Path]) -> None:
        """Make hosts for these nodes, whose folders these are."""

    async def add_client(self, client: str, home: Path) -> Mapping[str, Address]:
        """Make a host for a client that is a process; where it reaches each node."""

    def port(self, node: str, name: str = MAIN_PORT) -> Port:
        """Where the node listens, and under which addresses it reaches that port of the others."""

    def address(self, node: str) -> Address:
        """Where the testbed asks it, whatever clients are cut off from."""

    def client_address(self, node: str) -> Address: ...

    async def start(self, host: str, *argv: str, **options: Any) -> Process:
        """Start a process there; `options` are those of `subprocess.Popen`."""

    async def mounter(self, host: str, *argv: str, **options: Any) -> TalkingProcess:
        """Start one that makes a file system, which is seen on that host. It ends by itself when nobody talks to it,
        after it has put the files back."""

    async def do(self, host: str, work: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
        """Call this where the host's files are seen."""

    @property
    def links(self) -> Links: ...

    async def ways_around(self, links: Iterable[Link]) -> Collection[Link]:
        """See `cluster.places.base.DetectsProxyBypass`."""

    async def cut_clients(self, nodes: Collection[str]) -> None: ...

    async def close(self) -> None:
        """End what still runs, and leave nothing. Idempotent."""
