"""The service under test in one run: its nodes, its clients and the proxies between them."""

from __future__ import annotations

import contextlib
import logging
import math
import time
from collections.abc import AsyncIterator, Collection, Mapping

from cluster import places, systems
from cluster.code_identity import SupportsInstalledProgram
from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.libraries import client_network
from cluster.places.base import (
    Capability,
    CutsClients,
    Directory,
    Equippable,
    KnowsVersion,
    Place,
    SupportsDiscovery,
    SupportsKeyPrefix,
    SupportsLeaderProbe,
    SupportsNotices,
    SupportsPowerCuts,
    SupportsSetupJobs,
)
from cluster.places.proxies.client_proxies import ClientProxies
from cluster.places.simulation_options import SupportsSimulationOptions
from cluster.systems.base import Address, TakesSnapshots, client_nodes
from cluster.systems.contract_enforcement import Contract
from cluster.systems.server import Server, serving
from fencepost.basics.run_folder import RunFolder
from fencepost.runs import client_providers, lock_readiness, recording_proxies
from fencepost.runs.client_entries import ClientEntries, SupportsEntries
from fencepost.runs.connection_pool import ConnectionPool, Open
from fencepost.runs.log_stamps import LogFollower
from fencepost.runs.log_watch import LogWatch
from fencepost.runs.node_starvation import NodeStarvation
from fencepost.runs.time_budgets import (
    NotReadyError,
    PhaseError,
    bounded,
    first_grant_budget_s,
    readiness,
    ready_budget_s,
    start_budget_s,
    stop_budget_s,
)
from fencepost.scenario import Scenario, adapters, container_fields, credentials, fault_plan, hosts_file, keepers
from fencepost.scenario.model import addresses
from nemesis.faults.clients import client_name
from nemesis.kinds import LOSE_REPLY
from workloads.behaviours import steady

#: Runs that start on shared nodes within this time of a successful probe do not probe them again.
PROBE_VALID_S = 1.0

logger = logging.getLogger(__name__)


class Service:
    def __init__(self, scenario: Scenario, folder: RunFolder, owner: Service | None = None) -> None:
        """Create the system, the place and the clients. Raises PhaseError if a library cannot be installed.

        With an `owner`, the run uses that service's running nodes, and leaves them running.
        """
        self._scenario, self._folder = scenario, folder
        self.owns_nodes = owner is None
        self.place: Place
        self.contract: Contract
        self.place, self.contract = _create_place(scenario, folder) if owner is None else (owner.place, owner.contract)
        self.system = self.place.system
        self.starvation = NodeStarvation(self.place)
        self.logs = LogFollower(self.place)
        self.log_watch: LogWatch = owner.log_watch if owner else LogWatch(self.place, adapters.log_patterns(scenario))
        #: Whether the nodes were running before this run, and no run injects faults into them.
        self.undisturbed = False
        self._server, self._probed_s = self, -math.inf
        self.clients = client_providers.create(scenario, self.system, self._route, folder.path)
        #: The version that the running server reports; None before start-up or if it reports none.
        self.serving: str | None = None
        #: Opens a client for a workload thread. The system's exceptions propagate.
        self.connect: Open = self.clients.connect
        if (shared := scenario.workload.shared) > 1:
            nodes = client_nodes(self.system, self.place.nodes)
            self.connect = ConnectionPool(self.clients.connect, len(nodes), shared).connect
        #: The proxies in front of the nodes, used only if the scenario drops replies.
        self.doors: ClientProxies | None = None
        self.wiretap = recording_proxies.RecordingProxies()
        #: Set if clients could connect to services other than the nodes.
        self.entries: ClientEntries | None = None if owner is None else owner.entries
        self._others: Mapping[str, Address] = {}
        #: Limitations of this machine or of the set-up that may explain the run's result.
        self.notices: list[str] = []
        #: How long `start` waits for the first grants; 0 if the nodes' own readiness suffices.
        self.first_grant_budget_s = first_grant_budget_s(scenario) if self.owns_nodes else 0

    def share(self, server: Service) -> None:
        """Use what `server` knows and observes of its nodes, which serve many runs at once and get no faults."""
        self.starvation, self.logs, self.serving = server.starvation, server.logs, server.serving
        self.log_watch = LogWatch(server.place, adapters.log_patterns(self._scenario), from_start=False)
        self._server, self.undisturbed = server, True

    def version(self) -> str:
        """Return the version of the server that the nodes will run, and note if they differ. Raises PlaceError."""
        there = self.place.system_version() if isinstance(self.place, KnowsVersion) else None
        mixed = self.place.mixed_releases() if isinstance(self.place, SupportsInstalledProgram) else None
        if mixed is not None and mixed not in self.notices:
            self.notices.append(mixed)
        return there or self.system.version()

    async def start_nodes(self) -> None:
        """Start the nodes, and return once every node serves. Raises PhaseError, PlaceError."""
        if self.owns_nodes:
            await bounded(self.place.start(), start_budget_s(self._scenario), "the nodes did not start")
        logger.info("nodes: %s", ", ".join(f"{node} at {self.place.address(node)}" for node in self.place.nodes))
        # A search has seen these nodes serve. If one no longer does, that is an outage, which the run must record.
        searched = not self.owns_nodes and self._scenario.workload.kind == steady.KIND
        ready = await readiness(self.place, () if searched else self.place.nodes, ready_budget_s(self._scenario))
        logger.info("%s", ready.describe())
        if not ready.complete:
            problems = [f"the cluster did not become ready: {ready.describe()}", *self.contract.breaches()]
            slow = ready.seconds >= ready_budget_s(self._scenario)
            remedy = await self._remedy(ready.missing) if slow else ""
            raise NotReadyError("; ".join(problems) + remedy + _which_nodes(self._scenario, ready.missing))
        if self.owns_nodes and isinstance(self.place, SupportsSetupJobs):
            for job in await self.place.await_jobs(ready_budget_s(self._scenario) - ready.seconds):
                remedy = "raise `ready_timeout`, or give it `restart: unless-stopped` if it never ends"
                self.notices.append(f"the clients started before the job {job} had ended: {remedy}")
                logger.warning("%s", self.notices[-1])
        if self.owns_nodes and isinstance(self.place, SupportsNotices):
            self.notices.extend(self.place.notices())
        if isinstance(self.place, SupportsPowerCuts):
            await all_of(disk.begin_run() for disk in self.place.disks().values())
        if self.owns_nodes and isinstance(self.place, SupportsEntries) and (entries := await self.place.entries()):
            self.entries = ClientEntries(entries)

    @contextlib.asynccontextmanager
    async def nodes_stopped(self) -> AsyncIterator[None]:
        """Remove the nodes, and start new ones after the block. Raises PhaseError, PlaceError."""
        await bounded(self.place.close(), stop_budget_s(self._scenario), "the nodes did not stop")
        yield
        self.place, self.contract = _create_place(self._scenario, self._folder)
        self.system = self.place.system
        self.starvation, self.logs = NodeStarvation(self.place), LogFollower(self.place)
        await self.start_nodes()

    async def _remedy(self, unready: Collection[str]) -> str:
        remedy = "\nif it needs more time, set `ready_timeout` in the scenario or the adapter"
        if self._scenario.deployment is None or not isinstance(self.place, SupportsDiscovery):
            return remedy
        directory = await self.place.directory()
        ports = [label for label in (directory.others if directory else ()) if label.rpartition(":")[0] in unready]
        return remedy + f"\nif clients use one of {', '.join(ports)}, set `port` in `compose` or `image`" * bool(ports)

    async def start(self) -> None:
        """Start the nodes and clients, and return once every node serves. Raises PhaseError, PlaceError."""
        if time.monotonic() - self._server._probed_s > PROBE_VALID_S:
            await self.start_nodes()
            self._server._probed_s = time.monotonic()
        if not self.undisturbed:
            self.serving = await serving(self.system, self.place.address(self.place.nodes[0]))
        if any(fault.fault == LOSE_REPLY for fault in fault_plan.faults(self._scenario)):
            doors = ClientProxies({node: self.client_address(node) for node in self.place.nodes})
            await doors.open()
            self.doors = doors
        directory = await self._directory()
        self._others = {} if directory is None else directory.others
        if recording_proxies.are_needed(self._scenario):
            nodes = {node: self.client_address(node) for node in self.place.nodes}
            workload = self._scenario.workload
            decrypted = recording_proxies.decrypted_nodes(self._scenario, self.system)
            clients = keepers.all_clients(self._scenario)
            await self.wiretap.open(clients, {**nodes, **self._others}, workload.latency_ms, decrypted)
        if self.clients.processes is not None:
            self.clients.processes.proxies = self.wiretap.listeners()
            if self.clients.processes.traces:
                self.clients.processes.addresses = {node: self.place.address(node) for node in self.place.nodes}
        if self._scenario.system == "files" and self.clients.processes is not None:
            recorders = self.wiretap.file_recorders(self._scenario)
            self.clients.processes.use_files(recorders, host_names=self._scenario.workload.host_names)
        if isinstance(self.place, SupportsKeyPrefix):
            self.clients.key_prefix = self.place.key_prefix
        await self.clients.start(self._hosts(), directory)
        await self._await_grants()

    def _hosts(self) -> Place | None:
        """Return the place that is to give the clients their own hosts; None if they stay on this one."""
        if self.doors is not None or self.wiretap.proxies:  # they would bypass these proxies
            return None
        scenario = self._scenario
        # Beside containers a host is a proxy for every connection, which another run on these nodes may have needed.
        is_guest = not self.owns_nodes and scenario.deployment is not None and scenario.workload.steps is not None
        return None if is_guest and Capability.HOST_CLIENTS not in fault_plan.needs(scenario) else self.place

    async def _await_grants(self) -> None:
        if (processes := self.clients.processes) is None or not self.first_grant_budget_s:
            return
        workload = self._scenario.workload
        names = [client_name(number) for number in range(min(workload.clients, len(self.place.nodes)))]
        await lock_readiness.await_grants(processes, names, workload.lease_ms, self.first_grant_budget_s)
        if self.owns_nodes and self.wiretap.proxies:  # a fault may be aimed at the requests of a client's first call
            await all_of(processes.discard(name) for name in names)

    async def _directory(self) -> Directory | None:
        """Return the names and addresses to show to client processes, if the cluster has any and that is possible."""
        if self.clients.processes is None or not isinstance(self.place, SupportsDiscovery):
            return None
        directory = await self.place.directory()
        if directory is not None and (reason := client_network.unsupported()) is not None:
            self.notices.append(f"clients cannot use service names or addresses that the cluster announces: {reason}")
            logger.warning("%s", self.notices[-1])
            return None
        return directory

    def client_address(self, node: str) -> Address:
        """Return the address at which clients reach the node."""
        if self.doors is not None:
            return self.doors.address(node)
        return self.place.client_address(node) if isinstance(self.place, CutsClients) else self.place.address(node)

    def _route(self, thread: int, node: str) -> Address:
        return self.wiretap.address(thread, node) or self._others.get(node) or self.client_address(node)

    async def close(self) -> list[str]:
        """Stop the proxies, clients and nodes. Return the error messages."""
        problems: list[str] = []
        if isinstance(self.place, SupportsLeaderProbe) and (doubt := self.place.leader_probe_problem()):
            self.notices.append(doubt)
        self.wiretap.close()
        if self.doors is not None:
            self.doors.close()
        parts = [(self.clients.close, "clients"), *([(self.place.close, "nodes")] if self.owns_nodes else [])]
        for close, who in parts:
            try:
                await bounded(close(), stop_budget_s(self._scenario), f"the {who} did not stop")
            except (PlaceError, PhaseError) as problem:
                problems.append(str(problem))
        return problems


def _which_nodes(scenario: Scenario, unready: Collection[str]) -> str:
    """Ask whether the services that exited or never listened are nodes. Leaving them out unasked could hide a bug."""
    if scenario.deployment is None or not scenario.deployment.files:
        return ""
    entries = zip(scenario.node_names(), scenario.deployment.services, strict=False)
    serving = [entry for node, entry in entries if node not in unready]
    if not serving and not scenario.deployment.other_services():
        return ""
    setting = f"`compose: {{file: FILE, services: [{', '.join(serving) or 'NAME, ...'}]}}`"
    return f"\nif {' or '.join(unready)} is a job or a client, list only the lock servers: {setting}"


def _create_place(scenario: Scenario, folder: RunFolder) -> tuple[Place, Contract]:
    """Return the scenario's place, and the record of its system's breaches of the system interface."""
    system = systems.create(scenario.system, scenario.mutant, scenario.server_version)
    servers, access = credentials.resolve(scenario.servers, scenario.auth, scenario.tls, system)
    if isinstance(system, Server):
        system.access = access
    contract = Contract()
    if scenario.system != "lockd":  # lockd's module is trusted, and the checks would slow down simulations
        contract.enforce(system)
    if isinstance(system, TakesSnapshots):
        system.snapshot_every = scenario.snapshot_every
    place = places.create(
        scenario.place,
        system,
        scenario.node_names(),
        folder.path,
        scenario.seed,
        hosts_file.for_scenario(scenario),
        servers=servers,
        deployment=container_fields.for_scenario(scenario),
        network=scenario.network,
        outside=addresses(scenario.outside),
    )
    if isinstance(place, SupportsSimulationOptions):
        place.oddities = scenario.simulation
    if isinstance(place, Equippable):
        place.equip(fault_plan.needs(scenario))
    return place, contract
