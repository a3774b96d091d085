"""Chooses the services of a Compose project that run, as `docker compose up SERVICE` does.

A service runs if it has no profile, or an active one, or is named, or if a service that runs requires it. Naming a
service does not activate its profiles.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.compose.programs import Services


def select(services: Services, active: Collection[str], named: Collection[str]) -> dict[str, Document]:
    """Return the services that run, without their profiles."""
    enabled = {name for name, one in services.items() if _is_enabled(one, active)}
    needed = _with_dependencies(services, {*enabled, *named})
    return {
        name: {key: value for key, value in service.items() if value is not None and key != "profiles"}
        for name, service in services.items()
        if name in needed
    }


def left_out(services: Services, running: Collection[str], named: Collection[str]) -> list[str]:
    """Return the services that share a profile with a named one but do not run. One of them may form the cluster."""
    shared = {profile for name in named for profile in services[name].get("profiles") or ()}
    return [name for name, one in services.items() if name not in running and shared & {*(one.get("profiles") or ())}]


def drop_absent_dependencies(services: Services) -> None:
    """Remove the optional dependencies on services that do not run. Compose keeps them."""
    for service in services.values():
        for other, dependency in list(service.get("depends_on", {}).items()):
            if other not in services and dependency.get("required") is False:
                del service["depends_on"][other]


def _is_enabled(service: Document, active: Collection[str]) -> bool:
    return not service.get("profiles") or any(one in active for one in ("*", *service["profiles"]))


def _with_dependencies(services: Services, names: Iterable[str]) -> set[str]:
    found, pending = set(), list(names)
    while pending:
        if (name := pending.pop()) in services and name not in found:
            found.add(name)
            dependencies = services[name].get("depends_on") or {}
            pending += [other for other, one in dependencies.items() if one.get("required") is not False]
    return found
