"""Reads a deployment as a Compose project, and chooses the services that are its nodes."""

from __future__ import annotations

import re
from collections.abc import Collection, Hashable, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from pathlib import Path

from cluster.container_spec import Deployment, Role, split_reference
from cluster.errors import DeploymentError, PlaceError
from cluster.places.docker.compose import (
    compose_cli,
    images,
    isolation,
    known_servers,
    masking,
    ports,
    profiles,
    programs,
    recorded_project,
    tiers,
)
from cluster.places.docker.compose.compose_cli import Document

#: Each replica is a container on this machine.
REPLICAS_MAX, CONTAINERS_MAX = 100, 200

_REPLICA_OF = "x-replica-of"

Resolved = dict[Hashable, tuple[Document, str]]
#: What Compose returned since the latest fresh `load`, by input. It contains secrets, so it stays in memory.
resolved: Resolved = {}


def load(deployment: Deployment, nodes: Sequence[str] = ("n1",), *, reuse: bool = False) -> Document:
    """Return the resolved project. Raises PlaceError, also if it cannot be isolated from the user's own containers.

    With `reuse`, Compose is not asked again, so all clusters of a test run the project as it was prepared.
    """
    files = with_override(deployment.files) if deployment.image is None else ()
    texts = (*deployment.command, *(value for _, value in deployment.environment))
    variables = masking.register_variables(files, texts, deployment.compose_environment())
    if not reuse:
        resolved.clear()
    key = replace(deployment, substitute=None), () if files else tuple(nodes), frozenset(variables.items())
    answer = resolved[key] = resolved.get(key) or _resolve(deployment, nodes, variables)
    project, name = deepcopy(answer)
    services = project["services"]
    images.share_builds(project, name)
    for service in services.values():
        service["volumes"] = [_long_mount(mount) for mount in service.get("volumes", ())]
    profiles.drop_absent_dependencies(services)
    for service in services.values():
        if deployment.substitute and _repository(service) == split_reference(deployment.substitute)[0]:
            service["image"] = deployment.substitute
            service.pop("build", None)
    masking.register(project, variables)
    _split_replicas(services)
    if name:
        _add_default_names(project, name)
    if hazards := list(isolation.hazards(project)):
        raise PlaceError(f"the Compose project cannot be isolated from the host: {'; '.join(hazards)}")
    return project


def _resolve(deployment: Deployment, nodes: Sequence[str], variables: Mapping[str, str]) -> tuple[Document, str]:
    """Return the project with the services of its active profiles, and its name. `variables` include `.env`."""
    environment = deployment.compose_environment()
    if deployment.image is not None:
        document = {"services": {node: _service(deployment, node) for node in nodes}}
        return compose_cli.resolve([], document, environment), ""
    if deployment.is_recorded:
        return recorded_project.resolve(Path(deployment.files[0]), environment), ""
    files = with_override(deployment.files)
    project = compose_cli.resolve(files, None, environment)
    services = project.get("services") or {}
    listed = {entry.partition(":")[0] for entry in deployment.services}
    if "name" in project:
        name, active = project["name"], {one for service in services.values() for one in service.get("profiles", ())}
        if any(_listed_service(one, services) is None for one in listed):
            kept, project = services, compose_cli.resolve(files, None, environment, ("--profile", "*"))
            services, active = project["services"] | {one: kept[one] | {"profiles": []} for one in kept}, set()
    else:  # Compose 1 names no project, and prints the services of every profile
        name = re.sub(r"[^-_a-z0-9]", "", (variables.get("COMPOSE_PROJECT_NAME") or Path(files[0]).parent.name).lower())
        active = set(variables.get("COMPOSE_PROFILES", "").split(","))
    named = [service for one in listed if (service := _listed_service(one, services))]
    project["services"] = profiles.select(services, active, named)
    if left_out := profiles.left_out(services, project["services"], named):
        project[isolation.LEFT_OUT] = left_out
    return project, name


def _listed_service(name: str, services: Collection[str]) -> str | None:
    """Return the service that `name` stands for, itself or as one of its replicas."""
    return next((one for one in (name, re.sub(r"-\d+$", "", name)) if one in services), None)


def _add_default_names(project: Document, name: str) -> None:
    """Write down the names that Compose derives from the project's, since the run is a project of another name."""
    networks = project["networks"] = {key: one or {} for key, one in (project.get("networks") or {}).items()}
    for key, service in project["services"].items():
        if "network_mode" in service:
            continue
        original = service.get(_REPLICA_OF, key)
        number = key.removeprefix(f"{original}-") if original != key else "1"
        # Compose 1, and later versions with --compatibility, join the parts with underscores.
        names = [] if "container_name" in service else [joint.join((name, original, number)) for joint in "-_"]
        for network, settings in _attachments(service).items():
            settings["aliases"] = list(dict.fromkeys([*settings.get("aliases", ()), *names]))
            networks.setdefault(network, {}).setdefault("name", f"{name}_{network}")


def _attachments(service: Document) -> dict[str, Document]:
    """Return the service's settings in each of its networks, for editing."""
    attached = {key: one or {} for key, one in (service.get("networks") or {"default": {}}).items()}
    service["networks"] = attached
    return attached


def with_override(files: Sequence[str]) -> Sequence[str]:
    """Add compose.override.yaml to a lone compose.yaml, as `docker compose up` does."""
    first = Path(files[0])
    if len(files) > 1 or first.stem not in ("compose", "docker-compose"):
        return files
    overrides = (first.with_suffix(f".override.{suffix}") for suffix in ("yaml", "yml"))
    return [*files, *[str(path) for path in overrides if path.is_file()][:1]]


def _service(deployment: Deployment, node: str) -> Document:
    environment = {name: value.replace("{node}", node) for name, value in deployment.environment}
    command = {"command": [word.replace("{node}", node) for word in deployment.command]} if deployment.command else {}
    return {"image": deployment.image, "environment": environment, **command}


def _long_mount(mount: str | Document) -> Document:
    if not isinstance(mount, str):
        return mount
    source, target, mode, *_ = *mount.replace("$", "$$").split(":"), "", ""
    if not target:
        return {"type": "volume", "target": source}
    kind = "bind" if source.startswith("/") else "volume"
    return {"type": kind, "source": source, "target": target, "read_only": "ro" in mode.split(",")}


def _repository(service: Document) -> str:
    return split_reference(service.get("image", ""))[0]


def node_services(project: Document, listed: Sequence[str], system: str) -> tuple[str, ...]:
    """Return the Compose services that are the cluster's nodes: the `listed` ones, if any. Raises PlaceError."""
    services = project["services"]
    chosen = [one for entry in listed for one in _replicas(services, entry)] or tiers.choose_nodes(services, system)
    if not chosen:
        raise DeploymentError(_which_nodes(services, system))
    names = [entry.partition(":")[0] for entry in chosen]
    for name in names:
        if name not in services:
            raise PlaceError(f"there is no service {name}; the project has {', '.join(services)}")
        if names.count(name) > 1:
            raise PlaceError(f"the service {name} is listed twice")
        if programs.scale(services[name]) != 1:
            raise PlaceError(f"the service {name} has no replicas")
        if services[name].get("network_mode", "bridge") != "bridge":
            raise PlaceError(f"the service {name} has network_mode, but a node needs its own address")
    return tuple(chosen)


def _which_nodes(services: Mapping[str, Document], system: str) -> str:
    """Ask for `services` and, if it will be needed too, for `port`."""
    groups = sorted(
        tiers.groups(services, system), key=lambda one: (tiers.role(services, one) is not Role.OTHER, -len(one))
    )
    if not groups:
        return "the project has no long-running service, so `services` must say which are the lock servers"
    candidates = []
    for group in groups:
        role, known = tiers.role(services, group), ports.candidates([services[name] for name in group])
        facts = [role] * (role is not Role.OTHER) + [ports.listing(known)] * bool(known)
        candidates.append(f"[{', '.join(group)}]" + (f" ({'; '.join(facts)})" if facts else ""))
    first = [services[name] for name in groups[0]]
    certain = system != "tcp" or all(ports.infer(one, images.exposed_ports(one) or (), None) for one in first)
    shared = set.intersection(*(ports.candidates([one]) for one in first))
    port = "" if certain else f", port: {min(shared, default='PORT')}"
    example = f"compose: {{file: FILE, services: [{', '.join(groups[0])}]{port}}}"
    asked = "`services` must say which are the lock servers" + ("" if certain else ", and `port` where clients connect")
    return f"{asked}, as in `{example}`. The candidates are {', '.join(candidates)}"


def _split_replicas(services: dict[str, Document]) -> None:
    """Replace each service that has replicas by NAME-1, NAME-2, ..., which all answer to NAME, as its replicas did."""
    for name in services:
        if programs.scale(services[name]) > REPLICAS_MAX:
            raise PlaceError(
                f"the service {name} has {programs.scale(services[name]):,} replicas; the limit is {REPLICAS_MAX}"
            )
    if (total := sum(max(1, programs.scale(service)) for service in services.values())) > CONTAINERS_MAX:
        raise PlaceError(f"the Compose project has {total:,} containers; the limit is {CONTAINERS_MAX}")
    for name in [name for name, service in services.items() if programs.scale(service) > 1]:
        names = [f"{name}-{number}" for number in range(1, programs.scale(services[name]) + 1)]
        if taken := services.keys() & names:
            raise PlaceError(f"a replica of {name} would have the name of the service {min(taken)}")
        service = services.pop(name)
        service.pop("scale", None)
        service.get("deploy", {}).pop("replicas", None)
        for settings in _attachments(service).values():
            settings["aliases"] = [*settings.get("aliases", ()), name]
        services |= {one: deepcopy(service) | {_REPLICA_OF: name} for one in names}
        for other in services.values():
            if (dependency := other.get("depends_on", {}).pop(name, None)) is not None:
                other["depends_on"] |= {one: dict(dependency) for one in names}
            if "links" in other:
                other["links"] = [one for link in other["links"] for one in _replicas(services, link)]


def _replicas(services: Mapping[str, Document], entry: str) -> list[str]:
    """Return NAME or NAME:SUFFIX, once for each replica of that service."""
    name, colon, suffix = entry.partition(":")
    return [one + colon + suffix for one, service in services.items() if service.get(_REPLICA_OF) == name] or [entry]


def client_ports(
    project: Document, entries: Sequence[str], port: int | None, system: object, *, built: bool = False
) -> dict[str, int]:
    """Return the client port of each node service, given as NAME or NAME:PORT. Raises DeploymentError.

    `port` is the user's choice for all. Unless the images are `built`, those services are left out whose image
    must be pulled or built first.
    """
    found, unknown, usual = {}, {}, getattr(system, "usual_port", None)
    for name, _, own in (entry.partition(":") for entry in entries):
        service = project["services"][name]
        if given := own or port:
            found[name] = int(given)
        elif (exposed := images.exposed_ports(service, built=built)) is not None or built:
            inferred = ports.infer(service, exposed or (), usual, name) or known_servers.usual_port(service)
            if inferred is None:
                unknown[name] = service
            else:
                found[name] = inferred
    if unknown:
        declared = ports.candidates(unknown.values(), built=built)
        question = ports.question(unknown, {*found.values(), *declared})
        if found and not declared:
            question += f". If {' or '.join(unknown)} is a job, set `services: [{', '.join(found)}]` instead"
        raise DeploymentError(question)
    return found


def restarts(service: Document, exit_code: int) -> bool:
    """Return whether the service's restart policy starts its container again after it has exited with this code."""
    swarm = service.get("deploy", {}).get("restart_policy")
    policy = str(service.get("restart", "no") if swarm is None else swarm.get("condition", "any"))
    return policy in ("always", "unless-stopped", "any") or (policy.startswith("on-failure") and exit_code != 0)
