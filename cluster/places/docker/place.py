"""The place `docker`: runs each node in a container, using the launch command that the system defines.

A user's own image or Compose project is run by other modules.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing
from pathlib import Path

from cluster.code_identity import Subject
from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.places import fuse_mount
from cluster.places.agents.packet_filter import NODE_PORT
from cluster.places.base import (
    Capability,
    Clock,
    ClockSetting,
    DiskReport,
    Limits,
    ProcessState,
    Usage,
    mounts_disks,
    usable,
)
from cluster.places.docker import engine as docker_engine
from cluster.places.docker import image_build, node_image
from cluster.places.docker import networks as docker_networks
from cluster.places.docker.container_settings import Containers
from cluster.places.docker.engine import Engine
from cluster.places.docker.node import HOME, DockerNode
from cluster.places.docker.place_base import ContainerPlace
from cluster.places.fuse_mount import Mount
from cluster.places.processes import data_folder
from cluster.places.processes.control_files import DISK_NAME, ControlFiles
from cluster.systems.base import MAIN_PORT, Address, NodeView, Port, PythonLauncher, System, other_ports

logger = logging.getLogger(__name__)


class DockerPlace(ContainerPlace[DockerNode]):
    """Runs a cluster in Docker containers of this machine; see `cluster.places.base.Place`.

    `packet_filter`: "nft", "iptables" or "iptables-legacy"; by default the first that works.
    """

    #: `linuxMinMemory` in the engine's daemon_unix.go.
    memory_min_bytes = 6 * 2**20
    capabilities = ContainerPlace.capabilities | frozenset(
        {
            Capability.SHAPE_FRAMES,
            Capability.CORRUPT_LINKS,
            Capability.TURN_LEASE_CLOCKS,
            Capability.BREAK_DISKS,
            Capability.CUT_PORTS,
            Capability.STARVE_CPU,
            Capability.STARVE_MEMORY,
            Capability.CHANGE_FILES,
            Capability.MOVE_LEADERSHIP,
            Capability.CHANGE_MEMBERS,
            *([Capability.MOUNT_DISKS, Capability.CUT_POWER] if fuse_mount.unsupported() is None else []),
        }
    )

    def __init__(self, system: System, nodes: Sequence[str], folder: Path, *, packet_filter: str | None = None) -> None:
        super().__init__(system, nodes, folder)
        self._agent_arguments = [packet_filter] if packet_filter else []
        self._controls = ControlFiles()
        self._mounts: dict[str, Mount] = {}
        self._subjects: list[Subject] | None = None

    def equip(self, capabilities: Collection[Capability]) -> None:
        # A FUSE mount provides disk faults for systems that cannot simulate them.
        wanted = frozenset(capabilities) | (self.capabilities & {Capability.MOUNT_DISKS})
        self._controls.equip(wanted, self.system)
        self._equipment = usable(wanted, self.system)

    @staticmethod
    def prepare(say: Callable[[str], object]) -> None:
        """Build the image if it is missing. Raises PlaceError."""
        with closing(docker_engine.connect()) as client:
            image_build.ensure(client, say)

    @staticmethod
    def prepare_system(system: System, say: Callable[[str], object]) -> None:
        """Build or pull the image of the system's nodes. Raises PlaceError."""
        with closing(docker_engine.connect()) as client:
            node_image.ensure(client, system, say)

    def subjects(self) -> Sequence[Subject]:
        if self._subjects is None:  # once, because the tag may move or the engine may stop during the run
            with closing(docker_engine.connect()) as client:
                self._subjects = node_image.subjects(client, self.system)
        return self._subjects

    def system_version(self) -> str | None:
        with closing(docker_engine.connect()) as client:
            return node_image.version(client, self.system)

    async def _launch(self, containers: Containers) -> None:
        engine = containers.engine
        containers.node_image = await engine.call(
            "the nodes' image could not be prepared", node_image.ensure, engine.client, self.system, logger.info
        )
        user = await engine.call("cannot query the Docker engine", _node_user, engine)
        endpoints = {node: docker_networks.Endpoint(NODE_PORT, [node], None, {"hostname": node}) for node in self.nodes}
        ports = {port: NODE_PORT + position for position, port in enumerate(other_ports(self.system), start=1)}
        self._networks = await docker_networks.lay_out(
            containers, self._agents, endpoints, ports, self._agent_arguments
        )
        await self._proxy_links()
        for node, network in self._networks.by_node.items():
            (self._home(node) / "data").mkdir(parents=True, exist_ok=True)
            controls = self._controls.lay_out(node, self._home(node), HOME)
            mounts = mounts_disks(self._equipment, self.system)
            if mounts:
                self._mounts[node] = Mount(self._home(node) / "data", self._home(node) / DISK_NAME)
            peers = self._agents.direct(node)
            view = NodeView(
                node,
                Address("0.0.0.0", NODE_PORT),
                peers[MAIN_PORT],
                Path(HOME / "data"),
                controls.clock,
                None if mounts else controls.disk,
                hostile=Capability.CORRUPT_LINKS in self._equipment,
                advertise=network.inner,
                python=PythonLauncher(["python3", "-m"]),
                ports={
                    port: Port(Address("0.0.0.0", address.port), peers[port], address)
                    for port, address in network.ports.items()
                },
            )
            self._nodes[node] = DockerNode(containers, self.system, view, network, self._home(node), user)

        # Mounts must exist before the containers are created.
        await all_of(mount.start(self._folder) for mount in self._mounts.values())
        await all_of(self.start_node(node) for node in self.nodes)

    def address(self, node: str) -> Address:
        if Capability.CUT_CLIENTS in self._equipment:
            return self._node(node).network.published
        return self.client_address(node)

    async def kill_node(self, node: str) -> None:
        await self._node(node).kill()
        if node in self._mounts:
            await self._mounts[node].lose()

    async def starve_node(self, node: str, limits: Limits) -> None:
        await self._node(node).starve(limits)

    async def usage(self, node: str) -> Usage:
        return await self._node(node).usage()

    async def skew_clock(self, node: str, clock: Clock, setting: ClockSetting) -> None:
        if clock is Clock.LEASE:
            self._controls.skew_clock(node, setting)
        else:
            await super().skew_clock(node, clock, setting)

    async def reset_clock(self, node: str, clock: Clock) -> None:
        if clock is Clock.LEASE:
            self._controls.reset_clock(node)
        else:
            await super().reset_clock(node, clock)

    async def break_disk(self, node: str, mode: DiskMode | None, slow_ms: int = 0) -> None:
        self._controls.break_disk(node, mode, slow_ms)

    def disks(self) -> Mapping[str, Mount]:
        return self._mounts

    async def disk_report(self, node: str) -> DiskReport:
        return self._controls.disk_report(node)

    async def read_data(self, node: str) -> Mapping[str, bytes]:
        self._node(node)
        return await asyncio.to_thread(data_folder.read, self._home(node) / "data")

    async def replace_data(self, node: str, files: Mapping[str, bytes]) -> None:
        if await self._node(node).state() is not ProcessState.DEAD:
            raise PlaceError(f"cannot replace the data of {node} while it is running")
        await asyncio.to_thread(data_folder.replace, self._home(node) / "data", files)

    async def wipe_node(self, node: str) -> None:
        await self.replace_data(node, {})
        await self._node(node).join_next()

    async def close(self) -> None:
        for node in self._mounts:
            self._controls.break_disk(node, None, 0)  # a process that waits for its disk cannot exit
        self._controls.close()
        try:
            await super().close()
        finally:
            mounts, self._mounts = self._mounts, {}
            await all_of(mount.end() for mount in mounts.values())


def _node_user(engine: Engine) -> str:
    """Return the user that can write to the run directory. A rootless engine maps its root to the current user."""
    options = engine.client.info().get("SecurityOptions") or ()
    return "0:0" if "name=rootless" in options else f"{os.getuid()}:{os.getgid()}"
