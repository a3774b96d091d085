"""What one run tests: the nodes of a system at a place, and the clients' way to them."""

from __future__ import annotations

import logging

from cluster import places, redaction, systems
from cluster.errors import PlaceError
from cluster.places.base import CutsClients, Equippable, KnowsVersion, Place
from cluster.places.proxies.client_proxies import ClientProxies
from cluster.places.simulation_options import SupportsSimulationOptions
from cluster.systems.base import Address, LockClient, TakesSnapshots, client_nodes
from cluster.systems.contract import Contract
from cluster.systems.server import Server, serving
from fencepost.run_folder import RunFolder
from fencepost.runs import client_providers, wiretap
from fencepost.runs.budgets import (
    READY_BUDGET_S,
    PhaseError,
    bounded,
    readiness,
    start_budget_s,
    stop_budget_s,
)
from fencepost.runs.shared_connections import Open, Sharing
from fencepost.scenario import Scenario, credentials, deployments, fault_plan, hosts_file
from fencepost.scenario.model import addresses
from nemesis.kinds import LOSE_REPLY

logger = logging.getLogger(__name__)


class Service:
    def __init__(self, scenario: Scenario, folder: RunFolder) -> None:
        """Raises PhaseError when a library can't be installed."""
        self._scenario = scenario
        self.system = systems.create(scenario.system, scenario.mutant, scenario.server_version)
        self._folder = folder
        servers, access = credentials.resolve(scenario.servers, scenario.auth, scenario.tls, self.system)
        if isinstance(self.system, Server):
            self.system.access = access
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
            servers=servers,
            deployment=deployments.of(scenario),
            network=scenario.network,
            outside=addresses(scenario.outside),
        )
        if isinstance(self.place, SupportsSimulationOptions):
            self.place.oddities = scenario.simulation
        if isinstance(self.place, Equippable):
            self.place.equip(fault_plan.needs(scenario))
        self.clients = client_providers.create(scenario, self.system, self._route, folder.path)
        #: Which version of a server answers; None until it is known, or where nobody says.
        self.serving: str | None = None
        self._connect: Open = self.clients.connect
        if (shared := scenario.workload.shared) > 1:
            nodes = client_nodes(self.system, self.place.nodes)
            self._connect = Sharing(self.clients.connect, len(nodes), shared).connect
        #: What clients go through, where replies are to be lost.
        self.doors: ClientProxies | None = None
        self.wiretap = wiretap.Wiretap()

    def version(self) -> str:
        there = self.place.system_version() if isinstance(self.place, KnowsVersion) else None
        return there or self.system.version()

    async def start(self) -> None:
        """Returns when every node serves. Raises PhaseError, PlaceError."""
        await bounded(self.place.start(), start_budget_s(self._scenario), "the place did not start")
        logger.info("nodes: %s", ", ".join(f"{node} at {self.place.address(node)}" for node in self.place.nodes))
        ready = await readiness(self.place, self.place.nodes, ready_budget_s(self._scenario))
        logger.info("%s", ready.describe())
        if not ready.complete:
            problems = [f"the cluster did not get ready: {ready.describe()}", *self.contract.breaches()]
            slow = ready.seconds >= ready_budget_s(self._scenario)
            raise PhaseError("; ".join(problems) + "\nif it needs more time, set ready_timeout" * slow)
        self.serving = await serving(self.system, self.place.address(self.place.nodes[0]))
        if any(fault.fault == LOSE_REPLY for fault in fault_plan.faults(self._scenario)):
            doors = ClientProxies({node: self.client_address(node) for node in self.place.nodes})
            await doors.open()
            self.doors = doors
        if wiretap.wanted(self._scenario):
            nodes = {node: self.client_address(node) for node in self.place.nodes}
            await self.wiretap.open(self._scenario.workload.clients, nodes)
        # Clients on their own hosts would bypass the proxies, which are on this host.
        await self.clients.start(self.place if self.doors is None and not self.wiretap.proxies else None)

    def client_address(self, node: str) -> Address:
        """Where clients find the node."""
        if self.doors is not None:
            return self.doors.address(node)
        return self.place.client_address(node) if isinstance(self.place, CutsClients) else self.place.address(node)

    def _route(self, thread: int, node: str) -> Address:
        return self.wiretap.address(thread, node) or self.client_address(node)

    async def connect(self, node: str, thread: int) -> LockClient:
        """A client for one of the workload's threads. Raises what the system raises."""
        return await self._connect(node, thread)

    async def close(self) -> list[str]:
        """End all of it; says what went wrong."""
        problems: list[str] = []
        self.wiretap.close()
        if self.doors is not None:
            self.doors.close()
        for part, who in ((self.clients, "clients"), (self.place, "nodes")):
            try:
                await bounded(part.close(), stop_budget_s(self._scenario), f"the {who} did not stop")
            except (PlaceError, PhaseError) as problem:
                problems.append(str(problem))
        redaction.redact_files(self._folder.path.glob("clients/*.log"))
        redaction.redact_files(self._folder.path.glob("nodes/*/*.log"))
        return problems


def ready_budget_s(scenario: Scenario) -> float:
    return READY_BUDGET_S if scenario.ready_timeout_ns is None else scenario.ready_timeout_ns / 1e9
