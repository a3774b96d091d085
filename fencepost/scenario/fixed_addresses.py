"""Recognizes servers of which only one copy can run at a time, because their addresses are fixed."""

from __future__ import annotations

from cluster.errors import PlaceError
from fencepost.scenario import Scenario, container_fields

NOTICE = "The project has fixed IPv4 addresses, so only one cluster runs at a time."


def are_used(scenario: Scenario) -> bool:
    """Return whether the nodes are on SSH hosts, or a Compose service has a fixed address. Raises PlaceError."""
    if scenario.on_hosts:
        return True
    deployment = container_fields.for_scenario(scenario)
    if deployment is None or not deployment.files:
        return False
    from cluster.places.docker.compose import isolation, project  # the Docker SDK is slow to import

    return isolation.address_pool(project.load(deployment, reuse=True)) is not None


def can_overlap(scenario: Scenario) -> bool:
    """Return whether its runs can share the machine and the servers with others. A test fills the machine itself."""
    if scenario.servers or scenario.on_hosts or scenario.test is not None:
        return False
    try:
        return not are_used(scenario)
    except PlaceError:  # its run reports that
        return False
