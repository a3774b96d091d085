"""Creates a run's clients: in-process ones from the system's module, or processes that use a library under test."""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from checker.faults.traits import traits
from cluster import places, venvs
from cluster.libraries import cpu_contention, fork_launcher
from cluster.libraries.adapter_metadata import Adapter
from cluster.libraries.clients import LibraryClients, Server
from cluster.places.base import Directory, Place
from cluster.systems.base import Address, LockClient, System, client_nodes
from cluster.systems.server import access_of
from fencepost.runs import floods
from fencepost.runs.provenance.tested_code import Provenance
from fencepost.runs.time_budgets import LIBRARY_BUDGET_S, PhaseError, bounded
from fencepost.runs.witness import assembly
from fencepost.scenario import Scenario, adapters, fault_plan, keepers, story
from fencepost.scenario.model import addresses as addresses_of
from nemesis.cluster_monitor import INTERVAL_S, LONE_INTERVAL_S
from nemesis.faults.clients import client_name
from nemesis.kinds import CLIENT_CLOCK
from nemesis.node_references import SERVES
from workloads import script_thread_mapping
from workloads.behaviours import steady

logger = logging.getLogger(__name__)

#: Returns the address at which a client, given by its number, reaches a node.
Route = Callable[[int, str], Address]

_KEYED_CALLS = ("acquire", "acquire_shared", "release", "renew", "lost", "inspect")


class ClientProvider:
    """Opens clients in this process, through the system's module."""

    #: The targets of faults that need a process: pause, kill and clock.
    processes: LibraryClients | None = None
    monitor_interval_s = INTERVAL_S
    #: See `SupportsKeyPrefix`.
    key_prefix = ""

    def __init__(self, scenario: Scenario, system: System, route: Route) -> None:
        self._scenario, self._system, self._route = scenario, system, route
        self._timeout_s = scenario.workload.timeout_ms / 1000
        #: The limit that the caller must enforce on each call; None if the clients enforce it.
        self.call_timeout_s: float | None = self._timeout_s
        #: By node: a client outside the workload, whose grant shows that the node serves.
        self.probers: dict[str, str] = {}
        #: By node: the client of the run's witness, if it has one.
        self.witnesses: dict[str, str] = {}
        #: By node: the client that floods it, if the run's faults call for that.
        self.flooders: dict[str, str] = {}

    def version(self, server_version: str) -> str | None:
        """Return the version of the code under test."""
        return server_version

    def record(self, provenance: Provenance) -> dict[str, Any] | None:
        """Copy the clients' code to the run directory, and return the `library` section of versions.json."""
        return None

    async def start(self, hosts: Place | None, directory: Directory | None = None) -> None:
        """Start the clients, on their own hosts if `hosts` provides them. Raises PhaseError, PlaceError.

        With a `directory`, processes use its names and addresses, which lead along their routes.
        """

    async def connect(self, node: str, thread: int) -> LockClient:
        client = await self._system.connect(self._route(thread, node), self._timeout_s)
        for call in _KEYED_CALLS if self.key_prefix else ():
            if hasattr(client, call):
                setattr(client, call, partial(self._prefixed, getattr(client, call)))
        return client

    def _prefixed(self, call: Callable[..., object], key: str, *arguments: object, **named: object) -> object:
        return call(self.key_prefix + key.removeprefix(self.key_prefix), *arguments, **named)  # calls may be nested

    async def watch_cpu(self, starved: Callable[[float], None]) -> None:
        """Call `starved` with the length in seconds of each period in which client processes waited for a CPU."""

    async def close(self) -> None:
        pass


class LibraryProvider(ClientProvider):
    """Runs each client in its own process, where it calls the library through its adapter."""

    processes: LibraryClients

    def __init__(self, scenario: Scenario, system: System, route: Route, adapter: Adapter, folder: Path) -> None:
        super().__init__(scenario, system, route)
        installed = {} if (launcher := fork_launcher.current.get()) is None else launcher.installed
        key = scenario.library, scenario.path, scenario.version, scenario.python, scenario.subject
        try:
            self._environment = installed[key] = installed.get(key) or adapters.environment(scenario, logger.info)
        except venvs.InstallError as problem:
            raise PhaseError(str(problem)) from problem
        self.processes = LibraryClients(adapter, self._environment.python, folder)
        self.call_timeout_s = None  # a process's own limit excludes the time for which it is paused
        faults = {one.fault for one in fault_plan.faults(scenario)}
        self.processes.shifts_clocks = CLIENT_CLOCK in faults
        takes_turns = bool(scenario.workload.steps) or scenario.workload.kind == steady.KIND
        self.processes.serial = takes_turns and script_thread_mapping.count(scenario.workload) == 1
        restarts = any(traits(one).may_end_process for one in faults)
        if len(scenario.node_names()) == 1 or not (restarts or fault_plan.has_leader(scenario)):
            self.monitor_interval_s = LONE_INTERVAL_S

    def version(self, server_version: str) -> str | None:
        wanted = self._scenario.version
        # A list of requirements, or "installed", says more than the first package's version.
        return wanted if wanted and not wanted[0].isdigit() else self.processes.version()

    def record(self, provenance: Provenance) -> dict[str, Any] | None:
        return provenance.add_library(self.processes.adapter, self._environment)

    async def start(self, hosts: Place | None, directory: Directory | None = None) -> None:
        nodes, workload = client_nodes(self._system, self._scenario.node_names()), self._scenario.workload
        servers, access = {}, access_of(self._system)
        labels = () if directory is None else (*directory.nodes, *directory.others)
        ids = dict(zip(self._scenario.node_names(), places.node_names(self._scenario.nodes), strict=True))
        threads = list(range(keepers.all_clients(self._scenario)))
        kept = keepers.plan(self._scenario)

        def one_for_each_node() -> dict[str, str]:
            added = range(len(threads), len(threads) + len(nodes))
            threads.extend(added)
            return {nodes[thread % len(nodes)]: client_name(thread) for thread in added}

        self.probers = one_for_each_node() if self._needs_probers() else {}
        self.witnesses = one_for_each_node() if assembly.is_needed(self._scenario) else {}
        self.flooders = one_for_each_node() if floods.is_needed(self._scenario) else {}
        self.processes.key_prefix = self.key_prefix
        self.processes.standby = {*self.witnesses.values(), *self.flooders.values()}
        self.processes.threaded = set(self.flooders.values())
        for thread in threads:
            addresses = {node: self._route(thread, node) for node in nodes}
            routes = {name: self._route(thread, name) for name in labels}
            lease_s = (kept.lease_ms if kept and thread in kept.holders else workload.lease_ms) / 1000
            servers[client_name(thread)] = Server(nodes[thread % len(nodes)], addresses, lease_s, access, routes, ids)
        starting = self.processes.start(servers, hosts, directory, addresses_of(self._scenario.outside))
        await bounded(starting, LIBRARY_BUDGET_S, "the client processes did not start")

    def _needs_probers(self) -> bool:
        scenario = self._scenario
        if not scenario.is_deployed or self.processes.adapter.form == "election":
            return False
        awaits_recovery = story.rounds_max(scenario) > 1 or scenario.workload.load > 0
        return awaits_recovery or any(event.endswith(SERVES) for event in story.events(scenario))

    async def connect(self, node: str, thread: int) -> LockClient:
        return await self.processes.connect(client_name(thread), self._timeout_s)

    async def watch_cpu(self, starved: Callable[[float], None]) -> None:
        await cpu_contention.watch(self.processes.roots, starved)

    async def close(self) -> None:
        await self.processes.close()


def create(scenario: Scenario, system: System, route: Route, folder: Path) -> ClientProvider:
    """Return the client provider for the scenario. Raises PhaseError if its library cannot be installed."""
    if (adapter := adapters.for_scenario(scenario)) is None:
        return ClientProvider(scenario, system, route)
    return LibraryProvider(scenario, system, route, adapter, folder)
