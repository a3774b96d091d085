"""What every run in Docker has: a network of its own, an agent beside each node, and clean-up.

Each node has two containers. The agent's (`cluster.places.agents.network_agent`) owns the network namespace: addresses,
packet filter and link proxies. The node's container joins that namespace. As a result,

- a restarted node keeps its address and its partitions, with no moment in which it could talk unfiltered;
- a paused node's links can still be cut and probed;
- the node's image needs no tools.

Cuts expire unless they are renewed (`cluster.places.agents.agent_client`). Every resource has the labels of
`cluster.places.docker.engine`, by which the reaper, `fencepost heal` and `fencepost clean` find it.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import secrets
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Generic, TypeVar

import psutil

from cluster.errors import PlaceError
from cluster.places.agents.agent_client import Agents
from cluster.places.base import (
    SHAPING,
    Capability,
    Clock,
    ClockOffset,
    ClockSetting,
    Directory,
    Link,
    Process,
    ProcessState,
    usable,
)
from cluster.places.docker import engine as docker_engine
from cluster.places.docker import image_build
from cluster.places.docker.client_links import ClientLinks
from cluster.places.docker.container_settings import Containers
from cluster.places.docker.engine import Engine
from cluster.places.docker.networks import Networks
from cluster.places.docker.node_base import ContainerNode
from cluster.places.link_interface import LinkDelegation, Links
from cluster.places.networks.async_process import start_process
from cluster.places.processes import vdso_clock
from cluster.places.processes.reaper import Reaper
from cluster.places.proxies.streams import ProxyListener
from cluster.systems.base import MAIN_PORT, Address, System, redirects_clients

SETTLE_BUDGET_S = 20.0
#: The name of the agent's port, for probes that do not depend on the server's protocol.
AGENT = "agent"

N = TypeVar("N", bound=ContainerNode)

logger = logging.getLogger(__name__)


class ContainerPlace(LinkDelegation, ABC, Generic[N]):
    """The base of the Docker places (`cluster.places.base.Place`). A subclass creates the networks and containers."""

    name = "docker"
    #: Two containers per node take this long to start on a busy machine.
    start_budget_s = 180.0
    capabilities = frozenset(
        {
            Capability.CUT_LINKS,
            Capability.KILL,
            Capability.PAUSE,
            Capability.CUT_CLIENTS,
            Capability.HOST_CLIENTS,
            Capability.SHAPE_LINKS,
            Capability.LOSE_PACKETS,
            *([Capability.TURN_WALL_CLOCKS] if vdso_clock.supported() else []),
        }
    )
    _networks: Networks
    #: The services that the nodes depend on, which are equipped for faults as the nodes are.
    _backends: Sequence[str] = ()
    _agent_image = image_build.NODES

    def __init__(self, system: System, nodes: Sequence[str], folder: Path) -> None:
        self.system = system
        self.nodes: Sequence[str] = tuple(nodes)
        #: Identifies the run in the engine's labels and names.
        self.run = secrets.token_hex(4)
        self._folder = folder.resolve()
        self._agents = Agents()
        self._client_links: ClientLinks | None = None
        self._engine: Engine | None = None
        self._reaper = Reaper("cluster.places.docker.reaper", self.run, str(self._folder))
        self._nodes: dict[str, N] = {}
        self._equipment: frozenset[Capability] = frozenset()
        self._opening_clocks: set[asyncio.Task[None]] = set()

    def equip(self, capabilities: Collection[Capability]) -> None:
        self._equipment = usable(capabilities, self.system)

    async def start(self) -> None:
        try:
            self._engine = engine = await asyncio.to_thread(Engine)
            try:
                await self._reaper.start()
            except OSError as problem:
                raise PlaceError(f"the clean-up process could not be started: {problem}") from problem
            image = await engine.call("the image", image_build.ensure, engine.client, logger.info, self._agent_image)
            await self._launch(Containers(engine, self.run, self._folder, image))
            for node in (*self.nodes, *self._backends):
                self._open_clock(node)
            await asyncio.shield(asyncio.gather(*self._opening_clocks))
            if Capability.HOST_CLIENTS in self._equipment:
                nodes = {node: self.client_address(node) for node in self.nodes}
                agents = {node: network.control for node, network in self._networks.by_node.items()}
                self._client_links = ClientLinks(self._agents, {MAIN_PORT: nodes, AGENT: agents})
        except BaseException:
            await self.close()
            raise

    @abstractmethod
    async def _launch(self, containers: Containers) -> None:
        """Set `_networks` and `_nodes`, and start every node."""

    async def _proxy_links(self) -> None:
        """Route traffic among nodes and backends through their agents' proxies, if the run has faults like delays."""
        for node in (*self.nodes, *self._backends) if self._equipment & SHAPING else ():
            await self._agents.proxy_links(node, framed=Capability.SHAPE_FRAMES in self._equipment, transparent=True)

    def client_address(self, node: str) -> Address:
        self._node(node)
        network = self._networks.by_node[node]
        return network.inner if self._networks.direct else network.published

    async def directory(self) -> Directory | None:
        if not redirects_clients(self.system):
            return None
        return Directory({node: network.inner for node, network in self._networks.by_node.items()})

    async def start_node(self, node: str) -> None:
        await self._node(node).start()
        self._open_clock(node)

    def _open_clock(self, node: str) -> None:
        """Get ready for the run's clock faults in the background, so that neither a restart nor a fault waits."""
        if Capability.TURN_WALL_CLOCKS in self._equipment:
            opening = asyncio.create_task(self._node(node).open_wall_clock())
            self._opening_clocks.add(opening)
            opening.add_done_callback(self._opening_clocks.discard)

    async def kill_node(self, node: str) -> None:
        await self._node(node).kill()

    async def stop_node(self, node: str) -> None:
        await self._node(node).stop()

    async def pause_node(self, node: str) -> None:
        await self._node(node).pause()

    async def resume_node(self, node: str) -> None:
        await self._node(node).resume()

    async def state(self, node: str) -> ProcessState:
        return await self._node(node).polled_state()

    async def process_id(self, node: str) -> int | None:
        return await self._node(node).process_id()

    async def account(self, node: str) -> str:
        return await self._node(node).account()

    def watch_log(self, node: str, pattern: str, select: Callable[[bytes], list[bytes]]) -> None:
        self._node(node).log.watch(pattern, select)

    async def read_log(self, node: str, offset: int) -> tuple[bytes, int]:
        return self._node(node).log.read(offset)

    @property
    def links(self) -> Links:
        return self._client_links or self._agents

    async def add_client(self, client: str) -> Mapping[str, Address]:
        """Return the client's address for each node: a proxy if the run's faults name clients, else the node's own."""
        if self._client_links is None:
            return {node: self.client_address(node) for node in self.nodes}
        return await self._client_links.add_client(client)

    def client_listeners(self) -> Mapping[Address, ProxyListener]:
        return {} if self._client_links is None else self._client_links.listeners()

    async def start_client(self, client: str, *argv: str, **options: Any) -> Process:
        process = await start_process(*argv, **options)
        self._adopt_client(client, process.pid)
        return process

    def client_adopter(self) -> Callable[[str, int], None]:
        return self._adopt_client

    def _adopt_client(self, client: str, pid: int) -> None:
        if self._client_links is not None:
            with contextlib.suppress(psutil.NoSuchProcess):
                self._client_links.processes[client] = psutil.Process(pid)

    async def ways_around(self, links: Iterable[Link]) -> Collection[Link]:
        return () if self._client_links is None else await self._client_links.ways_around(links)

    async def cut_clients(self, nodes: Collection[str]) -> None:
        if not self._networks.direct or Capability.CUT_CLIENTS not in self._equipment:
            raise PlaceError("cannot partition clients: this machine does not reach containers directly")
        await self._agents.cut_clients(dict.fromkeys(nodes, self._networks.gateway))

    async def skew_clock(self, node: str, clock: Clock, setting: ClockSetting) -> None:
        await self._node(node).shift_wall_clock(setting)

    async def wall_clock_offset(self, node: str) -> ClockOffset | None:
        return await self._node(node).wall_clock_offset()

    async def reset_clock(self, node: str, clock: Clock) -> None:
        await self._node(node).reset_wall_clock()

    async def lost(self) -> str | None:
        """Describe a lost engine or exited agent containers, or return None. No fault ever stops an agent."""
        engine = self._engine
        if engine is None:
            return None
        role = docker_engine.AGENT_ROLE
        try:
            alive = await engine.call("a health check failed", docker_engine.alive, engine.client, self.run, role)
        except PlaceError as problem:
            return f"the Docker engine no longer responds: {problem}"
        ended = [node for node in self.nodes if node not in alive]
        if not ended:
            return None
        return f"the engine was stopped, or the containers of {', '.join(ended)} were stopped from outside the run"

    async def close(self) -> None:
        if self._client_links is not None:
            self._client_links.close()
        await self._agents.close()
        engine = self._engine
        if engine is None:
            return
        if self._opening_clocks:  # a helper that is created later would not be removed
            await asyncio.wait(self._opening_clocks, timeout=SETTLE_BUDGET_S)
        await engine.settle(SETTLE_BUDGET_S)
        problems: list[str] = []
        try:
            stops = (node.stop() for node in self._nodes.values())
            for outcome in await asyncio.gather(*stops, return_exceptions=True):
                if isinstance(outcome, PlaceError):
                    problems.append(str(outcome))
        finally:
            # Removal is forced, so it also works after a cancelled stop, and its thread outlives a cancellation.
            self._engine = None
            problems += await asyncio.to_thread(self._collect_and_remove, engine)
            await self._reaper.stop()
        if problems:
            raise PlaceError("; ".join(problems))

    def _collect_and_remove(self, engine: Engine) -> list[str]:
        problems: list[str] = []
        try:
            for left in docker_engine.resources(engine.client, self.run):
                problems += docker_engine.collect_logs(left, self._folder)
            docker_engine.remove(engine.client, self.run)
        except PlaceError as problem:
            problems.append(str(problem))
        finally:
            engine.close()
        return problems

    def _home(self, node: str) -> Path:
        return self._folder / "nodes" / node

    def _node(self, node: str) -> N:
        try:
            return self._nodes[node]
        except KeyError:
            raise PlaceError(f"there is no node {node}; the place has {', '.join(self._nodes) or 'none yet'}") from None
