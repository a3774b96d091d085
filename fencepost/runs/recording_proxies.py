"""Per-client proxies that record a run's requests and replies, and can drop or delay them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from cluster.libraries.clients import LibraryClients
from cluster.libraries.file_recorder import FileRecorder
from cluster.places.proxies.streams import ProxyListener
from cluster.systems.base import Address, System, client_nodes
from cluster.systems.server import Server
from cluster.wire.fallback_decoder import UNLABELLED
from cluster.wire.log import WireLog
from cluster.wire.proxy import WireProxy
from fencepost.scenario import Scenario, fault_plan, story
from nemesis import kinds
from nemesis.faults.clients import ClientControl, client_name
from nemesis.faults.requests import ClientDisconnects, MessageFaults
from nemesis.injector import FaultInjector
from nemesis.kinds import Proxy
from nemesis.step_signals import Signals

_CAUSE_RETRIES = set(kinds.with_proxy(Proxy.SHOWS_RETRIES))
_UNCHANGED = set(kinds.with_proxy(Proxy.SHOWS_RETRIES, Proxy.HARMLESS))


def are_needed(scenario: Scenario) -> bool:
    faults = {fault.fault for fault in fault_plan.faults(scenario)}
    if not faults.isdisjoint(kinds.WIRE_FAULTS):
        return True
    if scenario.workload.wire is not None:
        return scenario.workload.wire
    if scenario.library is not None and story.observed_steps(scenario):  # only its requests show a client's node
        return not any(fault.linked_clients for fault in scenario.nemesis)
    # The cause of an incident is in its requests, and a file lock has no rerun that would record them.
    scripted = scenario.workload.steps is not None and (bool(faults) or scenario.system == "files")
    return change_no_fault(scenario) and (scripted or bool(faults & _CAUSE_RETRIES))


def change_no_fault(scenario: Scenario) -> bool:
    """Return whether the clients of a library would see the same faults through proxies."""
    simple = scenario.library is not None and scenario.place == "local" and scenario.nodes == 1
    return simple and {fault.fault for fault in fault_plan.faults(scenario)} <= _UNCHANGED


def decrypted_nodes(scenario: Scenario, system: System) -> Sequence[str]:
    """Return the nodes whose TLS connections the proxies read. A client that verifies its server would refuse that."""
    if not isinstance(system, Server) or not system.self_signed or system.access.tls is not None:
        return ()
    # The scenarios that earlier releases stored count encrypted records.
    if any(fault.given().get("request") == UNLABELLED for fault in fault_plan.faults(scenario)):
        return ()
    return client_nodes(system, scenario.node_names())


class RecordingProxies:
    """The proxies that record a run's client traffic, one per client, and their shared log. `open` starts them."""

    def __init__(self) -> None:
        self.log = WireLog()
        self.proxies: dict[str, WireProxy] = {}

    async def open(
        self, clients: int, nodes: Mapping[str, Address], latency_ms: int = 0, decrypted: Sequence[str] = ()
    ) -> None:
        for name in map(client_name, range(clients)):
            self.proxies[name] = WireProxy(name, nodes, self.log, latency_ms)
            self.proxies[name].decrypt(decrypted)
            await self.proxies[name].open()

    def unconnected(self) -> set[int]:
        """Return the numbers of the clients that have a proxy, and have never connected to it."""
        return {number for number, proxy in enumerate(self.proxies.values()) if not proxy.used}

    def listeners(self) -> dict[Address, ProxyListener]:
        return {address: one for proxy in self.proxies.values() for address, one in proxy.listeners().items()}

    def file_recorders(self, scenario: Scenario) -> dict[str, FileRecorder]:
        """Return what records each client's operations on lock files, beside its proxy."""
        faults = [one for one in fault_plan.faults(scenario) if one.fault in kinds.MESSAGE_FAULTS]
        recorders = {}
        for name, proxy in self.proxies.items():
            own = (one for one in faults if not isinstance(one.target, tuple) or name in one.target)
            stops = [str(one.given().get("request", "")) for one in own]
            recorders[name] = FileRecorder(name, scenario.node_names()[0], self.log, proxy.traps, stops)
        return recorders

    def address(self, thread: int, node: str) -> Address | None:
        proxy = self.proxies.get(client_name(thread))
        return None if proxy is None else proxy.addresses[node]

    def injectors(
        self, clients: ClientControl, signals: Signals, library: LibraryClients | None = None
    ) -> list[FaultInjector]:
        messages = (MessageFaults(kind, clients, self.proxies, signals) for kind in kinds.MESSAGE_FAULTS)
        return [*messages, ClientDisconnects(clients, self.proxies, library)]

    def close(self) -> None:
        self.log.close()
        for proxy in self.proxies.values():
            proxy.close()
