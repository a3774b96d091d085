"""Orders the start of a project's containers, where that is all that a second call of Compose would do."""

from __future__ import annotations

import graphlib
from collections.abc import Iterator

from cluster.places.docker.compose.compose_cli import Document

#: Compose runs these hooks, and may copy these files into a container, when it starts the service.
_AT_START = ("pre_start", "post_start", "secrets", "configs")


def needs_compose(service: Document) -> bool:
    """Return whether Compose does more than the engine when it starts a container of the service."""
    return any(map(service.get, _AT_START))


def stages(project: Document) -> list[list[str]] | None:
    """Return the groups of services that start together, in order; None if Compose must start them."""
    services = project["services"]
    for service in services.values():
        conditions = {one.get("condition") for one in service.get("depends_on", {}).values()}
        if conditions - {None, "service_started"} or needs_compose(service):
            return None
    order = graphlib.TopologicalSorter({name: list(_needs(service)) for name, service in services.items()})
    try:
        order.prepare()
    except graphlib.CycleError:  # Compose reports it
        return None
    found = []
    while ready := order.get_ready():
        found.append(sorted(ready))
        order.done(*ready)
    return found


def _needs(service: Document) -> Iterator[str]:
    yield from service.get("depends_on", ())
    yield from (source.partition(":")[0] for source in service.get("volumes_from", ()))
    shared = (service.get(key) or "" for key in ("network_mode", "pid", "ipc", "uts", "cgroup"))
    yield from (one.removeprefix("service:") for one in shared if one.startswith("service:"))
