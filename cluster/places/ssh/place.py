"""The place `ssh`: one host per node, each with an agent that runs the node.

The agent extends the one in Docker (`cluster.places.agents.network_agent`). It listens on the host's loopback and is
reached over SSH. Nodes connect to each other directly, and so do clients if the network allows it. Otherwise clients
are tunnelled over SSH and cannot be partitioned.

To partition clients, a host's packet filter blocks this machine from the node's port, but never from sshd. In such a
run, `SshPlace.address` returns an SSH tunnel, so that the harness can still reach the node.

A lost SSH connection is restored and the run continues; this is logged and reported for the history (`tell_to`). A
host's partitions expire unless the harness renews them, so they heal by themselves during a long disconnection.
"""

from __future__ import annotations

import asyncio
import ipaddress
import logging
import secrets
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from cluster.code_identity import Subject
from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.image import ssh_wheel
from cluster.places.agents.packet_filter import FILTERS, PROBE_PORTS, probe_ports
from cluster.places.base import (
    LOOPBACK,
    SHAPING,
    Capability,
    Clock,
    ClockOffset,
    ClockSetting,
    DiskReport,
    Limits,
    Link,
    ProcessState,
    Usage,
    mounts_disks,
    usable,
)
from cluster.places.link_interface import LinkDelegation
from cluster.places.ownership_markers import Harness
from cluster.places.processes import control_files, data_folder, listeners
from cluster.places.ssh import cleanup_records, installed, preflight, turns
from cluster.places.ssh.agent_client import HostAgents
from cluster.places.ssh.agent_config import AgentConfig
from cluster.places.ssh.cleanup_records import RunResources
from cluster.places.ssh.connection import Connection
from cluster.places.ssh.forward import Forward
from cluster.places.ssh.host_commands import RemoteHost
from cluster.places.ssh.host_config import Host
from cluster.places.ssh.host_info import HostInfo
from cluster.places.ssh.hosted_service import HostedService
from cluster.places.ssh.preflight import FOR_ROOT
from cluster.systems.base import (
    MAIN_PORT,
    Address,
    Launch,
    NodeView,
    Port,
    PythonLauncher,
    System,
    other_ports,
    packages,
)
from cluster.systems.server import Server

P = ParamSpec("P")
T = TypeVar("T")

#: The timeout for testing whether clients can reach the nodes directly. A working route answers quickly.
DIRECT_BUDGET_S = 1.5
#: The keep-alive interval. An agent that gets no requests eventually stops its node.
HEARTBEAT_S = 60.0
THREADS_PER_HOST = 4

logger = logging.getLogger(__name__)


@dataclass(slots=True, eq=False)
class _Node:
    """One node's host. `folder` is the remote working directory, `home` the node's, `modules` the remote PYTHONPATH,
    and `ways` the SSH forwards to the node's ports."""

    name: str
    connection: Connection
    remote: RemoteHost
    look: HostInfo
    folder: str
    ways: dict[str, Forward]
    modules: str = ""
    home: str = ""
    view: NodeView | None = None


class SshPlace(LinkDelegation):
    """Runs a cluster on hosts; see `cluster.places.base.Place`. `packet_filter` names the filter to use; the default is
    the first that works."""

    name = "ssh"
    #: Uploading and collecting files takes a while on a slow connection.
    start_budget_s = 120.0
    stop_budget_s = 120.0
    capabilities = frozenset(Capability) - {
        Capability.MOUNT_VOLUMES,
        Capability.CUT_POWER,
        Capability.RUN_COMMANDS,
        Capability.REPLACE_IMAGES,
        Capability.HOST_CLIENTS,
    }

    def __init__(
        self,
        system: System,
        nodes: Sequence[str],
        folder: Path,
        *,
        hosts: Sequence[Host],
        packet_filter: str | None = None,
    ) -> None:
        if len(hosts) < len(nodes):
            raise PlaceError(f"each of the {len(nodes)} nodes needs its own host; hosts listed: {len(hosts)}")
        self.system = system
        self.nodes: Sequence[str] = tuple(nodes)
        #: Identifies the run's directory, processes and filter rules on its hosts.
        self.run = secrets.token_hex(4)
        self._service = HostedService.of(system)
        #: Starts each lock's name at the server. A unit keeps its data, with the locks of earlier runs and other users.
        self.key_prefix = f"r{int(self.run, 16)}-" if self._service.systemd_unit else ""
        self._folder = folder.resolve()
        self._hosts = dict(zip(self.nodes, hosts, strict=False))
        self._resources = RunResources(self.run, Harness.this(), self._folder, dict(self._hosts))
        self._filters = [one.name for one in FILTERS if packet_filter in (None, one.name)]
        self._probes = PROBE_PORTS
        self._agents = HostAgents()
        self._nodes: dict[str, _Node] = {}
        self._connections: list[Connection] = []
        self._forwards: list[Forward] = []
        self._threads = ThreadPoolExecutor(THREADS_PER_HOST * len(self.nodes), thread_name_prefix="ssh")
        self._equipment = usable(self.capabilities, system).difference(self._service.ruled_out())
        self._direct = False
        self._kept = False
        self._heartbeat: asyncio.Task[None] | None = None
        self._tell: Callable[[str], object] = lambda _: None

    def equip(self, capabilities: Collection[Capability]) -> None:
        # Systems without built-in disk faults get a FUSE mount.
        self._equipment = usable({*capabilities, *(self.capabilities & {Capability.MOUNT_DISKS})}, self.system)

    def tell_to(self, tell: Callable[[str], object]) -> None:
        """Register a callback that gets a message for each SSH reconnect. It is called in the event loop's thread."""
        self._tell = tell

    @staticmethod
    def prepare_hosts(hosts: Sequence[Host], say: Callable[[str], object], *, accept_new: bool) -> None:
        """Check that every host is reachable and meets the requirements. Raises PlaceError listing all problems."""
        preflight.prepare(hosts, say, accept_new=accept_new)

    def system_version(self) -> str | None:
        """Return the version that the server's program reports on the hosts. Raises PlaceError."""
        if self._installation is not None and self._installation.version is not None:
            return self._installation.version
        is_installed = self._installation is not None or packages(self.system)
        return f"{self.system.name}, as installed on the hosts" if is_installed else None

    def installed_program(self) -> Subject | None:
        return None if self._installation is None else self._installation.subject()

    def differences_from(self, artefact: Path) -> str | None:
        assert isinstance(self.system, Server), "only a server has an installed program"
        return installed.differences(self.system, self._hosts, artefact)

    def mixed_releases(self) -> str | None:
        if self._installation is None or not self._installation.is_mixed:
            return None
        return f"the hosts run different releases: {self._installation.version}"

    @cached_property
    def _installation(self) -> installed.Installation | None:
        """What the hosts have of the server's program; None if the system names no program."""
        if not isinstance(self.system, Server) or not hasattr(self.system, "program"):
            return None
        return installed.Installation.of(self.system, self._hosts)

    async def start(self) -> None:
        try:
            await self._lay_out()
            await all_of(self.start_node(node) for node in self.nodes)
        except BaseException:
            await self.close()
            raise

    # ---- setup

    async def _lay_out(self) -> None:
        made = await all_of(self._call(self._connect, node, host) for node, host in self._hosts.items())
        self._nodes = {node.name: node for node in made}
        self._agents.harness = {node.look.harness for node in made if not node.remote.host.is_proxied}
        await self._call(self._check)
        if self._equipment & FOR_ROOT:
            self._probes = probe_ports(node.look.ports for node in made)
        # Record the run before creating anything on a host.
        await self._call(cleanup_records.keep, self._resources)
        self._kept = True
        wheels = {node.look.target: await self._call(ssh_wheel.cached, node.look.target) for node in made}
        ports = await all_of(self._call(self._upload, node, wheels[node.look.target]) for node in made)
        for node, port in zip(made, ports, strict=True):
            way = await self._forward(node, port)
            self._agents.add(node.name, way.address, self._inner(node.name), self._inner_ports(node.name))
        self._heartbeat = asyncio.create_task(self._beat())
        self._direct = await self._reachable()
        for node in made:
            node.view = await self._view(node)
            if not self._direct or Capability.CUT_CLIENTS in self._equipment:
                host = self._hosts[node.name]
                bound = host.node_address if self._service.systemd_unit else LOOPBACK  # others listen everywhere
                node.ways[MAIN_PORT] = await self._forward(node, host.node_port, bound)
        logger.info("clients reach nodes %s", "directly" if self._direct else "through SSH: there is no direct route")

    def _connect(self, name: str, host: Host) -> _Node:
        connection = Connection(host, partial(self._heard, name))
        remote = RemoteHost(connection)
        self._connections.append(connection)
        connection.connect()
        look = remote.look()
        return _Node(name, connection, remote, look, remote.folder(look.home), {})

    def _check(self) -> None:
        """Raise PlaceError if a host does not meet the run's requirements."""
        problems = []
        for name, node in self._nodes.items():
            look = replace(node.look, free=True) if self._service.systemd_unit else node.look  # it is stopped later
            problems += preflight.unmet_requirements(node.remote.host, look, root=bool(self._equipment & FOR_ROOT))
            if self._service.needs_root and look.rights:
                problems.append(f"{node.remote.host}: `systemd_unit` and `run_as` need root: {look.rights}")
            if Capability.CUT_LINKS in self._equipment and self._hosts[name].node_address in self._agents.harness:
                problems.append(
                    f"{node.remote.host} is this machine: partitions would also cut off Fencepost; use another host"
                )
        problems += self._without_program()
        if problems:
            raise PlaceError("; ".join(problems))

    def _without_program(self) -> list[str]:
        """Return a message for each host that lacks the server's program, if that is given by its path."""
        program = getattr(self.system, "program", "")
        if not isinstance(self.system, Server) or not program.startswith("/"):  # a launch script may search further
            return []
        found = self._threads.map(lambda node: node.remote.program(program, ()), self._nodes.values())
        lacking = (host for host, one in zip(self._hosts.values(), found, strict=True) if one is None)
        return [f"{host} has no executable {program}: install {self.system.name} there" for host in lacking]

    def _upload(self, node: _Node, archive: Path) -> int:
        """Upload Fencepost's wheel to the node's host and start the agent there. Return the agent's loopback port."""
        host, service = node.remote.host, self._service
        mark = {"harness": str(self._resources.harness), "folder": str(self._folder), "node": node.name}
        node.modules = node.remote.lay_out(self.run, node.folder, {**mark, "port": str(host.node_port)}, archive)
        node.home = f"{node.folder}/{self.run}/node"
        if service.systemd_unit:
            node.remote.borrow(self.run, service.systemd_unit)
        elif service.run_as:
            node.home = node.remote.share(self.run, node.folder, service.run_as)
        config = AgentConfig(
            self._agents.secret,
            self.run,
            node.name,
            node.home,
            node.look.uid,
            (_any_address(host), host.node_port),
            self._filters if self._equipment & FOR_ROOT else (),
            control_files.names(self._equipment),
            (self._probes.start, self._probes.stop),
            mounts_disks(self._equipment, self.system),
            address=host.node_address,
            other_ports=[address.port for address in self._inner_ports(node.name).values()],
            named_ports=list(service.port_numbers.values()),
            unit=service.systemd_unit,
            run_as=service.run_as,
        )
        return node.remote.start_agent(config, node.modules)

    async def _forward(self, node: _Node, port: int, address: str = LOOPBACK) -> Forward:
        way = await self._call(Forward, node.connection, port, address)
        self._forwards.append(way)
        return way

    def _inner(self, node: str) -> Address:
        host = self._hosts[node]
        return Address(host.node_address, host.node_port)

    def _inner_ports(self, node: str) -> dict[str, Address]:
        """Return the addresses of the system's additional ports, which follow the main port unless they are fixed."""
        host = self._hosts[node]
        names = enumerate(other_ports(self.system), start=host.node_port + 1)
        return {name: Address(host.node_address, self._service.port_numbers.get(name, port)) for port, name in names}

    async def _view(self, node: _Node) -> NodeView:
        host, home = self._hosts[node.name], Path(node.home)
        everywhere = _any_address(host)
        shapes = bool(self._equipment & SHAPING)
        framed = Capability.SHAPE_FRAMES in self._equipment
        peers = await self._agents.proxy_links(node.name, framed=framed) if shapes else self._agents.direct(node.name)
        clock, disk = control_files.paths(control_files.names(self._equipment), home)
        return NodeView(
            node.name,
            Address(everywhere, host.node_port),
            peers[MAIN_PORT],
            home / "data",
            clock,
            None if mounts_disks(self._equipment, self.system) else disk,
            hostile=Capability.CORRUPT_LINKS in self._equipment,
            advertise=self._inner(node.name),
            python=PythonLauncher([host.python, "-P", "-m"], {"PYTHONPATH": node.modules}),
            ports={
                name: Port(Address(everywhere, address.port), peers[name], address)
                for name, address in self._inner_ports(node.name).items()
            },
        )

    async def _reachable(self) -> bool:
        """Return whether clients can reach the node ports without SSH; the agents briefly listen on them. Raises
        PlaceError if the nodes cannot reach each other."""
        await all_of(self._agents.ask(node, "hold") for node in self.nodes)
        try:
            # Check twice, because a busy host may just have been slow.
            if problems := await self._agents.unreached() and await self._agents.unreached():
                remedy = "check for a firewall, or change `node_port` or `node_address` in the hosts file"
                raise PlaceError(f"{'; '.join(problems)}: {remedy}")
            if any(host.is_proxied for host in self._hosts.values()):  # here, their addresses may mean other machines
                return False
            return all(await all_of(listeners.accepts(self._outer(node), DIRECT_BUDGET_S) for node in self.nodes))
        finally:
            await all_of(self._agents.ask(node, "release") for node in self.nodes)

    def _outer(self, node: str) -> Address:
        """Return the node's address as seen from this machine."""
        host = self._hosts[node]
        return Address(host.address, host.node_port)

    async def _beat(self) -> None:
        while True:
            await asyncio.sleep(HEARTBEAT_S)
            for outcome in await asyncio.gather(*map(self._agents.check, self.nodes), return_exceptions=True):
                if isinstance(outcome, Exception):
                    logger.warning("%s", outcome)

    def _heard(self, node: str, message: str) -> None:
        """Report a reconnect. May be called from any thread."""
        logger.warning("%s: %s", node, message)
        loop = self._heartbeat.get_loop() if self._heartbeat is not None else None
        if loop is not None and not loop.is_closed():
            loop.call_soon_threadsafe(self._tell, f"{node}: {message}")

    # ---- nodes

    def address(self, node: str) -> Address:
        way = self._node(node).ways.get(MAIN_PORT)
        return self._outer(node) if way is None else way.address

    def client_address(self, node: str) -> Address:
        return self._outer(node) if self._direct else self.address(node)

    async def start_node(self, node: str) -> None:
        view = self._node(node).view
        assert view is not None, "nodes start only after setup"
        unit = self._service.systemd_unit
        launch = Launch(["systemctl", "start", "--wait", unit]) if unit else self.system.launch(view)
        await self._agents.ask(node, "start", argv=[*launch.argv], env={**launch.env})

    async def kill_node(self, node: str) -> None:
        await self._ask(node, "kill")
        await self._ask(node, "confirm-ended")

    async def stop_node(self, node: str) -> None:
        await self._ask(node, "stop")
        await self._ask(node, "confirm-ended")

    async def pause_node(self, node: str) -> None:
        await self._ask(node, "pause")

    async def resume_node(self, node: str) -> None:
        await self._ask(node, "resume")

    async def state(self, node: str) -> ProcessState:
        return ProcessState(await self._ask(node, "state"))

    async def account(self, node: str) -> str:
        return str(await self._ask(node, "account"))

    async def starve_node(self, node: str, limits: Limits) -> None:
        await self._ask(node, "starve", cpu=limits.cpu, memory=limits.memory)

    async def usage(self, node: str) -> Usage:
        cpu_ns, cpu, memory = await self._ask(node, "usage")
        return Usage(cpu_ns, Limits(cpu, memory))

    # ---- links

    @property
    def links(self) -> HostAgents:
        return self._agents

    async def detour(self, links: Collection[Link], lasted_s: float) -> str | None:
        return await self._agents.detour(links, lasted_s)

    async def cut_clients(self, nodes: Collection[str]) -> None:
        if not self._direct or Capability.CUT_CLIENTS not in self._equipment:
            raise PlaceError("cannot partition clients: the hosts are reachable from here only through SSH")
        await self._agents.cut_clients({node: self._node(node).look.harness for node in nodes})

    # ---- clocks, disks, data and logs

    async def skew_clock(self, node: str, clock: Clock, setting: ClockSetting) -> None:
        await self._ask(node, "turn", clock=clock, step_ns=setting.step_ns, rate=setting.rate)

    async def wall_clock_offset(self, node: str) -> ClockOffset | None:
        return ClockOffset(*await self._ask(node, "offset"))

    async def reset_clock(self, node: str, clock: Clock) -> None:
        await self._ask(node, "right", clock=clock)

    async def break_disk(self, node: str, mode: DiskMode | None, slow_ms: int = 0) -> None:
        await self._ask(node, "disk", mode=mode, slow_ms=slow_ms)

    async def disk_report(self, node: str) -> DiskReport:
        return DiskReport(*await self._ask(node, "disk-report"))

    async def read_data(self, node: str) -> Mapping[str, bytes]:
        return data_folder.decode(await self._ask(node, "data"))

    async def replace_data(self, node: str, files: Mapping[str, bytes]) -> None:
        await self._ask(node, "fill", files=data_folder.encode(files))

    async def wipe_node(self, node: str) -> None:
        await self.replace_data(node, {})
        entry = self._node(node)
        assert entry.view is not None
        entry.view = replace(entry.view, join=True)

    async def read_log(self, node: str, offset: int) -> tuple[bytes, int]:
        piece, end = await self._ask(node, "log", offset=offset)
        return data_folder.decode({"": piece})[""], int(end)

    async def lost(self) -> str | None:
        """Describe the agents or the turn that the run has lost, or return None."""
        outcomes = await asyncio.gather(*map(self._agents.check, self._nodes), return_exceptions=True)
        gone = [
            f"{node} on {self._hosts[node]} ({outcome})"
            for node, outcome in zip(self._nodes, outcomes, strict=True)
            if isinstance(outcome, PlaceError)
        ]
        if not gone:
            return turns.lost()
        return f"a host can't be reached any more, has rebooted, or its agent was killed: {', '.join(gone)}"

    # ---- teardown

    async def close(self) -> None:
        if self._heartbeat is not None:
            self._heartbeat.cancel()
        await self._agents.close()
        problems: list[str] = []
        try:
            if self._forwards:
                # A unit gets its own time to stop, below.
                ending = "await-journal" if self._service.systemd_unit else "stop"
                stopping = (self._ask(node, ending) for node in self._nodes if node not in self._agents.lost)
                outcomes = await asyncio.gather(*stopping, return_exceptions=True)
                problems += [str(outcome) for outcome in outcomes if isinstance(outcome, PlaceError)]
        finally:
            # Clean up even if the above was cancelled, since nodes need not be stopped first. The thread also continues
            # if this await is cancelled.
            problems += await asyncio.to_thread(self._collect_and_clear)
        if problems:
            raise PlaceError("; ".join(problems))

    def _collect_and_clear(self) -> list[str]:
        problems: list[str] = []
        if self._kept:
            for unsaved, stays in self._threads.map(self._clear, self._nodes.values()):
                problems += [*unsaved, *stays]
                self._kept = self._kept and not stays
            if self._kept:
                cleanup_records.forget(self._resources)
            self._kept = False
        for way in self._forwards:
            way.close()
        for connection in self._connections:
            connection.close()
        self._forwards.clear()
        self._connections.clear()
        self._threads.shutdown(wait=False)
        return problems

    def _clear(self, node: _Node) -> tuple[list[str], list[str]]:
        try:
            return cleanup_records.clear(node.remote, self._resources, node.name, node.folder)
        except PlaceError as problem:
            return [], [f"{node.name}: {problem}; run `fencepost heal` to clean up the host"]

    # ---- helpers

    async def _call(self, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a blocking SSH call in a thread."""
        return await asyncio.wrap_future(self._threads.submit(work, *args, **kwargs))

    async def _ask(self, node: str, what: str, **about: Any) -> Any:
        self._node(node)
        return await self._agents.ask(node, what, **about)

    def _node(self, node: str) -> _Node:
        try:
            return self._nodes[node]
        except KeyError:
            raise PlaceError(f"there is no node {node}; the place has {', '.join(self._nodes) or 'none yet'}") from None


def _any_address(host: Host) -> str:
    """Return the wildcard address of the node's address family."""
    return "::" if ipaddress.ip_address(host.node_address).version == 6 else "0.0.0.0"
