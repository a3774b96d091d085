"""Recognizes servers of which only one copy can run at a time, because their addresses are fixed."""

from __future__ import annotations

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
