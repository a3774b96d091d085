"""The place `docker` for a scenario with `image:` or `compose:`."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import partial
from pathlib import Path

from docker.models.containers import Container

from cluster.code_identity import Subject
from cluster.concurrency import all_of
from cluster.container_spec import Deployment, Probe, Role
from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.places import fuse_mount, node_names, ownership_markers
from cluster.places.agents.network_agent import AGENT_PORT
from cluster.places.base import DISK_FAULTS, Capability, Directory, DiskReport, Exit, Link, MountedDisk, ProcessState
from cluster.places.docker import engine, image_build, networks, node_image
from cluster.places.docker.compose import (
    compose_cli,
    images,
    isolation,
    masking,
    mounts,
    ports,
    project,
    replica_probe,
    setup_jobs,
    sockets,
    start_order,
    tiers,
    upgrades,
)
from cluster.places.docker.compose.clients import Clients
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.compose.dead_names import DeadNames
from cluster.places.docker.compose.directory import Host, directory_of
from cluster.places.docker.compose.health_checks import HealthChecks
from cluster.places.docker.compose.known_servers import KnownServer
from cluster.places.docker.compose.leader_probe import LeaderTracker
from cluster.places.docker.compose.node_disks import NodeDisks
from cluster.places.docker.compose.probe_runner import ProbeRunner
from cluster.places.docker.container_settings import Containers
from cluster.places.docker.node_base import ContainerNode
from cluster.places.docker.place_base import AGENT, ContainerPlace
from cluster.reaping import MARK_VARIABLE
from cluster.redaction import redact
from cluster.systems.base import Address, NodeStatus, NodeUnreachable, ReplicaState, System
from cluster.systems.server import ask

_SERVICE_LABEL = "com.docker.compose.service"
#: How much of the end of a command's output is recorded.
OUTPUT_CHARACTERS_MAX = 300
#: To list a container's ports, the kernel walks its table of all connections. Servers open their ports soon after they
#: start, so a listing is reused for this share of the time since the latest start.
DIRECTORY_LIFE_SHARE = 0.25


class ComposePlace(ContainerPlace[ContainerNode]):
    """Runs the user's image or Compose project as the nodes. Call `prepare` first. Methods raise PlaceError."""

    capabilities = ContainerPlace.capabilities | (
        frozenset() if fuse_mount.unsupported_for_volumes() else DISK_FAULTS | {Capability.MOUNT_VOLUMES}
    )
    _agent_image = image_build.AGENTS

    def __init__(self, system: System, nodes: Sequence[str], folder: Path, deployment: Deployment) -> None:
        super().__init__(system, nodes, folder)
        self._project = project.load(deployment, nodes, reuse=True)
        self._masked = masking.masked(self._project)
        self._disks = NodeDisks(self._folder, deployment.data, lambda node: self._node(node).container)
        self._commands = dict(deployment.commands)
        self._upgrades: upgrades.Upgrades | None = None
        #: The container with the new release, for each node that has yet to get it.
        self._successors: dict[str, ContainerNode] = {}
        #: What Compose has created the containers from, and the service in it of each node that has been upgraded.
        self._created: Document = {}
        self._upgraded: dict[str, str] = {}
        #: The nodes whose next start is Compose's to do: a new container's first, or one after a `pre_stop` hook.
        self._left_to_compose: set[str] = set()
        # Secrets and configs can come from the project's .env, which Compose reads again when it copies them.
        has_directory = deployment.files and not deployment.is_recorded
        self._options = ("--project-directory", str(Path(deployment.files[0]).parent)) if has_directory else ()
        self._subjects: list[Subject] = []
        self._healthy: set[str] = set()
        self._checks = HealthChecks()
        self._status_addresses: dict[str, Address] = {}
        #: The containers of the services that are not nodes.
        self._others: list[tuple[str, Container, ContainerNode]] = []
        #: The agent's container of each node, and of each service in `tiers`.
        self._agent_containers: dict[str, Container] = {}
        self._hosts: list[Host] | None = None
        self._started_s = time.monotonic()
        #: When the latest directory expires, and that directory.
        self._directory: tuple[float, Directory] | None = None
        self._relays = contextlib.AsyncExitStack()
        self._leader = None if deployment.leader is None else LeaderTracker(deployment.leader, system, self._execute)
        self._known = None if deployment.known_server is None else KnownServer(deployment.known_server, system)
        self._replica = None if deployment.replica is None else ProbeRunner(deployment.replica, system, self._execute)
        entries = nodes if deployment.image else project.node_services(self._project, deployment.services, system.name)
        client_ports = project.client_ports(self._project, entries, deployment.port, system, built=True)
        self._services = {node: entry.partition(":")[0] for node, entry in zip(nodes, entries, strict=True)}
        self._node_services = tuple(self._services.values())
        found = tiers.of(self._project["services"], self._node_services, system.name)
        jobs = (name for tier in found if tier.role is Role.JOB for name in tier.services)
        possible_jobs = Clients(self._project["services"], system.name).others
        self._jobs = setup_jobs.SetupJobs(self._project["services"], jobs, possible_jobs)
        #: The tiers whose services have an agent as the nodes do, so that faults can name them.
        self.tiers = tuple(tier for tier in found if tier.takes_faults)
        self._backends = [name for tier in self.tiers if tier.is_backend for name in tier.services]
        self._services |= {name: name for tier in self.tiers for name in tier.services}
        with contextlib.closing(engine.connect()) as client, engine.explained("an image could not be inspected"):
            if deployment.previous is not None:
                self._upgrades = upgrades.Upgrades(client, self._project, self._node_services, deployment.previous)
            for node in nodes:
                service = self._project["services"][name := self._services[node]]
                image = client.images.get(images.reference(service))
                if str(image.id) not in (f"sha256:{known.sha256}" for known in self._subjects):
                    is_built = "build" in service and images.PREBUILT not in service
                    context = Path(service["build"].get("context", ".")) if is_built else None
                    self._subjects.append(node_image.subject(service.get("image", name), image, context))
                # By ID, so that the recorded digest is the one that runs even if the tag moves.
                service["image"] = image.id
                service.pop("build", None)
            for service in self._project["services"].values():
                service["image"] = client.images.get(images.reference(service)).id
        self._endpoints = {
            host: isolation.endpoint(self._project, name, client_ports.get(name, AGENT_PORT))
            for host, name in self._services.items()
        }
        self._names = DeadNames(self._agents, {host: one.aliases for host, one in self._endpoints.items()})

    @staticmethod
    def prepare(deployment: Deployment, say: Callable[[str], object], system: System | None = None) -> None:
        """Build or pull the images, which may take minutes. Then say what each service is taken for."""
        loaded = project.load(deployment)
        with contextlib.closing(engine.connect()) as client:
            image_build.ensure(client, say, image_build.AGENTS)
            images.ensure(client, loaded, say)
            if deployment.previous is not None:
                platform = images.common_platform(loaded)
                node_image.pull_if_missing(client, deployment.previous, say, platform)
        if system is None:
            return
        entries = project.node_services(loaded, deployment.services, system.name)
        client_ports = project.client_ports(loaded, entries, deployment.port, system, built=True)
        for line in _summary(loaded, deployment, client_ports) if deployment.files else ():
            say(line)

    @staticmethod
    def prepared() -> tuple[project.Resolved, setup_jobs.Overdue]:
        return project.resolved, setup_jobs.overdue

    @staticmethod
    def preload(prepared: tuple[project.Resolved, setup_jobs.Overdue]) -> None:
        resolved, setup_jobs.overdue = prepared
        project.resolved.update(resolved)
        image_build.name(image_build.AGENTS)
        with contextlib.suppress(PlaceError):  # the first cluster reports it
            compose_cli.command()

    def equip(self, capabilities: Collection[Capability]) -> None:
        super().equip({*capabilities, Capability.MOUNT_VOLUMES})

    def subjects(self) -> Sequence[Subject]:
        return self._subjects

    def configuration(self) -> tuple[Document, dict[str, str]]:
        image_ids = {name: str(service["image"]) for name, service in self._project["services"].items()}
        return deepcopy(self._masked), image_ids

    def system_version(self) -> str:
        return ", ".join(subject.label for subject in self._subjects)

    async def _launch(self, containers: Containers) -> None:
        pool = isolation.address_pool(self._project)
        laid_out = await networks.lay_out(
            containers, self._agents, self._endpoints, {AGENT: AGENT_PORT}, pool=pool, always_publish=False
        )
        self._networks = replace(laid_out, by_node={node: laid_out.by_node[node] for node in self.nodes})
        self._agent_containers = {host: one.container for host, one in laid_out.by_node.items()}
        self._agents.set_other_services(others := self._services.keys() - self.nodes, self._backends)
        await self._names.open({host: one.inner.host for host, one in laid_out.by_node.items()})
        for field, asker in (("leader", self._leader), ("replica", self._replica)):
            if asker is not None and asker.probe.port and not self._networks.direct:
                raise PlaceError(f"`{field}.port` needs an engine whose containers this machine reaches; use `command`")
        await self._proxy_links()
        for node in self.nodes if Capability.CUT_CLIENTS in self._equipment else ():
            self._status_addresses[node] = await self._relays.enter_async_context(self._agents.route_from_inside(node))
        agents = {self._services[node]: (node, str(one.container.id)) for node, one in self._networks.by_node.items()}
        if self._equipment & DISK_FAULTS:
            mounts.set_apart(self._project, self._node_services, self._backends)
        filled = await containers.engine.call(
            "a mount was not copied", mounts.fill_enclosing, containers, self._project
        )
        hosted = {name: str(self._agent_containers[name].id) for name in others}
        derived, copies = isolation.derive(self._project, agents, laid_out.name, containers.labels(), filled, hosted)
        if self._equipment & DISK_FAULTS:
            nodes = dict(zip(self.nodes, self._node_services, strict=True))
            await self._disks.attach(containers.engine, derived, nodes, self._backends)
        upgrading = self._upgrades if Capability.REPLACE_IMAGES in self._equipment else None
        successors = {} if upgrading is None else upgrading.start_on_previous(derived)
        self._checks.take_over(derived, self._services.values())
        # Compose 1 would wait for dependencies that it has not started.
        independent = {name: service | {"depends_on": {}} for name, service in derived["services"].items()}
        await self._up(derived | {"services": independent}, "--no-start")
        created = await self._adopt(containers, copies)
        await self._disks.settle()
        for host, name in self._services.items():
            self._checks.start(name, self._node(host).execute)
        try:
            await self._start_services(derived, created)
        except PlaceError as problem:
            hooks = await containers.engine.call("a hook's output could not be read", self._hook_output, containers)
            accounts = await all_of(one.account() for one in created.values())
            raise PlaceError("\n".join([str(problem), *hooks, *accounts])) from None
        self._created = derived | {"services": independent | successors}
        if successors:
            await self._up(self._created, "--no-start")
            await self._adopt_successors(containers, copies)

    async def _start_services(self, derived: Document, created: Mapping[str, ContainerNode]) -> None:
        if (stages := start_order.stages(derived)) is None:
            await self._up(derived, "--detach")
        for stage in stages or ():
            await all_of(created[name].start_created() for name in stage if name in created)  # unless scaled to 0
        self._started_s = time.monotonic()

    async def _adopt_successors(self, containers: Containers, copies: Sequence[mounts.Copy]) -> None:
        call = containers.engine.call
        (found,) = await call("the containers", engine.resources, containers.engine.client, self.run)
        by_service = {one.attrs["Labels"].get(_SERVICE_LABEL): one for one in found.containers}
        for node, service in zip(self.nodes, self._node_services, strict=True):
            if (container := by_service.get(upgrades.successor(service))) is not None:
                # A copied directory is a volume, which the two containers share.
                for copy in (copy for copy in copies if copy.service == service and not copy.source.is_dir()):
                    await call(f"{copy.source} could not be copied", mounts.copy_into, containers, container, copy)
                name = node if node == service else f"{node} ({service})"
                self._successors[node] = ContainerNode(containers, name, self._home(node), container)

    def upgrade_of(self, node: str) -> tuple[str, str] | None:
        if self._upgrades is None or node not in self._successors:
            return None
        return self._upgrades.releases

    def upgrade_node(self, node: str) -> None:
        self._nodes[node] = self._successors.pop(node)
        self._upgraded[node] = upgrades.successor(self._services[node])
        self._left_to_compose.add(node)

    async def run_command(self, name: str, inside: str, about: str) -> tuple[int, str]:
        number = str(self.nodes.index(about) + 1)
        words = [word.replace("{node}", about).replace("{number}", number) for word in self._commands[name]]
        code, output = await self._node(inside).execute(words)
        return code, " ".join(redact(output.decode(errors="replace")).split())[-OUTPUT_CHARACTERS_MAX:]

    def _hook_output(self, containers: Containers) -> list[str]:
        logs = (one.logs() for one in engine.hook_containers(containers.engine.client, self.run))
        tails = (redact(log.decode(errors="replace")).splitlines()[-compose_cli.ERROR_LINES_MAX :] for log in logs)
        return [f"the hook printed: {line}" for tail in tails for line in tail]

    async def _up(self, document: Document, *arguments: str) -> None:
        await self._compose(document, "up", "--no-build", "--no-recreate", *arguments)

    async def _compose(self, document: Document, *arguments: str) -> None:
        marks = {**ownership_markers.environment(self._folder), MARK_VARIABLE: self._reaper.mark}
        await compose_cli.apply(engine.compose_project(self.run), document, (*self._options, *arguments), marks)

    async def _adopt(self, containers: Containers, copies: Sequence[mounts.Copy]) -> dict[str, ContainerNode]:
        """Copy the mounted files into the containers that Compose has created, and start following their logs."""
        call, created = containers.engine.call, {}
        (found,) = await call("the containers", engine.resources, containers.engine.client, self.run)
        for container in found.containers:
            labels = container.attrs["Labels"]
            if (service := labels.get(_SERVICE_LABEL)) is None:
                continue
            for copy in (copy for copy in copies if copy.service == service):
                await call(f"{copy.source} could not be copied", mounts.copy_into, containers, container, copy)
            if (node := labels.get(engine.NODE_LABEL)) is None:
                created[service] = ContainerNode(containers, service, self._folder / "services" / service, container)
                self._others.append((service, container, created[service]))
            else:
                name = node if node == service else f"{node} ({service})"
                self._nodes[node] = ContainerNode(containers, name, self._home(node), container)
                created[service] = self._nodes[node]
        await all_of(one.follow_log() for one in created.values())
        for numbered, node in zip(node_names(len(self.nodes)), self.nodes, strict=True):
            with contextlib.suppress(OSError):  # it exists if the nodes are numbered
                self._home(numbered).symlink_to(node)
        return created

    def address(self, node: str) -> Address:
        return self._status_addresses.get(node) or self.client_address(node)

    def _node(self, node: str) -> ContainerNode:
        if node in self._services and node not in self.nodes:
            return next(service for name, _, service in self._others if name == node)
        return super()._node(node)

    async def start_node(self, node: str) -> None:
        await self._names.set_dead(node, False)  # first, because a server may look up its own name
        service, start = self._upgraded.get(node, self._services[node]), None
        if node in self._left_to_compose and start_order.needs_compose(self._created["services"][service]):
            start = partial(self._up, self._created, "--detach", "--no-deps", service)
        await self._node(node).start(start)
        self._left_to_compose.discard(node)
        self._open_clock(node)
        self._started_s, self._directory = time.monotonic(), None

    async def kill_node(self, node: str) -> None:
        await super().kill_node(node)
        if node in self._disks.mounts:
            await self._disks.mounts[node].lose()
        await self._names.set_dead(node, True)

    async def stop_node(self, node: str) -> None:
        target = self._node(node)
        service, grace_s, stop = self._upgraded.get(node, self._services[node]), await target.grace_s(), None
        if self._created["services"][service].get("pre_stop"):
            stop = partial(self._compose, self._created, "stop", "--timeout", str(grace_s), service)
            self._left_to_compose.add(node)
        await target.stop(grace_s, stop)
        await self._names.set_dead(node, True)

    async def directory(self) -> Directory:
        hosts, now_s = await self._running_hosts(), time.monotonic()
        if self._directory is None or now_s >= self._directory[0]:
            nodes = {node: network.inner for node, network in self._networks.by_node.items()}
            until_s = now_s + DIRECTORY_LIFE_SHARE * (now_s - self._started_s)
            self._directory = until_s, directory_of(nodes, hosts, reachable=self._networks.direct)
        return self._directory[1]

    async def entries(self) -> sockets.Entries | None:
        hosts = [host for host in await self._running_hosts() if host.service not in self._node_services]
        if not (addresses := {host.address for host in hosts}):
            return None
        services = {label: one for label, one in (await self.directory()).others.items() if one.host in addresses}
        nodes = {network.inner.host for network in self._networks.by_node.values()}
        return (
            sockets.Entries(services, (host.pid for host in hosts), nodes, self._networks.gateway) if services else None
        )

    async def other_services(self) -> dict[str, str]:
        names = {name for name, *_ in self._others}
        return {host.service: host.address for host in await self._running_hosts() if host.service in names}

    async def set_cuts(self, links: Iterable[Link]) -> None:
        # Stateless replicas never talk to each other, so cutting only their links would show nothing.
        self._agents.set_backends((await self.other_services()).values())
        await super().set_cuts(links)

    async def _running_hosts(self) -> list[Host]:
        if self._hosts is None:
            assert self._engine is not None
            self._hosts = await self._engine.call("the containers could not be inspected", self._inspect_hosts)
        return self._hosts

    def _inspect_hosts(self) -> list[Host]:
        agents = [(self._services[host], container) for host, container in self._agent_containers.items()]
        found = (
            Host.of(name, container, self._networks.name, ports.declared(self._project["services"][name]))
            for name, container in (*agents, *(other[:2] for other in self._others))
        )
        return [host for host in found if host is not None]

    async def probe_leader(self, node: str, timeout: float) -> NodeStatus | None:
        if self._leader is not None:
            return await self._leader.status(node, self._probe_address(self._leader.probe, node), timeout)
        return None if self._known is None else await self._known.status(node, self.address(node), timeout)

    def replica_probe(self) -> Callable[[str, float], Awaitable[ReplicaState]] | None:
        if (runner := self._replica) is None:
            return None

        async def read(node: str, timeout: float) -> ReplicaState:
            return replica_probe.state_of(await runner.ask(node, self._probe_address(runner.probe, node), timeout))

        return read

    def _probe_address(self, probe: Probe, node: str) -> Address:
        own = self._networks.by_node[node].inner
        return self.address(node) if probe.port in (None, own.port) else Address(own.host, probe.port or own.port)

    def leader_probe_problem(self) -> str | None:
        asker = self._leader or self._known
        return None if asker is None else asker.problem()

    async def _execute(self, node: str, command: Sequence[str]) -> tuple[int, bytes]:
        try:
            return await self._node(node).execute(command)
        except PlaceError as problem:  # it is paused or dead
            raise NodeUnreachable(str(problem)) from problem

    async def await_jobs(self, budget_s: float) -> list[str]:
        return await self._jobs.wait({name: job for name, _, job in self._others}, budget_s)

    def notices(self) -> Sequence[str]:
        return self._jobs.notices

    async def unhealthy(self, node: str) -> str | None:
        # At the first start only: a check's interval, 30 s by default, must not count as recovery time.
        if node in self._healthy:
            return None
        problem = self._checks.problem(self._services[node]) or await self._node(node).unhealthy()
        if problem is None and node == self.nodes[0]:
            problem = await self._unhealthy_service()
        if problem is None:
            self._healthy.add(node)
        return problem

    async def _unhealthy_service(self) -> str | None:
        """Describe a running service other than the nodes, such as a load balancer, that is not healthy yet."""
        for name, _, service in self._others:
            problem = self._checks.problem(name) or await service.unhealthy()
            if problem is not None and await service.state() is ProcessState.RUNNING:
                return f"the service {name} is not ready: {problem}"
        return None

    async def probe_link(self, link: Link, timeout: float) -> bool:
        """Probe the target's agent, which shares its address, so the server's protocol does not matter."""
        async with self.links.probe_address(link, AGENT) as address:
            try:
                await ask(address, timeout, self._agents.ping(), until=b"\n")
            except NodeUnreachable:
                return False
        return True

    def disks(self) -> Mapping[str, MountedDisk]:
        return self._disks.mounts

    async def break_disk(self, node: str, mode: DiskMode | None, slow_ms: int = 0) -> None:
        # The engine doubles its pause after each failed start, which would prolong the outage beyond the fault.
        if node in self._backends and mode in (DiskMode.FULL, DiskMode.ERROR):
            await self._node(node).suspend_restart_policy()
        self._disks.controls.break_disk(node, mode, slow_ms)
        if mode is None:
            await self._node(node).restore_restart_policy()

    async def disk_report(self, node: str) -> DiskReport:
        return self._disks.controls.disk_report(node)

    async def exit_of(self, node: str) -> Exit:
        code = await self._node(node).exit_code()
        return Exit(code == 0, project.restarts(self._project["services"][self._services[node]], code))

    async def close(self) -> None:
        self._disks.heal()
        self._checks.close()
        if self._leader is not None:
            self._leader.close()
        if self._replica is not None:
            self._replica.close()
        self._names.close()
        await self._relays.aclose()
        try:
            await super().close()
        finally:
            await self._disks.close()


def _summary(loaded: Document, deployment: Deployment, client_ports: Mapping[str, int]) -> Iterator[str]:
    """Yield a line for each tier, for the jobs that clients wait for, and for the settings that are left out."""
    numbered = deployment.node_names() is None
    nodes = (
        f"n{number} is " * numbered + f"{name}:{port}" for number, (name, port) in enumerate(client_ports.items(), 1)
    )
    yield f"nodes: {', '.join(nodes)}"
    yield from (f"{tier.role}: {', '.join(tier.services)}" for tier in deployment.tiers[1:])
    if backends := ", ".join(deployment.backends()):
        yield f"the nodes depend on {backends}"
    jobs = (name for tier in deployment.tiers if tier.role is Role.JOB for name in tier.services)
    if awaited := ", ".join(setup_jobs.awaited(loaded["services"], jobs)):
        remedy = "give a service that never ends `restart: unless-stopped`"
        yield f"clients wait up to `ready_timeout` for the end of {awaited}; {remedy}"
    if deployment.known_server is not None:
        yield f"the nodes run {deployment.known_server}, which reports its leader"
    if dropped := ", ".join(isolation.dropped(loaded, client_ports)):
        yield f"left out of the run: {dropped}"
