"""Chooses the services of a Compose project that run, given the profiles and the services that the user has named.

1. A service runs if it has no profile, or an active one, or is named, or if a service that runs requires it.
2. A named service whose profiles are all inactive brings its *companions*, such as the job that forms its cluster. They
   are the services of its narrowest profile, never those of a catch-all beside it.
3. A companion that cannot be isolated from the host is left out, because the user has not asked for it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from cluster.places.docker.compose import isolation
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.compose.tiers import Services

_COMPANION = "x-companion"


def select(services: Services, active: Collection[str], named: Collection[str]) -> dict[str, Document]:
    """Return the services that run, without their profiles. Pass them to `drop_unsafe_companions` afterwards."""
    enabled = {name for name, one in services.items() if _is_enabled(one, active)}
    needed = _with_dependencies(services, {*enabled, *named})
    inactive = set(named) - enabled
    companions = _with_dependencies(
        services, {one for name in inactive for one in _narrowest(services, name, inactive)}
    )
    chosen = {}
    for name, service in services.items():
        if name in needed or name in companions:
            chosen[name] = {key: value for key, value in service.items() if value is not None and key != "profiles"}
            chosen[name] |= {} if name in needed else {_COMPANION: True}
    return chosen


def drop_unsafe_companions(project: Document) -> None:
    """Remove the companions that reach the host, and those that require one. `isolation.dropped` lists them."""
    services = project["services"]
    companions = [name for name, one in services.items() if one.pop(_COMPANION, False)]
    unsafe = {name for name in companions if any(isolation.hazards({"services": {name: services[name]}}))}
    for name in [name for name in companions if unsafe & _with_dependencies(services, [name])]:
        del services[name]
        project.setdefault(isolation.LEFT_OUT, []).append(name)


def drop_absent_dependencies(services: Services) -> None:
    """Remove the optional dependencies on services that do not run. Compose keeps them."""
    for service in services.values():
        for other, dependency in list(service.get("depends_on", {}).items()):
            if other not in services and dependency.get("required") is False:
                del service["depends_on"][other]


def _is_enabled(service: Document, active: Collection[str]) -> bool:
    return not service.get("profiles") or any(one in active for one in ("*", *service["profiles"]))


def _narrowest(services: Services, name: str, named: set[str]) -> set[str]:
    """Return the services of the smallest of the profiles of `name` that have the most `named` services."""
    members = (
        {other for other, one in services.items() if profile in (one.get("profiles") or ())}
        for profile in services[name]["profiles"]
    )
    return min(members, key=lambda group: (-len(group & named), len(group)))


def _with_dependencies(services: Services, names: Iterable[str]) -> set[str]:
    found, pending = set(), list(names)
    while pending:
        if (name := pending.pop()) in services and name not in found:
            found.add(name)
            dependencies = services[name].get("depends_on") or {}
            pending += [other for other, one in dependencies.items() if one.get("required") is not False]
    return found
