"""The place `local`: nodes as processes on this machine, with links that can be cut without root.

Each node has its own session and process group. Ctrl-C therefore reaches only the harness, which stops the nodes in
order, and a signal to a node also reaches its children. Nodes are connected by namespaces or by proxies
(`cluster.places.networks`).
"""

from __future__ import annotations

import logging
import os
import signal
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.places import fuse_mount, ownership_markers
from cluster.places.base import (
    Capability,
    Clock,
    ClockOffset,
    ClockSetting,
    Directory,
    DiskReport,
    Limits,
    Link,
    Process,
    ProcessState,
    Usage,
    mounts_disks,
    usable,
)
from cluster.places.fuse_mount import Mount
from cluster.places.link_interface import LinkDelegation, Links
from cluster.places.networks.base import Network
from cluster.places.networks.proxied import ProxiedNetwork
from cluster.places.networks.selection import choose
from cluster.places.processes import data_folder, faketime, vdso_clock
from cluster.places.processes.control_files import ControlFiles
from cluster.places.processes.node_log import NodeLog
from cluster.places.processes.node_process import NodeProcess
from cluster.proxy_bypass import bypassing
from cluster.systems import version_selection
from cluster.systems.base import Address, NodeView, System, other_ports, redirects_clients
from cluster.systems.server import missing

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, eq=False)
class _Node:
    view: NodeView
    process: NodeProcess


class LocalPlace(LinkDelegation):
    """Runs a cluster as local processes; see `cluster.places.base.Place`.

    `network` is one of `cluster.places.networks.selection.NAMES`, or None for the best available. `outside` lists
    external servers that nodes and clients must reach.
    """

    name = "local"
    capabilities = frozenset(
        {
            Capability.CUT_LINKS,
            Capability.KILL,
            Capability.PAUSE,
            Capability.SHAPE_LINKS,
            Capability.SHAPE_FRAMES,
            Capability.CORRUPT_LINKS,
            Capability.LOSE_PACKETS,
            Capability.CUT_CLIENTS,
            Capability.TURN_LEASE_CLOCKS,
            Capability.BREAK_DISKS,
            Capability.CUT_PORTS,
            Capability.STARVE_CPU,
            Capability.STARVE_MEMORY,
            Capability.CHANGE_FILES,
            Capability.MOVE_LEADERSHIP,
            Capability.CHANGE_MEMBERS,
            Capability.HOST_CLIENTS,
            *([Capability.TURN_WALL_CLOCKS] if vdso_clock.supported() or faketime.installed() else []),
            *([Capability.MOUNT_DISKS, Capability.CUT_POWER] if fuse_mount.unsupported(hosts=True) is None else []),
        }
    )

    def __init__(
        self,
        system: System,
        nodes: Sequence[str],
        folder: Path,
        *,
        network: str | None = None,
        outside: Sequence[Address] = (),
    ) -> None:
        version_selection.take(system, logger.info)
        self.system = system
        self.nodes: Sequence[str] = tuple(nodes)
        self._folder = folder.resolve()
        self._nodes: dict[str, _Node] = {}
        self._wanted = network
        self._outside = outside
        self._network: Network | None = None
        self._equipment: frozenset[Capability] = frozenset()
        self._controls = ControlFiles()
        self._mounts: dict[str, Mount] = {}

    @staticmethod
    def prepare_system(system: System, say: Callable[[str], object]) -> None:
        """Provide the requested version of the system. Raises PlaceError."""
        version_selection.take(system, say)

    @staticmethod
    def network_words(wanted: str | None) -> str:
        return choose(wanted).describe()

    def equip(self, capabilities: Collection[Capability]) -> None:
        # Systems without built-in disk faults get a FUSE mount.
        wanted = frozenset(capabilities) | (self.capabilities & {Capability.MOUNT_DISKS})
        self._equipment = usable(wanted, self.system)
        self._controls.equip(wanted, self.system)

    @property
    def network(self) -> Network:
        if self._network is None:
            raise PlaceError("the local place has not been started, so it has no network yet")
        return self._network

    @property
    def links(self) -> Links:
        return self.network.links

    async def start(self) -> None:
        if (lacking := missing(self.system)) is not None:
            raise PlaceError(lacking)
        try:
            await self._lay_out()
            await all_of(self.start_node(node) for node in self.nodes)
        except OSError as problem:
            await self.close()
            raise PlaceError(f"the local place could not start: {problem}") from problem
        except BaseException:
            await self.close()
            raise

    async def _lay_out(self) -> None:
        ports = other_ports(self.system)
        choice = choose(self._wanted)
        logger.info("network: %s", choice.describe())
        if problem := choice.refusal(self.system, len(self.nodes)):
            raise PlaceError(problem)
        self._network = network = choice.make(ports, self._equipment, self._outside)
        homes = {node: self._folder / "nodes" / node for node in self.nodes}
        for home in homes.values():
            (home / "data").mkdir(parents=True, exist_ok=True)
        await network.open(homes)
        mounts = mounts_disks(self._equipment, self.system)
        for node, home in homes.items():
            controls = self._controls.lay_out(node, home, home)
            if mounts and controls.disk is not None:
                self._mounts[node] = Mount(home / "data", controls.disk, start=partial(network.mounter, node))
            main = network.port(node)
            view = NodeView(
                node,
                main.listen,
                main.peers,
                home / "data",
                controls.clock,
                None if mounts else controls.disk,
                hostile=Capability.CORRUPT_LINKS in self._equipment,
                secluded=True,
                ports={port: network.port(node, port) for port in ports},
            )
            process = NodeProcess(
                node,
                NodeLog(home / "node.log"),
                serves=main.listen,
                wall=self._faketime(home / "wall"),
                start=partial(network.start, node),
            )
            self._nodes[node] = _Node(view, process)
        await all_of(mount.start(self._folder) for mount in self._mounts.values())

    def _faketime(self, file: Path) -> faketime.FaketimeClock | None:
        """Return a libfaketime clock if the vDSO cannot be patched. It must be set up before the node starts."""
        if Capability.TURN_WALL_CLOCKS not in self._equipment or vdso_clock.refusal() is None:
            return None
        library = faketime.library()
        return None if library is None else faketime.FaketimeClock(library, file)

    def address(self, node: str) -> Address:
        self._node(node)
        return self.network.address(node)

    async def start_node(self, node: str) -> None:
        entry = self._node(node)
        hosts = (self.address(peer).host for peer in self._nodes)
        environment = bypassing(os.environ, hosts) | ownership_markers.environment(self._folder)
        await entry.process.start(lambda: self.system.launch(entry.view), environment)

    async def kill_node(self, node: str) -> None:
        await self._node(node).process.kill()
        await self._node(node).process.confirm_ended()
        if node in self._mounts:
            await self._mounts[node].lose()

    async def stop_node(self, node: str) -> None:
        await self._node(node).process.stop()
        await self._node(node).process.confirm_ended()

    async def pause_node(self, node: str) -> None:
        await self._node(node).process.pause()

    async def resume_node(self, node: str) -> None:
        await self._node(node).process.resume()

    async def state(self, node: str) -> ProcessState:
        return await self._node(node).process.server_state()

    async def starve_node(self, node: str, limits: Limits) -> None:
        await self._node(node).process.starve(limits)

    async def usage(self, node: str) -> Usage:
        return self._node(node).process.usage()

    async def process_id(self, node: str) -> int | None:
        process = self._node(node).process
        return None if process.state() is ProcessState.DEAD else process.pid

    async def account(self, node: str) -> str:
        return await self._node(node).process.account()

    def client_address(self, node: str) -> Address:
        self._node(node)
        return self.network.client_address(node)

    async def directory(self) -> Directory | None:
        if not redirects_clients(self.system):
            return None
        return Directory({node: entry.view.listen for node, entry in self._nodes.items()})

    async def cut_clients(self, nodes: Collection[str]) -> None:
        await self.network.cut_clients(nodes)

    async def ways_around(self, links: Iterable[Link]) -> Collection[Link]:
        return await self.network.ways_around(links)

    async def add_client(self, client: str) -> Mapping[str, Address]:
        home = self._folder / "clients" / client
        home.mkdir(parents=True, exist_ok=True)
        return await self.network.add_client(client, home)

    async def start_client(self, client: str, *argv: str, **options: Any) -> Process:
        return await self.network.start(client, *argv, **options)

    def client_adopter(self) -> Callable[[str, int], None] | None:
        return self.network.watch if isinstance(self.network, ProxiedNetwork) else None

    async def skew_clock(self, node: str, clock: Clock, setting: ClockSetting) -> None:
        if clock is Clock.LEASE:
            self._controls.skew_clock(node, setting)
        else:
            await self._node(node).process.skew_wall_clock(setting)

    async def wall_clock_offset(self, node: str) -> ClockOffset | None:
        return await self._node(node).process.wall_clock_offset()

    async def reset_clock(self, node: str, clock: Clock) -> None:
        if clock is Clock.LEASE:
            self._controls.reset_clock(node)
        else:
            await self._node(node).process.restore_wall_clock()

    async def break_disk(self, node: str, mode: DiskMode | None, slow_ms: int = 0) -> None:
        self._controls.break_disk(node, mode, slow_ms)

    def disks(self) -> Mapping[str, Mount]:
        return self._mounts

    async def disk_report(self, node: str) -> DiskReport:
        return self._controls.disk_report(node)

    async def read_data(self, node: str) -> Mapping[str, bytes]:
        return await self.network.do(node, data_folder.read, self._node(node).view.data)

    async def replace_data(self, node: str, files: Mapping[str, bytes]) -> None:
        entry = self._node(node)
        if entry.process.state() is not ProcessState.DEAD:
            raise PlaceError(f"cannot replace the data of {node} while it is running")
        await self.network.do(node, data_folder.replace, entry.view.data, files)

    async def wipe_node(self, node: str) -> None:
        await self.replace_data(node, {})
        entry = self._node(node)
        self._nodes[node] = replace(entry, view=replace(entry.view, join=True))

    def watch_log(self, node: str, pattern: str, select: Callable[[bytes], list[bytes]]) -> None:
        self._node(node).process.log.watch(pattern, select)

    async def read_log(self, node: str, offset: int) -> tuple[bytes, int]:
        return self._node(node).process.log.read(offset)

    async def close(self) -> None:
        try:
            for node in self._mounts:
                self._controls.break_disk(node, None, 0)  # a process blocked on its disk cannot exit
            await all_of(entry.process.stop() for entry in self._nodes.values())
        finally:
            # Reached with nodes alive only when the above was cancelled or failed.
            for entry in self._nodes.values():
                entry.process.signal(signal.SIGKILL)
                entry.process.abandon()
            self._controls.close()
            mounts, self._mounts = self._mounts, {}
            try:
                await all_of(mount.end() for mount in mounts.values())
            finally:
                if self._network is not None:
                    await self._network.close()

    def _node(self, node: str) -> _Node:
        try:
            return self._nodes[node]
        except KeyError:
            raise PlaceError(f"there is no node {node}; the place has {', '.join(self._nodes) or 'none yet'}") from None
