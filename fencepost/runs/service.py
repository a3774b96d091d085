"""What one run tests: the nodes of a system at a place, and the clients' way to them."""

from __future__ import annotations

import logging

from cluster import places, systems, venvs
from cluster.errors import PlaceError
from cluster.libraries.clients import LibraryClients, Server
from cluster.places.base import Capability, CutsClients, Equippable, KnowsVersion, Place
from cluster.places.proxies.client_proxies import ClientProxies
from cluster.places.simulation_options import SupportsSimulationOptions
from cluster.systems.base import Address, LockClient, TakesSnapshots, client_nodes
from cluster.systems.contract import Contract
from cluster.systems.server import serving
from fencepost.run_folder import RunFolder
from fencepost.runs.budgets import (
    LIBRARY_BUDGET_S,
    READY_BUDGET_S,
    PhaseError,
    bounded,
    readiness,
    start_budget_s,
    stop_budget_s,
)
from fencepost.runs.shared_connections import Sharing
from fencepost.scenario import Scenario, adapters, fault_plan, hosts_file
from fencepost.scenario.model import addresses
from nemesis.faults.clients import client_name

logger = logging.getLogger(__name__)


class Service:
    def __init__(self, scenario: Scenario, folder: RunFolder) -> None:
        """Raises PhaseError when a library can't be installed."""
        self._scenario = scenario
        self.system = systems.create(scenario.system, scenario.mutant, scenario.server_version)
        self.contract = Contract()
        if scenario.system != "lockd":  # whose module keeps to it, and is simulated by the thousand
            self.contract.enforce(self.system)
        if isinstance(self.system, TakesSnapshots):
            self.system.snapshot_every = scenario.snapshot_every
        self.place: Place = places.create(
            scenario.place,
            self.system,
            scenario.node_names(),
            folder.path,
            scenario.seed,
            hosts_file.of(scenario),
            servers=addresses(scenario.servers),
            network=scenario.network,
            outside=addresses(scenario.outside),
        )
        if isinstance(self.place, SupportsSimulationOptions):
            self.place.oddities = scenario.simulation
        if isinstance(self.place, Equippable):
            self.place.equip(fault_plan.needs(scenario))
        #: The clients, where they are those of a library under test.
        self.library = _library(scenario, folder)
        #: Which version of a server answers; None until it is known, or where nobody says.
        self.serving: str | None = None
        self._connect = self._open
        if (shared := scenario.workload.shared) > 1:
            nodes = client_nodes(self.system, self.place.nodes)
            self._connect = Sharing(self._open, len(nodes), shared).connect
        #: What clients go through, where replies are to be lost.
        self.doors: ClientProxies | None = None

    def version(self) -> str:
        there = self.place.system_version() if isinstance(self.place, KnowsVersion) else None
        return there or self.system.version()

    async def start(self) -> None:
        """Returns when every node serves. Raises PhaseError, PlaceError."""
        await bounded(self.place.start(), start_budget_s(self._scenario), "the place did not start")
        logger.info("nodes: %s", ", ".join(f"{node} at {self.place.address(node)}" for node in self.place.nodes))
        ready = await readiness(self.place, self.place.nodes, READY_BUDGET_S)
        logger.info("%s", ready.describe())
        if not ready.complete:
            problems = [f"the cluster did not get ready: {ready.describe()}", *self.contract.breaches()]
            raise PhaseError("; ".join(problems))
        self.serving = await serving(self.system, self.place.address(self.place.nodes[0]))
        if Capability.LOSE_REPLIES in fault_plan.needs(self._scenario):
            doors = ClientProxies({node: self.client_address(node) for node in self.place.nodes})
            await doors.open()
            self.doors = doors
        if self.library is not None:
            # Clients with hosts of their own would go past the proxies, which are on this one.
            hosts = self.place if self.doors is None else None
            started = self.library.start(self._servers(), hosts)
            await bounded(started, LIBRARY_BUDGET_S, "the clients' processes did not start")

    def client_address(self, node: str) -> Address:
        """Where clients find the node."""
        if self.doors is not None:
            return self.doors.address(node)
        return self.place.client_address(node) if isinstance(self.place, CutsClients) else self.place.address(node)

    def _servers(self) -> dict[str, Server]:
        """Where each client of a library finds the service."""
        nodes = client_nodes(self.system, self.place.nodes)
        addresses = {node: self.client_address(node) for node in nodes}
        threads = range(self._scenario.workload.clients)
        lease_s = self._scenario.workload.lease_ms / 1000
        return {client_name(thread): Server(nodes[thread % len(nodes)], addresses, lease_s) for thread in threads}

    async def connect(self, node: str, thread: int) -> LockClient:
        """A client for one of the workload's threads. Raises what the system raises."""
        return await self._connect(node, thread)

    async def _open(self, node: str, thread: int) -> LockClient:
        timeout_s = self._scenario.workload.timeout_ms / 1000
        if self.library is None:
            return await self.system.connect(self.client_address(node), timeout_s)
        return await self.library.connect(client_name(thread), timeout_s)

    async def close(self) -> list[str]:
        """End all of it; says what went wrong."""
        problems: list[str] = []
        if self.doors is not None:
            self.doors.close()
        for part, who in ((self.library, "clients"), (self.place, "nodes")):
            try:
                if part is not None:
                    await bounded(part.close(), stop_budget_s(self._scenario), f"the {who} did not stop")
            except (PlaceError, PhaseError) as problem:
                problems.append(str(problem))
        return problems


def _library(scenario: Scenario, folder: RunFolder) -> LibraryClients | None:
    found = adapters.of(scenario)
    if found is None:
        return None
    try:
        python = venvs.prepare(adapters.packages(scenario), logger.info)
    except venvs.InstallError as problem:
        raise PhaseError(str(problem)) from problem
    return LibraryClients(found, python, folder.path)
