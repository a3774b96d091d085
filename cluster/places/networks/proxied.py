"""The proxy network: nodes on separate loopback ports, with a proxy for each directed link.

This is the fallback when namespaces are unavailable. A partition does not affect nodes that connect to each other
directly instead of through a proxy.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

import psutil

from cluster.errors import PlaceError
from cluster.places.base import LOOPBACK, Capability, Link, LinkCounts, PortCut, Process, Shaping
from cluster.places.networks.async_process import PipedProcess, start_piped_process, start_process
from cluster.places.processes.reaper import Reaper
from cluster.places.proxies.port_links import PortLinks
from cluster.reaping import MARK_VARIABLE
from cluster.systems.base import MAIN_PORT, Address, Port

with contextlib.suppress(ImportError):  # POSIX only; checks and simulations do not use it
    import resource


T = TypeVar("T")
P = ParamSpec("P")

#: A link has a listener and, for each connection, two sockets: one connection in use and one that is being replaced.
FILES_PER_LINK = 5
#: The harness's other open files: clients, the history and logs.
FILES_BASE = 1_000


class ProxiedNetwork:
    """A `cluster.places.networks.base.Network` of loopback ports, with a TCP proxy for each link.

    `ports` names the system's additional ports. A node's ports stay bound, without listening, for the whole run, so
    that no outgoing connection takes one while the node is down. The node can still bind them, because servers set
    SO_REUSEADDR.
    """

    def __init__(self, ports: Sequence[str], equipment: Collection[Capability]) -> None:
        self._names = (MAIN_PORT, *ports)
        self._equipment = equipment
        self._held: list[socket.socket] = []
        self._listens: dict[str, dict[str, Address]] = {}
        self._proxies: PortLinks | None = None
        self._reaper = Reaper()
        self._started: dict[str, psutil.Process] = {}  # each host's latest process

    @property
    def proxies(self) -> PortLinks:
        if self._proxies is None:
            raise PlaceError("the network has not been opened, so it has no links yet")
        return self._proxies

    @property
    def links(self) -> ProxyLinks:
        return ProxyLinks(self.proxies)

    async def open(self, nodes: Mapping[str, Path]) -> None:
        _allow_files(FILES_BASE + FILES_PER_LINK * len(self._names) * len(nodes) * (len(nodes) - 1))
        self._listens = {name: {node: self._hold_port() for node in nodes} for name in self._names}
        self._proxies = PortLinks(
            self._listens,
            framed=Capability.SHAPE_FRAMES in self._equipment,
            doors=Capability.CUT_CLIENTS in self._equipment,
        )
        await self._proxies.open()
        await self._reaper.start()

    def _hold_port(self) -> Address:
        sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        self._held.append(sock)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((LOOPBACK, 0))
        return Address(LOOPBACK, sock.getsockname()[1])

    async def add_client(self, client: str, home: Path) -> Mapping[str, Address]:
        await self.proxies.add_source(client)
        return self.proxies.peers(client)

    def port(self, node: str, name: str = MAIN_PORT) -> Port:
        return Port(self._listens[name][node], self.proxies.peers(node, name))

    def address(self, node: str) -> Address:
        return self._listens[MAIN_PORT][node]

    def client_address(self, node: str) -> Address:
        return self.proxies.client_proxy(node) or self.address(node)

    # ---- processes

    async def start(self, host: str, *argv: str, **options: Any) -> Process:
        environment = {**(options.pop("env", None) or os.environ), MARK_VARIABLE: self._reaper.mark}
        process = await start_process(*argv, env=environment, **options)
        try:
            self.watch(host, process.pid)
        except PlaceError:
            process.kill()  # nothing else would clean it up
            await process.wait()
            raise
        return process

    async def mounter(self, host: str, *argv: str, **options: Any) -> PipedProcess:
        return await start_piped_process(*argv, **options)

    async def do(self, host: str, work: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
        return await asyncio.to_thread(work, *arguments, **options)

    def watch(self, host: str, pid: int) -> None:
        # An unreaped child keeps its pid, so this is the right process even if it has already exited.
        with contextlib.suppress(psutil.NoSuchProcess):
            process = psutil.Process(pid)
            self._started[host] = process
            try:
                self._reaper.watch(process)
            except OSError as problem:
                raise PlaceError(
                    f"the clean-up process has exited, so {host} could outlive the harness ({problem})"
                ) from problem

    async def ways_around(self, links: Iterable[Link]) -> Collection[Link]:
        """Return the links whose nodes are connected directly instead of through a proxy."""
        wanted = list(links)
        hosts = sorted({host for link in wanted for host in link})
        found = await asyncio.gather(*(asyncio.to_thread(connections, self._started.get(host)) for host in hosts))
        ends = dict(zip(hosts, found, strict=True))
        return [link for link in wanted if any((there, here) in ends[link.target] for here, there in ends[link.source])]

    async def cut_clients(self, nodes: Collection[str]) -> None:
        try:
            self.proxies.cut_clients(nodes)
        except KeyError as problem:
            raise PlaceError(f"cannot partition the clients of {problem}: they have no separate route") from None

    async def close(self) -> None:
        for sock in self._held:
            sock.close()
        if self._proxies is not None:
            self._proxies.close()
        await self._reaper.stop()


def connections(process: psutil.Process | None) -> set[tuple[Any, Any]]:
    """Return the local and remote address of each TCP connection of the process and its descendants."""
    found: set[tuple[Any, Any]] = set()
    if process is not None:
        with contextlib.suppress(psutil.Error):
            for one in (process, *process.children(recursive=True)):
                with contextlib.suppress(psutil.Error):
                    found |= {(ends.laddr, ends.raddr) for ends in one.net_connections("tcp") if ends.raddr}
    return found


class ProxyLinks:
    """Cuts and shapes links through loopback proxies; see `cluster.places.link_interface.Links`."""

    def __init__(self, proxies: PortLinks) -> None:
        self._proxies = proxies

    @contextlib.asynccontextmanager
    async def probe_address(self, link: Link, port: str = MAIN_PORT) -> AsyncIterator[Address]:
        with _known():
            context = self._proxies.probe_address(link, port=port)
        async with context as address:
            yield address

    async def set_cuts(self, links: Iterable[Link]) -> None:
        with _known():
            self._proxies.set_cuts(links)

    async def cut_ports(self, cuts: Iterable[PortCut]) -> None:
        with _known():
            self._proxies.cut_ports(cuts)

    async def shape_links(self, shapings: Mapping[Link, Shaping]) -> None:
        with _known():
            self._proxies.shape(shapings)

    async def reset_links(self, links: Collection[Link]) -> int:
        with _known():
            return self._proxies.reset(links)

    async def link_counts(self, link: Link) -> LinkCounts:
        with _known():
            return self._proxies.counts(link)


@contextlib.contextmanager
def _known() -> Iterator[None]:
    try:
        yield
    except KeyError as problem:
        raise PlaceError(f"there is no link or port {problem}") from None


def _allow_files(count: int) -> None:
    """Raise the open-file limit to at least `count`. Raises PlaceError if the hard limit is lower."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < count:
        if hard != resource.RLIM_INFINITY and hard < count:
            raise PlaceError(f"this cluster needs {count} open files, but the limit (ulimit -Hn) is {hard}")
        resource.setrlimit(resource.RLIMIT_NOFILE, (count, hard))
