"""Reserves a scenario's SSH hosts for one run, test or search, and asks which faults they allow."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace

from cluster import systems
from cluster.places.base import SHAPING
from fencepost.scenario import Scenario, hosts_file

NO_PROXY = "its nodes exchange their addresses, so no proxy can stand between hosts"


def with_limits(scenario: Scenario) -> Scenario:
    """Return the scenario with the capabilities that its hosts, if it has any, rule out. Raises PlaceError."""
    if not scenario.on_hosts:
        return scenario
    from cluster.places.ssh import preflight  # paramiko is slow to import

    reasons = preflight.unavailable(hosts_file.for_scenario(scenario)[: scenario.nodes])
    if getattr(systems.create(scenario.system), "tells_addresses", False):
        reasons |= dict.fromkeys(SHAPING, NO_PROXY)
    return replace(scenario, unavailable=reasons)


def taken(scenario: Scenario, say: Callable[[str], object]) -> contextlib.AbstractContextManager[None]:
    """Return a block that begins once no other run uses the scenario's hosts, if it has any. Raises PlaceError."""
    if not scenario.on_hosts:
        return contextlib.nullcontext()
    from cluster.places.ssh import turns  # paramiko is slow to import

    return turns.taken(hosts_file.for_scenario(scenario)[: scenario.nodes], say)


def lost(scenario: Scenario) -> str | None:
    """Return why a reserved host cannot be reached any more; None if all can."""
    if not scenario.on_hosts:
        return None
    from cluster.places.ssh import turns  # paramiko is slow to import

    return turns.lost()
