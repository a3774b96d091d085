"""Reserves a scenario's SSH hosts for one run, test or search, and asks which faults they allow."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace

from cluster import registry, systems
from cluster.places.base import SHAPING, Capability
from cluster.places.ssh.hosted_service import HostedService
from cluster.systems.base import MAIN_PORT, other_ports
from fencepost.scenario import Scenario, hosts_file

NO_PROXY = "its nodes exchange their addresses, so no proxy can stand between hosts"


def with_limits(scenario: Scenario) -> Scenario:
    """Return the scenario with the capabilities that its hosts, if it has any, rule out. Raises PlaceError."""
    if not scenario.on_hosts:
        return scenario
    from cluster.places.ssh import preflight  # paramiko is slow to import

    reasons = preflight.unavailable(hosts_file.for_scenario(scenario)[: scenario.nodes])
    return replace(scenario, unavailable=reasons | on_any_hosts(scenario))


def on_any_hosts(scenario: Scenario) -> dict[Capability, str]:
    """Return the capabilities that the scenario's system lacks however its hosts are set up, each with the reason."""
    system = systems.create(scenario.system)
    unshaped = dict.fromkeys(SHAPING if getattr(system, "tells_addresses", False) else (), NO_PROXY)
    return unshaped | HostedService.of(system).ruled_out()


def taken(scenario: Scenario, say: Callable[[str], object]) -> contextlib.AbstractContextManager[None]:
    """Return a block that begins once no other run uses the scenario's hosts, if it has any. Raises PlaceError."""
    if not scenario.on_hosts:
        return contextlib.nullcontext()
    from cluster.places.ssh import turns  # paramiko is slow to import

    system = systems.create(scenario.system)
    service = HostedService.of(system)
    if unit := service.systemd_unit:
        say(f"{unit} will be stopped and started on each host, and then left as it was; its data is kept")
    own = MAIN_PORT, *other_ports(system)
    if shared := ", ".join(f"{port} ({name})" for name, port in service.port_numbers.items() if name not in own):
        say(f"partitions also cut port {shared} for all its users, so no other run may share these hosts")
    elif scenario.nodes > 1 and registry.is_own(scenario.system):
        say("partitions cut only the ports on which the service listens, and those in its `port_numbers`")
    return turns.taken(hosts_file.for_scenario(scenario)[: scenario.nodes], say, alone=bool(shared))


def lost(scenario: Scenario) -> str | None:
    """Return why a reserved host cannot be reached any more; None if all can."""
    if not scenario.on_hosts:
        return None
    from cluster.places.ssh import turns  # paramiko is slow to import

    return turns.lost()
